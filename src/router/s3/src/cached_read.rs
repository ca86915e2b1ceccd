//! Serves reads of cached buckets.
//!
//! Rule: the object store (SeaweedFS) gets every request. A cached body is used if the store confirms that it is
//! current, or if no gateway gives a usable response in time.

use std::sync::Arc;
use std::time::Duration;

use http::response::Parts;
use http::{HeaderName, HeaderValue, Response, StatusCode};
use http_body_util::BodyExt as _;
use hyper::body::Body as _;

use super::S3;
use super::cache::{CacheHit, PendingRead};
use super::listing::Query;
use super::payload::Payload;
use super::race::Outcome;
use super::reading::{ResumableDownload, into_client_parts};
use super::request::RequestInfo;
use super::sink::DownloadSink;

/// The store's timeout when the cache could answer.
const HIT_TIMEOUT: Duration = Duration::from_millis(1500);
/// The shorter timeout that applies right after the store has failed.
const OUTAGE_TIMEOUT: Duration = Duration::from_millis(100);

impl S3 {
    /// The store gets every request, because only it can check the signature and knows the current version.
    pub(super) async fn read_cached(
        self: &Arc<Self>,
        pending_read: PendingRead,
        request_info: &Arc<RequestInfo>,
        query: Option<&Query>,
    ) -> Response<Payload> {
        let mut hit = CacheHit::find(&pending_read, request_info);
        let condition = hit.as_ref().and_then(|hit| hit.revalidation(request_info));
        let wait = match hit {
            Some(_) if self.gateways.are_all_failing_reads() => OUTAGE_TIMEOUT,
            Some(_) => HIT_TIMEOUT,
            None => self.wait,
        };
        let mut fetched = self.fetch(request_info, query, condition.as_slice(), wait).await;
        if let Ok((head, _)) = &fetched
            && head.status == StatusCode::NOT_MODIFIED
            && condition.is_some()
        {
            // When the newest version is deleted, an older one takes its place, which is "not modified" too.
            if let Some(hit) = hit.take().filter(|hit| hit.has_etag_of(head)) {
                self.metrics.cached.increment(1);
                return hit.into_response(request_info);
            }
            fetched = self.fetch(request_info, query, &[], self.wait).await;
        }
        let (head, body) = match fetched {
            Ok(response) => response,
            Err(Outcome::Unavailable(last)) => {
                self.gateways.penalise_reads();
                let Some(hit) = hit else {
                    return self.failed(request_info, last);
                };
                self.metrics.cached.increment(1);
                return hit.into_response(request_info);
            }
            Err(outcome) => return self.respond(request_info, outcome),
        };
        let mut hit = hit.filter(|hit| hit.has_body_of(request_info, &head));
        if let Some(hit) = hit.take_if(|hit| hit.is_trusted()) {
            self.metrics.cached.increment(1);
            hit.refresh(&head);
            return Response::from_parts(head, hit.into_body());
        }
        let mut sink = DownloadSink::new(&self.sinks, request_info, &head, Some(pending_read));
        if let Some(sink) = sink.take_if(|_| body.is_end_stream()) {
            let _empty_bodies_are_not_verified = sink.finish().await;
        }
        let body = ResumableDownload::of(
            &self.downloads,
            request_info,
            &head,
            body,
            sink,
            hit.map(CacheHit::into_body),
        );
        Response::from_parts(head, body)
    }

    async fn fetch(
        &self,
        request_info: &RequestInfo,
        query: Option<&Query>,
        headers: &[(HeaderName, HeaderValue)],
        wait: Duration,
    ) -> Result<(Parts, Payload), Outcome> {
        let hedged_request = self.hedged_request(request_info, None, headers, wait);
        let outcome = match Box::pin(self.read(hedged_request, query)).await {
            Ok(list) => return Ok(list.into_parts()),
            Err(outcome) => outcome,
        };
        let Outcome::Response(response) = outcome else {
            return Err(outcome);
        };
        let (head, body) = into_client_parts(response);
        Ok((head, body.boxed_unsync()))
    }
}
