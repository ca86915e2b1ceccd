//! Schedules the checks of each copy, and keeps their results.
//!
//! Inputs: the topology, check results and completed steps. Rule: a new copy may have lost its files and a newly
//! read-only one may be torn, so both get a *tail check*, which compares the ends of the data and index files. Flipped
//! bits show only when an object is read, so all objects are read once a week. Invariant: a failed check never clears
//! known damage.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_model::Moment;
use quorate_model::seaweedfs::{Damage, Step, Topology, Volume, VolumeId};

/// The interval between two checks of a copy, unless it has doubled in size.
const READ_EVERY: Duration = Duration::from_hours(7 * 24);
/// The interval for a damaged copy, whose objects may have been uploaded again.
const DAMAGED_EVERY: Duration = Duration::from_hours(1);
/// The delay after a failed check.
const RETRY_AFTER: Duration = Duration::from_secs(10);

/// The thoroughness of a check.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum CheckDepth {
    /// Checks that the data and index files exist and end at the same object.
    Tail,
    /// Checks that every object matches its checksum.
    Objects,
}

/// One copy to check.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Check {
    /// The volume.
    pub volume: VolumeId,
    /// `host:port` of its server.
    pub at: String,
    /// The kind of check.
    pub depth: CheckDepth,
    /// Another copy, possibly the only intact one, was quarantined.
    pub is_urgent: bool,
    size: u64,
    read_only: bool,
}

/// The check results for each copy.
#[derive(Debug, Clone, Default)]
pub struct ScrubState {
    checked: BTreeMap<(VolumeId, String, CheckDepth), CheckResult>,
    /// Copies that remained when another was quarantined, until their objects have been read.
    urgent: BTreeSet<(VolumeId, String)>,
}

#[derive(Debug, Clone)]
struct CheckResult {
    size: u64,
    read_only: bool,
    next_due: Moment,
    damage: Option<Damage>,
}

impl ScrubState {
    /// Marks the known damage in a new topology, and forgets results that are out of date.
    pub fn mark_damage(&mut self, topology: &mut Topology) {
        self.checked.retain(|(volume, at, depth), checked| {
            let Some(volumes) = topology.servers.get_mut(at).map(|server| &mut server.volumes) else {
                return false;
            };
            if volumes
                .get(volume)
                .is_none_or(|copy| copy.read_only != checked.read_only && *depth == CheckDepth::Tail)
            {
                return false;
            }
            // `Tail` sorts first, so `Torn` wins: a torn copy is replaced regardless of other damage.
            if let Some(damage) = &checked.damage
                && let Some(copy) = volumes.get_mut(volume)
            {
                copy.damage.get_or_insert_with(|| damage.clone());
            }
            true
        });
        let is_listed = |(volume, at): &(VolumeId, String)| {
            let server = topology.servers.get(at);
            server.is_some_and(|server| server.volumes.contains_key(volume))
        };
        self.urgent.retain(is_listed);
    }

    /// The checks that are due.
    #[must_use]
    pub fn due(&self, topology: &Topology, depth: CheckDepth, now: Moment) -> Vec<Check> {
        let check = |at: &String, volume: VolumeId, copy: &Volume| {
            let last = self.checked.get(&(volume, at.clone(), depth));
            let is_due = last.is_none_or(|last| now >= last.next_due || copy.size > last.size.saturating_mul(2));
            // Includes copies that seem empty: the masters receive a new copy's counters five seconds late.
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
            .map(|(at, _, copy)| self.check(volume, at, copy, CheckDepth::Objects))
            .collect()
    }

    fn check(&self, volume: VolumeId, at: &str, copy: &Volume, depth: CheckDepth) -> Check {
        Check {
            volume,
            at: at.to_owned(),
            depth,
            is_urgent: depth == CheckDepth::Objects && self.urgent.contains(&(volume, at.to_owned())),
            size: copy.size,
            read_only: copy.read_only,
        }
    }

    /// Makes every tail check due.
    pub fn expedite(&mut self) {
        for (_, checked) in self
            .checked
            .iter_mut()
            .filter(|((_, _, depth), _)| *depth == CheckDepth::Tail)
        {
            checked.next_due = Moment::ZERO;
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

    /// Records the result of a check. New damage may have been copied from another server, so the other copies become
    /// due at once.
    pub fn record(&mut self, check: Check, damage: Option<Damage>, now: Moment) {
        let before = self.checked.get(&(check.volume, check.at.clone(), check.depth));
        if damage.is_some() && check.depth == CheckDepth::Objects && before.is_none_or(|it| it.damage.is_none()) {
            let first = |volume| (volume, String::new(), CheckDepth::Tail);
            let copies = first(check.volume)..first(check.volume.saturating_add(1));
            self.checked
                .extract_if(copies, |_, other| other.damage.is_none())
                .for_each(drop);
        }
        if check.is_urgent {
            self.urgent.remove(&(check.volume, check.at.clone()));
        }
        let next_due = now.after(if damage.is_some() { DAMAGED_EVERY } else { READ_EVERY });
        self.store_result(check, damage, next_due);
    }

    /// Records a failed check and schedules a retry. The previous result is kept.
    pub fn postpone(&mut self, check: Check, now: Moment) {
        let before = self.checked.remove(&(check.volume, check.at.clone(), check.depth));
        self.store_result(check, before.and_then(|before| before.damage), now.after(RETRY_AFTER));
    }

    /// Schedules a new check of the copy that `step` has repaired. After a quarantine the remaining copies are checked,
    /// since only their indexes were compared. Reading their objects beforehand would block writes to the volume for
    /// that long.
    pub fn record_repair(&mut self, step: &Step) {
        if let Step::Restore {
            volume, server_addr, ..
        }
        | Step::Replace {
            volume, server_addr, ..
        } = step
        {
            for depth in [CheckDepth::Tail, CheckDepth::Objects] {
                self.checked.remove(&(*volume, server_addr.clone(), depth));
            }
        }
        if let Step::Quarantine {
            volume,
            holders,
            candidate_servers: quarantined,
            ..
        } = step
            && !quarantined.is_empty()
        {
            for server_addr in holders.iter().filter(|server_addr| !quarantined.contains(server_addr)) {
                if let Some(checked) = self
                    .checked
                    .get_mut(&(*volume, server_addr.clone(), CheckDepth::Objects))
                {
                    checked.next_due = Moment::default();
                }
                self.urgent.insert((*volume, server_addr.clone()));
            }
        }
    }

    fn store_result(&mut self, check: Check, damage: Option<Damage>, next_due: Moment) {
        let checked = CheckResult {
            size: check.size,
            read_only: check.read_only,
            next_due,
            damage,
        };
        self.checked.insert((check.volume, check.at, check.depth), checked);
    }
}
