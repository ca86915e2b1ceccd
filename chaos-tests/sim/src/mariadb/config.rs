//! The parameters of a run, drawn from its seed before it starts.

use crate::kernel::Rng;
use crate::kernel::clock::Micros;

/// The parameters of one run.
#[derive(Debug, Clone)]
pub(crate) struct Config {
    pub(crate) nodes: usize,
    pub(crate) routers: usize,
    /// The policy's `routers_named_max`. With more routers than this, none is admitted by name.
    pub(crate) routers_named: u32,
    /// The maximum time that a router takes to confirm that its old connections are closed.
    pub(crate) drain: Micros,
    /// Routers start within this time, which for some seeds overlaps the faults.
    pub(crate) routers_start: Micros,
    pub(crate) clients: usize,
    /// A link that is partitioned for this long is closed.
    pub(crate) link_timeout: Micros,
    /// The share of orders, leases and route tables that are delivered twice, in thousandths.
    pub(crate) duplicate_permille: u64,
    /// The share of acknowledgements that are lost with their connection, in thousandths.
    pub(crate) lost_ack_permille: u64,
    /// The share of epoch and ack set changes that a fault follows within 300 ms, in thousandths.
    pub(crate) fault_after_change_permille: u64,
    /// The mean time between a client's requests.
    pub(crate) think_time: Micros,
    /// The fault-free time at the start of the run.
    pub(crate) warm_up: Micros,
    /// The length of the following period, in which faults begin.
    pub(crate) fault_window: Micros,
    pub(crate) faults: u64,
    /// Random bits. Bit `n` makes fault kind `n` more likely; the highest bits select rare scenarios.
    pub(crate) fault_bias: u64,
    /// The minimum Raft election timeout.
    pub(crate) election_timeout: Micros,
}

impl Config {
    pub(crate) fn draw(rng: &mut Rng) -> Self {
        let is_severe = rng.chance(250);
        let mut config = Self {
            nodes: match rng.below(10) {
                0 => 2,
                1 => 4,
                2 => 5,
                _ => 3,
            },
            routers: if rng.chance(500) { 2 } else { 1 },
            routers_named: 64,
            drain: 3_000,
            routers_start: 500_000,
            clients: usize::try_from(rng.range(2, 6)).unwrap_or(2),
            link_timeout: rng.range(1_000_000, 3_500_000),
            duplicate_permille: if rng.chance(500) { rng.below(20) } else { 0 },
            lost_ack_permille: if rng.chance(400) { rng.below(60) } else { 0 },
            fault_after_change_permille: if rng.chance(500) { rng.below(400) } else { 0 },
            think_time: rng.range(5_000, 60_000),
            warm_up: rng.range(1_500_000, 2_500_000),
            fault_window: rng.range(2_000_000, if is_severe { 14_000_000 } else { 8_000_000 }),
            faults: if is_severe { rng.range(8, 24) } else { rng.range(1, 8) },
            fault_bias: rng.next_u64(),
            election_timeout: rng.range(250_000, 350_000),
        };
        // Drawn last, so that this choice does not alter a seed's other parameters.
        if rng.chance(250) {
            config.routers_named = u32::try_from(rng.below(2)).unwrap_or(0);
        }
        // These bits select no fault kind. Using them takes no random number, so the other seeds' runs are unaffected.
        match config.fault_bias >> 61 {
            0 => config.drain = 3_000_000,
            1 => config.routers_start = config.warm_up + config.fault_window,
            _ => {}
        }
        config
    }
}
