//! Schedules backups and directs the backup worker. Supervisors never access the repository.

mod controller;
mod jobs;
mod metric;
mod requests;
mod sources;
mod status;
mod worker;

pub(crate) use controller::BackupController;
pub(crate) use metric::{BackupDriver, describe_metrics};

type Context<'a> = crate::runner::Context<'a, BackupController>;
type Effect = crate::runner::Effect<BackupController>;
