//! Recovery of a statement whose server was lost: it is found in the binlog, retried, replayed, or reported as an
//! error.
//!
//! ```text
//!   in flight, transaction, pins ─► plan::at_loss ─► Reattach | Repeat | Replay | Fail | Close
//!                                        │
//!                                        └► Resolve ─► Resolver ── one scan of the binlog ──► Verdict ─► plan::after
//! ```
//!
//! Invariant: a write is never executed twice, and never confirmed unless it is durable. Each DML statement carries the
//! session's [`marker`] as a leading comment, so the new primary's binlog shows whether it committed.
//! docs/decisions/statement-outcome.md has the proof.

pub(crate) mod failure;
pub(crate) mod marker;
pub(crate) mod plan;
pub(crate) mod primary;
pub(crate) mod resolve;
pub(crate) mod shape;
pub(crate) mod transaction;
pub(crate) mod verdict;

mod binlog;
mod dump;
mod one_row;
mod queries;
mod resolver_batch;
mod words;

#[cfg(test)]
mod real_test;
