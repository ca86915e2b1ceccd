//! Answers `ListObjects`, `ListObjectsV2` and `ListObjectVersions` from the filers (docs/decisions/s3-listings.md).
//!
//! ```text
//!               ┌─► gateway: may this client list this prefix? ─────────────────┐
//!   request ────┤                                                               ├─► xml
//!    (query)    └─► page ─► scan of each directory, versions ─► tree (filers) ──┘
//! ```
//!
//! A gateway's listing can omit keys and is not in byte order, but only a gateway can check the signature and the
//! policies. Rule: the client gets the router's page only after a gateway has answered the same request with a listing
//! of the same bucket. Any other response is passed on. Both run concurrently.
//!
//! Start with `page`.

mod bound;
mod entry;
mod filer_tree;
mod marker;
mod page;
mod query;
mod scan;
mod tree;
mod versions;
mod xml;

use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures_util::future::{Either, select};
use http::header::{CONTENT_LENGTH, ETAG, LAST_MODIFIED};
use http::response::Parts;
use http::{Response, StatusCode};
use http_body_util::BodyExt as _;
use quorate_api::s3::{ListingFault, REPORT_INTERVAL};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use self::filer_tree::FilerTree;
use self::page::Page;
use self::query::InvalidQuery;
pub(super) use self::query::Query;
use self::tree::{Unlisted, Versioning};
pub(super) use self::versions::{NULL_ID, is_id, is_inverted};
use crate::S3;
use crate::connections::PooledBody;
use crate::payload::{Payload, full};
use crate::race::{HedgedRequest, Outcome};
use crate::reading::into_client_parts;
use crate::request::RequestInfo;

/// From this version on, a gateway reads the newest version of a key whose directory names none.
const RECOVERS_SINCE: (u32, u32) = (4, 31);
/// The shortest wait for a filer before another one is asked too.
const HEDGE_DELAY_MIN: Duration = Duration::from_millis(400);
/// How long a listing waits for filers that have never answered. They may be misconfigured.
const UNREACHED_TIMEOUT: Duration = Duration::from_secs(5);
/// The largest response that is read from a gateway: 65,535 keys of ordinary length.
const GATEWAY_BODY_MAX: usize = 32 << 20;
/// A listing's root element and the bucket's name are within this many bytes.
const OPENING_BYTES: usize = 256;

/// Why the last listing came from a gateway, if it did.
#[derive(Debug, Default)]
pub(super) struct LastFault(Mutex<Option<ListingFault>>);

impl LastFault {
    fn lock(&self) -> MutexGuard<'_, Option<ListingFault>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn record(&self, fault: Option<ListingFault>) {
        let mut last = self.lock();
        if *last == fault || *last == Some(ListingFault::Unordered) {
            return;
        }
        *last = fault;
        if let Some(fault) = fault {
            tracing::warn!(
                ?fault,
                "cannot list from the filers, so clients get the gateways' listings, which can omit objects; run `quorate doctor`"
            );
        }
    }
}

impl S3 {
    /// Sends the reason to `faults` again and again, for as long as listings come from the gateways.
    pub async fn report_listing_faults(self: Arc<Self>, faults: watch::Sender<Option<ListingFault>>) {
        loop {
            let fault = self.lasting_fault().or_else(|| {
                let last = *self.last_listing_fault.lock();
                last.filter(|fault| *fault != ListingFault::Unreached)
            });
            if fault.is_some() {
                faults.send_replace(fault);
            }
            sleep(REPORT_INTERVAL).await;
        }
    }

    /// A fault that makes it useless to ask the filers. `Unordered` lasts until a restart, because a client that got
    /// pages in two different orders would miss keys.
    fn lasting_fault(&self) -> Option<ListingFault> {
        let filers = &self.gateways.filers;
        match *self.last_listing_fault.lock() {
            _ if filers.all.is_empty() => Some(ListingFault::NoFilers),
            Some(ListingFault::Unreached) if !filers.was_reached() => Some(ListingFault::Unreached),
            fault => fault.filter(|fault| *fault == ListingFault::Unordered),
        }
    }

    /// The request's parameters, if it may be a listing that the router answers.
    pub(super) fn listing_query(&self, request_info: &RequestInfo) -> Result<Option<Box<Query>>, InvalidQuery> {
        let query = Query::of(request_info).filter(|_| self.lasting_fault().is_none());
        query.map(|query| query.map(Box::new)).transpose()
    }

    /// Executes a read, and replaces the listing for `query` with the router's own.
    ///
    /// # Errors
    /// The request's outcome, if its response is not in memory.
    pub(super) async fn read(
        &self,
        hedged_request: HedgedRequest<'_>,
        query: Option<&Query>,
    ) -> Result<Response<Payload>, Outcome> {
        match query {
            Some(query) => Box::pin(self.list(hedged_request, query)).await,
            None => hedged_request.read().await,
        }
    }

    async fn list(&self, hedged_request: HedgedRequest<'_>, query: &Query) -> Result<Response<Payload>, Outcome> {
        let wait = hedged_request.wait;
        let from_gateway = pin!(async { read_whole(hedged_request.run_and_recheck_not_found().await, wait).await });
        let from_filers = pin!(self.read_page(query, wait));
        let (response, page) = match select(from_gateway, from_filers).await {
            Either::Left((response, reading)) => (response, Either::Left(reading)),
            Either::Right((page, responding)) => (responding.await, Either::Right(async move { page })),
        };
        let (mut head, mut body) = response?;
        if is_listing(query, &body) {
            match page.await {
                Ok(page) => {
                    self.last_listing_fault.record(None);
                    body = xml::document(query, &page, str::from_utf8(&body).unwrap_or_default()).into();
                }
                Err(Unlisted::Unavailable) => return Err(Outcome::Unavailable(None)),
                Err(Unlisted::NoBucket) => {}
                Err(Unlisted::Fault(fault)) => {
                    self.last_listing_fault.record(Some(fault));
                    return hedged_request.read().await;
                }
            }
        }
        head.headers.insert(CONTENT_LENGTH, body.len().into());
        Ok(Response::from_parts(head, full(body)))
    }

    /// `wait` limits each request to the filers.
    async fn read_page(&self, query: &Query, wait: Duration) -> Result<Page, Unlisted> {
        let (filers, gateways) = (&self.gateways.filers, &self.gateways);
        let hedge_delay = gateways.hedge_delay(false, HEDGE_DELAY_MIN);
        if !filers.was_reached() {
            let tree = FilerTree::new(filers, &query.bucket, hedge_delay, self.wait.min(UNREACHED_TIMEOUT));
            if tree.has_versioning().await == Err(Unlisted::Unavailable) && !filers.was_reached() {
                return Err(Unlisted::Fault(ListingFault::Unreached));
            }
        }
        let tree = FilerTree::new(filers, &query.bucket, hedge_delay, wait);
        let versioning = match tree.has_versioning().await? {
            false => Versioning::Off,
            true if gateways.are_at_least(RECOVERS_SINCE) => Versioning::Recovering,
            true => Versioning::ByPointer,
        };
        let page = timeout(self.wait, Box::pin(Page::read(&tree, query, versioning))).await;
        page.unwrap_or(Err(Unlisted::Unavailable))
    }
}

/// Reads a gateway's response, if it may be a listing. An object is none, whatever its content: a gateway with virtual
/// hosts takes the router's bucket for a key.
async fn read_whole(outcome: Outcome, wait: Duration) -> Result<(Parts, Bytes), Outcome> {
    let is_object = |response: &Response<PooledBody>| {
        [ETAG, LAST_MODIFIED]
            .iter()
            .any(|name| response.headers().contains_key(name))
    };
    let (head, mut body) = match outcome {
        Outcome::Response(response) if response.status() == StatusCode::OK && !is_object(&response) => {
            into_client_parts(response)
        }
        outcome => return Err(outcome),
    };
    let mut bytes = BytesMut::new();
    loop {
        match timeout(wait, body.frame()).await {
            Ok(None) => return Ok((head, bytes.freeze())),
            Ok(Some(Ok(frame))) if bytes.len() < GATEWAY_BODY_MAX => {
                bytes.extend_from_slice(frame.data_ref().map_or(&[], |data| data));
            }
            _ => return Err(Outcome::Unavailable(None)),
        }
    }
}

/// Whether a gateway's response is the listing that the query asks for. `GET /status` also has status 200.
fn is_listing(query: &Query, body: &[u8]) -> bool {
    let opening = String::from_utf8_lossy(body.get(..OPENING_BYTES).unwrap_or(body));
    let mut tags = opening.split('<').skip(1).skip_while(|tag| tag.starts_with("?xml"));
    let root = tags.next().and_then(|tag| tag.split([' ', '>']).next());
    root == Some(xml::root_element(query.operation))
        && tags.next().and_then(|tag| tag.strip_prefix("Name>")) == Some(&query.bucket)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_listing_of_the_same_bucket_is_an_authorisation() {
        let query = Query::parse("status", "list-type=2").unwrap();
        for (body, expected) in [
            (
                "<?xml version=\"1.0\"?>\n<ListBucketResult xmlns=\"s3\"><Name>status</Name>",
                true,
            ),
            ("<ListBucketResult><Name>status2</Name>", false),
            ("<ListVersionsResult><Name>status</Name>", false),
            ("<Error><ListBucketResult><Name>status</Name>", false),
            ("", false),
        ] {
            assert_eq!(is_listing(&query, body.as_bytes()), expected, "{body}");
        }
    }
}
