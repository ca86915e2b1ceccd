//! The sending half of a link.

use std::time::Duration;

use bytes::Bytes;
use quorate_api::link::{LinkError, send_frame};
use tokio::io::AsyncWrite;
use tokio::sync::{Mutex, SetOnce};
use tokio::time::timeout;

/// A peer that accepts no data for this long is considered lost.
const SEND_TIMEOUT: Duration = Duration::from_secs(5);

/// How a session ended.
#[derive(Debug, Clone)]
pub(super) struct End {
    /// It ended with a reset or an end of file.
    pub(super) reset: bool,
    /// The reason, for the log.
    pub(super) why: String,
}

/// Writes whole frames on behalf of any number of tasks. After a failure it sends nothing more.
pub(super) struct FrameWriter {
    /// The writer, and the last frame that was sent.
    to: Mutex<(Box<dyn AsyncWrite + Send + Unpin>, Bytes)>,
    ended: SetOnce<End>,
}

impl From<LinkError> for End {
    fn from(error: LinkError) -> Self {
        Self {
            reset: error.is_closed(),
            why: error.to_string(),
        }
    }
}

impl End {
    /// The supervisor is stopping, the cluster was removed, or the peer has a newer link.
    pub(super) fn stopping() -> Self {
        Self {
            reset: false,
            why: "replaced or stopping".to_owned(),
        }
    }
}

impl FrameWriter {
    pub(super) fn new(to: impl AsyncWrite + Send + Unpin + 'static) -> Self {
        Self {
            to: Mutex::new((Box::new(to), Bytes::new())),
            ended: SetOnce::new(),
        }
    }

    /// Takes the writer's lock and then sends the frame that `newest` returns, unless the same buffer was sent last.
    pub(super) async fn send(&self, newest: impl FnOnce() -> Option<Bytes>) {
        let mut guard = self.to.lock().await;
        let (to, last) = &mut *guard;
        let Some(frame) = newest().filter(|frame| frame.as_ptr() != last.as_ptr() && !self.ended.initialized()) else {
            return;
        };
        let end = match timeout(SEND_TIMEOUT, send_frame(to, &frame)).await {
            Ok(Ok(())) => return *last = frame,
            Ok(Err(error)) => error.into(),
            Err(_) => End {
                reset: false,
                why: format!("send timed out after {SEND_TIMEOUT:?}"),
            },
        };
        let _the_first_counts = self.ended.set(end);
    }

    /// Resolves when a frame could not be sent.
    pub(super) async fn failed(&self) -> End {
        self.ended.wait().await.clone()
    }
}

impl std::fmt::Debug for FrameWriter {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("FrameWriter")
    }
}
