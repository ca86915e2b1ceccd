//! Random schedules of deaths, freezes, gossip, elections, moves and repairs.
//!
//! What a client was told by `WAIT` is never lost, and once everybody is back the cluster heals without a person.

use proptest::collection::vec;
use proptest::prelude::{Strategy, any, prop_oneof, proptest};
use proptest::test_runner::TestCaseError;
use quorate_model::redis::SLOTS;

use crate::cases::share_of;
use crate::miniature::{Cluster, NODES, PIECES};

const CASES: u32 = 2000;
/// Each takes longer.
const MOVED_CASES: u32 = 1000;

#[derive(Debug, Clone)]
enum Event {
    Kill(usize),
    /// With its data and its `nodes.conf`.
    Start(usize),
    Freeze(usize),
    Thaw(usize),
    /// A replica receives nothing for a while: a wrong password, say.
    Cut(usize),
    Mend(usize),
    /// Some nodes hear from some others.
    Gossip {
        who: u64,
    },
    /// Time passes, and everybody hears from everybody who lives.
    Pass {
        ms: u64,
    },
    /// To whoever takes itself for the owner. `wait`: the client asks for a second copy.
    Write {
        slot: u16,
        wait: bool,
        nth: usize,
    },
    /// Redis's own failover, where it is possible.
    Elect(usize),
    /// Somebody begins to move a slot.
    Move {
        piece: usize,
        to: usize,
    },
    /// And goes on with it.
    GoOn,
    /// A supervisor looks and mends.
    Look,
}

fn common() -> impl Strategy<Value = Event> {
    let node = || 1..=NODES;
    prop_oneof![
        2 => node().prop_map(Event::Kill),
        3 => node().prop_map(Event::Start),
        1 => node().prop_map(Event::Freeze),
        2 => node().prop_map(Event::Thaw),
        1 => node().prop_map(Event::Cut),
        1 => node().prop_map(Event::Mend),
        3 => any::<u64>().prop_map(|who| Event::Gossip { who }),
        3 => (1..4000_u64).prop_map(|ms| Event::Pass { ms }),
        6 => (0..SLOTS, any::<bool>(), 0..2_usize).prop_map(|(slot, wait, nth)| Event::Write { slot, wait, nth }),
        8 => proptest::strategy::Just(Event::Look),
    ]
}

/// Elections too: their winner knows nothing of moves, so there are none.
fn elected() -> impl Strategy<Value = Event> {
    prop_oneof![35 => common(), 1 => (1..=NODES).prop_map(Event::Elect)]
}

/// Every other piece is a single slot.
fn moved() -> impl Strategy<Value = Event> {
    prop_oneof![
        20 => common(),
        6 => (0..PIECES.len() / 2, 1..=NODES).prop_map(|(nth, to)| Event::Move { piece: 2 * nth, to }),
        12 => proptest::strategy::Just(Event::GoOn),
        8 => (0..PIECES.len() / 2, any::<bool>()).prop_map(|(nth, wait)| Event::Write { slot: *PIECES[2 * nth].start(), wait, nth: 0 }),
    ]
}

fn play(events: &[Event]) -> Result<(), TestCaseError> {
    let mut cluster = Cluster::new();
    for event in events {
        match *event {
            Event::Kill(nth) => cluster.kill(nth),
            Event::Start(nth) => cluster.start(nth),
            Event::Freeze(nth) => cluster.freeze(nth),
            Event::Thaw(nth) => cluster.thaw(nth),
            Event::Cut(nth) => cluster.cut(nth, true),
            Event::Mend(nth) => cluster.cut(nth, false),
            Event::Gossip { who } => cluster.gossip(|nth| who >> (nth % 64) & 1 == 1),
            Event::Pass { ms } => cluster.pass(ms),
            Event::Write { slot, wait, nth } => cluster.write(slot, wait, nth),
            Event::Elect(nth) => cluster.elect(nth),
            Event::Move { piece, to } => cluster.begin_move(piece, to),
            Event::GoOn => cluster.go_on(),
            Event::Look => cluster.look()?,
        }
    }
    cluster.end()
}

proptest! {
    #![proptest_config(share_of(CASES))]

    /// Scenario: Redis servers die, hang and come back in any order while clients write, Redis elects and supervisors mend: no write that `WAIT` confirmed is lost.
    #[test]
    fn no_confirmed_write_is_lost_and_the_cluster_heals(events in vec(elected(), 1..60)) {
        play(&events)?;
    }
}

proptest! {
    #![proptest_config(share_of(MOVED_CASES))]

    /// Scenario: The same while slots move from master to master.
    #[test]
    fn no_confirmed_write_is_lost_while_slots_move(events in vec(moved(), 1..80)) {
        play(&events)?;
    }
}
