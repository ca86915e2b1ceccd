//! Exports the status of backups as metrics. The worker does all other IO.

use std::time::Duration;

use metrics::{describe_gauge, gauge};
use quorate_api::rest::{BackupStatus, SeverityView};
use tokio::sync::{mpsc, watch};

use super::BackupController;
use crate::runner::{Driver, Execution};

/// The driver of [`BackupController`].
#[derive(Debug)]
pub(crate) struct BackupDriver;

impl Driver<BackupController> for BackupDriver {
    async fn observe(&self, _: watch::Receiver<()>, _: mpsc::Sender<!>) -> ! {
        std::future::pending().await
    }

    async fn execute(&self, _: !, _: Execution<BackupController>) {}

    fn export(&self, status: &BackupStatus) {
        let flag = |is_set: bool| f64::from(u8::from(is_set));
        let seconds = |millis: Option<u64>| millis.map_or(f64::NAN, |ms| Duration::from_millis(ms).as_secs_f64());
        let drill = status.last_drill.as_ref();
        gauge!("quorate_backup_worker_up").set(flag(status.connected));
        gauge!("quorate_backup_healthy").set(flag(
            status.findings.iter().all(|it| it.severity == SeverityView::Notice),
        ));
        gauge!("quorate_backup_drill_passed").set(drill.map_or(f64::NAN, |it| flag(it.succeeded)));
        gauge!("quorate_backup_drill_timestamp_seconds").set(seconds(drill.and_then(|it| it.succeeded_unix_ms)));
        for it in &status.clusters {
            let cluster = [("cluster", it.cluster.clone())];
            gauge!("quorate_backup_last_timestamp_seconds", &cluster).set(seconds(it.last_backup_unix_ms));
            gauge!("quorate_backup_restorable_from_timestamp_seconds", &cluster)
                .set(seconds(it.restorable_from_unix_ms));
            gauge!("quorate_backup_restorable_to_timestamp_seconds", &cluster).set(seconds(it.restorable_to_unix_ms));
            gauge!("quorate_backup_archive_lag_seconds", &cluster).set(seconds(it.archive_lag_ms));
        }
    }
}

pub(crate) fn describe_metrics() {
    describe_gauge!("quorate_backup_worker_up", "1 while the backup worker reports");
    describe_gauge!(
        "quorate_backup_healthy",
        "1 while `quorate doctor` has no warning about backups"
    );
    describe_gauge!(
        "quorate_backup_drill_passed",
        "1 if the last restore drill passed; NaN before the first"
    );
    describe_gauge!(
        "quorate_backup_drill_timestamp_seconds",
        "When a restore drill last passed"
    );
    describe_gauge!(
        "quorate_backup_last_timestamp_seconds",
        "Time of the cluster's newest base backup or snapshot"
    );
    describe_gauge!(
        "quorate_backup_restorable_from_timestamp_seconds",
        "Start of the cluster's restorable window"
    );
    describe_gauge!(
        "quorate_backup_restorable_to_timestamp_seconds",
        "End of the cluster's restorable window"
    );
    describe_gauge!(
        "quorate_backup_archive_lag_seconds",
        "How far the binlog archive is behind; NaN without an archive"
    );
}
