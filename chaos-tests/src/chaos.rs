//! Rounds of random faults on a lab of real servers, while a separate client process writes and records the outcomes.
//!
//! ```text
//!   draw      seed ──► the faults of one round                          pure
//!   strike    faults ──► signals, statements, operator commands
//!   sql       statements as an interactive client sends them
//!   ledger    the client process: writes, reads, and compares its acknowledgements with the stored rows
//!   watch     polls `quorate status` and which processes are alive
//!   judge     ledger and watch ──► findings                             pure
//!   injector  beside the rounds: the faults and ledgers of `redis` and `seaweedfs`
//!   stage     one lab with all its writers
//!   run       the rounds, each with a fault of MariaDB and perhaps one of the `supervisors`
//!   timeline  faults, decisions and client outcomes, which `page` renders as HTML
//!   gaps      instead of the rounds: the failover gaps of two binaries
//! ```
//! A round depends only on its seed and its kind, so a failed one can be repeated in isolation.

mod api;
mod draw;
mod gaps;
mod injector;
mod judge;
mod ledger;
mod page;
mod process;
mod redis;
mod run;
mod seaweedfs;
pub(crate) mod sql;
mod stage;
mod strike;
mod supervisors;
mod timeline;
mod watch;

pub use draw::{Fault, Kind, LATER, Place, Step, draw};
pub use gaps::compare_gaps;
pub use judge::{Finding, Verdict};
pub use ledger::serve;
pub use run::{Options, Round, Tally, run};
pub use timeline::{Target, Totals};
