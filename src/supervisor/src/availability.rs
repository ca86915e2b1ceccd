//! Measures whether SQL, Redis, S3 and inference are served. No IO.
//!
//! ```text
//!   status, routers' reports ─► reading ─► recorder ─► timeline ◄─► the other supervisors
//!                                                          └─► report
//! ```
//!
//! Every supervisor records, with or without a quorum. The Raft log is not used, because it takes no entry during the
//! worst outages.

mod reading;
mod recorder;
mod report;
#[cfg(test)]
mod tests;
mod timeline;

pub(crate) use self::reading::{Complaint, readings};
pub(crate) use self::recorder::{Recorder, Sample};
pub(crate) use self::report::{Month, report};
pub(crate) use self::timeline::Timeline;
