//! The code that all engines share: leadership, proposals, declarations, votes, pause, maintenance, jobs and agent
//! links.
//!
//! ```text
//!   Raft, peers, agents, API ──Event──► Runner ──Input──► Controller (plan, audit)
//!   Driver (servers) ◄─────────Output── Runner ◄─Effect──┘
//! ```
//!
//! [`Runner`] has no IO, so the simulation drives it as the IO loop in `shell` does in production. MariaDB's
//! [`Machine`](crate::mariadb::machine::Machine) has its own state and protocol, and uses the same components for the
//! leader's right to act (`authority`), for proposals and for declarations.

mod authority;
mod cluster;
mod commits;
mod controller;
mod declaration;
mod denied;
mod driver;
mod event;
mod format;
mod handle;
mod operation;
mod peers;
mod proposals;
mod raft;
mod shell;
#[cfg(test)]
mod tests;
mod voter;
mod watched;

pub use authority::Settings;
pub use cluster::Runner;
pub use controller::{ActionId, Agent, Context, Controller, Effect, Input, Prepared};
pub use denied::{Denied, RequestId};
pub use event::{Accepted, Event, Operation, Output, Submission};
pub use handle::Snapshot;
pub use proposals::ProposalOutcome;
pub use voter::RaftStatus;

pub(crate) use authority::Authority;
pub(crate) use declaration::{config_differs_finding, majority};
pub(crate) use driver::{Driver, Execution};
pub(crate) use format::FormatNegotiation;
pub(crate) use handle::Handle;
pub(crate) use proposals::{Completion, NewCommand, Proposals, deadline};
pub(crate) use raft::{commit, leads};
pub(crate) use shell::{Environment, Leadership, Votes, spawn};
pub(crate) use voter::{Health, SILENT_AFTER, Voter};
pub(crate) use watched::WatchedLoop;
