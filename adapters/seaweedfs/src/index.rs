//! A volume's index: which objects a copy has.

use std::collections::BTreeSet;

use quorate_model::seaweedfs::{ObjectId, Objects, Stored};

/// Object's key and size.
const KEY: usize = 8;
const SIZE: usize = 4;
/// The size of a deletion.
const TOMBSTONE: i32 = -1;
/// Offsets count in these.
const OFFSET_UNIT: u64 = 8;

/// What an object has beside its data in a volume of version 3: header, checksum and time. Version 2 has no time.
const FRAME: u64 = 16 + 4 + 8;
const TIME: u64 = 8;

/// A copy's index.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Index {
    pub(crate) objects: Objects,
    /// Objects whose entry has a size that none can have. The server takes them for deleted.
    pub(crate) invalid: BTreeSet<ObjectId>,
    /// What was written to the data file last; a deletion has no size.
    pub(crate) last: Option<(ObjectId, Stored)>,
}

impl Index {
    /// How long the data file must be. None if it is empty.
    pub(crate) fn data_size(&self, version: u32) -> Option<u64> {
        let (_, stored) = self.last?;
        let frame = if version == 2 { FRAME - TIME } else { FRAME };
        let size = frame + u64::try_from(stored.size).unwrap_or_default();
        // One to eight bytes of padding, never none.
        Some(stored.offset + (size / OFFSET_UNIT + 1) * OFFSET_UNIT)
    }
}

/// Which object a piece of a data file is. Its key follows four bytes of cookie.
pub(crate) fn object_of(stored: &[u8]) -> Option<ObjectId> {
    Some(u64::from_be_bytes(*stored.get(4..)?.first_chunk::<KEY>()?))
}

/// The file is a log: the last entry of a key counts, and one without an offset or with a size of -1 says that it was deleted. An
/// unfinished entry at its end is left out. `offset_bytes`: 4, or 5 in builds for large disks; none for another number.
pub(crate) fn parse(log: &[u8], offset_bytes: usize) -> Option<Index> {
    let entry = KEY + offset_bytes + SIZE;
    if !(4..=5).contains(&offset_bytes) {
        return None;
    }
    let Index {
        mut objects,
        mut invalid,
        mut last,
    } = Index::default();
    for entry in log.chunks_exact(entry) {
        let (key, rest) = entry.split_first_chunk::<KEY>()?;
        let (offset, size) = rest.split_at(offset_bytes);
        let (key, size) = (u64::from_be_bytes(*key), i32::from_be_bytes(size.try_into().ok()?));
        // The fifth byte is the highest.
        let (lower, higher) = offset.split_first_chunk::<4>()?;
        let higher = higher.first().copied().map_or(0, u64::from);
        let offset = (higher << 32 | u64::from(u32::from_be_bytes(*lower))) * OFFSET_UNIT;
        if offset > last.map_or(0, |(_, last)| last.offset) {
            last = Some((key, Stored { offset, size }));
        }
        invalid.remove(&key);
        if size < TOMBSTONE {
            objects.live.remove(&key);
            invalid.insert(key);
        } else if size == TOMBSTONE || offset == 0 {
            objects.remains.extend(objects.live.remove_entry(&key));
            objects.deleted.insert(key);
        } else {
            objects.deleted.remove(&key);
            objects.remains.remove(&key);
            objects.live.insert(key, Stored { offset, size });
        }
    }
    Some(Index { objects, invalid, last })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(key: u64, offset: u32, size: i32) -> Vec<u8> {
        [&key.to_be_bytes()[..], &offset.to_be_bytes(), &size.to_be_bytes()].concat()
    }

    #[test]
    fn the_last_entry_of_a_key_counts() {
        let log = [
            entry(1, 1, 10),
            entry(2, 2, 20),
            entry(3, 3, 30),
            entry(2, 4, 21),
            entry(1, 5, -1),
            entry(3, 0, 0),
        ];
        let index = parse(&log.concat(), 4).unwrap();
        assert_eq!(index.data_size(3), Some(5 * 8 + 32));
        let found = index.objects;
        assert_eq!(
            found.live.into_iter().collect::<Vec<_>>(),
            [(2, Stored { offset: 32, size: 21 })]
        );
        assert_eq!(found.deleted.into_iter().collect::<Vec<_>>(), [1, 3]);
        assert_eq!(found.remains[&1], Stored { offset: 8, size: 10 });
        assert_eq!(parse(&[1; 15], 4), Some(Index::default()));
        let large = [&7_u64.to_be_bytes()[..], &[0, 0, 0, 1, 2], &5_i32.to_be_bytes()].concat();
        let found = parse(&large, 5).unwrap().objects;
        assert_eq!(
            found.live[&7],
            Stored {
                offset: ((2 << 32) + 1) * 8,
                size: 5
            }
        );
    }
}
