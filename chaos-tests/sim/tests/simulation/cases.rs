//! How many cases the slow property tests generate.

use proptest::prelude::ProptestConfig;
use proptest::test_runner::RngSeed;

/// `full` cases, or the percentage of them in `QUORATE_CASES_PERCENT`, which `make check` and `make test` set.
pub(crate) fn share_of(full: u32) -> ProptestConfig {
    let percent: u32 = std::env::var("QUORATE_CASES_PERCENT").map_or(100, |text| text.parse().unwrap());
    let mut config = ProptestConfig::with_cases((full * percent / 100).max(1));
    // As in the simulation, the short run is reproducible and the full one takes fresh seeds.
    if percent < 100 && config.rng_seed == RngSeed::Random {
        config.rng_seed = RngSeed::Fixed(1);
    }
    config
}
