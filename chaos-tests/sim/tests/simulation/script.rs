//! Assertions for scripted runs. A failure prints the run's log.

use quorate_sim::tier::{Cluster, Options, SECOND, World};
use quorate_supervisor::runner::Accepted;

pub(crate) const OPTIONS: Options = Options {
    seed: 1,
    trace: true,
    rollback_window: false,
};

fn log<E: Cluster>(world: &World<E>) -> String {
    format!(
        "{:?}\n{}",
        world.breach(),
        Vec::from_iter(world.lines().cloned()).join("\n")
    )
}

/// `condition` holds, and no invariant is broken.
#[track_caller]
pub(crate) fn check<E: Cluster>(world: &World<E>, condition: bool) {
    assert!(condition && world.breach().is_none(), "{}", log(world));
}

#[track_caller]
pub(crate) fn within<E: Cluster>(world: &mut World<E>, seconds: u64, is_done: impl FnMut(&World<E>) -> bool) {
    let is_done = world.run_until(seconds * SECOND, is_done);
    check(world, is_done);
}

#[track_caller]
pub(crate) fn accepted<E: Cluster>(world: &mut World<E>, request: u64) -> Accepted {
    within(world, 3, |world| world.tier.answer(request).is_some());
    world.tier.answer(request).unwrap().clone().unwrap()
}

#[track_caller]
pub(crate) fn recovers<E: Cluster>(world: &mut World<E>) {
    world.recover();
    check(world, true);
}

#[track_caller]
pub(crate) fn breaks<E: Cluster>(world: &World<E>, invariant: &str) {
    assert_eq!(
        world.breach().map(|breach| breach.invariant),
        Some(invariant),
        "{}",
        log(world)
    );
}

/// Moves the leadership to the next supervisor, and returns that one.
pub(crate) fn transfer<E: Cluster>(world: &mut World<E>) -> usize {
    let next = (world.tier.leader().unwrap() + 1) % 3;
    world.tier.elect(next);
    next
}

/// The number of events of this kind that the leader's API shows.
pub(crate) fn events<E: Cluster>(world: &World<E>, kind: &str) -> usize {
    world.tier.snapshot().map_or(0, |it| {
        it.record.events.iter().filter(|event| event.kind == kind).count()
    })
}
