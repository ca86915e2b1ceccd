//! Backups: the schedule and jobs in the Raft log, and the messages between supervisors and the backup worker.
//!
//! The catalog of backups is in the repository, not here, so that a restore needs no supervisor.

mod order;
mod record;
mod report;
mod task;

pub use order::{JobOrder, MariadbNode, MariadbSource, Order, RedisSource, SeaweedfsSource};
pub use record::{ATTEMPTS_MAX, Backup, Change, Finished, History, Retention, Spec, State, Worker};
pub use report::{Archive, ClusterBackups, JobOutcome, JobReport, OUTPUT_BYTES_MAX, Report, Window};
pub use task::{Find, Restore, RestorePoint, Routine, Scope, TableName, Target, Task};

/// The name of a tier's only backup record. Jobs, events and `pause --cluster` use it.
pub const NAME: &str = "backup";
