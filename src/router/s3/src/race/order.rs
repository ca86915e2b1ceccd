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
//! be hedged sooner (docs/decisions/s3-retries.md).
//! It is also the only condition that is safe while the gateways' clocks are far apart. The condition is omitted if the
//! client has its own, if neither kind is possible, or after `CONDITION_FAILURES_MAX` failures of it; such an upload is
//! not hedged.

use std::time::Duration;

use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use http::{Response, StatusCode};
use quorate_api::clock::Clock;
use tokio::time::sleep;

use super::{Attempt, HedgedRequest, History};
use crate::late::Condition;
use crate::request::Kind;
use crate::upload::Upload;

/// The interval between checks whether another upload of the same object has ended.
const UPLOAD_POLL_INTERVAL: Duration = Duration::from_millis(5);
/// After this many failed conditions the upload is sent without one, since other clients keep changing the object.
pub(super) const CONDITION_FAILURES_MAX: u32 = 3;
/// This many errors take several seconds, longer than a gateway needs to switch filers if it can.
const ERRORS_MAX: u32 = 8;

impl HedgedRequest<'_> {
    /// Drops the condition if it is the cause of the upload's failure.
    pub(super) async fn drop_condition_if_at_fault(&self, history: &mut History<'_>) {
        let last = history.last_error_response.as_ref().map(Response::status);
        if last == Some(StatusCode::INTERNAL_SERVER_ERROR)
            && self.condition(history).is_some()
            && (self.gateways.filers.is_latest_version_missing(self.request_info).await
                || self.blocks_filer_failover(history).await)
        {
            history.condition_failures = CONDITION_FAILURES_MAX;
        }
    }

    /// Whether the condition keeps a gateway from switching filers. After losing its filer, a gateway tries one that
    /// has "failed" only every 30 s. If that try is the condition's lookup of a new name, it counts as another failure,
    /// indefinitely. An unconditional upload begins with a call that succeeds.
    async fn blocks_filer_failover(&self, history: &History<'_>) -> bool {
        history.errors >= ERRORS_MAX
            && self.gateways.may_avoid_filers()
            && self.gateways.filers.is_missing_while_one_fails(self.request_info).await
    }

    /// Whether to begin with a backdated condition. If that fails the body is sent once more, so it must be small.
    pub(super) fn may_backdate(&self) -> bool {
        let is_first = |second| {
            self.gateways
                .conditional_uploads
                .record_first_in_second(self.request_info.head.uri.path(), second)
        };
        self.request_info.kind == Kind::Put
            && !self.request_info.has_condition()
            && self
                .gateways
                .clock_offset()
                .is_some_and(|clock_offset| is_first(clock_offset.latest_second(Clock.unix())))
            && self.upload.and_then(Upload::in_memory).is_some()
    }

    /// The condition for the next attempt: the time since which the object must not have changed.
    pub(super) fn condition(&self, history: &History<'_>) -> Option<Condition> {
        if !self.request_info.overwrites()
            || self.request_info.has_condition()
            || history.condition_failures >= CONDITION_FAILURES_MAX
        {
            return None;
        }
        let now = Clock.unix();
        let Some(clock_offset) = self.gateways.usable_clock_offset() else {
            let elapsed = self.gateways.clock_offset()?.last_elapsed_second(now);
            // The fastest clock may be years ahead, and the object's next write must not wait for that second.
            return history.backdates.then_some(Condition {
                sent: elapsed,
                backdated: Some(elapsed),
            });
        };
        Some(Condition {
            sent: clock_offset.latest_second(now),
            backdated: history.backdates.then(|| clock_offset.last_elapsed_second(now)),
        })
    }

    /// Whether an upload may be hedged: the attempts that are then abandoned must be unable to overwrite a later write.
    pub(super) fn may_hedge(&self, history: &History<'_>) -> bool {
        history.open.all_have_conditions()
            && (self.gateways.usable_clock_offset().is_some() || self.condition(history).is_some())
    }

    /// Waits until no abandoned attempt can undo the client's next write.
    pub(super) async fn wait_for_abandoned(
        &self,
        history: &History<'_>,
        running: FuturesUnordered<impl Future<Output = Attempt> + Send + 'static>,
    ) {
        if self.track_abandoned_attempts(history, running) {
            // An attempt without a condition could also undo a write through another router, so wait for it here.
            self.gateways
                .abandoned_uploads
                .wait_for_conflicting(self.request_info)
                .await;
        }
        self.wait_for_conditions(history).await;
    }

    /// Registers the running attempts, so that later writes of the object wait for them. Returns whether any could undo
    /// such a write.
    pub(super) fn track_abandoned_attempts(
        &self,
        history: &History<'_>,
        running: FuturesUnordered<impl Future<Output = Attempt> + Send + 'static>,
    ) -> bool {
        let any = self.request_info.overwrites() && !running.is_empty();
        if any {
            self.gateways.abandoned_uploads.track(
                self.request_info,
                running.count().map(drop),
                history.open.all_have_conditions(),
            );
        }
        any
    }

    /// Waits until a new write would make the conditions of all open attempts fail.
    pub(super) async fn wait_for_conditions(&self, history: &History<'_>) {
        if let (Some(latest), Some(clock_offset)) = (history.open.latest(), self.gateways.usable_clock_offset()) {
            sleep(clock_offset.until_after(latest, Clock.unix())).await;
        }
    }

    /// Waits until no other upload of the same object can undo this one: it has ended, or would fail. Also waits out a filer's
    /// planned stop.
    pub(super) async fn wait_for_earlier_writes(&self) {
        if !matches!(self.request_info.kind, Kind::Put | Kind::Copy | Kind::OtherWrite) {
            return;
        }
        self.gateways.drain.wait_for_stopping_filers().await;
        self.gateways
            .abandoned_uploads
            .wait_for_conflicting(self.request_info)
            .await;
        let path = self.request_info.head.uri.path();
        let _turn = self.gateways.conditional_uploads.queue_up(path).await;
        while let (Some(late), Some(clock_offset)) = (
            self.gateways.conditional_uploads.latest_sent_second(path),
            self.gateways.usable_clock_offset(),
        ) {
            let wait = clock_offset.until_after(late, Clock.unix());
            if wait.is_zero() {
                self.gateways.conditional_uploads.forget_before(late + 1);
                return;
            }
            sleep(wait.min(UPLOAD_POLL_INTERVAL)).await;
        }
    }
}
