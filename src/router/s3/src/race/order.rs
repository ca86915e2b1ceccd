//! Keeps the writes of one object in the order in which they were acknowledged.
//!
//! **An abandoned attempt may still be executed minutes later**, because gateways finish uploads whose client is gone.
//! It would overwrite newer content that was acknowledged meanwhile.
//!
//! Rule: each upload of a whole object carries the condition that the object has not changed since it was sent
//! (`If-Unmodified-Since`). If any attempt was abandoned, the client gets its response only when every gateway's clock
//! is past that time. Invariant: any write after the response makes the abandoned attempt fail.
//!
//! A small upload names the previous second instead, unless its object was just written. That needs no wait, so it can
//! be hedged sooner (docs/decisions/s3-retries.md). The condition is omitted if the client has its own, if the
//! gateways' clocks are unusable, or after `CHANGED_MAX` failures of it; such an upload is not hedged.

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

/// The interval between checks whether another upload of the same object has ended.
const GIVE_WAY: Duration = Duration::from_millis(5);
/// After this many failed conditions the upload is sent without one, since other clients keep changing the object.
pub(super) const CHANGED_MAX: u32 = 3;
/// This many errors take several seconds, longer than a gateway needs to switch filers if it can.
const ERRORS_MAX: u32 = 8;

impl Race<'_> {
    /// Drops the condition if it is the cause of the upload's failure.
    pub(super) async fn review_condition(&self, past: &mut Past<'_>) {
        let last = past.last.as_ref().map(Response::status);
        if last == Some(StatusCode::INTERNAL_SERVER_ERROR)
            && self.condition(past).is_some()
            && (self.gateways.filers.lack_latest_version(self.ask).await || self.shuns_last_filer(past).await)
        {
            past.changed = CHANGED_MAX;
        }
    }

    /// Whether the condition keeps a gateway from switching filers. After losing its filer, a gateway tries one that
    /// has "failed" only every 30 s. If that try is the condition's lookup of a new name, it counts as another failure,
    /// indefinitely. An unconditional upload begins with a call that succeeds.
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

    /// The condition for the next attempt: the time since which the object must not have changed.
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

    /// Waits until no abandoned attempt can undo the client's next write.
    pub(super) async fn outlast(
        &self,
        past: &Past<'_>,
        running: FuturesUnordered<impl Future<Output = Attempt> + Send + 'static>,
    ) {
        if self.follow(past, running) {
            // An attempt without a condition could also undo a write through another router, so wait for it here.
            self.gateways.stragglers.outlast(self.ask).await;
        }
        self.outlast_conditions(past).await;
    }

    /// Registers the running attempts, so that later writes of the object wait for them. Returns whether any could undo
    /// such a write.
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
