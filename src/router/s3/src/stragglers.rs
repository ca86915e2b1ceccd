//! Tracks upload attempts that are still in flight when their client gets its response.
//!
//! An attempt's `If-Unmodified-Since` holds for an object that does not exist, so it would recreate an object that was
//! deleted meanwhile. Rule: a delete or rename through this router waits until such attempts have ended. If an attempt
//! has no condition, every write of its object waits. The wait is bounded by `TRACKING_TIMEOUT` and `UPLOADS_MAX`.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::request::{Kind, RequestInfo, stored_name};

/// How long attempts are tracked. A hung server is disconnected after ten seconds, and a dead server's lock expires
/// after twenty.
const TRACKING_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum number of tracked uploads, each of which holds a few connections. The oldest is dropped first.
const UPLOADS_MAX: usize = 512;

/// One router's uploads that still have attempts in flight.
#[derive(Debug, Default)]
pub(super) struct AbandonedUploads {
    all: Mutex<VecDeque<AbandonedUpload>>,
    tasks: TaskTracker,
}

#[derive(Debug)]
struct AbandonedUpload {
    bucket: String,
    key: String,
    has_condition: bool,
    ended: CancellationToken,
}

impl AbandonedUploads {
    /// Tracks an upload until `attempts` resolves, which it must when all of its remaining attempts have ended.
    pub(super) fn track(
        &self,
        upload: &RequestInfo,
        attempts: impl Future<Output = ()> + Send + 'static,
        has_condition: bool,
    ) {
        let ((bucket, key), ended, mut all) = (upload.names(), CancellationToken::new(), self.all());
        if all.len() >= UPLOADS_MAX
            && let Some(oldest) = all.pop_front()
        {
            oldest.ended.cancel();
        }
        all.push_back(AbandonedUpload {
            bucket: bucket.to_owned(),
            key: stored_name(key),
            has_condition,
            ended: ended.clone(),
        });
        self.tasks.spawn(async move {
            ended.run_until_cancelled(timeout(TRACKING_TIMEOUT, attempts)).await;
            ended.cancel();
        });
    }

    /// Waits for the attempts that could undo this request. `DeleteObjects` names its keys in the body and a rename
    /// names one in a header, so these wait for all attempts in the bucket.
    pub(super) async fn wait_for_conflicting(&self, request_info: &RequestInfo) {
        if !matches!(request_info.kind, Kind::Put | Kind::Copy | Kind::OtherWrite) {
            return;
        }
        let (bucket, key) = request_info.names();
        let key = stored_name(key);
        let undoes = |it: &&AbandonedUpload| {
            it.bucket == bucket
                && (key.is_empty() || request_info.renames() || it.key == key)
                && (!it.has_condition || request_info.deletes() || request_info.renames())
        };
        let ends: Vec<_> = self
            .all()
            .iter()
            .filter(undoes)
            .map(|it| it.ended.clone().cancelled_owned())
            .collect();
        join_all(ends).await;
    }

    fn all(&self) -> MutexGuard<'_, VecDeque<AbandonedUpload>> {
        let mut all = self.all.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|it| !it.ended.is_cancelled());
        all
    }
}
