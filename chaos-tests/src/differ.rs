//! Runs random statements directly and through the router, and compares the replies.
//!
//! ```text
//!   seed ──► statements ──┬──► direct sessions             ──► replies ─┐
//!                         └──► sessions through the router ──► replies ─┴─► the same packets?
//! ```
//! Each side starts with its own empty database; the names have equal length. Several sessions take turns, so that locks
//! conflict and temporary tables, variables and transactions must be kept apart. Every packet of every reply is compared,
//! and finally every table.

mod answer;
mod grammar;
mod mask;
mod run;
mod standing;
mod step;
mod words;

pub use grammar::Grammar;
pub use run::{Differ, Difference, Side, Summary, side};
pub use step::Step;
