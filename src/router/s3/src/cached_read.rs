//! Serves reads of cached buckets.
//!
//! Rule: the store gets every request. A cached body is used if the store confirms that it is current, or if no gateway
//! gives a usable response in time.

use std::sync::Arc;
use std::time::Duration;

use http::response::Parts;
use http::{HeaderName, HeaderValue, Response, StatusCode};
use http_body_util::BodyExt as _;
use hyper::body::Body as _;

use super::S3;
use super::cache::{Hit, Ticket};
use super::payload::Payload;
use super::race::End;
use super::reading::{Reading, passed_on};
use super::request::Ask;
use super::sink::Sink;

/// The store's timeout when the cache could answer.
const HIT_TIMEOUT: Duration = Duration::from_millis(1500);
/// The shorter timeout that applies right after the store has failed.
const OUTAGE_TIMEOUT: Duration = Duration::from_millis(100);

impl S3 {
    /// The store gets every request, because only it can check the signature and knows the current version.
    pub(super) async fn read_cached(self: &Arc<Self>, ticket: Ticket, ask: &Arc<Ask>) -> Response<Payload> {
        let mut hit = Hit::find(&ticket, ask);
        let condition = hit.as_ref().and_then(|hit| hit.revalidation(ask));
        let wait = match hit {
            Some(_) if self.gateways.fail_to_read() => OUTAGE_TIMEOUT,
            Some(_) => HIT_TIMEOUT,
            None => self.wait,
        };
        let mut fetched = self.fetch(ask, condition.as_slice(), wait).await;
        if let Ok((head, _)) = &fetched
            && head.status == StatusCode::NOT_MODIFIED
            && condition.is_some()
        {
            // When the newest version is deleted, an older one takes its place, which is "not modified" too.
            if let Some(hit) = hit.take().filter(|hit| hit.has_etag_of(head)) {
                self.metrics.cached.increment(1);
                return hit.into_response(ask);
            }
            fetched = self.fetch(ask, &[], self.wait).await;
        }
        let (head, body) = match fetched {
            Ok(response) => response,
            Err(End::Nobody(last)) => {
                self.gateways.doubt_reads();
                let Some(hit) = hit else { return self.failed(ask, last) };
                self.metrics.cached.increment(1);
                return hit.into_response(ask);
            }
            Err(ended) => return self.respond(ask, ended),
        };
        let mut hit = hit.filter(|hit| hit.has_body_of(ask, &head));
        if let Some(hit) = hit.take_if(|hit| hit.is_trusted()) {
            self.metrics.cached.increment(1);
            hit.refresh(&head);
            return Response::from_parts(head, hit.into_body());
        }
        let mut sink = Sink::new(self, ask, &head, Some(ticket));
        if let Some(sink) = sink.take_if(|_| body.is_end_stream()) {
            let _empty_bodies_are_not_verified = sink.finish().await;
        }
        let body = Reading::of(self, ask, &head, body, sink, hit.map(Hit::into_body));
        Response::from_parts(head, body)
    }

    async fn fetch(
        &self,
        ask: &Ask,
        headers: &[(HeaderName, HeaderValue)],
        wait: Duration,
    ) -> Result<(Parts, Payload), End> {
        let race = self.race(ask, None, headers, wait);
        let ended = if ask.is_lossy_list() {
            match Box::pin(race.list()).await {
                Ok(list) => return Ok(list.into_parts()),
                Err(ended) => ended,
            }
        } else {
            race.run_confirming().await
        };
        let End::Answer(answer) = ended else { return Err(ended) };
        let (head, body) = passed_on(answer);
        Ok((head, body.boxed_unsync()))
    }
}
