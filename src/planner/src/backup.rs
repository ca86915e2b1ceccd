//! Decides which backup jobs start, run and end, and derives the backup findings.

mod findings;
mod jobs;
mod schedule;
#[cfg(test)]
mod tests;

pub use findings::{Problem, findings, scratch_space, unreadable_objects};
pub use jobs::{blocker, outcome};
pub use schedule::{due, is_covered, is_restoring, next_backup};
