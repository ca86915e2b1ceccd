//! Which copies have to be compared.
//!
//! A volume counts as complete by the number of its copies. But a server may come back with one that the others went on without, at a moment
//! when another of them is away: then the number is right, and the objects written meanwhile have one copy less than anybody thinks, and
//! cannot be read from the one that came back.
//!
//! And a volume server remembers for ten minutes where the other copies of a volume were. It goes on writing there, and **a server that no longer
//! has the volume says that it has written**. So after each change copies are compared whenever their servers tell different numbers.

use std::collections::BTreeSet;
use std::time::Duration;

use quorate_model::seaweedfs::{Step, Topology, Trouble, Volume, VolumeId, VolumeMap, VolumeServer, Written};
use quorate_model::{Finding, Moment, Severity};

use super::irregular::Irregular;
use super::volumes_have;

/// For so long servers remember where copies were.
const REMEMBERED: Duration = Duration::from_secs(610);
/// Servers tell their numbers every five seconds, one after the other. While a volume is written to they always differ a little.
const TOLD: Duration = Duration::from_secs(10);
/// The same for a volume whose copies have not moved of late.
const RARELY: Duration = Duration::from_hours(1);

/// Which servers' copies are known to have the same objects.
#[derive(Debug, Clone, Default)]
pub struct Compared {
    groups: VolumeMap<Vec<Group>>,
}

/// Servers that were written to together: whatever was confirmed then is in the copy of each. A volume has more than one such group after all
/// servers of one went away and others came back with old copies.
#[derive(Debug, Clone)]
struct Group {
    servers: BTreeSet<String>,
    /// Whether they have everything that was confirmed before, too.
    whole: bool,
    /// When copies of the volume came or went last.
    moved: Moment,
    /// Whether they were compared after everybody had forgotten the places before.
    settled: bool,
    /// Since when their servers tell different numbers.
    unlike: Option<Moment>,
    /// What they told when the copies were compared last: differences that nothing mends, such as a deletion that one of them missed.
    told: Vec<Numbers>,
}

/// What a server tells of a copy: its size, and how much was written.
type Numbers = (u64, Written);

impl Compared {
    /// Takes in who is there. The steps compare copies that nobody knows to be alike.
    pub fn due(&mut self, topology: &Topology, now: Moment) -> Vec<Step> {
        let volumes = topology.volumes();
        let away = |server: &String| !topology.servers.contains_key(server);
        // One that its servers no longer have was deleted.
        self.groups.retain(|id, groups| {
            topology.volume(*id).is_some() || groups.iter().flat_map(|group| &group.servers).all(away)
        });
        volumes
            .into_iter()
            .filter_map(|id| self.compare(topology, id, now))
            .collect()
    }

    /// Steps that compare copies which should be alike, and have been told to be different for a while. They are for when nothing else is to
    /// be done.
    #[must_use]
    pub fn doubtful(&self, topology: &Topology, now: Moment) -> Vec<Step> {
        let is_doubtful = |group: &&Group| {
            let recent = now.since(group.moved) < REMEMBERED;
            let patience = if recent { TOLD } else { RARELY };
            let differs = group.unlike.is_some_and(|since| now.since(since) >= patience);
            group.whole && (differs || !recent && !group.settled)
        };
        let groups = self.groups.iter();
        let found = groups.filter_map(|(volume, groups)| Some((*volume, groups.iter().find(is_doubtful)?)));
        let mut found: Vec<_> = found.collect();
        // One of them may be away just now.
        found.retain(|(volume, group)| topology.copies(*volume).map(|(server, _, _)| server).eq(&group.servers));
        found.retain(|(volume, _)| !is_left_alone(topology, *volume));
        found.sort_by_key(|(_, group)| group.unlike);
        let steps = found.into_iter().map(|(volume, group)| Step::Reconcile {
            volume,
            holders: group.servers.iter().cloned().collect(),
        });
        steps.collect()
    }

    fn compare(&mut self, topology: &Topology, volume: VolumeId, now: Moment) -> Option<Step> {
        let copies: Vec<_> = topology.copies(volume).collect();
        let (_, _, first) = copies.first()?;
        // Nothing is written to a volume with another number of copies. Of too many one is put aside, which compares them too.
        if copies.len() != first.placement.copies() || is_left_alone(topology, volume) {
            return None;
        }
        let servers: BTreeSet<String> = copies.iter().map(|(address, _, _)| (*address).clone()).collect();
        let holders = servers.iter().cloned().collect();
        let is_new = !self.groups.contains_key(&volume);
        let groups = self.groups.get_or_insert_with(volume, Vec::new);
        let alike = looks_alike(&copies);
        let whole = match groups.iter_mut().find(|group| servers.is_subset(&group.servers)) {
            Some(group) => {
                // Others miss what is written from now on.
                if group.servers != servers {
                    (group.servers, group.moved, group.settled) = (servers, now, false);
                }
                let alike = alike || numbers(&copies) == group.told;
                group.unlike = (!alike).then(|| group.unlike.unwrap_or(now));
                group.whole
            }
            None => {
                let whole = copies.len() == 1 || is_new && alike;
                // The others miss what is written from now on. Only the supervisor that made a new copy knows where it came from.
                groups.iter_mut().for_each(|other| other.whole &= copies.len() == 1);
                groups.push(Group {
                    settled: is_new,
                    ..Group::new(servers, whole, now)
                });
                whole
            }
        };
        (!whole).then_some(Step::Reconcile { volume, holders })
    }

    /// Makes the comparison of all copies due whose servers report different numbers.
    pub(super) fn expedite(&mut self) {
        for group in self.groups.values_mut().flatten() {
            group.whole &= group.unlike.is_none();
        }
    }

    /// Servers whose copies have objects that may be nowhere else now.
    pub(super) fn valued(&self, volume: VolumeId) -> BTreeSet<&String> {
        let groups = self.groups.get(&volume).into_iter().flatten();
        groups.flat_map(|group| &group.servers).collect()
    }

    /// Notes what a step has done; `topology` is what was known when it began.
    pub fn note(&mut self, step: &Step, topology: &Topology, now: Moment) {
        let volume = step.volume();
        let groups = self.groups.get_or_insert_with(volume, Vec::new);
        let has_it = |server: &String| {
            let server = topology.servers.get(server);
            server.is_some_and(|server| server.volumes.contains_key(&volume))
        };
        let mut join = |from: &String, to: &[String]| {
            for group in groups.iter_mut().filter(|group| group.servers.contains(from)) {
                group.servers.retain(has_it);
                group.servers.extend(to.iter().cloned());
                (group.moved, group.settled) = (now, false);
            }
        };
        match step {
            Step::Copy { from, to, .. } => join(from, std::slice::from_ref(to)),
            Step::Raise { holders, to, .. } => holders.iter().for_each(|from| join(from, to)),
            Step::Reconcile { holders, .. } => {
                let servers: BTreeSet<String> = holders.iter().cloned().collect();
                let known = groups.iter().filter(|group| group.servers == servers);
                let moved = known.map(|group| group.moved).max().unwrap_or(now);
                groups.retain(|group| group.servers.is_disjoint(&servers));
                let told = topology.copies(volume).collect::<Vec<_>>();
                let group = Group::new(servers, true, moved);
                groups.push(Group {
                    told: numbers(&told),
                    settled: now.since(moved) >= REMEMBERED,
                    ..group
                });
            }
            // Those that are left have everything, unless somebody wrote meanwhile: they are compared once more.
            Step::PutAside { holders, .. } | Step::Replace { holders, .. } => {
                groups.retain(|group| !holders.iter().any(|holder| group.servers.contains(holder)));
            }
            Step::Restore { .. } => {}
        }
    }
}

impl Group {
    const fn new(servers: BTreeSet<String>, whole: bool, moved: Moment) -> Self {
        Self {
            servers,
            whole,
            moved,
            settled: false,
            unlike: None,
            told: Vec::new(),
        }
    }
}

fn numbers(copies: &[(&String, &VolumeServer, &Volume)]) -> Vec<Numbers> {
    let copies = copies.iter();
    copies.map(|(_, _, volume)| (volume.size, volume.written)).collect()
}

/// Whether their servers tell the same of them, as they do of all copies that are not being written to, until one is compacted.
fn looks_alike(copies: &[(&String, &VolumeServer, &Volume)]) -> bool {
    let numbers = numbers(copies);
    numbers.windows(2).all(|pair| pair.first() == pair.last())
}

/// What to say of volumes whose copies were compared and differ: each step with the objects that copies lack.
#[must_use]
pub fn differ(unlike: Vec<(Step, usize)>) -> Option<Trouble> {
    let objects: usize = unlike.iter().map(|(_, objects)| objects).sum();
    (objects > 0).then(|| Trouble {
finding: Finding::new(
"volumes.differ",
Severity::Critical,
format!(
            "{} copies that lack objects, {objects} altogether: a server came back with an old copy, or some were written while copies moved",
            volumes_have(unlike.len())
        ),
String::new(),
),
steps: unlike.into_iter().map(|(step, _)| step).collect(),
})
}

/// To give each what it lacks would put one bucket's objects into the other's volume, or change one that is being encoded.
pub(super) fn is_left_alone(topology: &Topology, volume: VolumeId) -> bool {
    matches!(
        Irregular::of(topology, volume),
        Some(Irregular::Duplicate | Irregular::Encoded)
    )
}
