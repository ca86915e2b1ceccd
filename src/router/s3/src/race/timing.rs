//! Decides when a request's next attempt starts.
//!
//! Attempts for one key contend for its lock, and each conflict costs 2 s, so a faster timer would not help. Rule: a
//! hedge waits for its [delay](crate::backoff), unless the gateway of the latest attempt is lost meanwhile. Attempts at
//! lost gateways put no load on the store, and do not lengthen the delay.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::pending;
use quorate_model::Moment;
use tokio::time::{sleep, timeout};

use super::{HedgedRequest, History};
use crate::backoff;
use crate::gateways::Gateway;
use crate::request::Kind;

/// The minimum delay before an unanswered read is hedged.
const READ_HEDGE_DELAY: Duration = Duration::from_millis(400);
/// The minimum delay before an upload is hedged, counted from the end of its body.
const WRITE_HEDGE_DELAY: Duration = Duration::from_secs(1);
/// The minimum hedging delay for the first attempt of an upload whose condition is *backdated*: it names a second that
/// has already passed. A gateway tries a dead volume server for 1.2 s.
const BACKDATED_HEDGE_DELAY: Duration = Duration::from_millis(500);

/// The wait before the next attempt.
pub(super) struct Pause {
    delay: Duration,
    /// The loss of this gateway ends the wait.
    awaited: Option<Arc<Gateway>>,
}

impl HedgedRequest<'_> {
    /// The wait before the next attempt; `None` if none may start now.
    pub(super) fn pause(&self, history: &History<'_>) -> Option<Pause> {
        let running = history.running.iter().filter_map(|nth| history.tried.get(*nth));
        let awaited = running.clone().next_back().cloned();
        let delay = match history.running.len() {
            // Retry at once if only the router's own condition failed.
            0 => backoff::after_failures(history.failures) * u32::from(history.failures > 0),
            backoff::CONCURRENT_ATTEMPTS_MAX.. => return None,
            // If all gateways are lost, the delay must still grow.
            all if awaited.as_ref().is_some_and(|gateway| gateway.is_lost()) => self.next_hedge(history, all)?,
            _ => self.next_hedge(history, running.filter(|gateway| !gateway.is_lost()).count())?,
        };
        Some(Pause { delay, awaited })
    }

    /// The delay before hedging `running` attempts; `None` if they may not be hedged.
    fn next_hedge(&self, history: &History<'_>, running: usize) -> Option<Duration> {
        match self.request_info.kind {
            Kind::Read | Kind::HeadBucket => Some(backoff::read_hedge_delay(
                running,
                self.hedge_delay(READ_HEDGE_DELAY),
                self.wait,
            )),
            Kind::Put if !self.may_hedge(history) => None,
            Kind::Put if history.backdates && running == 1 => Some(self.hedge_delay(BACKDATED_HEDGE_DELAY)),
            Kind::Put | Kind::Part => Some(backoff::upload_hedge_delay(
                running,
                self.hedge_delay(WRITE_HEDGE_DELAY),
            )),
            Kind::Copy | Kind::OtherWrite => None,
        }
    }

    /// The time after which an attempt that joins `running` others is abandoned; `None` if it never is.
    pub(super) fn abandon_after(&self, running: usize) -> Option<Duration> {
        let reads = matches!(self.request_info.kind, Kind::Read | Kind::HeadBucket);
        backoff::read_abandon_after(running, self.hedge_delay(READ_HEDGE_DELAY), self.wait).filter(|_| reads)
    }

    /// Returns true when the next attempt is due, or false if the body cannot be sent again.
    pub(super) async fn retry_due(&self, pause: Option<Pause>) -> bool {
        let Some(pause) = pause else { return pending().await };
        if let Some(upload) = self.upload
            && !upload.is_replayable().await
        {
            return false;
        }
        match pause.awaited {
            Some(gateway) => drop(timeout(pause.delay, self.gateways.until_replaceable(&gateway)).await),
            None => sleep(pause.delay).await,
        }
        true
    }

    /// Records the successful attempt alone, without the earlier ones and without the time that the client took to send.
    pub(super) fn record_latency(&self, begun: Moment) {
        if let Some(begun) = self.upload.map_or(Some(begun), |upload| upload.complete_since(begun)) {
            self.gateways.succeeded(self.upload.is_some(), begun);
        }
    }

    fn hedge_delay(&self, min_delay: Duration) -> Duration {
        self.gateways.hedge_delay(self.upload.is_some(), min_delay)
    }
}
