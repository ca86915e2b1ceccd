//! Decides which backup jobs start, run and end, and derives the backup findings.

mod findings;
mod jobs;
mod problem;
mod schedule;
#[cfg(test)]
mod tests;
mod text;

pub use findings::{findings, scratch_space, unreadable_objects};
pub use jobs::{blocker, outcome};
pub use problem::Problem;
pub use schedule::{due, is_fully_backed_up, is_restoring, next_backup};
