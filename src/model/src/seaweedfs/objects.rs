//! What single copies of a volume have, object by object.
//!
//! A write is confirmed once it is in all copies that a volume should have. So a copy lacks something that was confirmed only if the volume
//! had all its copies without it for a while: its server was away, and they were made elsewhere.

use std::collections::{BTreeMap, BTreeSet};

/// Number of an object within its volume. It is never given to another one.
pub type ObjectId = u64;

/// Where an object stands in a copy's file. Its size may differ from copy to copy: some carry the time of the upload, or are compressed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Stored {
    /// In bytes from the beginning.
    pub offset: u64,
    /// In bytes.
    pub size: i32,
}

/// The objects of one copy, or a selection that is the same for all copies.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Objects {
    /// Those that can be read.
    pub live: BTreeMap<ObjectId, Stored>,
    /// Those that were deleted since the copy was compacted last.
    pub deleted: BTreeSet<ObjectId>,
    /// Where these still stand, if the copy ever had them.
    pub remains: BTreeMap<ObjectId, Stored>,
    /// How often it was compacted.
    pub revision: u32,
    /// Whether it can be given more.
    pub access: Access,
    /// The highest id that is live both here and in another copy. It need only be set if the selection leaves it out.
    pub last_shared: Option<ObjectId>,
}

/// Whether a copy can be written to. Of too many copies those that come first here are put aside first.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Access {
    /// Never again: [`Damage::Torn`](super::Damage::Torn). A write would fail, and make its file longer.
    Torn,
    /// Not now: its disk is full, or putting it aside was broken off.
    ReadOnly,
    /// It can.
    #[default]
    Writable,
    /// An operator has marked it read-only for good.
    Marked,
}

/// Copies of one volume, by `host:port` of their servers.
pub type Copies = BTreeMap<String, Objects>;

/// An object that one copy lacks and another one has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Missing<'a> {
    /// Which.
    pub object: ObjectId,
    /// The copy that lacks it.
    pub at: &'a str,
    /// One that has it.
    pub from: &'a str,
    /// Where it stands there.
    pub stored: Stored,
}

impl Objects {
    /// What it lacks of another copy. Whatever was deleted here is not missed.
    pub fn lacks<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = (ObjectId, Stored)> + 'a {
        let theirs = other.live.iter().map(|(object, stored)| (*object, *stored));
        theirs.filter(|(object, _)| !self.live.contains_key(object) && !self.deleted.contains(object))
    }
}

/// What single copies lack of the others. Whatever was deleted in one of them is not missed. A torn copy gets nothing: it is replaced.
#[must_use]
pub fn missing(copies: &Copies) -> Vec<Missing<'_>> {
    let deleted = |object| copies.values().any(|copy| copy.deleted.contains(&object));
    let mut found = BTreeMap::new();
    for (at, copy) in copies.iter().filter(|(_, copy)| copy.access != Access::Torn) {
        for (from, other) in copies {
            let lacks = copy.lacks(other);
            for (object, stored) in lacks.filter(|(object, _)| !deleted(*object)) {
                found.entry((at, object)).or_insert(Missing {
                    object,
                    at,
                    from,
                    stored,
                });
            }
        }
    }
    found.into_values().collect()
}

/// Deletions that writable copies have missed: `at` still has the object, and `from` has its remains.
#[must_use]
pub fn undeleted(copies: &Copies) -> Vec<Missing<'_>> {
    let writable = copies.iter().filter(|(_, copy)| copy.access == Access::Writable);
    let all = writable.flat_map(|(at, copy)| copy.live.keys().map(move |object| (at, *object)));
    let missed = all.filter_map(|(at, object)| {
        let (from, stored) = copies
            .iter()
            .find_map(|(from, copy)| Some((from, *copy.remains.get(&object)?)))?;
        Some(Missing {
            object,
            at,
            from,
            stored,
        })
    });
    missed.collect()
}

/// A copy that can be done without, once others have got what it may be the only one to have.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Spare<'a> {
    /// Whose.
    pub at: &'a str,
    /// What others lack before.
    pub first: Vec<Missing<'a>>,
}

/// Which of too many copies can go: of `any_of` one whose objects the others can take; then by [`Access`]; then the one without which the others
/// lack the least.
///
/// The others get every object that is not known to be deleted. Only where one of them was compacted since, an object in fewer copies than
/// `wanted` is taken for deleted while a server was away. With two exceptions: if a copy is `valued`, further ones with the same objects may be
/// away just now. And the newest objects of a copy may have been confirmed although no other one has them: a server says that it has written to a
/// volume also if it no longer has that.
#[must_use]
pub fn spare<'a>(copies: &'a Copies, wanted: usize, any_of: &[String], valued: &[String]) -> Option<Spare<'a>> {
    let deleted = |object: &ObjectId| copies.values().any(|copy| copy.deleted.contains(object));
    let elsewhere = |at: &str, object: &ObjectId| {
        let mut others = copies.iter().filter(|(holder, _)| *holder != at);
        others.any(|(_, copy)| copy.live.contains_key(object))
    };
    let mut counts: BTreeMap<ObjectId, (usize, &str, Stored)> = BTreeMap::new();
    for (holder, copy) in copies {
        // Numbers only grow: what comes after the last common one was written while the others were away, or by mistake.
        let common = copy.live.keys().rfind(|object| elsewhere(holder, object)).copied();
        let common = common.max(copy.last_shared);
        let is_outdated = copies.values().any(|other| other.revision > copy.revision);
        for (object, stored) in &copy.live {
            let found = counts.entry(*object).or_insert((0, holder, *stored));
            let counts = !is_outdated || valued.contains(holder) || Some(*object) > common;
            found.0 += if counts { wanted } else { 1 };
        }
    }
    counts.retain(|object, (count, _, _)| *count >= wanted && !deleted(object));
    let access = |at: &str| copies.get(at).map(|copy| copy.access).unwrap_or_default();
    let any_sound = copies.values().any(|copy| copy.access != Access::Torn);
    let without = |at: &'a String| {
        // Torn copies go one after the other, and a sound one gets everything.
        let goes_too = move |copy: &Objects| any_sound && copy.access == Access::Torn && access(at) == Access::Torn;
        let others = || copies.iter().filter(|(holder, copy)| *holder != at && !goes_too(copy));
        let lacks = counts.iter().flat_map(|(object, (_, from, stored))| {
            let lacking = others().filter(|(_, copy)| !copy.live.contains_key(object));
            lacking.map(|(at, _)| Missing {
                object: *object,
                at,
                from,
                stored: *stored,
            })
        });
        Spare {
            at,
            first: lacks.collect(),
        }
    };
    // Of equal ones it is the one with the least that nobody else has.
    let alone = |spare: &Spare<'_>| {
        let own = copies.get(spare.at).into_iter().flat_map(|copy| copy.live.keys());
        own.filter(|object| !elsewhere(spare.at, object) && !deleted(object))
            .count()
    };
    let candidates = any_of.iter().filter_map(|at| copies.get_key_value(at));
    candidates.map(|(at, _)| without(at)).min_by_key(|spare| {
        let is_blocked = spare.first.iter().any(|it| access(it.at) != Access::Writable);
        (is_blocked, access(spare.at), spare.first.len(), alone(spare))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn copy(live: &[ObjectId], deleted: &[ObjectId]) -> Objects {
        Objects {
            live: live
                .iter()
                .map(|object| (*object, Stored { offset: 8, size: 1 }))
                .collect(),
            deleted: deleted.iter().copied().collect(),
            ..Objects::default()
        }
    }

    fn copies<const N: usize>(copies: [Objects; N]) -> Copies {
        ["a", "b", "c"].map(ToOwned::to_owned).into_iter().zip(copies).collect()
    }

    #[test]
    fn the_copy_that_was_away_can_go() {
        let holders = ["a", "b", "c"].map(ToOwned::to_owned);
        let found = |all: [&[ObjectId]; 3], valued: &[String]| {
            let mut copies = copies(all.map(|live| copy(live, &[])));
            copies
                .values_mut()
                .zip([0, 0, 1])
                .for_each(|(copy, revision)| copy.revision = revision);
            let found = spare(&copies, 2, &holders, valued).unwrap();
            let first = found
                .first
                .iter()
                .map(|it| (it.object, it.at.to_owned()))
                .collect::<Vec<_>>();
            (found.at.to_owned(), first)
        };
        let at = |holder: &str| (holder.to_owned(), vec![]);
        assert_eq!(found([&[1, 2], &[1, 2], &[1, 2]], &[]), at("a"));
        // What is in one copy only was deleted, and the last copy has forgotten that.
        let all: [&[ObjectId]; 3] = [&[1, 2, 8, 9], &[1, 3, 8, 9], &[1, 9]];
        assert_eq!(found(all, &[]), at("c"));
        // Unless the others that have it are away, or it is newer than everything else.
        let first = vec![(2, "b".to_owned())];
        assert_eq!(found(all, &holders[..1]), ("c".to_owned(), first));
        let first = vec![(7, "a".to_owned()), (7, "b".to_owned())];
        assert_eq!(found([&[1, 2, 3], &[1, 2, 3], &[1, 7]], &[]), ("c".to_owned(), first));
        // Each has something that another one lacks.
        let first = vec![(3, "c".to_owned())];
        assert_eq!(found([&[1, 3], &[1, 2, 3], &[1, 2]], &[]), ("a".to_owned(), first));
    }

    /// Two copies had a flipped bit in the index entry of object 2, and the only one with it was put aside.
    #[test]
    fn without_a_compaction_every_object_is_kept() {
        let all = copies([copy(&[1, 3, 66], &[]), copy(&[1, 3, 66], &[]), copy(&[1, 2, 3], &[])]);
        let found = spare(&all, 2, &["c".to_owned()], &[]).unwrap();
        assert_eq!(
            found.first.iter().map(|it| (it.object, it.at)).collect::<Vec<_>>(),
            [(2, "a"), (2, "b")]
        );
    }

    /// The copy with the fewest objects went, and what it alone had was written to the torn one, again and again.
    #[test]
    fn nothing_is_written_to_a_copy_that_takes_no_writes() {
        let holders = ["a", "b", "c"].map(ToOwned::to_owned);
        let chosen = |access, live: &[ObjectId]| {
            let all = copies([
                copy(&[1, 7], &[]),
                Objects {
                    access,
                    ..copy(live, &[])
                },
                copy(&[1, 2, 3], &[]),
            ]);
            let found = spare(&all, 2, &holders, &[]).unwrap();
            assert!(found.first.iter().all(|it| it.at != "b"), "{found:?}");
            found.at.to_owned()
        };
        for access in [Access::Torn, Access::ReadOnly, Access::Marked] {
            assert_eq!(chosen(access, &[1, 2, 3]), "b");
        }
        assert_eq!(chosen(Access::ReadOnly, &[1, 2, 3, 7]), "b");
        assert_ne!(chosen(Access::Marked, &[1, 2, 3, 7]), "b");
    }

    #[test]
    fn copies_are_completed_but_nothing_deleted_comes_back() {
        let all = copies([copy(&[1, 2, 4], &[3]), copy(&[1, 3, 5], &[])]);
        let found: Vec<_> = missing(&all).iter().map(|it| (it.at, it.object, it.from)).collect();
        assert_eq!(found, [("a", 5, "b"), ("b", 2, "a"), ("b", 4, "a")]);
    }
}
