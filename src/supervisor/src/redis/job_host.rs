//! Runs an operation as a job: its output goes to the log and the job's result, and its progress to the controller.

use std::collections::VecDeque;
use std::future::pending;
use std::sync::{Mutex, PoisonError};

use futures_util::future::BoxFuture;
use quorate_model::cluster::JobId;
use quorate_model::redis::Task;
use tokio::sync::watch;
use tracing::{info, warn};

use super::operation::{self, OperationHost, Session, SupervisorContext};
use super::{DriverReport, Outcome, RedisController, credentials};
use crate::config::RedisConfig;
use crate::runner::Execution;

/// Warnings, and steps, that a job's result keeps. The log has all of them.
const LINES_MAX: usize = 8;
const LINE_BYTES_MAX: usize = 1024;

type Lines = Mutex<VecDeque<String>>;

#[derive(Debug)]
pub(super) struct JobHost<'a> {
    cluster: &'a str,
    id: JobId,
    execution: &'a Execution<RedisController>,
    warnings: Lines,
    steps: Lines,
}

impl<'a> JobHost<'a> {
    pub(super) fn new(cluster: &'a str, id: JobId, execution: &'a Execution<RedisController>) -> Self {
        Self {
            cluster,
            id,
            execution,
            warnings: Lines::default(),
            steps: Lines::default(),
        }
    }

    /// Runs the task until it ends, leadership ends, or `stopped` names this job.
    pub(super) async fn run(
        self,
        config: &RedisConfig,
        task: &Task,
        seeds: &[String],
        supervision: SupervisorContext,
        mut stopped: watch::Receiver<Option<JobId>>,
    ) -> Outcome {
        info!(cluster = self.cluster, job = self.id, %task, resumed = supervision.resumed, "running a Redis job");
        let stop = self.execution.cancel.child_token();
        let work = async {
            let client = credentials::client(config).await?;
            let mut session = Session::new(&client, seeds, &self);
            (session.stop, session.supervision) = (stop.clone(), Some(supervision));
            Box::pin(operation::run(&mut session, task)).await.map(drop)
        };
        let forward_stop = async {
            drop(stopped.wait_for(|id| *id == Some(self.id)).await);
            stop.cancel();
            pending::<!>().await
        };
        let mut result = tokio::select! {
            result = work => result,
            never = forward_stop => never,
        };
        if let Err(error) = &mut result {
            error.what.truncate(error.what.floor_char_boundary(LINE_BYTES_MAX));
        }
        // Findings that were repaired on the way are no part of another operation's result.
        if result.is_ok() && !matches!(task, Task::Fix { .. }) {
            self.steps.lock().unwrap_or_else(PoisonError::into_inner).clear();
        }
        let output = [self.warnings, self.steps]
            .into_iter()
            .flat_map(|it| it.into_inner().unwrap_or_else(PoisonError::into_inner));
        Outcome::Job {
            result,
            output: output.collect(),
        }
    }
}

impl OperationHost for JobHost<'_> {
    fn note(&self, line: String) {
        info!(
            cluster = self.cluster,
            job = self.id,
            step = line,
            "a Redis job has advanced"
        );
        keep(&self.steps, &line);
    }

    fn warn(&self, line: String) {
        warn!(
            cluster = self.cluster,
            job = self.id,
            warning = line,
            "a Redis job needs attention"
        );
        keep(&self.warnings, &line);
    }

    fn progress(&self, done: usize, total: usize, _: usize) {
        let report = DriverReport::Migrated {
            done: done as u64,
            left: total.saturating_sub(done) as u64,
        };
        let _superseded_by_the_next = self.execution.progress.try_send(report);
    }

    fn may_act(&self) -> BoxFuture<'_, bool> {
        Box::pin(self.execution.confirm_leadership())
    }
}

fn keep(lines: &Lines, line: &str) {
    let line = line[..line.floor_char_boundary(LINE_BYTES_MAX)].trim();
    let mut lines = lines.lock().unwrap_or_else(PoisonError::into_inner);
    lines.retain(|it| it != line);
    if lines.len() == LINES_MAX {
        lines.pop_front();
    }
    lines.push_back(line.to_owned());
}
