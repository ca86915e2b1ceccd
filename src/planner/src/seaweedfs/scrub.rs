//! Which copy is checked next, and what the checks have found.
//!
//! A new copy may have lost its files, and one that has become read-only may be torn; the index tells. Bits that flip show only when an object is read, so all are read once a week.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_model::Moment;
use quorate_model::seaweedfs::{Damage, Step, Topology, Volume, VolumeId};

/// Between two readings of a copy, unless it has doubled in size.
const READ_EVERY: Duration = Duration::from_hours(7 * 24);
/// The same for a copy with damage: its objects may have been uploaded again.
const DAMAGED_EVERY: Duration = Duration::from_hours(1);
/// After a check that failed.
const RETRY_AFTER: Duration = Duration::from_secs(10);

/// How far a check goes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Depth {
    /// Whether data and index are there, and end alike.
    Tail,
    /// Whether every object matches its checksum.
    Objects,
}

/// One copy to check.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Check {
    /// Of which volume.
    pub volume: VolumeId,
    /// `host:port` of its server.
    pub at: String,
    /// How far.
    pub depth: Depth,
    /// Another copy was put aside, which may have been the only sound one.
    pub is_urgent: bool,
    size: u64,
    read_only: bool,
}

/// What is known of the files of each copy.
#[derive(Debug, Clone, Default)]
pub struct Scrub {
    checked: BTreeMap<(VolumeId, String, Depth), Checked>,
    /// Copies that stayed when another one was put aside, until their objects were read.
    urgent: BTreeSet<(VolumeId, String)>,
}

#[derive(Debug, Clone)]
struct Checked {
    size: u64,
    read_only: bool,
    again: Moment,
    damage: Option<Damage>,
}

impl Scrub {
    /// Writes what was found into a new topology, and forgets what no longer holds.
    pub fn mark(&mut self, topology: &mut Topology) {
        self.checked.retain(|(volume, at, depth), checked| {
            let Some(volumes) = topology.servers.get_mut(at).map(|server| &mut server.volumes) else {
                return false;
            };
            if volumes
                .get(volume)
                .is_none_or(|copy| copy.read_only != checked.read_only && *depth == Depth::Tail)
            {
                return false;
            }
            // `Tail` comes first: a torn copy goes, whatever else is wrong with it.
            if let Some(damage) = &checked.damage
                && let Some(copy) = volumes.get_mut(volume)
            {
                copy.damage.get_or_insert_with(|| damage.clone());
            }
            true
        });
        let is_there = |(volume, at): &(VolumeId, String)| {
            let server = topology.servers.get(at);
            server.is_some_and(|server| server.volumes.contains_key(volume))
        };
        self.urgent.retain(is_there);
    }

    /// The checks that are due.
    #[must_use]
    pub fn due(&self, topology: &Topology, depth: Depth, now: Moment) -> Vec<Check> {
        let check = |at: &String, volume: VolumeId, copy: &Volume| {
            let last = self.checked.get(&(volume, at.clone(), depth));
            let is_due = last.is_none_or(|last| now >= last.again || copy.size > last.size.saturating_mul(2));
            // Also one that seems empty: the masters hear the numbers of a new copy five seconds late.
            is_due.then(|| self.check(volume, at, copy, depth))
        };
        let copies = topology
            .servers
            .iter()
            .flat_map(|(at, server)| server.volumes.iter().map(move |it| (at, it)));
        copies
            .filter_map(|(at, (volume, copy))| check(at, *volume, copy))
            .collect()
    }

    /// The checks that verify every copy of a volume, due or not.
    #[must_use]
    pub fn verification(&self, topology: &Topology, volume: VolumeId) -> Vec<Check> {
        topology
            .copies(volume)
            .map(|(at, _, copy)| self.check(volume, at, copy, Depth::Objects))
            .collect()
    }

    fn check(&self, volume: VolumeId, at: &str, copy: &Volume, depth: Depth) -> Check {
        Check {
            volume,
            at: at.to_owned(),
            depth,
            is_urgent: depth == Depth::Objects && self.urgent.contains(&(volume, at.to_owned())),
            size: copy.size,
            read_only: copy.read_only,
        }
    }

    /// Makes every tail check due.
    pub fn expedite(&mut self) {
        for (_, checked) in self
            .checked
            .iter_mut()
            .filter(|((_, _, depth), _)| *depth == Depth::Tail)
        {
            checked.again = Moment::ZERO;
        }
    }

    /// The volumes that have a corrupt copy.
    #[must_use]
    pub fn corrupt(&self) -> BTreeSet<VolumeId> {
        let corrupt = self
            .checked
            .iter()
            .filter(|(_, checked)| matches!(checked.damage, Some(Damage::Corrupt(_))));
        corrupt.map(|((volume, _, _), _)| *volume).collect()
    }

    /// Notes what a check has found. New damage may have been copied from another server, so the other copies are due at once.
    pub fn note(&mut self, check: Check, damage: Option<Damage>, now: Moment) {
        let before = self.checked.get(&(check.volume, check.at.clone(), check.depth));
        if damage.is_some() && check.depth == Depth::Objects && before.is_none_or(|it| it.damage.is_none()) {
            let first = |volume| (volume, String::new(), Depth::Tail);
            let copies = first(check.volume)..first(check.volume.saturating_add(1));
            self.checked
                .extract_if(copies, |_, other| other.damage.is_none())
                .for_each(drop);
        }
        if check.is_urgent {
            self.urgent.remove(&(check.volume, check.at.clone()));
        }
        let again = now.after(if damage.is_some() { DAMAGED_EVERY } else { READ_EVERY });
        self.keep(check, damage, again);
    }

    /// Notes that a check has failed. What was found before still holds.
    pub fn postpone(&mut self, check: Check, now: Moment) {
        let before = self.checked.remove(&(check.volume, check.at.clone(), check.depth));
        self.keep(check, before.and_then(|before| before.damage), now.after(RETRY_AFTER));
    }

    /// A copy that a step has mended is checked again. So are those that stay when one was put aside: their indexes were compared, and not
    /// their objects. To read them beforehand would keep the volume from taking writes for as long.
    pub fn mended(&mut self, step: &Step) {
        if let Step::Restore { volume, at, .. } | Step::Replace { volume, at, .. } = step {
            for depth in [Depth::Tail, Depth::Objects] {
                self.checked.remove(&(*volume, at.clone(), depth));
            }
        }
        if let Step::PutAside {
            volume,
            holders,
            any_of: gone,
            ..
        } = step
            && !gone.is_empty()
        {
            for at in holders.iter().filter(|at| !gone.contains(at)) {
                if let Some(checked) = self.checked.get_mut(&(*volume, at.clone(), Depth::Objects)) {
                    checked.again = Moment::default();
                }
                self.urgent.insert((*volume, at.clone()));
            }
        }
    }

    fn keep(&mut self, check: Check, damage: Option<Damage>, again: Moment) {
        let checked = Checked {
            size: check.size,
            read_only: check.read_only,
            again,
            damage,
        };
        self.checked.insert((check.volume, check.at, check.depth), checked);
    }
}
