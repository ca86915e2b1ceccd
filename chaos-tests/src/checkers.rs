//! Checks the guarantees given to clients against the observed results.

mod flushed;
mod gap;
mod history;
mod loss;

pub use flushed::{Flushes, Rule, flushed_first};
pub use gap::write_gap;
pub use history::{CounterRead, CounterWrite, regressed_reads, stale_reads};
pub use loss::{Loss, lost_writes, stored_ids, stored_ids_from};
