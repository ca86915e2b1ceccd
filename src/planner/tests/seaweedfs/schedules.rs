//! Random schedules of writes, losses and repairs: no confirmed object is lost, and in the end every copy has all of them.

use std::collections::{BTreeMap, BTreeSet};

use proptest::collection::vec;
use proptest::prelude::{Just, Strategy, any, prop_oneof, proptest};
use proptest::test_runner::TestCaseError;
use proptest::{prop_assert, prop_assert_eq};
use quorate_model::Moment;
use quorate_model::seaweedfs::{
    Access, Copies, Damage, Missing, ObjectId, Objects, Place, Placement, Policies, Step, Stored, Topology, Volume,
    VolumeId, VolumeServer, Written, missing, spare,
};
use quorate_planner::seaweedfs::{Compared, examine};

use super::together;

/// Looks after which whatever is wrong must be mended.
const LOOKS_MAX: usize = 200;

/// What happens. Numbers choose one of the volumes or servers.
#[derive(Debug, Clone)]
enum Event {
    /// A client writes; it is told so if `reaches` says that every server has it.
    Write {
        volume: usize,
        reaches: u8,
    },
    /// One server writes, and another one, which had the volume before, says that it did so too. Nothing else happens for two minutes.
    Falsely {
        volume: usize,
        nth: usize,
    },
    Delete {
        volume: usize,
    },
    /// A server ends, with its data.
    Down {
        server: usize,
    },
    /// Takes all volumes in its folder into use, those that were put aside too.
    Up {
        server: usize,
    },
    /// A server ends during a write: that copy can be read, and never written to again.
    Tear {
        volume: usize,
        server: usize,
    },
    /// Forgets what was deleted.
    Compact {
        volume: usize,
        server: usize,
    },
    /// A disk is replaced by an empty one, if everything was well before.
    Disk {
        server: usize,
    },
    /// A supervisor looks and mends. Steps whose bit is set fail half way.
    Look {
        patient: bool,
        fail: u8,
    },
    /// Another supervisor leads, which knows nothing.
    Forget,
}

fn event() -> impl Strategy<Value = Event> {
    let some = || any::<usize>();
    prop_oneof![
        6 => (some(), prop_oneof![3 => Just(u8::MAX), 1 => any::<u8>()]).prop_map(|(volume, reaches)| Event::Write { volume, reaches }),
        1 => (some(), some()).prop_map(|(volume, nth)| Event::Falsely { volume, nth }),
        2 => some().prop_map(|volume| Event::Delete { volume }),
        3 => some().prop_map(|server| Event::Down { server }),
        4 => some().prop_map(|server| Event::Up { server }),
        1 => (some(), some()).prop_map(|(volume, server)| Event::Compact { volume, server }),
        2 => (some(), some()).prop_map(|(volume, server)| Event::Tear { volume, server }),
        2 => some().prop_map(|server| Event::Disk { server }),
        8 => (any::<bool>(), prop_oneof![2 => Just(0), 1 => any::<u8>()]).prop_map(|(patient, fail)| Event::Look { patient, fail }),
        1 => Just(Event::Forget),
    ]
}

#[derive(Debug, Clone, Default)]
struct Copy {
    objects: Objects,
    in_use: bool,
}

impl Copy {
    fn is_torn(&self) -> bool {
        self.objects.access == Access::Torn
    }
}

#[derive(Debug, Default)]
struct Server {
    up: bool,
    copies: BTreeMap<VolumeId, Copy>,
}

#[derive(Debug)]
struct Cluster {
    servers: BTreeMap<String, Server>,
    wanted: Placement,
    confirmed: BTreeMap<VolumeId, BTreeSet<ObjectId>>,
    next: ObjectId,
    compared: Compared,
    seconds: u64,
    /// When copies of each volume were made or put aside last.
    moved: BTreeMap<VolumeId, u64>,
}

impl Cluster {
    fn new(servers: usize, wanted: Placement, volumes: u32) -> Self {
        let name = |nth: usize| format!("v{nth}");
        let up = || Server {
            up: true,
            copies: BTreeMap::new(),
        };
        let mut cluster = Self {
            servers: (0..servers).map(|nth| (name(nth), up())).collect(),
            wanted,
            confirmed: BTreeMap::new(),
            next: 1,
            compared: Compared::default(),
            seconds: 0,
            moved: BTreeMap::new(),
        };
        for id in 1..=volumes {
            for copy in 0..wanted.copies() {
                let server = cluster.servers.get_mut(&name((id as usize + copy) % servers)).unwrap();
                let copy = Copy {
                    in_use: true,
                    ..Copy::default()
                };
                server.copies.insert(id, copy);
            }
            cluster.confirmed.insert(id, BTreeSet::new());
        }
        cluster
    }

    fn topology(&self) -> Topology {
        let copy = |copy: &Copy| Volume {
            collection: "b".to_owned(),
            placement: self.wanted,
            size: copy.objects.live.values().map(|stored| stored.size as u64).sum(),
            read_only: copy.is_torn(),
            damage: copy.is_torn().then_some(Damage::Torn),
            is_special: false,
            written: Written {
                objects: (copy.objects.live.len() + copy.objects.deleted.len()) as u64,
                deleted: copy.objects.deleted.len() as u64,
                revision: copy.objects.revision,
            },
        };
        let server = |server: &Server| VolumeServer {
            place: Place {
                center: "dc".to_owned(),
                rack: "r".to_owned(),
            },
            grpc: 1,
            free: 100,
            shards: BTreeMap::new(),
            volumes: server
                .copies
                .iter()
                .filter(|(_, it)| it.in_use)
                .map(|(id, it)| (*id, copy(it)))
                .collect(),
        };
        let up = self.servers.iter().filter(|(_, server)| server.up);
        Topology {
            leader: "k1".to_owned(),
            size_limit: 0,
            servers: up.map(|(name, it)| (name.clone(), server(it))).collect(),
        }
    }

    /// Copies that are in use and can be reached.
    fn copies(&mut self, id: VolumeId) -> Vec<&mut Copy> {
        let up = self.servers.values_mut().filter(|server| server.up);
        let copies = up.filter_map(|server| server.copies.get_mut(&id));
        copies.filter(|copy| copy.in_use).collect()
    }

    fn volume(&self, number: usize) -> VolumeId {
        *self.confirmed.keys().nth(number % self.confirmed.len()).unwrap()
    }

    fn server(&mut self, number: usize) -> &mut Server {
        let count = self.servers.len();
        self.servers.values_mut().nth(number % count).unwrap()
    }

    fn write(&mut self, id: VolumeId, reaches: u8) {
        let (object, wanted) = (self.next, self.wanted.copies());
        self.next += 1;
        let size = size(object);
        let mut copies = self.copies(id);
        if copies.len() != wanted || copies.iter().any(|copy| copy.is_torn()) {
            return;
        }
        let mut there = 0;
        for (nth, copy) in copies.iter_mut().enumerate() {
            if reaches >> nth & 1 == 1 {
                copy.objects.live.insert(object, Stored { offset: 8, size });
                there += 1;
            }
        }
        if there == wanted {
            self.confirmed.get_mut(&id).unwrap().insert(object);
        }
    }

    fn write_falsely(&mut self, id: VolumeId, nth: usize) {
        let (object, wanted) = (self.next, self.wanted.copies());
        let size = size(object);
        // Servers remember places for ten minutes.
        let is_recent = self.moved.get(&id).is_some_and(|moved| self.seconds - moved < 400);
        let mut copies = self.copies(id);
        if copies.len() != wanted || !is_recent || copies.iter().any(|copy| copy.is_torn()) {
            return;
        }
        copies[nth % wanted]
            .objects
            .live
            .insert(object, Stored { offset: 8, size });
        self.next += 1;
        self.confirmed.get_mut(&id).unwrap().insert(object);
        for _ in 0..10 {
            self.look(true, 0);
            self.seconds += 10;
        }
    }

    fn delete(&mut self, id: VolumeId) {
        let Some(object) = self.confirmed.get_mut(&id).and_then(BTreeSet::pop_first) else {
            return;
        };
        for copy in self.copies(id) {
            if !copy.is_torn() && copy.objects.live.remove(&object).is_some() {
                copy.objects.deleted.insert(object);
            }
        }
    }

    /// Everybody is there, and nothing is left to mend.
    fn is_well(&mut self) -> bool {
        let mended = self.steps(true).is_empty();
        // Numbers must have been different for a while.
        self.seconds += 20;
        mended && self.servers.values().all(|server| server.up) && self.steps(true).is_empty()
    }

    fn now(&self) -> Moment {
        Moment::from_micros(self.seconds * 1_000_000)
    }

    fn steps(&mut self, patient: bool) -> Vec<Step> {
        let topology = self.topology();
        let compare = self.compared.due(&topology, self.now());
        let found = examine(&topology, &Policies::new(), &self.compared);
        let mend = found.troubles.iter().flat_map(|trouble| &trouble.steps);
        let due = mend.filter(|step| patient || !matches!(step, Step::Copy { .. } | Step::Replace { .. }));
        let doubtful = self.compared.doubtful(&topology, self.now());
        together(compare.iter().chain(due).chain(&doubtful).cloned())
    }

    fn look(&mut self, patient: bool, fail: u8) {
        let topology = self.topology();
        self.seconds += 1;
        for (nth, step) in self.steps(patient).iter().enumerate() {
            let fails = fail >> (nth % 8) & 1 == 1;
            self.carry_out(step, fails);
            if !fails {
                self.compared.note(step, &topology, self.now());
            }
        }
    }

    fn objects(&self, id: VolumeId, holders: &[String]) -> Copies {
        let copy = |holder: &String| (holder.clone(), self.servers[holder].copies[&id].objects.clone());
        holders.iter().map(copy).collect()
    }

    /// As the adapter does it.
    fn carry_out(&mut self, step: &Step, fails: bool) {
        if !matches!(step, Step::Reconcile { .. }) {
            self.moved.insert(step.volume(), self.seconds);
        }
        match step {
            Step::Copy { volume, from, to, .. } => {
                let copy = self.servers[from].copies[volume].clone();
                let target = self.servers.get_mut(to).unwrap();
                // What was put aside there is overwritten.
                target.copies.remove(volume);
                if !fails {
                    target.copies.insert(*volume, copy);
                }
            }
            // Only a policy or a scrub asks for these.
            Step::Raise { .. } | Step::Restore { .. } => unreachable!("{step:?}"),
            Step::Replace {
                volume,
                at,
                from,
                holders,
                size,
            } => {
                let (volume, holders, from, to, size) = (*volume, holders.clone(), from.clone(), at.clone(), *size);
                self.carry_out(
                    &Step::PutAside {
                        volume,
                        any_of: vec![to.clone()],
                        valued: holders.clone(),
                        holders,
                    },
                    false,
                );
                self.carry_out(&Step::Copy { volume, from, to, size }, fails);
            }
            Step::Reconcile { volume, holders } => {
                let copies = self.objects(*volume, holders);
                self.complete(*volume, &missing(&copies), fails);
            }
            Step::PutAside {
                volume,
                holders,
                any_of,
                valued,
            } => {
                let copies = self.objects(*volume, holders);
                let spare = spare(&copies, self.wanted.copies(), any_of, valued).unwrap();
                self.complete(*volume, &spare.first, fails);
                if !fails {
                    let server = self.servers.get_mut(spare.at).unwrap();
                    server.copies.get_mut(volume).unwrap().in_use = false;
                }
            }
        }
    }

    fn complete(&mut self, id: VolumeId, missing: &[Missing<'_>], fails: bool) {
        let done = if fails { missing.len() / 2 } else { missing.len() };
        for it in &missing[..done] {
            let server = self.servers.get_mut(it.at).unwrap();
            let copy = server.copies.get_mut(&id).unwrap();
            assert!(!copy.is_torn(), "{it:?} goes to a torn copy");
            copy.objects.live.insert(it.object, it.stored);
        }
    }

    fn happen(&mut self, event: &Event) {
        match *event {
            Event::Write { volume, reaches } => self.write(self.volume(volume), reaches),
            Event::Falsely { volume, nth } => self.write_falsely(self.volume(volume), nth),
            Event::Delete { volume } => self.delete(self.volume(volume)),
            Event::Down { server } => self.server(server).up = false,
            Event::Up { server } => start(self.server(server)),
            Event::Tear { volume, server } => {
                let volume = self.volume(volume);
                let server = self.server(server);
                if let Some(copy) = server.copies.get_mut(&volume).filter(|copy| server.up && copy.in_use) {
                    copy.objects.access = Access::Torn;
                    server.up = false;
                }
            }
            Event::Compact { volume, server } => {
                let volume = self.volume(volume);
                let server = self.server(server);
                if let Some(copy) = server.copies.get_mut(&volume).filter(|copy| server.up && copy.in_use) {
                    copy.objects.deleted.clear();
                    copy.objects.revision += 1;
                }
            }
            Event::Disk { server } => {
                let mut all = self.servers.values().flat_map(|server| server.copies.values());
                if !all.any(|copy| copy.in_use && copy.is_torn()) && self.is_well() {
                    self.server(server).copies.clear();
                }
            }
            Event::Look { patient, fail } => self.look(patient, fail),
            Event::Forget => self.compared = Compared::default(),
        }
    }

    /// Whatever was confirmed and not deleted is on some disk.
    fn nothing_is_lost(&self) -> Result<(), TestCaseError> {
        for (id, objects) in &self.confirmed {
            for object in objects {
                let copies = self.servers.values().filter_map(|server| server.copies.get(id));
                let mut having = copies.filter(|copy| copy.objects.live.contains_key(object));
                prop_assert!(having.next().is_some(), "object {object} of volume {id} is gone");
            }
        }
        Ok(())
    }

    /// All servers are back, and the supervisors have done what they can.
    fn end(&mut self) -> Result<(), TestCaseError> {
        self.servers.values_mut().for_each(start);
        for look in 0.. {
            prop_assert!(look < LOOKS_MAX, "no end: {:?}", self.steps(true));
            if self.is_well() {
                break;
            }
            self.look(true, 0);
        }
        let confirmed = self.confirmed.clone();
        for (id, objects) in confirmed {
            let wanted = self.wanted.copies();
            let copies = self.copies(id);
            // A person decides then.
            if copies.iter().all(|copy| copy.is_torn()) {
                continue;
            }
            prop_assert_eq!(copies.len(), wanted, "volume {}", id);
            for copy in copies {
                prop_assert!(!copy.is_torn(), "a copy of volume {id} is still torn");
                let lacks = objects.iter().find(|object| !copy.objects.live.contains_key(object));
                prop_assert!(lacks.is_none(), "a copy of volume {id} lacks object {lacks:?}");
            }
        }
        Ok(())
    }
}

/// No two sizes have the same sum by accident.
const fn size(object: ObjectId) -> i32 {
    (object.wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 40) as i32 + 1
}

fn start(server: &mut Server) {
    if !server.up {
        server.up = true;
        server.copies.values_mut().for_each(|copy| copy.in_use = true);
    }
}

proptest! {
    #![proptest_config(crate::cases::share_of(10_000))]

    /// Scenario: SeaweedFS volume servers come and go with old copies while disks die, repairs break off and clients write: nothing that was confirmed is lost.
    #[test]
    fn no_confirmed_object_is_lost_whoever_comes_back_with_what(
        servers in 3..6_usize, copies in 1..3_u32, events in vec(event(), 1..80)
    ) {
        let mut cluster = Cluster::new(servers, Placement::from_number(copies), 3);
        for event in &events {
            cluster.happen(event);
            cluster.nothing_is_lost()?;
        }
        cluster.end()?;
    }
}
