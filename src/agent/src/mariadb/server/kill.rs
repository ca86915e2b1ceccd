//! The agent's decision to kill a server, with the reason that `status` and `events` give afterwards.

use std::sync::{Arc, OnceLock};

use tokio_util::sync::CancellationToken;

/// The kill request for one server process. Clones share it.
#[derive(Debug, Clone, Default)]
pub(super) struct KillRequest {
    requested: CancellationToken,
    why: Arc<OnceLock<&'static str>>,
}

impl KillRequest {
    /// Requests the kill. Only the first reason is kept.
    pub(super) fn request(&self, why: &'static str) {
        self.why.get_or_init(|| why);
        self.requested.cancel();
    }

    /// Waits for the request, and returns its reason.
    pub(super) async fn requested(&self) -> &'static str {
        self.requested.cancelled().await;
        self.why.get().copied().unwrap_or_default()
    }
}
