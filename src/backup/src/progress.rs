//! Progress reporting and cancellation of one job.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio_util::sync::CancellationToken;

use crate::{Error, Result};

/// What a job is doing.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ProgressState {
    /// The current step, for operators.
    pub step: String,
    /// Uncompressed bytes processed in this step.
    pub done: u64,
    /// The bytes of the whole step, if known.
    pub total: Option<u64>,
}

/// A handle that a job shares with the task that reports on it.
#[derive(Debug, Clone, Default)]
pub struct Progress {
    state: Arc<Mutex<ProgressState>>,
    cancel: CancellationToken,
}

impl Progress {
    /// A handle for a job that `cancel` stops.
    pub fn new(cancel: CancellationToken) -> Self {
        Self {
            state: Arc::default(),
            cancel,
        }
    }

    /// Starts a step and resets the byte counts.
    pub fn step(&self, step: impl Into<String>) {
        *self.lock() = ProgressState {
            step: step.into(),
            done: 0,
            total: None,
        };
    }

    /// Sets the size of the current step.
    pub fn total(&self, bytes: u64) {
        self.lock().total = Some(bytes);
    }

    /// Counts processed bytes.
    pub fn add(&self, bytes: u64) {
        self.lock().done += bytes;
    }

    /// The current state.
    pub fn state(&self) -> ProgressState {
        self.lock().clone()
    }

    /// The token that cancels the job.
    pub fn token(&self) -> &CancellationToken {
        &self.cancel
    }

    /// Fails if the job was cancelled.
    pub fn check(&self) -> Result<()> {
        if self.cancel.is_cancelled() {
            Err(Error::cancelled())
        } else {
            Ok(())
        }
    }

    /// Runs `work`, and drops it if the job is cancelled.
    pub fn run<T>(&self, work: impl Future<Output = Result<T>>) -> impl Future<Output = Result<T>> {
        let work = Box::pin(work);
        async move {
            self.check()?;
            self.cancel
                .run_until_cancelled(work)
                .await
                .ok_or_else(Error::cancelled)?
        }
    }

    fn lock(&self) -> MutexGuard<'_, ProgressState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
