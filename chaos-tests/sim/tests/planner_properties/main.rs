//! Property tests of the MariaDB planner on generated histories: crashes, partitions, late, repeated and lost messages,
//! leader changes and switchovers. The invariants must hold after each step. Once the faults end, an epoch must open or
//! the plan must report what it waits for.

#[cfg(test)]
mod node;
#[cfg(test)]
mod step;
#[cfg(test)]
mod world;

#[cfg(test)]
mod histories {
    use proptest::prelude::*;
    use proptest::strategy::ValueTree;
    use quorate_model::Epoch;
    use quorate_model::mariadb::Phase;
    use quorate_sim::invariants::{history, i05_no_lost_ack, i18_opens_when_available};

    use super::node::Server;
    use super::step::{Step, execute};
    use super::world::{Sabotage, World};

    /// Opens a first epoch, runs the history, and then runs without faults.
    fn run(steps: &[Step], faults: bool) -> World {
        run_with(steps, faults, None)
    }

    fn run_with(steps: &[Step], faults: bool, sabotage: Option<Sabotage>) -> World {
        let mut world = World::new();
        for _ in 0..40 {
            world.round();
        }
        assert_eq!(world.state.phase, Phase::Open, "the first epoch did not open");
        world.sabotage = sabotage;
        for step in steps {
            execute(&mut world, *step, faults);
            world.check();
        }
        world.recover(240);
        world
    }

    /// The number of cases: a few seconds' worth, unless `PROPTEST_CASES` is set.
    fn cases() -> u32 {
        let wanted = std::env::var("PROPTEST_CASES").ok();
        wanted.and_then(|cases| cases.parse().ok()).unwrap_or(16)
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: cases(), ..ProptestConfig::default() })]

        #[test]
        fn every_invariant_holds(steps in prop::collection::vec(any::<Step>(), 20..400)) {
            let world = run(&steps, true);
            prop_assert_eq!(history(&world.trace), Ok(()));
            prop_assert!(world.lossy || world.unhealthy_nodes().is_empty(), "{:#?}", world.unhealthy_nodes());
        }

        #[test]
        fn without_faults_only_operators_change_the_primary(steps in prop::collection::vec(any::<Step>(), 20..120)) {
            let world = run(&steps, false);
            prop_assert_eq!(history(&world.trace), Ok(()));
            prop_assert_eq!(world.state.phase, Phase::Open);
        }
    }

    #[test]
    fn a_primary_killed_again_and_again_loses_nothing() {
        let mut world = World::new();
        for round in 0..600_u32 {
            world.round();
            if round % 30 == 29 {
                let Some(primary) = world.state.primary.clone() else {
                    continue;
                };
                if let Some(node) = world.nodes.get_mut(&primary) {
                    node.crash(3);
                }
            }
        }
        world.recover(100);
        assert_eq!(i05_no_lost_ack::check(&world.trace), Ok(()));
        assert_eq!(i18_opens_when_available::check(&world.trace), Ok(()));
        assert!(world.state.epoch > Epoch(15), "{}", world.state.epoch);
        assert!(world.trace.writes.len() > 300, "{}", world.trace.writes.len());
        assert!(world.nodes.values().all(|node| node.server != Server::Broken));
    }

    /// The invariants that a sabotaged planner violates in a fixed set of histories.
    fn caught(sabotage: Sabotage) -> std::collections::BTreeSet<&'static str> {
        let mut runner = proptest::test_runner::TestRunner::deterministic();
        let histories = prop::collection::vec(any::<Step>(), 100..300);
        let mut found = std::collections::BTreeSet::new();
        for _ in 0..20 {
            let steps = histories.new_tree(&mut runner).unwrap().current();
            let world = run_with(&steps, true, Some(sabotage));
            found.extend(world.breach.as_ref().map(|breach| breach.invariant));
            found.extend(history(&world.trace).err().map(|breach| breach.invariant));
        }
        found
    }

    #[test]
    fn an_election_without_the_whole_ack_set_is_caught() {
        let found = caught(Sabotage::ElectsEarly);
        assert!(found.contains("I4") || found.contains("I5"), "{found:?}");
    }

    #[test]
    fn an_early_removal_from_the_ack_set_is_caught() {
        let found = caught(Sabotage::ShrinksAckSetEarly);
        assert!(found.contains("I3"), "{found:?}");
    }
}
