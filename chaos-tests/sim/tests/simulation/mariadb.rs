//! Random faults find each planted MariaDB bug.

use quorate_sim::mariadb::{Sabotage, run};

/// The first seed that detects the planted bug, and the invariant that it violates.
fn found(sabotage: Sabotage, seeds: u64) -> Option<(u64, &'static str)> {
    (1..=seeds).find_map(|seed| {
        let breach = run(seed, Some(sabotage), false).breach?;
        Some((seed, breach.invariant))
    })
}

#[test]
fn every_planted_defect_is_found() {
    let missed: Vec<Sabotage> = Sabotage::ALL
        .into_iter()
        .filter(|sabotage| {
            let found = found(*sabotage, 400);
            println!("{sabotage:?}: {found:?}");
            found.is_none()
        })
        .collect();
    assert!(missed.is_empty(), "not found: {missed:?}");
}
