//! Random faults on a lab of real servers, round after round, while a second program writes and remembers.
//!
//! ```text
//!   draw      seed ──► the faults of one round                          pure
//!   strike    faults ──► signals, statements, operator's verbs
//!   sql       statements as a person's client sends them
//!   ledger    the second program: writes, reads, and compares what it was told with what is there
//!   watch     meanwhile: what `quorate status` says, and which processes live
//!   judge     ledger and watch ──► findings                             pure
//!   injector  beside the rounds: the faults and ledgers of `redis` and `seaweedfs`
//!   stage     one lab with all its writers
//!   run       the rounds, each with a fault of MariaDB and perhaps one of the `supervisors`
//!   timeline  faults, decisions and client outcomes, which `page` renders as HTML
//!   gaps      instead of the rounds: the failover gaps of two binaries
//! ```
//! A round is decided by its seed and its kind alone, so that one that failed can be repeated alone.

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
