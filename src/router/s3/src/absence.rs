//! Confirms responses which report that something does not exist (docs/decisions/s3-retries.md).
//!
//! SeaweedFS often reports a failed lookup as an empty one, with a 404 or a listing that lacks entries. One failover of
//! the filers' database is enough to cause that. Rule: such a response counts only if it is repeated after a filer has
//! confirmed that its store works.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::response::Parts;
use http::{Response, StatusCode};
use http_body_util::BodyExt as _;
use hyper::body::Body as _;
use quorate_api::clock::Clock;
use quorate_model::Moment;
use tokio::time::{sleep, timeout};

use super::gateways::Gateway;
use super::payload::{Payload, full};
use super::race::{HedgedRequest, Outcome};
use super::reading::into_client_parts;
use super::request::Kind;

/// Pause between health checks of the filers' store.
const STORE_PAUSE: Duration = Duration::from_millis(200);
/// Listings larger than this many bytes are not compared. A thousand versions take half a MiB.
const LIST_MAX: u64 = 4 << 20;
/// Maximum number of reads of a listing that keeps changing.
const READS_MAX: usize = 3;

impl HedgedRequest<'_> {
    /// Like [`HedgedRequest::run`], but confirms a 404. A request that got a 404 has changed nothing, so any request may be
    /// repeated.
    pub(super) async fn run_and_recheck_not_found(self) -> Outcome {
        let deadline = Clock.now().after(self.wait);
        let first = match self.run(None).await {
            Outcome::Response(response) if self.request_info.may_mean_not_found(response.status()) => response,
            outcome => return outcome,
        };
        if let Some(upload) = self.upload
            && !upload.is_replayable().await
        {
            return Outcome::Response(first);
        }
        let (head, body) = first.into_parts();
        // Reading the body to its end frees the connection for reuse.
        let _ = timeout(STORE_PAUSE, body.collect()).await;
        let outcome = self.repeat(&head, deadline).await;
        let is_missing = matches!(&outcome, Outcome::Response(response) if response.status() == StatusCode::NOT_FOUND);
        if is_missing
            && self.request_info.reads_latest()
            && Box::pin(self.gateways.filers.are_older_versions_hidden(self.request_info)).await
        {
            // The object has older versions, but gateways report it as missing because an upload failed halfway.
            return Outcome::VersionsHidden;
        }
        outcome
    }

    /// Executes a read, with the confirmation that its kind needs.
    ///
    /// # Errors
    /// The request's outcome, if its response is not in memory.
    pub(super) async fn read(self) -> Result<Response<Payload>, Outcome> {
        if self.request_info.is_possibly_incomplete_listing() {
            return Box::pin(self.list()).await;
        }
        Err(self.run_and_recheck_not_found().await)
    }

    /// Reads a listing of versions, uploads or parts, from which gateways may silently omit entries, until two
    /// responses are equal. If it keeps changing, the longest is used.
    ///
    /// # Errors
    /// The request's outcome, if that is not a listing that can be compared.
    async fn list(self) -> Result<Response<Payload>, Outcome> {
        let deadline = Clock.now().after(self.wait);
        let mut lists: Vec<(Parts, Bytes)> = Vec::new();
        while lists.len() < READS_MAX {
            let outcome = match lists.last() {
                Some((head, _)) => self.repeat(head, deadline).await,
                None => self.run_and_recheck_not_found().await,
            };
            let (head, list) = self.read_list(outcome).await?;
            if lists.iter().any(|(_, other)| *other == list) {
                return Ok(Response::from_parts(head, full(list)));
            }
            lists.push((head, list));
        }
        let longest = lists.into_iter().max_by_key(|(_, list)| list.len());
        let (head, list) = longest.ok_or(Outcome::Unavailable(None))?;
        Ok(Response::from_parts(head, full(list)))
    }

    async fn read_list(self, outcome: Outcome) -> Result<(Parts, Bytes), Outcome> {
        let Outcome::Response(response) = outcome else {
            return Err(outcome);
        };
        let is_short = response
            .body()
            .size_hint()
            .upper()
            .is_some_and(|bytes| bytes <= LIST_MAX);
        if response.status() != StatusCode::OK || !is_short {
            return Err(Outcome::Response(response));
        }
        let (head, body) = into_client_parts(response);
        match timeout(self.wait, body.collect()).await {
            Ok(Ok(list)) => Ok((head, list.to_bytes())),
            Ok(Err(_)) | Err(_) => Err(Outcome::Unavailable(None)),
        }
    }

    /// Waits until the store works, then repeats the request, preferring another gateway than the one that sent
    /// `previous_response`.
    async fn repeat(self, previous_response: &Parts, deadline: Moment) -> Outcome {
        // Filers that were never reached may be misconfigured, and waiting for them would make every 404 fail.
        let filers = &self.gateways.filers;
        let waits_for_filers = filers.was_reached() || self.request_info.kind == Kind::HeadBucket;
        let store_returns = async {
            while !filers.can_serve_gateways().await {
                if Clock.now() > deadline {
                    return false;
                }
                sleep(STORE_PAUSE).await;
            }
            true
        };
        if waits_for_filers && !Box::pin(self.gateways.faults().watch(store_returns)).await {
            return Outcome::Unavailable(None);
        }
        self.run(previous_response.extensions.get::<Arc<Gateway>>()).await
    }
}
