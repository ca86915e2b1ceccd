//! Answers a request from cached entries.

use std::fs::File;
use std::io;
use std::sync::Arc;

use futures_util::{TryStreamExt as _, stream};
use http::header::{
    CONTENT_LENGTH, CONTENT_RANGE, ETAG, IF_MATCH, IF_MODIFIED_SINCE, IF_NONE_MATCH, IF_UNMODIFIED_SINCE,
    LAST_MODIFIED, RANGE,
};
use http::response::Parts;
use http::{HeaderMap, HeaderName, HeaderValue, Method, Response, StatusCode};
use http_body_util::{BodyExt as _, BodyStream, StreamBody};

use super::record::CacheEntry;
use super::{Cache, PendingRead, key};
use crate::error_response::error;
use crate::payload::{Payload, empty, of_file};
use crate::range::Extent;
use crate::request::RequestInfo;

/// The entries that together answer a request.
#[derive(Debug)]
pub(crate) struct CacheHit {
    cache: Arc<Cache>,
    /// Supplies the headers, and the start of the body.
    first: Arc<CacheEntry>,
    /// Opened at once, because a newer version of the object can take its name.
    file: Arc<File>,
    /// Further ranges. Their names include the `ETag`, so they are opened when needed.
    rest: Vec<Arc<CacheEntry>>,
    /// The range that the client requested.
    range: Option<Extent>,
}

impl CacheHit {
    pub(crate) fn find(pending_read: &PendingRead, request_info: &RequestInfo) -> Option<Self> {
        let (cache, get) = (&pending_read.cache, key::of(&Method::GET, request_info));
        let is_get = request_info.head.method == Method::GET;
        let header = request_info
            .head
            .headers
            .get(RANGE)
            .filter(|_| is_get)
            .and_then(|it| it.to_str().ok());
        let mut state = cache.state();
        let index = &mut state.index;
        let known = index.get(&pending_read.key).or_else(|| index.get(&get));
        let known = known.or_else(|| index.ranges(&get).next());
        let known = known.or_else(|| index.get(&format!("{get} {}", header?)))?.clone();
        let size = known.extent().size;
        let range = header.filter(|_| known.status() == StatusCode::OK && request_info.is_for_content());
        let range = range.and_then(|range| Extent::parse(range.strip_prefix("bytes=")?, size));
        let wanted = range.unwrap_or_else(|| Extent::whole(size));
        let records = match known.range {
            _ if header.is_some() && known.status() == StatusCode::PARTIAL_CONTENT => return None,
            Some(_) if is_get && !wanted.is_empty() => index.covering_ranges(&get, wanted)?,
            _ => vec![known],
        };
        records.iter().for_each(|record| index.touch(&record.key));
        let path = |record: &CacheEntry| cache.file(&record.name(), "body");
        let missing = records.iter().filter(|record| !path(record).exists());
        let missing: Vec<String> = missing.map(|record| record.key.clone()).collect();
        if !missing.is_empty() {
            cache.evict(&mut state, missing);
            return None;
        }
        let (first, rest) = records.split_first()?;
        Some(Self {
            cache: cache.clone(),
            file: Arc::new(File::open(path(first)).ok()?),
            first: first.clone(),
            rest: rest.to_vec(),
            range,
        })
    }

    fn extent(&self) -> Extent {
        self.range.unwrap_or_else(|| Extent::whole(self.first.extent().size))
    }

    /// Whether the body may be served while SeaweedFS is up.
    pub(crate) fn is_trusted(&self) -> bool {
        self.first.is_trusted() && self.rest.iter().all(|record| record.is_trusted())
    }

    pub(crate) fn has_etag_of(&self, head: &Parts) -> bool {
        head.headers.get(ETAG).map(HeaderValue::as_bytes) == self.first.etag().map(str::as_bytes)
    }

    pub(crate) fn has_body_of(&self, request_info: &RequestInfo, head: &Parts) -> bool {
        let is_same_part = || {
            request_info.head.method == Method::GET
                && head.status == StatusCode::PARTIAL_CONTENT
                && self.first.status() == head.status
                && self.first.headers().get(CONTENT_RANGE) == head.headers.get(CONTENT_RANGE)
        };
        self.has_etag_of(head) && Extent::of(request_info, head).map_or_else(is_same_part, |it| it == self.extent())
    }

    /// A header with which a gateway sends the object only if it or its metadata has changed.
    pub(crate) fn revalidation(&self, request_info: &RequestInfo) -> Option<(HeaderName, HeaderValue)> {
        let is_plain = request_info.head.method == Method::GET
            && !request_info.has_condition()
            && request_info.head.headers.contains_key(RANGE) == self.range.is_some()
            && !self.extent().is_empty();
        let since = self.first.unchanged_since().filter(|_| is_plain && self.is_trusted())?;
        Some((IF_MODIFIED_SINCE, since))
    }

    /// Takes the headers of a newer response with the same content.
    pub(crate) fn refresh(&self, head: &Parts) {
        self.cache.amend(&self.first, |record| record.refresh(head));
    }

    pub(crate) fn into_body(self) -> Payload {
        let Extent { start: mut at, end, .. } = self.extent();
        let (cache, mut opened) = (self.cache, Some(self.file));
        let bodies = [self.first].into_iter().chain(self.rest).map(move |record| {
            let file = match opened.take() {
                Some(file) => file,
                None => Arc::new(File::open(cache.file(&record.name(), "body"))?),
            };
            let (offset, length) = (record.file_offset(at), record.extent().end.min(end) - at);
            at += length;
            io::Result::Ok(BodyStream::new(of_file(file, offset, length, &cache.tasks)))
        });
        StreamBody::new(stream::iter(bodies).try_flatten()).boxed_unsync()
    }

    pub(crate) fn into_response(self, request_info: &RequestInfo) -> Response<Payload> {
        let (mut status, mut headers) = (self.first.status(), self.first.headers());
        if status.is_success() && self.first.etag().is_some() {
            status = failed_condition(&request_info.head.headers, &headers).unwrap_or(status);
        }
        match (status, self.range) {
            (StatusCode::PRECONDITION_FAILED, _) => {
                return error(
                    status,
                    "PreconditionFailed",
                    "the cached object does not meet the request's condition",
                );
            }
            (StatusCode::OK, Some(range)) if range.is_empty() => {
                let text = format!("the range is outside the cached object of {} bytes", range.size);
                let mut response = error(StatusCode::RANGE_NOT_SATISFIABLE, "InvalidRange", &text);
                response.headers_mut().extend(content_range("*", range.size));
                return response;
            }
            (StatusCode::OK, Some(range)) => {
                status = StatusCode::PARTIAL_CONTENT;
                headers.extend(content_range(&format!("{}-{}", range.start, range.end - 1), range.size));
                headers.insert(CONTENT_LENGTH, range.len().into());
                // SDKs would compare the range with the checksum of the whole object.
                let checksums = headers
                    .keys()
                    .filter(|name| name.as_str().starts_with("x-amz-checksum-"));
                for name in checksums.cloned().collect::<Vec<_>>() {
                    headers.remove(name);
                }
            }
            _ => {}
        }
        let has_body = request_info.head.method == Method::GET && status != StatusCode::NOT_MODIFIED;
        let mut response = Response::new(if has_body { self.into_body() } else { empty() });
        (*response.status_mut(), *response.headers_mut()) = (status, headers);
        response
    }
}

fn content_range(range: &str, size: u64) -> Option<(HeaderName, HeaderValue)> {
    Some((CONTENT_RANGE, format!("bytes {range}/{size}").parse().ok()?))
}

/// Evaluates a read's preconditions in the order of RFC 9110, 13.2.2.
fn failed_condition(request: &HeaderMap, object: &HeaderMap) -> Option<StatusCode> {
    let etag = object.get(ETAG)?.to_str().ok()?.trim_matches('"');
    let matches = |name| {
        let mut tags = request.get(name)?.to_str().ok()?.split(',').map(str::trim);
        Some(tags.any(|tag| tag == "*" || tag.trim_matches('"') == etag))
    };
    let date = |headers: &HeaderMap, name| httpdate::parse_http_date(headers.get(name)?.to_str().ok()?).ok();
    let is_unmodified = |name| Some(date(object, LAST_MODIFIED)? <= date(request, name)?);
    if matches(IF_MATCH).or_else(|| is_unmodified(IF_UNMODIFIED_SINCE)) == Some(false) {
        return Some(StatusCode::PRECONDITION_FAILED);
    }
    let is_current = matches(IF_NONE_MATCH).or_else(|| is_unmodified(IF_MODIFIED_SINCE))?;
    is_current.then_some(StatusCode::NOT_MODIFIED)
}
