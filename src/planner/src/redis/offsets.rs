//! How far behind a replica was when its master was seen last.
//!
//! A replica tells since when its stream is broken, and not whether it had everything before. One whose machine stood still for a while lacks all
//! of that time, and finds its stream whole, or broken just now, when it wakes up. So it is compared with what its master said of itself.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use quorate_model::Moment;
use quorate_model::redis::{NodeId, Replication, Sight, Sights, View};

/// Positions of a master that are remembered; more than twenty seconds of looks.
const POSITIONS_MAX: usize = 64;

/// Where masters were of late.
#[derive(Debug, Clone, Default)]
pub struct Offsets {
    masters: BTreeMap<NodeId, Vec<Position>>,
}

/// A master's position, and when it was there.
#[derive(Debug, Clone)]
struct Position {
    history: String,
    offset: u64,
    since: Moment,
    until: Moment,
}

/// Where a new master went on, beside where the former one was seen last.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Gap {
    /// The former master's offset in the replication stream, in bytes.
    pub seen: u64,
    /// The offset up to which the new master has that stream.
    pub kept: u64,
}

impl Gap {
    /// Bytes that are lost for certain. Whatever was written after the last look may be lost as well.
    #[must_use]
    pub const fn bytes(self) -> u64 {
        self.seen.saturating_sub(self.kept)
    }
}

impl fmt::Display for Gap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (bytes, Self { seen, kept }) = (self.bytes(), self);
        write!(
            f,
            "offset gap: {bytes} bytes (it has the stream up to {kept}, the former master was last seen at {seen})"
        )
    }
}

impl Offsets {
    /// What the takeover by `new` has cost; none if `former` was never seen in the history that `new` continues.
    #[must_use]
    pub fn gap(&self, former: &NodeId, new: &View) -> Option<Gap> {
        let (history, kept) = new.replication.inherited.as_ref()?;
        let last = self.masters.get(former)?.last()?;
        (last.history == *history).then_some(Gap {
            seen: last.offset,
            kept: *kept,
        })
    }

    /// Takes in what masters say, and notes for each replica of one that does not answer how far behind it is.
    pub fn compare(&mut self, sights: &mut Sights, now: Moment) {
        for view in answers(sights).filter(|view| view.master().is_none()) {
            self.note(view, now);
        }
        let answering: BTreeSet<NodeId> = answers(sights).map(|view| view.id.clone()).collect();
        let known =
            |master: &NodeId| answering.contains(master) || answers(sights).any(|view| view.nodes.contains_key(master));
        self.masters.retain(|master, _| known(master));
        let silent = self.masters.iter().filter(|(master, _)| !answering.contains(master));
        let silent: BTreeMap<_, _> = silent.collect();
        for sight in sights.values_mut() {
            if let Sight::Answers(view) = sight {
                let positions = view.master().and_then(|master| silent.get(master));
                view.replication.behind_ms = positions.and_then(|positions| behind(positions, &view.replication));
                let last = positions.and_then(|positions| positions.last());
                let last = last.filter(|last| last.history == view.replication.history);
                view.replication.behind_bytes = last.map(|last| last.offset.saturating_sub(view.replication.offset));
            }
        }
    }

    fn note(&mut self, view: &View, now: Moment) {
        let Replication { offset, history, .. } = &view.replication;
        let positions = self.masters.entry(view.id.clone()).or_default();
        match positions.last_mut() {
            Some(last) if last.offset == *offset && last.history == *history => last.until = now,
            _ => positions.push(Position {
                history: history.clone(),
                offset: *offset,
                since: now,
                until: now,
            }),
        }
        if positions.len() > POSITIONS_MAX {
            positions.remove(0);
        }
    }
}

fn answers(sights: &Sights) -> impl Iterator<Item = &View> {
    sights.values().filter_map(|sight| match sight {
        Sight::Answers(view) => Some(view.as_ref()),
        _ => None,
    })
}

/// For how long its master had had something that it lacks, in milliseconds, at least. None where histories differ, and cannot be compared.
fn behind(positions: &[Position], replica: &Replication) -> Option<u64> {
    let last = positions.last().filter(|last| last.history == replica.history)?;
    let mut same = positions.iter().filter(|position| position.history == replica.history);
    let lacks = same.find(|position| position.offset > replica.offset);
    let lasted = lacks.map(|position| last.until.since(position.since));
    u64::try_from(lasted.unwrap_or_default().as_millis()).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replica_is_behind_for_as_long_as_it_surely_lacks_something() {
        let at = |second: u64, offset| Position {
            history: "h".to_owned(),
            offset,
            since: Moment::from_micros(second * 1_000_000),
            until: Moment::from_micros(second * 1_000_000),
        };
        let replica = |offset| Replication {
            history: "h".to_owned(),
            offset,
            ..Replication::default()
        };
        // Nobody looked for nine seconds: what it lacks may have been written just now.
        let seen = [at(0, 100), at(9, 200), at(10, 300)];
        assert_eq!(behind(&seen, &replica(300)), Some(0));
        assert_eq!(behind(&seen, &replica(199)), Some(1000));
        assert_eq!(behind(&seen, &replica(99)), Some(10_000));
        assert_eq!(behind(&seen, &Replication::default()), None);
    }
}
