//! Streams a download, and resumes it at another gateway when the stream breaks or stalls.
//!
//! Invariant: a resumed response is used only if it has the same `ETag` and the expected byte range, so the client
//! never gets a mix of two versions.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::stream;
use http::header::{CONTENT_LENGTH, CONTENT_RANGE, ETAG, IF_MATCH, RANGE};
use http::{HeaderMap, HeaderValue, Method, Response, StatusCode};
use http_body_util::{BodyExt as _, StreamBody};
use hyper::body::{Body as _, Frame};
use tokio::time::{sleep, timeout};

use super::backoff::after_failures;
use super::connections::PooledBody;
use super::gateways::Gateways;
use super::metrics::S3Metrics;
use super::payload::Payload;
use super::race::{HedgedRequest, Outcome};
use super::request::RequestInfo;
use super::sink::DownloadSink;

/// The stall timeout. It grows with each further interruption, because the store may only be slow. A frozen volume
/// server blocks its readers for half a minute.
const STALL_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum number of consecutive interruptions. Progress resets the count, because each chunk of a large object can hit
/// the hung server.
const INTERRUPTIONS_MAX: u32 = 24;

/// The router-wide state that a download needs to resume.
#[derive(Debug)]
pub(super) struct DownloadContext {
    pub(super) gateways: Arc<Gateways>,
    pub(super) metrics: Arc<S3Metrics>,
    pub(super) wait: Duration,
}

/// An object that is being read.
pub(super) struct ResumableDownload {
    context: Arc<DownloadContext>,
    request_info: Arc<RequestInfo>,
    body: Payload,
    etag: HeaderValue,
    /// First and last byte within the object.
    first: u64,
    last: u64,
    /// The number of bytes sent to the client.
    sent: u64,
    /// The number of bytes to skip, because the client already has them.
    skip: u64,
    interruptions: u32,
    /// Receives every piece, for verification and caching.
    sink: Option<DownloadSink>,
    /// The same bytes from the cache. A gateway sends its headers even if no volume server is up.
    fallback: Option<Payload>,
}

impl ResumableDownload {
    /// Wraps a response body so that it can be resumed, if it is an object's content.
    pub(super) fn of(
        context: &Arc<DownloadContext>,
        request_info: &Arc<RequestInfo>,
        head: &http::response::Parts,
        body: Payload,
        sink: Option<DownloadSink>,
        fallback: Option<Payload>,
    ) -> Payload {
        let Some((first, last, etag)) =
            extent(&head.headers, head.status).filter(|_| request_info.head.method == Method::GET)
        else {
            return non_resumable_body(body, sink, context.wait);
        };
        let download = Self {
            context: context.clone(),
            request_info: request_info.clone(),
            body,
            etag,
            first,
            last,
            sent: 0,
            skip: 0,
            interruptions: 0,
            sink,
            fallback,
        };
        let frames = stream::unfold(Some(download), async |download| {
            let mut download = download?;
            let gateways = download.context.gateways.clone();
            match gateways.faults().watch(download.next()).await {
                Some(Ok(chunk)) => Some((Ok(Frame::data(chunk)), Some(download))),
                Some(Err(error)) => Some((Err(error), None)),
                None => None,
            }
        });
        StreamBody::new(frames).boxed_unsync()
    }

    async fn next(&mut self) -> Option<io::Result<Bytes>> {
        loop {
            if self.first + self.sent > self.last {
                return None;
            }
            let stall_timeout = self
                .context
                .gateways
                .hedge_delay(false, STALL_TIMEOUT)
                .max(STALL_TIMEOUT * (self.interruptions + 1));
            let broken = match timeout(stall_timeout, self.body.frame()).await {
                Ok(Some(Ok(frame))) => {
                    let Ok(mut chunk) = frame.into_data() else { continue };
                    let already_sent = usize::try_from(self.skip).unwrap_or(usize::MAX).min(chunk.len());
                    drop(chunk.split_to(already_sent));
                    self.skip -= already_sent as u64;
                    if chunk.is_empty() {
                        continue;
                    }
                    self.sent += chunk.len() as u64;
                    // A client's range is requested from its start each time, so resetting the count could loop
                    // forever.
                    if self.interruptions > 0 && !self.request_info.head.headers.contains_key(RANGE) {
                        self.interruptions = 0;
                    }
                    let is_last = self.first + self.sent > self.last;
                    return Some(feed(&mut self.sink, &chunk, is_last).await.map(|()| chunk));
                }
                Ok(Some(Err(error))) => error,
                Ok(None) => io::ErrorKind::UnexpectedEof.into(),
                Err(_) => io::ErrorKind::TimedOut.into(),
            };
            if let Some(cached) = self.fallback.take() {
                self.context.metrics.cached.increment(1);
                (self.body, self.skip) = (cached, self.sent);
                continue;
            }
            // A gateway returns 200 before it has reached a volume server. Without a pause, a restart of those would
            // use up all attempts at once.
            sleep(after_failures(self.interruptions)).await;
            self.interruptions += 1;
            if self.interruptions > INTERRUPTIONS_MAX {
                self.context.gateways.faults().failed();
                return Some(Err(broken));
            }
            if !self.resume().await {
                return Some(Err(broken));
            }
        }
    }

    /// Requests the rest of the object. A client's own range may be signed, so it is repeated unchanged and the bytes
    /// already sent are skipped.
    async fn resume(&mut self) -> bool {
        let has_client_range = self.request_info.head.headers.contains_key(RANGE);
        let mut extra_headers = vec![(IF_MATCH, self.etag.clone())];
        if !has_client_range {
            let range = format!("bytes={}-{}", self.first + self.sent, self.last);
            extra_headers.extend(HeaderValue::from_str(&range).ok().map(|range| (RANGE, range)));
        }
        let hedged_request = HedgedRequest {
            gateways: &self.context.gateways,
            metrics: &self.context.metrics,
            request_info: &self.request_info,
            upload: None,
            extra_headers: &extra_headers,
            wait: self.context.wait,
        };
        let Outcome::Response(response) = hedged_request.run_and_recheck_not_found().await else {
            self.context.gateways.faults().failed();
            return false;
        };
        let found = extent(response.headers(), response.status());
        let (wanted, skip) = if has_client_range {
            (self.first, self.sent)
        } else {
            (self.first + self.sent, 0)
        };
        if found.is_none_or(|(first, last, etag)| (first, last) != (wanted, self.last) || etag != self.etag) {
            return false;
        }
        self.context.metrics.resumed.increment(1);
        self.body = response.into_body().boxed_unsync();
        self.skip = skip;
        true
    }
}

/// Wraps a body that cannot be resumed. It fails if it stalls for `wait`.
pub(super) fn non_resumable_body(body: Payload, sink: Option<DownloadSink>, wait: Duration) -> Payload {
    if body.is_end_stream() {
        return body;
    }
    let frames = stream::try_unfold((body, sink), move |(mut body, mut sink)| async move {
        let frame = timeout(wait, body.frame()).await?.transpose()?;
        let chunk = frame.as_ref().and_then(Frame::data_ref).cloned().unwrap_or_default();
        let is_last = frame.is_none() || body.is_end_stream();
        feed(&mut sink, &chunk, is_last).await?;
        io::Result::Ok(frame.map(|frame| (frame, (body, sink))))
    });
    StreamBody::new(frames).boxed_unsync()
}

/// Passes a piece to the sink before the client gets it. A body is not polled again once its length is reached.
async fn feed(sink: &mut Option<DownloadSink>, chunk: &Bytes, is_last: bool) -> io::Result<()> {
    if let Some(sink) = sink {
        sink.write(chunk.clone()).await?;
    }
    match sink.take_if(|_| is_last) {
        Some(sink) => sink.finish().await,
        None => Ok(()),
    }
}

/// The first and last byte of the object in a response, and the object's ETag.
fn extent(headers: &HeaderMap, status: StatusCode) -> Option<(u64, u64, HeaderValue)> {
    let etag = headers.get(ETAG)?.clone();
    let length: u64 = headers.get(CONTENT_LENGTH)?.to_str().ok()?.parse().ok()?;
    let first = match status {
        StatusCode::OK => 0,
        StatusCode::PARTIAL_CONTENT => {
            let range = headers.get(CONTENT_RANGE)?.to_str().ok()?.strip_prefix("bytes ")?;
            range.split('-').next()?.parse().ok()?
        }
        _ => return None,
    };
    Some((first, first + length.checked_sub(1)?, etag))
}

/// Splits a response, and removes its hop-by-hop headers.
pub(super) fn into_client_parts(response: Response<PooledBody>) -> (http::response::Parts, PooledBody) {
    let (mut head, body) = response.into_parts();
    super::request::remove_hop_by_hop(&mut head.headers, |_| false);
    (head, body)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_extent_of_an_answer_is_read() {
        let mut headers = HeaderMap::new();
        assert_eq!(extent(&headers, StatusCode::OK), None);
        headers.insert(ETAG, HeaderValue::from_static("\"e\""));
        headers.insert(CONTENT_LENGTH, HeaderValue::from_static("10"));
        let found = |headers: &HeaderMap, status| extent(headers, status).map(|(first, last, _)| (first, last));
        assert_eq!(found(&headers, StatusCode::OK), Some((0, 9)));
        headers.insert(CONTENT_RANGE, HeaderValue::from_static("bytes 5-14/100"));
        assert_eq!(found(&headers, StatusCode::PARTIAL_CONTENT), Some((5, 14)));
        headers.insert(CONTENT_LENGTH, HeaderValue::from_static("0"));
        assert_eq!(found(&headers, StatusCode::OK), None);
    }
}
