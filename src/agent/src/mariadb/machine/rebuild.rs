//! Executes a `Rebuild` order, which the supervisors send only to a node that cannot acknowledge and that no safety
//! proof depends on (I3 in docs/protocol.md).
//!
//! Rule: the server is killed and the copy starts. Any other order cancels the rebuild, which leaves the old directory
//! in place unless it was already exchanged. Invariant: no server starts while a rebuild may be using the data
//! directory.

use std::time::Duration;

use quorate_model::Epoch;
use quorate_model::mariadb::{Progress, RebuildProgress, RebuildStep};

use super::server::{Down, Server};
use super::{Effect, Identity, Machine, RebuildJob};

/// A rebuild that may be under way.
#[derive(Debug)]
pub(super) struct Rebuilding {
    /// The requested job, or `None` if it was cancelled and has not ended yet.
    wanted: Option<RebuildJob>,
    progress: RebuildProgress,
}

impl Machine {
    pub(super) fn run_rebuild(&mut self, job: RebuildJob) {
        if self.identity.incarnation == job.incarnation(&self.identity.node) {
            self.revoke();
            return;
        }
        match &self.server {
            Server::Up(_) | Server::Starting { .. } => self.kill("its data directory is replaced by a copy"),
            // The dead server's binlog is still being read.
            Server::Down(down) if !down.binlog_examined => {}
            Server::Down(_) => self.request_rebuild(job),
        }
    }

    fn request_rebuild(&mut self, job: RebuildJob) {
        if self
            .rebuild
            .as_ref()
            .is_some_and(|rebuild| rebuild.wanted.as_ref() == Some(&job))
        {
            return;
        }
        let progress = RebuildProgress {
            operation: job.operation.clone(),
            source: job.source.clone(),
            step: RebuildStep::Waiting,
            copied: 0,
            total: 0,
            elapsed: Duration::ZERO,
            error: None,
        };
        self.effects.push(Effect::Rebuild(Some(job.clone())));
        self.rebuild = Some(Rebuilding {
            wanted: Some(job),
            progress,
        });
    }

    pub(super) fn cancel_rebuild(&mut self) {
        if let Some(rebuild) = &mut self.rebuild
            && rebuild.wanted.take().is_some()
        {
            self.effects.push(Effect::Rebuild(None));
        }
    }

    pub(super) fn on_rebuild_progress(&mut self, progress: RebuildProgress) {
        if let Some(rebuild) = &mut self.rebuild
            && rebuild.progress.operation == progress.operation
        {
            rebuild.progress = progress;
        }
    }

    /// Handles the end of a rebuild. A cancelled rebuild may already have installed its directory, whose identity then
    /// applies.
    pub(super) fn on_rebuild_ended(&mut self, installed: Option<Identity>) {
        let Some(rebuild) = &self.rebuild else { return };
        let requested_job = rebuild.wanted.clone();
        let Some(identity) = installed else {
            if requested_job.is_none() {
                self.rebuild = None;
            }
            return;
        };
        if requested_job.is_none_or(|job| job.incarnation(&identity.node) == identity.incarnation) {
            self.cancel_rebuild();
            self.rebuild = None;
        }
        self.identity = identity;
        // All state about the server described the old directory.
        self.final_binlog = None;
        self.stuck_reason = None;
        self.failed_starts = 0;
        self.pending_truncation = None;
        self.retry_at = self.now;
        if let Server::Down(down) = &self.server {
            self.server = Server::Down(Down {
                exit: None,
                boot: down.boot,
                was_primary: false,
                binlog_examined: true,
                keep_position_deadline: self.now,
                start_at: self.now,
                next_boot: None,
            });
        }
    }

    pub(super) fn rebuild_progress(&self) -> Option<RebuildProgress> {
        let rebuild = self.rebuild.as_ref().filter(|rebuild| rebuild.wanted.is_some())?;
        Some(rebuild.progress.clone())
    }

    pub(super) fn rebuild_stage(&self, epoch: Epoch) -> Option<Progress> {
        let progress = self.rebuild_progress()?;
        let source = &progress.source;
        let activity = match (progress.step, progress.error) {
            (RebuildStep::Waiting, Some(why)) => return Some(Progress::Stuck { epoch, why: why.into() }),
            (RebuildStep::Waiting, None) => format!("about to copy the data of {source}"),
            (RebuildStep::Copying, _) => format!("copying the data of {source}"),
            (RebuildStep::Preparing, _) => "making the copied data consistent".to_owned(),
            (RebuildStep::Installing, _) => "checking the copied data and putting it in place".to_owned(),
        };
        Some(Progress::Busy { epoch, activity })
    }
}
