//! Analyses a statement's text. It uses no I/O, no clock and no state from earlier statements.
//!
//! ```text
//! text ─> lex ─> scan ──┬─> classify ─> Classification { class, why, facts, hint, digest }
//!                       └─> digest (the hash of the text without literals, in the same pass)
//! ```
//!
//! The classifier does not track transactions. The server's status flags report whether one is open, so that a `COMMIT`
//! inside a prepared statement or a procedure is noticed. Any statement whose text is inconclusive goes to the primary.
//!
//! Start at [`classify::classify`]. The module [`verdict`] has its result types, and is unrelated to binlog verdicts.

#![cfg_attr(
    not(test),
    deny(
        clippy::indexing_slicing,
        clippy::arithmetic_side_effects,
        clippy::cast_possible_truncation
    )
)]

pub(crate) mod classify;
mod compound;
mod decision;
pub(crate) mod diagnostics;
pub(crate) mod digest;
mod explain;
mod functions;
pub(crate) mod hint;
pub(crate) mod kill;
mod locks;
pub(crate) mod names;
mod prepare;
mod scan;
pub(crate) mod schemas;
pub(crate) mod set;
mod show;
mod transaction;
pub(crate) mod variables;
pub(crate) mod verdict;
mod write;

pub(crate) use quorate_sql::{lex, word};

#[cfg(test)]
#[path = "properties_test.rs"]
mod properties;
#[cfg(test)]
#[path = "speed_test.rs"]
mod speed;
