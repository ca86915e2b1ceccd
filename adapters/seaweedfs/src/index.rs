//! The format of a volume's index file. It is a log, in which the last entry of an object counts.

use quorate_model::seaweedfs::{CopyIndex, ObjectId, ObjectLocation};

const KEY_BYTES: usize = 8;
const SIZE_BYTES: usize = 4;
/// The size value that marks a deletion.
const TOMBSTONE: i32 = -1;
/// The unit of offsets, in bytes.
const OFFSET_UNIT: u64 = 8;

/// The overhead of an object in a version 3 volume: header, checksum and timestamp. Version 2 has no timestamp.
const RECORD_OVERHEAD_BYTES: u64 = 16 + 4 + 8;
const TIMESTAMP_BYTES: u64 = 8;

/// One entry, or all entries of an object merged.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Entry {
    pub(crate) object: ObjectId,
    pub(crate) offset: u64,
    pub(crate) size: i32,
    pub(crate) state: State,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum State {
    #[default]
    Live,
    Deleted,
    /// Deleted, with the offset and size of its former content.
    DeletedWithLocation,
    /// The size is impossible. The server treats the object as deleted.
    Invalid,
}

impl Entry {
    fn parse(bytes: &[u8]) -> Option<Self> {
        let (key, rest) = bytes.split_first_chunk::<KEY_BYTES>()?;
        let (offset, size) = rest.split_last_chunk::<SIZE_BYTES>()?;
        // The fifth byte is the highest.
        let (lower, higher) = offset.split_first_chunk::<4>()?;
        let higher = higher.first().copied().map_or(0, u64::from);
        let offset = (higher << 32 | u64::from(u32::from_be_bytes(*lower))) * OFFSET_UNIT;
        let size = i32::from_be_bytes(*size);
        let state = match (size, offset) {
            (..TOMBSTONE, _) => State::Invalid,
            (TOMBSTONE, _) | (_, 0) => State::Deleted,
            _ => State::Live,
        };
        Some(Self {
            object: u64::from_be_bytes(*key),
            offset,
            size,
            state,
        })
    }

    /// Applies a later entry of the same object.
    pub(crate) const fn merge(&mut self, later: Self) {
        match (self.state, later.state) {
            (State::Live | State::DeletedWithLocation, State::Deleted) => self.state = State::DeletedWithLocation,
            _ => *self = later,
        }
    }

    pub(crate) const fn location(self) -> ObjectLocation {
        ObjectLocation {
            offset: self.offset,
            size: self.size,
        }
    }

    pub(crate) fn add_to(self, copy: &mut CopyIndex) {
        if matches!(self.state, State::Deleted | State::DeletedWithLocation) {
            copy.deleted.insert(self.object);
        }
        match self.state {
            State::Live => copy.live.insert(self.object, self.location()),
            State::DeletedWithLocation => copy.deleted_locations.insert(self.object, self.location()),
            State::Deleted | State::Invalid => None,
        };
    }

    /// The offset at which the object's record ends in a data file of this version.
    pub(crate) fn end(self, version: u32) -> u64 {
        let frame = if version == 2 {
            RECORD_OVERHEAD_BYTES - TIMESTAMP_BYTES
        } else {
            RECORD_OVERHEAD_BYTES
        };
        let size = frame + u64::try_from(self.size).unwrap_or_default();
        // One to eight bytes of padding, never none.
        self.offset + (size / OFFSET_UNIT + 1) * OFFSET_UNIT
    }
}

/// Splits the pieces of an index file into entries. An unfinished entry at the end is left out.
#[derive(Debug)]
pub(crate) struct Decoder {
    entry_bytes: usize,
    partial: Vec<u8>,
    /// The entry with the highest offset.
    pub(crate) last: Option<Entry>,
}

impl Decoder {
    /// `offset_bytes` is 4, or 5 in builds for large disks. A server that reports 0 uses 4.
    pub(crate) fn new(offset_bytes: u32) -> Option<Self> {
        matches!(offset_bytes, 0 | 4 | 5).then(|| Self {
            entry_bytes: KEY_BYTES + offset_bytes.max(4) as usize + SIZE_BYTES,
            partial: Vec::new(),
            last: None,
        })
    }

    pub(crate) fn feed(&mut self, piece: &[u8], mut each: impl FnMut(Entry)) {
        let (head, rest) = piece.split_at(piece.len().min(self.entry_bytes - self.partial.len()));
        self.partial.extend_from_slice(head);
        if self.partial.len() < self.entry_bytes {
            return;
        }
        let whole = rest.chunks_exact(self.entry_bytes);
        let first = std::mem::replace(&mut self.partial, whole.remainder().to_vec());
        for entry in std::iter::once(first.as_slice()).chain(whole).filter_map(Entry::parse) {
            if entry.offset > self.last.map_or(0, |last| last.offset) {
                self.last = Some(entry);
            }
            each(entry);
        }
    }
}

/// The id of the object in a data file record. It follows the four-byte cookie.
pub(crate) fn object_of(location: &[u8]) -> Option<ObjectId> {
    Some(u64::from_be_bytes(*location.get(4..)?.first_chunk::<KEY_BYTES>()?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::window::Window;

    fn entry(key: u64, offset: u32, size: i32) -> Vec<u8> {
        [&key.to_be_bytes()[..], &offset.to_be_bytes(), &size.to_be_bytes()].concat()
    }

    fn parse(log: &[u8], offset_bytes: u32, piece_bytes: usize) -> (CopyIndex, Option<u64>) {
        let (mut decoder, mut window) = (Decoder::new(offset_bytes).unwrap(), Window::new(4));
        for piece in log.chunks(piece_bytes) {
            decoder.feed(piece, |entry| window.push(entry));
        }
        let mut found = CopyIndex::default();
        window
            .finish()
            .entries
            .iter()
            .for_each(|entry| entry.add_to(&mut found));
        (found, decoder.last.map(|last| last.end(3)))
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
        for piece_bytes in 1..100 {
            let (found, end) = parse(&log.concat(), 4, piece_bytes);
            assert_eq!(end, Some(5 * 8 + 32));
            assert_eq!(
                Vec::from_iter(found.live),
                [(2, ObjectLocation { offset: 32, size: 21 })]
            );
            assert_eq!(Vec::from_iter(found.deleted), [1, 3]);
            assert_eq!(found.deleted_locations[&1], ObjectLocation { offset: 8, size: 10 });
        }
        assert_eq!(parse(&[1; 15], 4, 15), (CopyIndex::default(), None));
        let large = [&7_u64.to_be_bytes()[..], &[0, 0, 0, 1, 2], &5_i32.to_be_bytes()].concat();
        assert_eq!(
            parse(&large, 5, 16).0.live[&7],
            ObjectLocation {
                offset: ((2 << 32) + 1) * 8,
                size: 5
            }
        );
    }
}
