//! The decisions of a Redis agent, without IO or clocks. The agent and the simulation call the same functions.
//!
//! A pause and `repair: manual` stop the agent from changing roles by itself. They do not stop the actions that only
//! protect data: the checks before a start, fences, a restart from the AOF, and the planned failover before a stop that
//! an operator has requested.

mod fences;
mod rules;
#[cfg(test)]
mod tests;
mod types;

pub use fences::{DeadLink, ElectionBar, WriteFence, write_fence};
pub use rules::{Rules, owns_slots};
pub use types::{AfterExit, DataDirState, Exit, Restart, Start, WhileFrozen};
