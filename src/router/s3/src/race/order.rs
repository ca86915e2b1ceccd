//! Keeps the writes of one object in the order in which they were confirmed.
//!
//! **A gateway that was left behind may still carry the request out, minutes later**: gateways finish uploads whose client is gone.
//! It would put the old content over a newer one that was confirmed meanwhile.
//! So each upload of a whole object carries the condition that the object has not changed since it was sent
//! (`If-Unmodified-Since`), and if anybody was left behind, the client gets its answer only when every gateway's clock is past that
//! time: whatever is written after the answer makes the late one fail.
//!
//! A small upload names the second before, unless its object was just written. Then nobody need wait, so it can be sent again sooner
//! (docs/decisions/s3-retries.md).

use std::time::Duration;

use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use http::{Response, StatusCode};
use quorate_api::clock::Clock;
use tokio::time::sleep;

use super::{Attempt, Past, Race};
use crate::late::Condition;
use crate::request::Kind;
use crate::upload::Upload;

/// Between looks whether another upload of the same object has ended.
const GIVE_WAY: Duration = Duration::from_millis(5);
/// An object that others change all the time: after so many tries the upload goes without its condition.
pub(super) const CHANGED_MAX: u32 = 3;
/// So many errors take some seconds: longer than a gateway needs to change its filer, if it can.
const ERRORS_MAX: u32 = 8;

impl Race<'_> {
    /// Gives the condition up if it is what makes the upload fail.
    pub(super) async fn review_condition(&self, past: &mut Past<'_>) {
        let last = past.last.as_ref().map(Response::status);
        if last == Some(StatusCode::INTERNAL_SERVER_ERROR)
            && self.condition(past).is_some()
            && (self.gateways.filers.lack_latest_version(self.ask).await || self.shuns_last_filer(past).await)
        {
            past.changed = CHANGED_MAX;
        }
    }

    /// A gateway whose filer is lost tries one that has "failed" only once in 30 s. If that try is the lookup of a new name, for our
    /// condition, it fails again, and so for ever. An upload without a condition begins with a call that succeeds.
    async fn shuns_last_filer(&self, past: &Past<'_>) -> bool {
        past.errors >= ERRORS_MAX
            && self.gateways.shun_filers()
            && self.gateways.filers.one_fails_and_lack(self.ask).await
    }

    /// Whether to begin with a backdated condition. If that fails the body is sent once more, so it must be small.
    pub(super) fn may_backdate(&self) -> bool {
        let is_first = |second| self.gateways.late.is_first(self.ask.head.uri.path(), second);
        self.ask.kind == Kind::Put
            && !self.ask.has_condition()
            && self
                .gateways
                .clocks()
                .is_some_and(|clocks| is_first(clocks.latest(Clock.unix())))
            && self.upload.and_then(Upload::small).is_some()
    }

    /// Since when the object must not have changed.
    pub(super) fn condition(&self, past: &Past<'_>) -> Option<Condition> {
        if !self.ask.overwrites() || self.ask.has_condition() || past.changed >= CHANGED_MAX {
            return None;
        }
        let (clocks, now) = (self.gateways.clocks()?, Clock.unix());
        Some(Condition {
            sent: clocks.latest(now),
            backdated: past.backdates.then(|| clocks.passed(now)),
        })
    }

    /// Waits until nothing that was left behind can undo what the client will do next.
    pub(super) async fn outlast(
        &self,
        past: &Past<'_>,
        running: FuturesUnordered<impl Future<Output = Attempt> + Send + 'static>,
    ) {
        if self.follow(past, running) {
            // One without a condition could undo a write through another router too.
            self.gateways.stragglers.outlast(self.ask).await;
        }
        self.outlast_conditions(past).await;
    }

    /// Lets later writes of the object wait for the attempts that could undo them. Says whether there are any.
    pub(super) fn follow(
        &self,
        past: &Past<'_>,
        running: FuturesUnordered<impl Future<Output = Attempt> + Send + 'static>,
    ) -> bool {
        let any = self.ask.overwrites() && !running.is_empty();
        if any {
            self.gateways
                .stragglers
                .follow(self.ask, running.count().map(drop), past.open.all_have_conditions());
        }
        any
    }

    /// Waits until a new write would make the conditions of all open attempts fail.
    pub(super) async fn outlast_conditions(&self, past: &Past<'_>) {
        if let (Some(latest), Some(clocks)) = (past.open.latest(), self.gateways.clocks()) {
            sleep(clocks.until_after(latest, Clock.unix())).await;
        }
    }

    /// Waits until no other upload of the same object can undo this one: it has ended, or would fail. Also waits out a filer's
    /// planned stop.
    pub(super) async fn give_way(&self) {
        if !matches!(self.ask.kind, Kind::Put | Kind::Copy | Kind::Change) {
            return;
        }
        self.gateways.drain.hold_write().await;
        self.gateways.stragglers.outlast(self.ask).await;
        let path = self.ask.head.uri.path();
        let _turn = self.gateways.late.queue_up(path).await;
        while let (Some(late), Some(clocks)) = (self.gateways.late.of(path), self.gateways.clocks()) {
            let wait = clocks.until_after(late, Clock.unix());
            if wait.is_zero() {
                self.gateways.late.forget_before(late + 1);
                return;
            }
            sleep(wait.min(GIVE_WAY)).await;
        }
    }
}
