//! Backpressure on a client that sends faster than the servers reply. Requests stay in memory until then, for retries.

use std::collections::VecDeque;

use crate::budget::{CHARGE_UNIT_BYTES, MIB, MemoryBudget};

/// Enough bytes to keep several masters busy.
const IN_FLIGHT_BYTES_MAX: usize = 4 * MIB;

/// The size of a client's unanswered requests, counted in batches so that a small request costs one addition.
#[derive(Debug, Default)]
pub(super) struct InFlight {
    /// The number after each batch's last request, and its size.
    batches: VecDeque<(u64, usize)>,
    bytes: usize,
    unbatched: usize,
}

impl InFlight {
    /// Counts a request. `end` returns the number of the next one.
    pub(super) fn add(&mut self, bytes: usize, end: impl FnOnce() -> u64) {
        self.unbatched += bytes;
        if self.unbatched >= CHARGE_UNIT_BYTES {
            self.bytes += self.unbatched;
            self.batches.push_back((end(), std::mem::take(&mut self.unbatched)));
        }
    }

    /// All requests before `next` are answered.
    pub(super) fn release_before(&mut self, next: u64) {
        while let Some((_, bytes)) = self.batches.pop_front_if(|(end, _)| *end <= next) {
            self.bytes -= bytes;
        }
    }

    pub(super) const fn bytes(&self) -> usize {
        self.bytes
    }

    /// Whether further requests must wait. When memory is short, a client gets one batch at a time.
    pub(super) fn is_full(&self, budget: &MemoryBudget) -> bool {
        self.bytes > 0 && (self.bytes >= IN_FLIGHT_BYTES_MAX.min(budget.client_limit() / 8) || budget.is_half_used())
    }
}
