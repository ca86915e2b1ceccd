//! Reports to the supervisors the requests that fail or wait because of the store.
//!
//! Rule: what a client causes does not count, such as a slow or broken body, a response with status 4xx, or a request
//! that takes long by its nature. Only lost gateways are named: one that answers may be waiting for any server behind it.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::pending;
use quorate_api::clock::Clock;
use quorate_model::Moment;
use quorate_router_core::outcomes::{DELAY_MIN, LONG_WAIT, Recorder};
use tokio::time::sleep;

use super::gateways::Gateway;
use super::race::HedgedRequest;
use super::request::{Kind, RequestInfo};
use super::sse;

/// The interval between reports of a request that is still waiting. The length of a delay is exact to this.
const REPORT_INTERVAL: Duration = Duration::from_millis(200);

/// Records the faults of one cluster.
#[derive(Debug, Clone, Copy)]
pub(super) struct Faults<'a> {
    pub(super) recorder: &'a Recorder,
    pub(super) gateways: &'a [Arc<Gateway>],
}

impl Faults<'_> {
    /// A client gets an error because of the store.
    pub(super) fn failed(self) {
        self.record(Recorder::failed);
    }

    /// Runs `work`, which waits for the store, and reports it for as long as it is overdue.
    pub(super) async fn watch<T>(self, work: impl Future<Output = T>) -> T {
        tokio::select! {
            biased;
            result = work => result,
            never = self.report_wait(Duration::ZERO, DELAY_MIN) => never,
        }
    }

    /// Runs a request's checks at the filers. The client waits for them too, so their time counts towards a long wait.
    pub(super) async fn watch_checks<T>(self, request_info: &RequestInfo, checks: impl Future<Output = T>) -> T {
        if may_take_long(request_info) {
            return checks.await;
        }
        let begun = Clock.now();
        let result = self.watch(checks).await;
        request_info.checked_in.get_or_init(|| Clock.now().since(begun));
        result
    }

    /// Reports a request that has already `waited`, once its wait has reached `overdue_after`.
    async fn report_wait(self, waited: Duration, overdue_after: Duration) -> ! {
        let since = Clock.now().before(waited);
        sleep(overdue_after.saturating_sub(waited)).await;
        loop {
            let now = Clock.now();
            self.recorder.delayed(since, now);
            if now.since(since) >= LONG_WAIT {
                self.record(Recorder::waiting);
            }
            sleep(REPORT_INTERVAL).await;
        }
    }

    fn record(self, record: fn(&Recorder, Option<&str>, Moment)) {
        let now = Clock.now();
        record(self.recorder, None, now);
        for gateway in self.gateways.iter().filter(|gateway| gateway.is_lost()) {
            record(self.recorder, Some(gateway.address()), now);
        }
    }
}

impl HedgedRequest<'_> {
    /// Reports the request for as long as it is overdue, counted from the end of its body.
    pub(super) async fn report_long_wait(&self) -> ! {
        if may_take_long(self.request_info) || sse::is_requested(self.request_info) {
            pending::<!>().await;
        }
        let faults = self.gateways.faults();
        if let Some(upload) = self.upload.filter(|upload| upload.in_memory().is_none()) {
            upload.is_replayable().await;
            // The checks ran while the client was still sending. A healthy store may need over a second for a large body.
            faults.report_wait(Duration::ZERO, LONG_WAIT).await;
        }
        let waited = self.request_info.checked_in.get().copied().unwrap_or_default();
        faults.report_wait(waited, DELAY_MIN).await
    }

    /// Reports a request that [may take long](may_take_long), if it is overdue and must be retried.
    pub(super) fn report_late_retry(&self, begun: Moment) {
        let begun = self.upload.map_or(Some(begun), |upload| upload.complete_since(begun));
        if may_take_long(self.request_info)
            && !sse::is_requested(self.request_info)
            && begun.is_some_and(|begun| Clock.now().since(begun) >= LONG_WAIT)
        {
            self.gateways.faults().record(Recorder::waiting);
        }
    }
}

/// Whether the client decides how long it takes, as with the size of a copy or the number of keys to delete.
fn may_take_long(request_info: &RequestInfo) -> bool {
    request_info.copies() || request_info.kind == Kind::OtherWrite
}

/// Whether a healthy store may answer this request with 500, as for unconfigured encryption or a directory's ACL.
pub(super) fn may_fail_by_itself(request_info: &RequestInfo) -> bool {
    sse::is_requested(request_info) || request_info.needs_no_volume()
}
