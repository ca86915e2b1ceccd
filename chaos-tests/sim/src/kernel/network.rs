//! The simulated network: partitions and message delays.

use super::Rng;
use super::clock::Micros;

/// The paths between hosts. Each direction is blocked independently.
#[derive(Debug)]
pub(crate) struct Network {
    pub(crate) hosts: usize,
    /// The number of active faults that block each direction, indexed by `from * hosts + to`.
    pub(crate) blocked: Vec<u8>,
    /// Typical one-way delay.
    pub(crate) delay: Micros,
    /// The share of messages with an extra delay, in thousandths, and the maximum of that delay.
    pub(crate) late: (u64, Micros),
}

impl Network {
    pub(crate) fn new(hosts: usize, rng: &mut Rng) -> Self {
        Self {
            hosts,
            blocked: vec![0; hosts * hosts],
            delay: rng.range(100, 3_000),
            late: (rng.below(30), rng.range(5_000, 150_000)),
        }
    }

    /// Whether a message sent now would arrive.
    pub(crate) fn open(&self, from: usize, to: usize) -> bool {
        self.blocked[from * self.hosts + to] == 0
    }

    /// Whether both directions are open.
    pub(crate) fn connected(&self, a: usize, b: usize) -> bool {
        self.open(a, b) && self.open(b, a)
    }

    pub(crate) fn block(&mut self, from: usize, to: usize) {
        self.blocked[from * self.hosts + to] += 1;
    }

    pub(crate) fn unblock(&mut self, from: usize, to: usize) {
        let blocked = &mut self.blocked[from * self.hosts + to];
        *blocked = blocked.saturating_sub(1);
    }

    pub(crate) fn heal(&mut self) {
        self.blocked.fill(0);
    }

    pub(crate) fn delay(&self, rng: &mut Rng) -> Micros {
        let usual = self.delay / 2 + rng.below(self.delay + 1);
        if rng.chance(self.late.0) {
            usual + rng.below(self.late.1)
        } else {
            usual
        }
    }
}
