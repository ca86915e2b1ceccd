//! Runs with random faults: they repeat exactly, and they find the planted bugs without a script.

use quorate_sim::{Engine, Outcome, redis, seaweedfs};

#[test]
fn a_seed_decides_everything() {
    for engine in Engine::ALL {
        let seeds: &[u64] = if engine == Engine::Mariadb {
            &[1, 7, 42, 1000, 123_456]
        } else {
            &[7]
        };
        for &seed in seeds {
            let first = engine.run(seed, true);
            assert!(first == engine.run(seed, true), "{engine} seed {seed} does not repeat");
            assert_ne!(first.hash, engine.run(seed + 1, true).hash);
        }
    }
}

#[test]
fn a_failing_seed_prints_the_command_that_repeats_it() {
    assert_eq!(
        Engine::Redis.repeat_command(17),
        "cargo run -p quorate-sim -- --engine redis --seed 17 --trace"
    );
}

fn first_seed(invariant: &str, run: impl Fn(u64) -> Outcome) -> Option<u64> {
    (1..=400).find(|seed| run(*seed).breach.is_some_and(|breach| breach.invariant == invariant))
}

#[test]
fn finds_every_planted_redis_bug() {
    let failovers = crate::redis::PLANTED.map(|(sabotage, invariant, _)| (sabotage, invariant));
    let moves = crate::redis_evacuation::PLANTED.map(|(sabotage, invariant, _)| (sabotage, invariant));
    let clocks = [(redis::Sabotage::ClocksCompared, "clock-free")];
    for (sabotage, invariant) in failovers.into_iter().chain(moves).chain(clocks) {
        let seed = first_seed(invariant, |seed| redis::run(seed, Some(sabotage), false));
        println!("{sabotage:?}: {seed:?}");
        assert!(seed.is_some(), "{sabotage:?} was not found");
    }
}

#[test]
fn finds_every_planted_seaweedfs_bug() {
    for (sabotage, invariant, _) in crate::seaweedfs::PLANTED {
        let seed = first_seed(invariant, |seed| seaweedfs::run(seed, Some(sabotage), false));
        println!("{sabotage:?}: {seed:?}");
        assert!(seed.is_some(), "{sabotage:?} was not found");
    }
}
