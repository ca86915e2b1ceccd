//! Random schedules of writes, losses and repairs: no confirmed object is lost, and in the end every copy has all of them.

use std::collections::{BTreeMap, BTreeSet};

use proptest::collection::vec;
use proptest::prelude::{Just, Strategy, any, prop_oneof, proptest};
use proptest::test_runner::TestCaseError;
use proptest::{prop_assert, prop_assert_eq};
use quorate_model::Moment;
use quorate_model::seaweedfs::{Placement, Policies, RepairLimiter, Step, VolumeId};
use quorate_planner::seaweedfs::{AntiEntropyState, examine};
use quorate_sim::seaweedfs::model::{Model, Server};

const VOLUMES: u32 = 3;
/// The number of polls after which everything must be repaired.
const POLLS_MAX: usize = 200;

/// An event of a schedule. Its numbers select a volume or server.
#[derive(Debug, Clone)]
enum Event {
    /// A client writes to the holders that the bits of `reaches` select. The write is acknowledged only if it reaches
    /// all of them.
    Write {
        volume: usize,
        reaches: u8,
    },
    /// One server stores a write, and a former holder of the volume falsely confirms it (W4 in docs/protocol.md). Only
    /// repairs run for about the next two minutes.
    FalseAcknowledgement {
        volume: usize,
        nth: usize,
    },
    Delete {
        volume: usize,
    },
    /// A server stops, and keeps its data.
    Down {
        server: usize,
    },
    /// A server starts and mounts all volumes in its directory, including those that were unmounted.
    Up {
        server: usize,
    },
    /// A server crashes during a write, which leaves that copy permanently read-only.
    Tear {
        volume: usize,
        server: usize,
    },
    /// Compacts a copy, which drops its records of deletions.
    Compact {
        volume: usize,
        server: usize,
    },
    /// A disk is replaced by an empty one, if the cluster was healthy.
    Disk {
        server: usize,
    },
    /// A supervisor polls and repairs. Steps whose bit is set in `fail` are interrupted halfway. `grace_expired` means that
    /// the grace period has passed.
    Repair {
        grace_expired: bool,
        fail: u8,
    },
    /// A new supervisor leads, without its predecessor's comparison state.
    ChangeLeader,
}

fn event() -> impl Strategy<Value = Event> {
    let some = || any::<usize>();
    prop_oneof![
        6 => (some(), prop_oneof![3 => Just(u8::MAX), 1 => any::<u8>()]).prop_map(|(volume, reaches)| Event::Write { volume, reaches }),
        1 => (some(), some()).prop_map(|(volume, nth)| Event::FalseAcknowledgement { volume, nth }),
        2 => some().prop_map(|volume| Event::Delete { volume }),
        3 => some().prop_map(|server| Event::Down { server }),
        4 => some().prop_map(|server| Event::Up { server }),
        1 => (some(), some()).prop_map(|(volume, server)| Event::Compact { volume, server }),
        2 => (some(), some()).prop_map(|(volume, server)| Event::Tear { volume, server }),
        2 => some().prop_map(|server| Event::Disk { server }),
        8 => (any::<bool>(), prop_oneof![2 => Just(0), 1 => any::<u8>()]).prop_map(|(grace_expired, fail)| Event::Repair { grace_expired, fail }),
        1 => Just(Event::ChangeLeader),
    ]
}

/// The model under one planner, without a quorum.
#[derive(Debug)]
struct Cluster {
    model: Model,
    wanted: Placement,
    compared: AntiEntropyState,
    seconds: u64,
    /// When copies of each volume were last made or unmounted.
    moved: BTreeMap<VolumeId, u64>,
}

const fn id(number: usize) -> VolumeId {
    (number % VOLUMES as usize) as VolumeId + 1
}

impl Cluster {
    fn new(servers: usize, wanted: Placement) -> Self {
        let mut model = Model::new(servers);
        model.populate(VOLUMES, "b", wanted);
        Self {
            model,
            wanted,
            compared: AntiEntropyState::default(),
            seconds: 0,
            moved: BTreeMap::new(),
        }
    }

    fn server(&mut self, number: usize) -> &mut Server {
        let count = self.model.servers.len();
        &mut self.model.servers[number % count]
    }

    /// The holders of a volume that takes writes.
    fn writable(&self, id: VolumeId) -> Option<Vec<usize>> {
        let holders = self.model.holders(id);
        let is_torn = holders.iter().any(|at| self.model.servers[*at].copies[&id].is_torn());
        (holders.len() == self.wanted.copies() && !is_torn).then_some(holders)
    }

    fn write(&mut self, id: VolumeId, reaches: u8) {
        let Some(holders) = self.writable(id) else { return };
        let reached = (0..holders.len()).filter(|nth| reaches >> nth & 1 == 1);
        let reached: Vec<usize> = reached.map(|nth| holders[nth]).collect();
        self.model.write(id, &reached, reached == holders);
    }

    fn write_falsely(&mut self, id: VolumeId, nth: usize) {
        // Servers cache locations for ten minutes.
        let is_recent = self.moved.get(&id).is_some_and(|moved| self.seconds - moved < 400);
        let Some(holders) = self.writable(id).filter(|_| is_recent) else {
            return;
        };
        self.model.write(id, &[holders[nth % holders.len()]], true);
        for _ in 0..10 {
            self.poll(true, 0);
            self.seconds += 10;
        }
    }

    fn delete(&mut self, id: VolumeId) {
        let Some(object) = self.model.confirmed.get_mut(&id).and_then(BTreeSet::pop_first) else {
            return;
        };
        for copy in self
            .model
            .servers
            .iter_mut()
            .filter_map(|server| server.mounted_mut(id))
        {
            if !copy.is_torn() && copy.objects.live.remove(&object).is_some() {
                copy.objects.deleted.insert(object);
            }
        }
    }

    /// All servers are up, and no repair is left.
    fn is_healthy(&mut self) -> bool {
        let is_repaired = self.steps(true).is_empty();
        // Copies count as different only after their counters have differed for some time.
        self.seconds += 20;
        is_repaired && self.model.servers.iter().all(|server| server.is_up) && self.steps(true).is_empty()
    }

    fn now(&self) -> Moment {
        Moment::from_micros(self.seconds * 1_000_000)
    }

    /// The steps that start together, with their rates.
    fn steps(&mut self, grace_expired: bool) -> Vec<(Step, u64)> {
        let topology = self.model.topology(true, |_| true);
        let compare = self.compared.required_comparisons(&topology, self.now());
        let found = examine(&topology, &Policies::new(), &self.compared);
        let repairs = found.findings.iter().flat_map(|finding| &finding.steps);
        let due = repairs.filter(|step| grace_expired || !matches!(step, Step::Copy { .. } | Step::Replace { .. }));
        let doubtful = self.compared.routine_comparisons(&topology, self.now());
        let steps = compare.iter().chain(due).chain(&doubtful);
        RepairLimiter::default().begin_all(&mut steps.map(|step| (step.clone(), 0)).collect())
    }

    fn poll(&mut self, grace_expired: bool, fail: u8) {
        let topology = self.model.topology(true, |_| true);
        self.seconds += 1;
        for (nth, (step, _)) in self.steps(grace_expired).iter().enumerate() {
            let fails = fail >> (nth % 8) & 1 == 1;
            assert!(
                self.model.execute(&mut step.clone(), fails).is_some(),
                "a server refuses to {step}"
            );
            if !matches!(step, Step::Reconcile { .. }) {
                self.moved.insert(step.volume(), self.seconds);
            }
            if !fails {
                self.compared.record(step, &topology, self.now());
            }
        }
    }

    fn apply(&mut self, event: &Event) {
        match *event {
            Event::Write { volume, reaches } => self.write(id(volume), reaches),
            Event::FalseAcknowledgement { volume, nth } => self.write_falsely(id(volume), nth),
            Event::Delete { volume } => self.delete(id(volume)),
            Event::Down { server } => self.server(server).is_up = false,
            Event::Up { server } => self.server(server).start(),
            Event::Tear { volume, server } => self.server(server).tear(id(volume)),
            Event::Compact { volume, server } => {
                if let Some(copy) = self.server(server).mounted_mut(id(volume)) {
                    copy.objects.deleted.clear();
                    copy.objects.revision += 1;
                }
            }
            Event::Disk { server } => {
                let mut all = self.model.servers.iter().flat_map(|server| server.copies.values());
                if !all.any(|copy| copy.is_mounted && copy.is_torn()) && self.is_healthy() {
                    self.server(server).copies.clear();
                }
            }
            Event::Repair { grace_expired, fail } => self.poll(grace_expired, fail),
            Event::ChangeLeader => self.compared = AntiEntropyState::default(),
        }
    }

    /// Restarts all servers, repairs until no step is left, and requires every volume to be intact.
    fn end(&mut self) -> Result<(), TestCaseError> {
        self.model.servers.iter_mut().for_each(Server::start);
        for poll in 0.. {
            prop_assert!(poll < POLLS_MAX, "no end: {:?}", self.steps(true));
            if self.is_healthy() {
                break;
            }
            self.poll(true, 0);
        }
        for id in 1..=VOLUMES {
            prop_assert_eq!(self.model.defect(id), None, "volume {}", id);
        }
        Ok(())
    }
}

proptest! {
    #![proptest_config(crate::cases::share_of(10_000))]

    /// Scenario: SeaweedFS volume servers come and go with old copies while disks die, repairs break off and clients write: nothing that was confirmed is lost.
    #[test]
    fn no_confirmed_object_is_lost_whichever_servers_return(
        servers in 3..6_usize, copies in 1..3_u32, events in vec(event(), 1..80)
    ) {
        let mut cluster = Cluster::new(servers, Placement::from_number(copies));
        for event in &events {
            cluster.apply(event);
            prop_assert_eq!(cluster.model.lost(), None);
        }
        cluster.end()?;
    }
}
