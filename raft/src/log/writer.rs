//! The writer thread, which has exclusive access to the log file once it is open.
//!
//! It commits queued requests in batches. After one failed commit it fails every later request, so the file has no
//! gaps.

use std::io;
use std::sync::Arc;
use std::thread;

use openraft::storage::IOFlushed;
use tokio::sync::{mpsc, oneshot};
use tokio_util::sync::CancellationToken;

use super::error::LogError;
use super::file::{COMMITTED, Edit, LogFile};
use crate::causes::chain;
use crate::types::TypeConfig;

/// Capacity of the request queue. Callers wait when it is full.
const QUEUE_MAX: usize = 1024;
/// Maximum number of requests in one commit.
const BATCH_MAX: usize = 256;

/// A write request. Requests are committed in the order in which openraft made them.
pub(super) struct Request {
    pub(super) edits: Vec<Edit>,
    pub(super) done: Completion,
}

/// How to notify the caller once the edits are durable.
pub(super) enum Completion {
    /// An append.
    Append(IOFlushed<TypeConfig>),
    /// A vote, truncation or purge.
    Wait(oneshot::Sender<io::Result<()>>),
    /// No notification: the edits can wait for the next commit. Losing them in a crash only lengthens the replay.
    Lazy,
}

impl std::fmt::Debug for Request {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Request")
            .field("edits", &self.edits.len())
            .finish_non_exhaustive()
    }
}

/// Starts the thread. It ends when every sender is gone, and cancels `closed` once the file is closed.
pub(super) fn start(file: LogFile, closed: CancellationToken) -> Result<mpsc::Sender<Request>, LogError> {
    let (sender, receiver) = mpsc::channel(QUEUE_MAX);
    thread::Builder::new()
        .name("raft-log".to_owned())
        .spawn(move || {
            let guard = closed.drop_guard();
            run(&file, receiver);
            drop(file);
            drop(guard);
        })
        .map_err(LogError::Thread)?;
    Ok(sender)
}

fn run(file: &LogFile, mut queue: mpsc::Receiver<Request>) {
    let mut lazy: Option<Edit> = None;
    let mut failure: Option<Arc<LogError>> = None;
    while let Some(first) = queue.blocking_recv() {
        let mut batch = vec![first];
        while batch.len() < BATCH_MAX
            && let Ok(next) = queue.try_recv()
        {
            batch.push(next);
        }
        let mut edits = Vec::new();
        let mut completions = Vec::with_capacity(batch.len());
        for request in batch {
            if matches!(request.done, Completion::Lazy) {
                lazy = request.edits.into_iter().next_back().or(lazy);
            } else {
                edits.extend(request.edits);
                completions.push(request.done);
            }
        }
        if completions.is_empty() {
            continue;
        }
        edits.extend(lazy.take());
        if failure.is_none()
            && let Err(error) = file.commit(&edits)
        {
            tracing::error!(path = %file.path().display(), error = %chain(&error), "the Raft log cannot be written");
            failure = Some(Arc::new(error));
        }
        for done in completions {
            done.complete(failure.as_ref());
        }
    }
    if let (None, Some(edit)) = (&failure, lazy)
        && let Err(error) = file.commit(&[edit])
    {
        tracing::warn!(error = %chain(&error), position = %COMMITTED, "not saved at the end; the next start replays more");
    }
}

impl Completion {
    fn complete(self, failure: Option<&Arc<LogError>>) {
        let result = match failure {
            None => Ok(()),
            Some(error) => Err(io::Error::other(Arc::clone(error))),
        };
        match self {
            Self::Append(callback) => callback.io_completed(result),
            // The caller may have been cancelled.
            Self::Wait(sender) => drop(sender.send(result)),
            Self::Lazy => {}
        }
    }
}
