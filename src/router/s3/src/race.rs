//! Retries and hedges one request over the gateways.
//!
//! Inputs: the request's kind, the result of each attempt, and the gateways' health. Rule: a failed attempt is retried
//! with backoff until the timeout. An unanswered one is hedged at another gateway only if a late execution is harmless:
//! for reads, multipart parts, and uploads that carry the router's own `If-Unmodified-Since` condition. A client's
//! conditional write that gets 412 after an attempt with an unclear outcome is reported as unknown. Invariant: an
//! abandoned attempt must not undo a later acknowledged write; [`order`] has the mechanism and its limits.

mod order;
mod timing;

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use http::header::{HeaderName, IF_UNMODIFIED_SINCE};
use http::{HeaderMap, HeaderValue, Response, StatusCode};
use quorate_api::clock::Clock;
use quorate_model::Moment;
use tokio::time::{sleep, timeout};

use super::clock::http_date;
use super::completion::Completion;
use super::connections::{Failure, PooledBody};
use super::directory;
use super::gateways::{Gateway, Gateways};
use super::late::{Condition, OpenAttempts};
use super::metrics::S3Metrics;
use super::payload::empty;
use super::request::{Kind, RequestInfo};
use super::upload::Upload;

/// A read that fails this often while other reads succeed is given up, because the fault is specific to it.
const ISOLATED_FAILURES_MAX: u32 = 4;
/// How many 400 responses to an upload are retried. SeaweedFS also returns 400 when one of its own calls is cancelled,
/// as when the masters change their leader.
const REJECTED_MAX: u32 = 2;
/// Timeout for checking whether a key is a directory. The check is repeated after the next failure.
const DIRECTORY_TIMEOUT: Duration = Duration::from_millis(200);
/// Timeout for a server-side copy. The largest, of 5 GiB, takes this long at 6 MiB per second.
const COPY_MAX: Duration = Duration::from_mins(15);

/// The outcome of a request.
#[derive(Debug)]
pub(super) enum Outcome {
    /// A gateway responded. If the response may wrongly report something as missing and must be
    /// [confirmed](super::absence), it carries that gateway as an extension.
    Response(Response<PooledBody>),
    /// No gateway could execute the request. Holds the last error response, if any.
    Unavailable(Option<Response<PooledBody>>),
    /// The only gateway that received the body failed, and the body was not spooled.
    NotRetryable,
    /// The write may have been executed, and the client's condition prevents finding out.
    Unknown,
    /// Gateways report the object as missing although it has versions: an upload that failed halfway hides them.
    VersionsHidden,
    /// The key is a [directory], so no retry can succeed.
    Directory,
}

/// A request, and everything needed to send it.
#[derive(Clone, Copy)]
pub(super) struct HedgedRequest<'a> {
    pub(super) gateways: &'a Gateways,
    pub(super) metrics: &'a S3Metrics,
    pub(super) request_info: &'a RequestInfo,
    pub(super) upload: Option<&'a Upload>,
    /// Headers added to the client's. No signature covers them.
    pub(super) extra_headers: &'a [(HeaderName, HeaderValue)],
    /// The timeout, counted from the end of the request body.
    pub(super) wait: Duration,
}

/// The result of one attempt at one gateway.
struct Attempt {
    nth: usize,
    begun: Moment,
    result: Result<Response<PooledBody>, Failure>,
}

/// The history of a request's attempts.
struct History<'a> {
    begun: Moment,
    tried: Vec<Arc<Gateway>>,
    /// The positions in `tried` of the attempts that are still running.
    running: Vec<usize>,
    avoided: Option<Arc<Gateway>>,
    open: OpenAttempts<'a>,
    failures: u32,
    /// The failures that were error responses. An unreachable gateway is no evidence about the request itself.
    errors: u32,
    /// When other reads were first seen to succeed. `isolated_failures` counts the failed attempts that began after that.
    others_succeeding_since: Option<Moment>,
    isolated_failures: u32,
    /// Attempts that failed the router's own condition because the object had changed.
    condition_failures: u32,
    /// The next condition is [backdated](Condition::backdated).
    backdates: bool,
    rejected: u32,
    /// An attempt was sent but got no response, so it may have been executed.
    may_have_executed: bool,
    last_error_response: Option<Response<PooledBody>>,
}

impl HedgedRequest<'_> {
    /// Runs the request to its outcome. `avoided` is tried first only if the other gateways have recently failed.
    pub(super) async fn run(self, avoided: Option<&Arc<Gateway>>) -> Outcome {
        self.wait_for_earlier_writes().await;
        tokio::select! {
            biased;
            outcome = self.race(avoided) => outcome,
            never = self.report_long_wait() => never,
        }
    }

    async fn race(&self, avoided: Option<&Arc<Gateway>>) -> Outcome {
        let mut history = self.empty_history(avoided);
        let mut repeatable = true;
        let mut running = FuturesUnordered::new();
        running.extend(self.attempt(&mut history, 0));
        let mut timed_out = std::pin::pin!(self.time_limit());
        loop {
            let pause = self.pause(&history).filter(|_| repeatable);
            tokio::select! {
                Some(attempt) = running.next() => {
                    if let Some(end) = self.evaluate_attempt(attempt, &mut history) {
                        self.wait_for_abandoned(&history, running).await;
                        return end;
                    }
                    // Some requests fail at every gateway of a healthy cluster, such as reading a directory's ACL.
                    if history.errors >= ISOLATED_FAILURES_MAX
                        && self.request_info.needs_no_volume()
                        && self.gateways.filers.store_works().await
                    {
                        return Outcome::Unavailable(history.last_error_response);
                    }
                    // During an outage every write fails, and the lookup must not delay its retry.
                    if history.errors >= ISOLATED_FAILURES_MAX
                        && running.is_empty()
                        && (!self.gateways.are_at_least(directory::PREFIX_OBJECTS)
                            || directory::has_reserved_name(self.request_info))
                    {
                        let (filers, waited) = (&self.gateways.filers, Clock.now().since(history.begun));
                        let conflicts = Box::pin(directory::conflicts(filers, self.request_info, waited));
                        if timeout(DIRECTORY_TIMEOUT, conflicts).await == Ok(true) {
                            self.wait_for_conditions(&history).await;
                            return Outcome::Directory;
                        }
                    }
                    Box::pin(self.drop_condition_if_at_fault(&mut history)).await;
                }
                retry_due = self.retry_due(pause) => {
                    repeatable = retry_due;
                    if retry_due {
                        self.note_retry(&history, running.is_empty());
                        running.extend(self.attempt(&mut history, running.len()));
                    }
                }
                () = &mut timed_out => {
                    if !running.is_empty() && Box::pin(self.is_copying(&history)).await {
                        timed_out.set(self.time_limit());
                        continue;
                    }
                    // Nothing is acknowledged, so this response need not wait for the running attempts. The object's
                    // next write does.
                    self.track_abandoned_attempts(&history, running);
                    self.wait_for_conditions(&history).await;
                    return Outcome::Unavailable(history.last_error_response);
                }
            }
            if running.is_empty() && !repeatable {
                return history
                    .last_error_response
                    .map_or(Outcome::NotRetryable, |last_error_response| {
                        Outcome::Unavailable(Some(last_error_response))
                    });
            }
        }
    }

    fn empty_history(&self, avoided: Option<&Arc<Gateway>>) -> History<'_> {
        History {
            begun: Clock.now(),
            tried: Vec::new(),
            running: Vec::new(),
            avoided: avoided.cloned(),
            open: OpenAttempts::new(&self.gateways.conditional_uploads, self.request_info.head.uri.path()),
            failures: 0,
            errors: 0,
            others_succeeding_since: None,
            isolated_failures: 0,
            condition_failures: 0,
            backdates: self.may_backdate(),
            rejected: 0,
            may_have_executed: false,
            last_error_response: None,
        }
    }

    async fn time_limit(&self) {
        if let Some(upload) = self.upload {
            upload.is_replayable().await;
        }
        sleep(self.wait).await;
    }

    /// Whether the running attempt is a copy at a live gateway, which sends nothing until the copy is complete.
    async fn is_copying(&self, history: &History<'_>) -> bool {
        match history.tried.last() {
            Some(gateway) if self.request_info.copies() && Clock.now().since(history.begun) < COPY_MAX => {
                gateway.is_alive().await
            }
            _ => false,
        }
    }

    fn note_retry(&self, history: &History<'_>, failed: bool) {
        self.metrics.retried.increment(1);
        self.report_late_retry(history.begun);
        if !failed && let Some(unanswered) = history.tried.last() {
            unanswered.penalise(self.upload.is_some());
        }
    }

    /// Starts an attempt at the next gateway, in addition to `running` others.
    fn attempt(&self, history: &mut History<'_>, running: usize) -> Option<impl Future<Output = Attempt> + use<>> {
        let gateway = self
            .gateways
            .choose(self.upload.is_some(), &history.tried, history.avoided.as_ref())?
            .clone();
        let condition = self.condition(history);
        let body = self
            .upload
            .map_or_else(empty, |upload| upload.body(gateway.connections()));
        let request = self
            .request_info
            .request(body, |headers| self.extra_headers(headers, condition));
        let nth = history.tried.len();
        history.tried.push(gateway.clone());
        history.running.push(nth);
        history.open.add(nth, condition);
        let (writes, begun) = (self.upload.is_some(), Clock.now());
        let (completion, filers) = (Completion::of(self.request_info), self.gateways.filers.clone());
        let cannot_hedge = matches!(self.request_info.kind, Kind::Copy | Kind::OtherWrite)
            || history.condition_failures >= order::CONDITION_FAILURES_MAX;
        let was_sent = history.may_have_executed || history.last_error_response.is_some();
        let limit = self.abandon_after(running);
        tracing::debug!(
            path = self.request_info.head.uri.path(),
            nth,
            condition = condition.map(Condition::second),
            gateway = gateway.address(),
            "S3 request"
        );
        let sending = async move {
            if cannot_hedge {
                Box::pin(gateway.ensure_alive(&filers)).await?;
            }
            // Even the first attempt may be a client's retry. If no filer can confirm that it is safe, the first is
            // sent as it would be without a router, but later ones are not.
            if let Some(completion) = completion
                && !Box::pin(completion.make_safe(&filers)).await
                && was_sent
            {
                return Err(Failure::not_sent("no filer confirms whether the upload is complete"));
            }
            let response = gateway.send(writes, request);
            match limit {
                Some(limit) => timeout(limit, response).await.unwrap_or(Err(Failure::Abandoned)),
                None => response.await,
            }
        };
        Some(sending.map(move |result| Attempt { nth, begun, result }))
    }

    fn extra_headers(&self, headers: &mut HeaderMap, condition: Option<Condition>) {
        if let Some(condition) = condition
            && let Ok(date) = HeaderValue::from_str(&http_date(condition.second()))
        {
            headers.insert(IF_UNMODIFIED_SINCE, date);
        }
        headers.extend(self.extra_headers.iter().cloned());
    }

    /// Evaluates an attempt's result. Returns the outcome if it ends the request.
    fn evaluate_attempt(&self, attempt: Attempt, history: &mut History<'_>) -> Option<Outcome> {
        history.running.retain(|nth| *nth != attempt.nth);
        let mut response = match attempt.result {
            Ok(response) => response,
            Err(failure) => {
                match failure {
                    Failure::NotSent(_) => {
                        history.open.end(attempt.nth);
                    }
                    Failure::NoResponse(_) => history.may_have_executed = true,
                    Failure::Abandoned => return None,
                }
                history.failures += 1;
                return None;
            }
        };
        let condition = history.open.end(attempt.nth);
        let status = response.status();
        if status == StatusCode::PRECONDITION_FAILED {
            if let Some(condition) = condition {
                // Another write changed the object during the upload or just before it. Retry, which orders this upload
                // after that write.
                history.condition_failures += u32::from(condition.backdated.is_none());
                history.backdates = false;
                return None;
            }
            // The client's condition may have failed on our own earlier attempt: a gateway whose filer dies returns an
            // error even if it stored the object.
            if (history.may_have_executed || history.errors > 0)
                && self.request_info.has_condition()
                && self.upload.is_some()
            {
                return Some(Outcome::Unknown);
            }
        }
        // A gateway without a filer returns 404 for every bucket.
        let missing = self.request_info.kind == Kind::HeadBucket && status == StatusCode::NOT_FOUND;
        let rejected =
            status == StatusCode::BAD_REQUEST && self.request_info.stores_data() && history.rejected < REJECTED_MAX;
        history.rejected += u32::from(rejected);
        let is_suspect_response = rejected || (missing && history.tried.len() < self.gateways.count());
        if !is_gateway_failure(status) && !is_suspect_response {
            self.record_latency(attempt.begun);
            if (self.request_info.may_mean_not_found(status) || self.request_info.is_possibly_incomplete_listing())
                && let Some(gateway) = history.tried.get(attempt.nth)
            {
                response.extensions_mut().insert(gateway.clone());
            }
            return Some(Outcome::Response(response));
        }
        history.failures += 1;
        history.errors += 1;
        history.last_error_response = Some(response);
        // At the end of an outage, other reads succeed while earlier attempts still fail. Only attempts begun after
        // that count.
        match history.others_succeeding_since {
            Some(since) if attempt.begun >= since => history.isolated_failures += 1,
            None if self.others_succeed(history.begun) => history.others_succeeding_since = Some(Clock.now()),
            Some(_) | None => {}
        }
        if history.isolated_failures >= ISOLATED_FAILURES_MAX {
            return Some(Outcome::Unavailable(history.last_error_response.take()));
        }
        None
    }

    /// Whether this is a read and other reads have succeeded since `then`. For a write that proves nothing, since the
    /// fault may be in its own filer or bucket.
    fn others_succeed(&self, then: Moment) -> bool {
        self.upload.is_none() && self.gateways.succeeded_since(false, then)
    }
}

/// Whether the gateway, not the request, is at fault.
fn is_gateway_failure(status: StatusCode) -> bool {
    matches!(
        status,
        StatusCode::INTERNAL_SERVER_ERROR
            | StatusCode::BAD_GATEWAY
            | StatusCode::SERVICE_UNAVAILABLE
            | StatusCode::GATEWAY_TIMEOUT
    )
}
