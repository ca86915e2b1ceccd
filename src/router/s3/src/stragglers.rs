//! Attempts of an upload that are still under way when its client is answered.
//!
//! Their condition holds for an object that does not exist, so they would bring back one that is deleted meanwhile. A delete therefore
//! waits until they have ended. For one without a condition every write does.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::request::{Ask, Kind, stored_name};

/// For how long they are followed. A server that hangs is disconnected after ten seconds, and a lock of a dead one ends after twenty.
const FOLLOWED_MAX: Duration = Duration::from_secs(30);
/// Uploads that are followed; each has a few connections. The oldest makes room.
const UPLOADS_MAX: usize = 512;

/// Those of one router.
#[derive(Debug, Default)]
pub(super) struct Stragglers {
    all: Mutex<VecDeque<Straggler>>,
    tasks: TaskTracker,
}

#[derive(Debug)]
struct Straggler {
    bucket: String,
    key: String,
    has_condition: bool,
    ended: CancellationToken,
}

impl Stragglers {
    /// `attempts` ends when all that are left of this upload have.
    pub(super) fn follow(
        &self,
        upload: &Ask,
        attempts: impl Future<Output = ()> + Send + 'static,
        has_condition: bool,
    ) {
        let ((bucket, key), ended, mut all) = (upload.names(), CancellationToken::new(), self.all());
        if all.len() >= UPLOADS_MAX
            && let Some(oldest) = all.pop_front()
        {
            oldest.ended.cancel();
        }
        all.push_back(Straggler {
            bucket: bucket.to_owned(),
            key: stored_name(key),
            has_condition,
            ended: ended.clone(),
        });
        self.tasks.spawn(async move {
            ended.run_until_cancelled(timeout(FOLLOWED_MAX, attempts)).await;
            ended.cancel();
        });
    }

    /// Waits for those that could undo this request. One that deletes several objects names them in its body, and a rename in a header: they wait for all of the bucket.
    pub(super) async fn outlast(&self, ask: &Ask) {
        if !matches!(ask.kind, Kind::Put | Kind::Copy | Kind::Change) {
            return;
        }
        let (bucket, key) = ask.names();
        let key = stored_name(key);
        let undoes = |it: &&Straggler| {
            it.bucket == bucket
                && (key.is_empty() || ask.renames() || it.key == key)
                && (!it.has_condition || ask.deletes() || ask.renames())
        };
        let ends: Vec<_> = self
            .all()
            .iter()
            .filter(undoes)
            .map(|it| it.ended.clone().cancelled_owned())
            .collect();
        join_all(ends).await;
    }

    fn all(&self) -> MutexGuard<'_, VecDeque<Straggler>> {
        let mut all = self.all.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|it| !it.ended.is_cancelled());
        all
    }
}
