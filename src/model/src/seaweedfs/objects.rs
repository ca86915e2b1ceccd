//! Compares the copies of a volume object by object, and chooses the surplus copy to quarantine.
//!
//! A write is acknowledged once it is in the required number of copies. A copy therefore lacks acknowledged objects
//! only if the volume was fully replicated without it for a while, because its server was down and the copy was
//! recreated elsewhere.
//!
//! Inputs: the index of each copy. Rule: a deletion in any copy wins; other objects are copied to the copies that lack
//! them. [`surplus_copy`] states which objects must be saved before a copy is removed.

use std::collections::{BTreeMap, BTreeSet};

/// The id of an object within its volume. It is never reused.
pub type ObjectId = u64;

/// The location of an object in a copy's data file. Its size may differ between copies: some include the upload time,
/// or are compressed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ObjectLocation {
    /// Bytes from the start of the file.
    pub offset: u64,
    /// In bytes.
    pub size: i32,
}

/// The index of one copy, or a subset of object ids that is the same for all copies.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CopyIndex {
    /// The readable objects.
    pub live: BTreeMap<ObjectId, ObjectLocation>,
    /// The objects deleted since the copy was last compacted.
    pub deleted: BTreeSet<ObjectId>,
    /// The locations of the deleted objects' data, if this copy ever had it.
    pub deleted_locations: BTreeMap<ObjectId, ObjectLocation>,
    /// The number of times that the copy was compacted.
    pub revision: u32,
    /// Whether the copy accepts writes.
    pub writability: Writability,
    /// The highest id that is live both here and in another copy. Only needed if the subset omits that object.
    pub last_shared: Option<ObjectId>,
}

/// Whether a copy accepts writes. Surplus copies are quarantined in the order of these variants.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Writability {
    /// Permanently unwritable: [`Damage::Torn`](super::Damage::Torn). A write would fail and still extend the file.
    Torn,
    /// Temporarily unwritable: the disk is full, or quarantining the copy was interrupted.
    ReadOnly,
    /// The copy accepts writes.
    #[default]
    Writable,
    /// An operator has marked the copy read-only permanently.
    MarkedReadOnly,
}

/// Copies of one volume, by `host:port` of their servers.
pub type CopyIndexes = BTreeMap<String, CopyIndex>;

/// An object that one copy lacks and another one has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MissingObject<'a> {
    /// The object's id.
    pub object: ObjectId,
    /// The server whose copy lacks it.
    pub server_addr: &'a str,
    /// A server whose copy has it.
    pub from: &'a str,
    /// Its location in the copy at `from`.
    pub location: ObjectLocation,
}

impl CopyIndex {
    /// The live objects of `other` that this copy neither has nor has deleted.
    pub fn lacking_objects<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = (ObjectId, ObjectLocation)> + 'a {
        let other_objects = other.live.iter().map(|(object, location)| (*object, *location));
        other_objects.filter(|(object, _)| !self.live.contains_key(object) && !self.deleted.contains(object))
    }
}

/// The objects that each copy lacks, except those deleted in any copy. Torn copies receive nothing, since they are
/// replaced.
#[must_use]
pub fn missing_objects(copies: &CopyIndexes) -> Vec<MissingObject<'_>> {
    let deleted = |object| copies.values().any(|copy| copy.deleted.contains(&object));
    let mut found = BTreeMap::new();
    for (server_addr, copy) in copies.iter().filter(|(_, copy)| copy.writability != Writability::Torn) {
        for (from, other) in copies {
            let lacking_objects = copy.lacking_objects(other);
            for (object, location) in lacking_objects.filter(|(object, _)| !deleted(*object)) {
                found.entry((server_addr, object)).or_insert(MissingObject {
                    object,
                    server_addr,
                    from,
                    location,
                });
            }
        }
    }
    found.into_values().collect()
}

/// Deletions that writable copies have missed: `server_addr` still serves the object, and `from` has deleted it but still has
/// its data.
#[must_use]
pub fn missed_deletions(copies: &CopyIndexes) -> Vec<MissingObject<'_>> {
    let writable = copies
        .iter()
        .filter(|(_, copy)| copy.writability == Writability::Writable);
    let all = writable.flat_map(|(server_addr, copy)| copy.live.keys().map(move |object| (server_addr, *object)));
    let missed = all.filter_map(|(server_addr, object)| {
        let (from, location) = copies
            .iter()
            .find_map(|(from, copy)| Some((from, *copy.deleted_locations.get(&object)?)))?;
        Some(MissingObject {
            object,
            server_addr,
            from,
            location,
        })
    });
    missed.collect()
}

/// A surplus copy that can be quarantined once the remaining copies have received the objects that they lack.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SurplusCopy<'a> {
    /// The server with the surplus copy.
    pub server_addr: &'a str,
    /// The objects to write to the remaining copies beforehand.
    pub transfers: Vec<MissingObject<'a>>,
}

/// Chooses which surplus copy among `candidate_servers` to quarantine. It prefers a copy whose removal needs no write to an
/// unwritable copy, then goes by [`Writability`], then by the fewest objects to transfer.
///
/// The remaining copies receive every object that is not known to be deleted. Compaction erases the record of
/// deletions, so an object that is only in copies with an older revision, and in fewer than `required_copies`, is assumed to
/// have been deleted while its server was down. There are two exceptions:
///
/// - The copy is `protected`: other copies with the same objects may be offline.
/// - The object is newer than all that the copy shares with others. It may have been acknowledged, because a server reports
///   success for a replicated write even if it no longer has the volume.
#[must_use]
pub fn surplus_copy<'a>(
    copies: &'a CopyIndexes,
    required_copies: usize,
    candidate_servers: &[String],
    protected: &[String],
) -> Option<SurplusCopy<'a>> {
    let deleted = |object: &ObjectId| copies.values().any(|copy| copy.deleted.contains(object));
    let exists_elsewhere = |server_addr: &str, object: &ObjectId| {
        let mut others = copies.iter().filter(|(holder, _)| *holder != server_addr);
        others.any(|(_, copy)| copy.live.contains_key(object))
    };
    let mut counts: BTreeMap<ObjectId, (usize, &str, ObjectLocation)> = BTreeMap::new();
    for (holder, copy) in copies {
        // Ids only increase: objects after the last shared one were written while the other copies were offline, or by
        // mistake.
        let last_shared_id = copy
            .live
            .keys()
            .rfind(|object| exists_elsewhere(holder, object))
            .copied();
        let last_shared_id = last_shared_id.max(copy.last_shared);
        let is_outdated = copies.values().any(|other| other.revision > copy.revision);
        for (object, location) in &copy.live {
            let found = counts.entry(*object).or_insert((0, holder, *location));
            // An object is kept if its count reaches `required_copies`, so one trusted copy is enough.
            let counts = !is_outdated || protected.contains(holder) || Some(*object) > last_shared_id;
            found.0 += if counts { required_copies } else { 1 };
        }
    }
    counts.retain(|object, (count, _, _)| *count >= required_copies && !deleted(object));
    let writability = |server_addr: &str| copies.get(server_addr).map(|copy| copy.writability).unwrap_or_default();
    let any_intact = copies.values().any(|copy| copy.writability != Writability::Torn);
    let plan_removal = |server_addr: &'a String| {
        // Torn copies are removed one after another, so only the intact copies must receive everything.
        let is_also_removed = move |copy: &CopyIndex| {
            any_intact && copy.writability == Writability::Torn && writability(server_addr) == Writability::Torn
        };
        let others = || {
            copies
                .iter()
                .filter(|(holder, copy)| *holder != server_addr && !is_also_removed(copy))
        };
        let lacking_objects = counts.iter().flat_map(|(object, (_, from, location))| {
            let lacking = others().filter(|(_, copy)| !copy.live.contains_key(object));
            lacking.map(|(server_addr, _)| MissingObject {
                object: *object,
                server_addr,
                from,
                location: *location,
            })
        });
        SurplusCopy {
            server_addr,
            transfers: lacking_objects.collect(),
        }
    };
    // Tie-break: the copy with the fewest objects that no other copy has.
    let unique_objects = |surplus_copy: &SurplusCopy<'_>| {
        let own = copies
            .get(surplus_copy.server_addr)
            .into_iter()
            .flat_map(|copy| copy.live.keys());
        own.filter(|object| !exists_elsewhere(surplus_copy.server_addr, object) && !deleted(object))
            .count()
    };
    let candidates = candidate_servers
        .iter()
        .filter_map(|server_addr| copies.get_key_value(server_addr));
    candidates
        .map(|(server_addr, _)| plan_removal(server_addr))
        .min_by_key(|surplus_copy| {
            let mut targets = surplus_copy.transfers.iter().map(|it| it.server_addr);
            let is_blocked = targets.any(|target| writability(target) != Writability::Writable);
            (
                is_blocked,
                writability(surplus_copy.server_addr),
                surplus_copy.transfers.len(),
                unique_objects(surplus_copy),
            )
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn copy(live: &[ObjectId], deleted: &[ObjectId]) -> CopyIndex {
        CopyIndex {
            live: live
                .iter()
                .map(|object| (*object, ObjectLocation { offset: 8, size: 1 }))
                .collect(),
            deleted: deleted.iter().copied().collect(),
            ..CopyIndex::default()
        }
    }

    fn copies<const N: usize>(copies: [CopyIndex; N]) -> CopyIndexes {
        ["a", "b", "c"].map(ToOwned::to_owned).into_iter().zip(copies).collect()
    }

    #[test]
    fn the_copy_that_was_away_can_go() {
        let holders = ["a", "b", "c"].map(ToOwned::to_owned);
        let found = |all: [&[ObjectId]; 3], protected: &[String]| {
            let mut copies = copies(all.map(|live| copy(live, &[])));
            copies
                .values_mut()
                .zip([0, 0, 1])
                .for_each(|(copy, revision)| copy.revision = revision);
            let found = surplus_copy(&copies, 2, &holders, protected).unwrap();
            let transfers = found
                .transfers
                .iter()
                .map(|it| (it.object, it.server_addr.to_owned()))
                .collect::<Vec<_>>();
            (found.server_addr.to_owned(), transfers)
        };
        let server_addr = |holder: &str| (holder.to_owned(), vec![]);
        assert_eq!(found([&[1, 2], &[1, 2], &[1, 2]], &[]), server_addr("a"));
        // What is in one copy only was deleted, and the last copy has forgotten that.
        let all: [&[ObjectId]; 3] = [&[1, 2, 8, 9], &[1, 3, 8, 9], &[1, 9]];
        assert_eq!(found(all, &[]), server_addr("c"));
        // Unless the others that have it are away, or it is newer than everything else.
        let transfers = vec![(2, "b".to_owned())];
        assert_eq!(found(all, &holders[..1]), ("c".to_owned(), transfers));
        let transfers = vec![(7, "a".to_owned()), (7, "b".to_owned())];
        assert_eq!(
            found([&[1, 2, 3], &[1, 2, 3], &[1, 7]], &[]),
            ("c".to_owned(), transfers)
        );
        // Each has something that another one lacks.
        let transfers = vec![(3, "c".to_owned())];
        assert_eq!(found([&[1, 3], &[1, 2, 3], &[1, 2]], &[]), ("a".to_owned(), transfers));
    }

    /// Two copies have a flipped bit in the index entry of object 2. The only copy with that object is the one to be
    /// quarantined.
    #[test]
    fn without_a_compaction_every_object_is_kept() {
        let all = copies([copy(&[1, 3, 66], &[]), copy(&[1, 3, 66], &[]), copy(&[1, 2, 3], &[])]);
        let found = surplus_copy(&all, 2, &["c".to_owned()], &[]).unwrap();
        assert_eq!(
            found
                .transfers
                .iter()
                .map(|it| (it.object, it.server_addr))
                .collect::<Vec<_>>(),
            [(2, "a"), (2, "b")]
        );
    }

    /// Otherwise the objects that only the surplus copy has would be written to the torn one, which fails at every
    /// attempt.
    #[test]
    fn nothing_is_written_to_a_copy_that_takes_no_writes() {
        let holders = ["a", "b", "c"].map(ToOwned::to_owned);
        let chosen = |writability, live: &[ObjectId]| {
            let all = copies([
                copy(&[1, 7], &[]),
                CopyIndex {
                    writability,
                    ..copy(live, &[])
                },
                copy(&[1, 2, 3], &[]),
            ]);
            let found = surplus_copy(&all, 2, &holders, &[]).unwrap();
            assert!(found.transfers.iter().all(|it| it.server_addr != "b"), "{found:?}");
            found.server_addr.to_owned()
        };
        for writability in [Writability::Torn, Writability::ReadOnly, Writability::MarkedReadOnly] {
            assert_eq!(chosen(writability, &[1, 2, 3]), "b");
        }
        assert_eq!(chosen(Writability::ReadOnly, &[1, 2, 3, 7]), "b");
        assert_ne!(chosen(Writability::MarkedReadOnly, &[1, 2, 3, 7]), "b");
    }

    #[test]
    fn copies_are_completed_but_nothing_deleted_comes_back() {
        let all = copies([copy(&[1, 2, 4], &[3]), copy(&[1, 3, 5], &[])]);
        let found: Vec<_> = missing_objects(&all)
            .iter()
            .map(|it| (it.server_addr, it.object, it.from))
            .collect();
        assert_eq!(found, [("a", 5, "b"), ("b", 2, "a"), ("b", 4, "a")]);
    }
}
