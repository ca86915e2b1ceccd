//! Property tests of the Redis planner on random schedules of crashes, freezes, gossip, elections, slot migrations and
//! repairs.
//!
//! No write that `WAIT` confirmed is lost, and once all servers are back the cluster recovers without an operator.

use proptest::collection::vec;
use proptest::prelude::{Strategy, any, prop_oneof, proptest};
use proptest::test_runner::TestCaseError;
use proptest::{prop_assert, prop_assert_eq};
use quorate_model::redis::{Observations, PendingRepairs, Policy, SLOTS, Step};
use quorate_model::{Moment, Severity};
use quorate_planner::redis::{Grace, Offsets, due, examine_declared};
use quorate_sim::redis::model::{self, GOSSIP_MS, Model, PIECES, ProcessState};

use crate::cases::share_of;

/// Events number the nodes from 1.
const NODES: usize = 6;
/// The age of the oldest write that a takeover may lose: the longest tolerated lag, plus the lag that no poll can
/// observe.
const LOST_MAX_MS: u64 = 3000 + 2 * GOSSIP_MS;
/// Polls after which everything must be repaired.
const POLLS_MAX: usize = 200;
const POLL_MS: u64 = 200;
/// Some repairs have a grace period of ten minutes.
const LATE_POLL_MS: u64 = 10_000;
const CASES: u32 = 2000;
/// Fewer cases with slot migrations, because each takes longer.
const MOVED_CASES: u32 = 1000;

#[derive(Debug, Clone)]
enum Event {
    Kill(usize),
    /// Restarts a server with its data and its `nodes.conf`.
    Start(usize),
    Freeze(usize),
    Thaw(usize),
    /// A replica stops replicating, for example because of a wrong password.
    Cut(usize),
    RestoreReplication(usize),
    /// The pairs of nodes that the bits of `who` select exchange a ping.
    Gossip {
        who: u64,
    },
    /// Time passes, with gossip between all live nodes.
    Pass {
        ms: u64,
    },
    /// A write to a node that claims the slot. With `wait`, the client confirms it with `WAIT`.
    Write {
        slot: u16,
        wait: bool,
        nth: usize,
    },
    /// Redis's own failover, where it is possible.
    Elect(usize),
    /// A client starts a slot migration.
    Move {
        piece: usize,
        to: usize,
    },
    /// The migration executes its next command.
    ContinueMigration,
    /// A supervisor polls and repairs.
    Repair,
}

fn common() -> impl Strategy<Value = Event> {
    let node = || 1..=NODES;
    prop_oneof![
        2 => node().prop_map(Event::Kill),
        3 => node().prop_map(Event::Start),
        1 => node().prop_map(Event::Freeze),
        2 => node().prop_map(Event::Thaw),
        1 => node().prop_map(Event::Cut),
        1 => node().prop_map(Event::RestoreReplication),
        3 => any::<u64>().prop_map(|who| Event::Gossip { who }),
        3 => (1..4000_u64).prop_map(|ms| Event::Pass { ms }),
        6 => (0..SLOTS, any::<bool>(), 0..2_usize).prop_map(|(slot, wait, nth)| Event::Write { slot, wait, nth }),
        8 => proptest::strategy::Just(Event::Repair),
    ]
}

/// Events with Redis's own elections. They exclude slot migrations, which an election's winner does not inherit.
fn elected() -> impl Strategy<Value = Event> {
    prop_oneof![35 => common(), 1 => (1..=NODES).prop_map(Event::Elect)]
}

/// Events with slot migrations. Every second piece is a single slot, and only those migrate.
fn moved() -> impl Strategy<Value = Event> {
    prop_oneof![
        20 => common(),
        6 => (0..PIECES.len() / 2, 1..=NODES).prop_map(|(nth, to)| Event::Move { piece: 2 * nth, to }),
        12 => proptest::strategy::Just(Event::ContinueMigration),
        8 => (0..PIECES.len() / 2, any::<bool>()).prop_map(|(nth, wait)| Event::Write { slot: *PIECES[2 * nth].start(), wait, nth: 0 }),
    ]
}

/// The model under one planner, without agents or a quorum.
struct Cluster {
    model: Model,
    now_ms: u64,
    due: PendingRepairs,
    offsets: Offsets,
}

impl Cluster {
    fn apply(&mut self, event: &Event) -> Result<(), TestCaseError> {
        let model = &mut self.model;
        // If both masters of a migration are lost, no node knows where the keys went.
        let is_fragile =
            model.is_migrating() && model.nodes().any(|node| model.process_state(node) != ProcessState::Up);
        match *event {
            Event::Kill(nth) if !is_fragile => model.stop(nth - 1, ProcessState::Down),
            Event::Freeze(nth) if !is_fragile => model.stop(nth - 1, ProcessState::Frozen),
            Event::Move { piece, to } if !model.is_migrating() => model.begin_migration(piece, to - 1),
            Event::Kill(_) | Event::Freeze(_) | Event::Move { .. } => {}
            Event::Start(nth) => model.start(nth - 1),
            Event::Thaw(nth) => model.thaw(nth - 1),
            Event::Cut(nth) => model.cut(nth - 1, true),
            Event::RestoreReplication(nth) => model.cut(nth - 1, false),
            Event::Gossip { who } => model.gossip(|nth| who >> nth & 1 == 1),
            Event::Pass { ms } => self.pass(ms),
            Event::Write { slot, wait, nth } => {
                let piece = model::piece(slot);
                let addressed = model.claimants(piece).into_iter().take(nth + 1).next_back();
                if let Some(master) = addressed.and_then(|master| model.route(master, piece)) {
                    model.write(master, piece, wait);
                }
            }
            Event::Elect(nth) => {
                if let Some(from) = model.electable(nth - 1) {
                    model.take_over(nth - 1, from);
                }
            }
            Event::ContinueMigration => model.continue_migration(),
            Event::Repair => self.repair()?,
        }
        Ok(())
    }

    fn pass(&mut self, ms: u64) {
        let end = self.now_ms + ms;
        while self.now_ms < end {
            self.now_ms = end.min(self.now_ms + GOSSIP_MS);
            self.model.set_time(self.now_ms);
            self.model.gossip(|_| true);
            for node in self.model.nodes() {
                self.model.replicate(node);
            }
            self.poll();
        }
    }

    fn poll(&mut self) -> (Observations, Moment) {
        let (mut observations, now) = (self.model.poll(|_| true), Moment::from_micros(self.now_ms * 1000));
        self.offsets.compare(&mut observations, now);
        (observations, now)
    }

    fn repair(&mut self) -> Result<(), TestCaseError> {
        self.pass(POLL_MS);
        let (observations, now) = self.poll();
        let found = examine_declared(&observations, NODES, Policy::Store);
        self.due.update(&found, now);
        let steps = due(&found, &self.due, Grace::default(), now).flat_map(|it| it.steps());
        // Without bars, any replica can win an election.
        for step in steps.filter(|step| !matches!(step, Step::SetBarred { .. })) {
            if let Step::TakeOver { node, from } = step {
                let age = self.model.lag_ms(model::node(node), model::node(from));
                prop_assert!(age <= Some(LOST_MAX_MS), "{step} loses what is {age:?} ms old");
            }
            prop_assert!(
                !step.loses_data() && self.model.execute(step, &observations, |_| true).is_some(),
                "{step}"
            );
        }
        Ok(())
    }

    /// All servers return.
    fn end(&mut self) -> Result<(), TestCaseError> {
        self.model.interrupt_migration();
        for node in self.model.nodes() {
            self.model.thaw(node);
            self.model.cut(node, false);
            self.model.start(node);
        }
        for poll in 1.. {
            self.repair()?;
            let found = examine_declared(&self.model.poll(|_| true), NODES, Policy::Store);
            if found.findings.iter().all(|it| it.severity < Severity::Warning) {
                prop_assert_eq!((found.served_slots, found.shards.len()), (usize::from(SLOTS), 3));
                break;
            }
            prop_assert!(poll < POLLS_MAX, "{:#?}", found.findings);
            if poll > POLLS_MAX / 2 {
                self.pass(LATE_POLL_MS);
            }
        }
        for (piece, slots) in PIECES.iter().enumerate() {
            let lost = self.model.missing(piece, &self.model.claimants(piece)[..1]);
            prop_assert!(lost.is_none(), "the owner of slots {slots:?} lacks {lost:?}");
        }
        Ok(())
    }
}

fn play(events: &[Event]) -> Result<(), TestCaseError> {
    let mut cluster = Cluster {
        model: Model::new(1),
        now_ms: 0,
        due: PendingRepairs::default(),
        offsets: Offsets::default(),
    };
    events.iter().try_for_each(|event| cluster.apply(event))?;
    cluster.end()
}

/// The model confirmed this write without copying it, because the offsets happened to be equal.
#[test]
fn a_write_to_a_restarted_master_reaches_its_replica() -> Result<(), TestCaseError> {
    use Event::{Kill, Repair, Start, Write};
    let (slot, wait, nth) = (10_923, true, 0);
    play(&[Kill(3), Start(3), Write { slot, wait, nth }, Kill(3), Repair, Repair])
}

proptest! {
    #![proptest_config(share_of(CASES))]

    /// Scenario: Redis servers die, hang and return in any order while clients write, Redis elects and supervisors
    /// repair: no write that `WAIT` confirmed is lost.
    #[test]
    fn no_confirmed_write_is_lost_and_the_cluster_heals(events in vec(elected(), 1..60)) {
        play(&events)?;
    }
}

proptest! {
    #![proptest_config(share_of(MOVED_CASES))]

    /// Scenario: The same during slot migrations.
    #[test]
    fn no_confirmed_write_is_lost_while_slots_move(events in vec(moved(), 1..80)) {
        play(&events)?;
    }
}
