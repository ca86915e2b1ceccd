//! MariaDB's own regression suite, directly and through the router: what differs, and why it may.
//!
//! ```text
//!   files.txt ──► one file of the suite ──┬──► the primary itself ──► output ─┐
//!                                         └──► the `rw` port      ──► output ─┴─► differ ──► reasons.yaml ──► findings
//! ```
//! Both runs begin with an empty database on the same servers. What also differs between two runs around the router is the
//! server's own doing.

mod differ;
mod reasons;
pub mod redis;
mod run;
mod sample;
mod stage;
mod suite;

pub use differ::{Difference, differences};
pub use reasons::Reasons;
pub use run::{Compared, Options, Tally, choice, run};
pub use sample::shuffled;
pub use stage::Stage;
pub use suite::{Output, Suite, Way};
