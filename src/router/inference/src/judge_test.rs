//! Seeded clients call two simulated pods in virtual time.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_api::inference::{Candidate, Fault, SyncerStatus};
use quorate_model::Moment;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use crate::answer::ResponseClass::{self, Failed, Served, Unavailable};
use crate::call::Call;
use crate::catalog::Model;
use crate::judge::Opinion;
use crate::table::{Affinity, TICK, Table};
use crate::table_test::{address, infer, pod, step, table};

const STEP_MS: u64 = 5;

/// How a pod, given by its port, answers a good or a bad request, and after how many milliseconds.
type Behaviour = fn(u16, bool, &mut StdRng) -> (ResponseClass, u64);

#[derive(Clone)]
struct Caller {
    call: Call,
    /// The share of its requests that no pod accepts.
    bad_share: f64,
    pause_ms: u64,
    reconnects: bool,
    affinity: Affinity,
    next_ms: u64,
    running: Option<Running>,
}

#[derive(Clone)]
struct Running {
    port: u16,
    attempt_id: u64,
    is_bad: bool,
    answer: ResponseClass,
    opinion: Opinion,
}

struct World {
    table: Table<()>,
    rng: StdRng,
    now_ms: u64,
    may_repeat: bool,
    callers: Vec<Caller>,
    /// The attempts by port.
    attempts: BTreeMap<u16, u32>,
    /// The good requests whose client got an error.
    lost: u32,
    ejections: Vec<(u64, String, Fault)>,
}

fn caller(bad_share: f64, pause_ms: u64) -> Caller {
    Caller {
        call: infer(),
        bad_share,
        pause_ms,
        reconnects: false,
        affinity: Affinity::default(),
        next_ms: 0,
        running: None,
    }
}

fn healthy(_port: u16, is_bad: bool, rng: &mut StdRng) -> (ResponseClass, u64) {
    if is_bad {
        (Failed, 0)
    } else {
        (Served, rng.random_range(5..300))
    }
}

fn first_fails(port: u16, is_bad: bool, rng: &mut StdRng) -> (ResponseClass, u64) {
    healthy(port, is_bad || port == 1, rng)
}

impl World {
    fn new(seed: u64, may_repeat: bool, callers: Vec<Caller>) -> Self {
        let mut world = Self {
            table: table(),
            rng: StdRng::seed_from_u64(seed),
            now_ms: 0,
            may_repeat,
            callers,
            attempts: BTreeMap::new(),
            lost: 0,
            ejections: Vec::new(),
        };
        let warm_up = world.rng.random_range(1..20);
        world.run(warm_up, healthy);
        world
    }

    fn now(&self) -> Moment {
        Moment::ZERO.after(Duration::from_millis(self.now_ms))
    }

    fn run(&mut self, seconds: u64, behaviour: Behaviour) {
        self.attempts.clear();
        for _ in 0..seconds * 1000 / STEP_MS {
            self.now_ms += STEP_MS;
            let mut callers = std::mem::take(&mut self.callers);
            for caller in &mut callers {
                if caller.next_ms <= self.now_ms {
                    self.advance(caller, behaviour);
                }
            }
            self.callers = callers;
            if u128::from(self.now_ms).is_multiple_of(TICK.as_millis()) {
                let ejected = self.table.judge(self.now()).into_iter();
                self.ejections
                    .extend(ejected.map(|it| (self.now_ms, it.pod.to_string(), it.fault)));
            }
        }
    }

    fn advance(&mut self, caller: &mut Caller, behaviour: Behaviour) {
        let Some(running) = caller.running.take() else {
            if caller.reconnects {
                caller.affinity = Affinity::default();
            }
            let is_bad = self.rng.random_bool(caller.bad_share);
            return self.send(caller, is_bad, Opinion::Only, behaviour);
        };
        let (at, now, failures) = (address(running.port), self.now(), &mut caller.affinity.failures);
        let repeats = self.may_repeat
            && caller.call.sequence.is_none()
            && (running.opinion, &running.answer) == (Opinion::Only, &Failed)
            && self.table.wants_second_opinion(at, running.attempt_id, *failures);
        let opinion = if repeats { Opinion::First } else { running.opinion };
        self.table
            .record((at, running.attempt_id), &running.answer, opinion, failures, now);
        self.table.end(at, running.attempt_id, now);
        if repeats {
            return self.send(caller, running.is_bad, Opinion::Second(at), behaviour);
        }
        self.lost += u32::from(!running.is_bad && running.answer == Failed);
        caller.next_ms = self.now_ms + caller.pause_ms;
    }

    fn send(&mut self, caller: &mut Caller, is_bad: bool, opinion: Opinion, behaviour: Behaviour) {
        let tried = if let Opinion::Second(first) = opinion {
            vec![first]
        } else {
            Vec::new()
        };
        let choice = self.table.choose(&caller.call, caller.affinity, &tried).unwrap();
        let (port, now) = (choice.address.port(), self.now());
        let (attempt_id, _) = self
            .table
            .begin(choice, &caller.call, &mut caller.affinity, now)
            .unwrap();
        let (answer, after_ms) = behaviour(port, is_bad, &mut self.rng);
        *self.attempts.entry(port).or_default() += 1;
        caller.next_ms = self.now_ms + after_ms;
        caller.running = Some(Running {
            port,
            attempt_id,
            is_bad,
            answer,
            opinion,
        });
    }

    /// Gives the first pod another version, which is under test.
    fn deploy(&mut self, candidate: Candidate) {
        let (now, pod) = (self.now(), pod(&mut self.table, 1));
        let model = Model {
            versions: [2].into(),
            ..Model::default()
        };
        pod.set_catalog([("m".to_owned(), model)].into(), now);
        pod.syncer = Some(SyncerStatus {
            ready: true,
            candidates: [("m".to_owned(), candidate)].into(),
            ..SyncerStatus::default()
        });
    }
}

#[test]
fn a_failing_pod_is_ejected_soon_gets_a_trickle_and_returns() {
    for (seed, may_repeat) in (0..20).flat_map(|seed| [(seed, true), (seed, false)]) {
        let mut world = World::new(seed, may_repeat, vec![caller(0.0, 0); 16]);
        let begun = world.now_ms;
        world.run(2, first_fails);
        let [(at, pod, Fault::Errors)] = world.ejections.as_slice() else {
            panic!("seed {seed}: {:?}", world.ejections)
        };
        assert_eq!((at - begun <= 2000, pod.as_str()), (true, "127.0.0.1:1"));
        world.run(60, first_fails);
        assert!((5..15).contains(&world.attempts[&1]), "{:?}", world.attempts);
        world.run(10, healthy);
        world.run(10, healthy);
        assert!(world.attempts[&1] * 2 > world.attempts[&2], "{:?}", world.attempts);
    }
}

#[test]
fn with_few_calls_it_costs_about_ten_and_one_if_they_may_be_repeated() {
    for (may_repeat, usual, most) in [(true, 1, 1), (false, 10, 14)] {
        let mut lost = Vec::from_iter((0..40).map(|seed| {
            let mut world = World::new(seed, may_repeat, vec![caller(0.0, 2000)]);
            while world.ejections.is_empty() {
                assert!(world.now_ms < 600_000, "seed {seed}");
                world.run(1, first_fails);
            }
            world.lost
        }));
        lost.sort_unstable();
        assert!(lost[30] <= usual && lost[39] <= most, "{lost:?}");
    }
}

#[test]
fn a_pod_that_hangs_is_ejected_unless_it_is_the_last() {
    let mut world = World::new(1, true, vec![caller(0.0, 0); 4]);
    world.run(2, |port, _, _| (Served, if port == 1 { 600_000 } else { 10 }));
    assert!(
        matches!(world.ejections.as_slice(), [(_, _, Fault::Latency)]),
        "{:?}",
        world.ejections
    );
    world.table.pods.remove(&address(2));
    world.table.judge(world.now());
    assert!(!pod(&mut world.table, 1).is_failing("m"));
}

#[test]
fn bad_clients_and_overload_eject_no_pod() {
    let reconnecting = |caller: Caller| Caller {
        reconnects: true,
        ..caller
    };
    let pinned = Caller {
        call: step(7, true, true),
        ..caller(1.0, 0)
    };
    let overloaded: Behaviour = |_, _, rng| match rng.random_range(0..3) {
        0 => (Served, rng.random_range(2000..6000)),
        _ => (Unavailable, 1000),
    };
    let good = || caller(0.0, 0);
    let cases: [(Vec<Caller>, Behaviour); 7] = [
        (vec![good(), caller(1.0, 0)], healthy),
        (vec![good(), reconnecting(caller(1.0, 0))], healthy),
        (vec![good(), good(), reconnecting(caller(1.0, 100))], healthy),
        (vec![caller(0.5, 0); 3], healthy),
        (vec![good(), pinned.clone()], healthy),
        (vec![good(), reconnecting(pinned)], healthy),
        (vec![good(); 40], overloaded),
    ];
    for (nth, (callers, behaviour)) in cases.into_iter().enumerate() {
        for (seed, may_repeat) in [(0, true), (1, false), (2, false)] {
            let mut world = World::new(seed, may_repeat, callers.clone());
            world.run(600, behaviour);
            assert_eq!(world.ejections, [], "case {nth}, seed {seed}");
        }
    }
}

#[test]
fn a_canary_gets_its_share_no_sequence_and_everything_once_it_is_alone() {
    let mut world = World::new(0, true, vec![caller(0.0, 0); 16]);
    world.deploy(Candidate {
        percent: Some(10),
        is_trusted: false,
    });
    world.run(20, healthy);
    let percent = 100 * world.attempts[&1] / (world.attempts[&1] + world.attempts[&2]);
    assert!((8..=12).contains(&percent), "{:?}", world.attempts);
    let port = |world: &World, call: &Call| {
        world
            .table
            .choose(call, Affinity::default(), &[])
            .unwrap()
            .address
            .port()
    };
    assert!((1..50).all(|id| port(&world, &step(id, true, false)) == 2));
    world.table.pods.remove(&address(2));
    assert_eq!([infer(), step(1, true, false)].map(|call| port(&world, &call)), [1, 1]);
}

#[test]
fn calls_that_a_trusted_version_fails_do_not_go_to_the_other_version() {
    let mut world = World::new(0, true, vec![caller(0.0, 0); 4]);
    world.deploy(Candidate {
        percent: None,
        is_trusted: true,
    });
    world.run(20, first_fails);
    assert_eq!(world.ejections, []);
    assert!(
        world.lost.abs_diff(world.attempts[&1]) <= 4,
        "{} {:?}",
        world.lost,
        world.attempts
    );
}

#[test]
fn requests_that_an_idle_pod_refuses_are_no_hang() {
    let mut world = World::new(0, true, vec![caller(0.0, 0); 4]);
    world.run(60, |port, _, rng| match port {
        1 => (ResponseClass::UnknownSequence, rng.random_range(5..600)),
        _ => (Served, 10),
    });
    assert_eq!(world.ejections, []);
}
