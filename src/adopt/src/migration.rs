//! A migration's settings and result, and the means by which its steps report and are interrupted.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use quorate_copy::Session;
use quorate_model::DiskSpace;
use serde::Serialize;
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use crate::endpoint::Endpoint;
use crate::error::{Error, Result};
use crate::fence::Fence;
use crate::state::Progress;

/// One run of `quorate adopt` against a running source.
#[derive(Debug)]
pub struct Migration {
    /// The old primary.
    pub source: Endpoint,
    /// A router's tunnel listener, with the administrator's account.
    pub tier: Endpoint,
    /// The disk of each of the tier's nodes.
    pub disks: BTreeMap<String, DiskSpace>,
    /// A prepared backup to take the initial copy from.
    pub backup: Option<PathBuf>,
    /// Discards the existing copy.
    pub restart: bool,
    /// Goes from the tier back to the source.
    pub back: bool,
    /// Cuts over, pausing writes for at most this long. Without it, the run follows until another one cuts over.
    pub cutover: Option<Duration>,
    /// Receives messages. A full queue drops them, so that it cannot prolong the write pause.
    pub updates: mpsc::Sender<Update>,
    /// The current activity.
    pub activity: watch::Sender<String>,
    /// Stops the run, after lifting its fence if the other server has not begun to open.
    pub cancel: CancellationToken,
}

/// A message for the operator.
#[derive(Debug)]
pub enum Update {
    /// A step that belongs in the audit log.
    Step(String),
    /// Anything else.
    Notice(String),
}

/// A completed migration.
#[derive(Debug, Serialize)]
pub struct Outcome {
    /// The source's position when both had the same data.
    pub final_gtid: String,
    /// The time from fencing to opening, if this run did both.
    pub pause_ms: Option<u64>,
    /// SQL that makes the source writable again. Empty after a revert.
    pub unfence_sql: String,
}

impl Outcome {
    pub(crate) async fn read(tier: &mut Session, fence: &Fence) -> Result<Self> {
        let final_gtid = Progress::load(tier).await?.applied.to_string();
        Ok(Self {
            final_gtid,
            pause_ms: None,
            unfence_sql: fence.undo_script(),
        })
    }
}

impl Migration {
    /// Runs the steps during which writes are paused.
    pub(crate) async fn within_pause(&self, limit: Duration, steps: impl Future<Output = Result<()>>) -> Result<()> {
        timeout(limit, self.interruptible(steps)).await.unwrap_or_else(|_| {
            Err(Error::refused(
                format!("the cutover did not finish within --max-pause ({limit:?})"),
                "repeat it when no long transaction runs, or raise --max-pause",
            ))
        })
    }

    /// Boxes the step, which keeps its callers' futures small.
    pub(crate) fn interruptible<T>(&self, step: impl Future<Output = Result<T>>) -> impl Future<Output = Result<T>> {
        let step = Box::pin(step);
        async move {
            self.cancel
                .run_until_cancelled(step)
                .await
                .unwrap_or_else(|| Err(Error::interrupted()))
        }
    }

    pub(crate) fn step(&self, text: String) {
        let _ = self.updates.try_send(Update::Step(text));
    }

    pub(crate) fn notice(&self, text: String) {
        let _ = self.updates.try_send(Update::Notice(text));
    }

    pub(crate) fn progress(&self, text: String) {
        self.activity.send_replace(text);
    }
}
