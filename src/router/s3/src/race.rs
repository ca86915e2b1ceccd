//! Retries and hedges one request over the gateways.
//!
//! Inputs: the request's kind, the result of each attempt, and the gateways' health. Rule: a failed attempt is retried
//! with backoff until the timeout. An unanswered one is hedged at another gateway only if a late execution is harmless:
//! for reads, multipart parts, and uploads that carry the router's time condition. A client's conditional write that
//! gets 412 after an attempt with an unclear outcome is reported as unknown. Invariant: an abandoned attempt must not
//! undo a later acknowledged write; [`order`] has the mechanism and its limits.

mod order;

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::pending;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use http::header::{HeaderName, IF_UNMODIFIED_SINCE};
use http::{HeaderMap, HeaderValue, Response, StatusCode};
use quorate_api::clock::Clock;
use quorate_model::Moment;
use tokio::time::{sleep, timeout};

use super::backoff;
use super::clock::http_date;
use super::completion::Completion;
use super::connections::{Answered, Failure};
use super::directory;
use super::gateways::{Gateway, Gateways};
use super::late::{Condition, Open};
use super::metrics::S3Metrics;
use super::payload::empty;
use super::request::{Ask, Kind};
use super::upload::Upload;

/// The minimum delay before an unanswered read is hedged.
const READ_SILENCE: Duration = Duration::from_millis(400);
/// The minimum delay before an upload is hedged, counted from the end of its body.
const WRITE_SILENCE: Duration = Duration::from_secs(1);
/// The minimum hedging delay for the first attempt of an upload with a backdated condition. A gateway tries a dead
/// volume server for 1.2 s.
const BACKDATED_SILENCE: Duration = Duration::from_millis(500);
/// A read that fails this often while other reads succeed is given up, because the fault is specific to it.
const ALONE_MAX: u32 = 4;
/// How many 400 responses to an upload are retried. SeaweedFS also returns 400 when one of its own calls is cancelled,
/// as when the masters change their leader.
const REJECTED_MAX: u32 = 2;
/// Timeout for checking whether a key is a directory. The check is repeated after the next failure.
const DIRECTORY_TIMEOUT: Duration = Duration::from_millis(200);
/// Timeout for a server-side copy. The largest, of 5 GiB, takes this long at 6 MiB per second.
const COPY_MAX: Duration = Duration::from_mins(15);

/// The outcome of a request.
#[derive(Debug)]
pub(super) enum End {
    /// A gateway responded. If the response must be [confirmed](super::absence), it carries that gateway as an
    /// extension.
    Answer(Response<Answered>),
    /// No gateway could execute the request. Holds the last error response, if any.
    Nobody(Option<Response<Answered>>),
    /// The only gateway that received the body failed, and the body was not spooled.
    NotAgain,
    /// The write may have been executed, and the client's condition prevents finding out.
    Unknown,
    /// Gateways report the object as missing although it has versions: an upload that failed halfway hides them.
    Hidden,
    /// The key is a [directory], so no retry can succeed.
    Directory,
}

/// A request, and everything needed to send it.
#[derive(Clone, Copy)]
pub(super) struct Race<'a> {
    pub(super) gateways: &'a Gateways,
    pub(super) metrics: &'a S3Metrics,
    pub(super) ask: &'a Ask,
    pub(super) upload: Option<&'a Upload>,
    /// Headers added to the client's. No signature covers them.
    pub(super) further: &'a [(HeaderName, HeaderValue)],
    /// The timeout, counted from the end of the request body.
    pub(super) wait: Duration,
}

/// The result of one attempt at one gateway.
struct Attempt {
    nth: usize,
    begun: Moment,
    result: Result<Response<Answered>, Failure>,
}

/// The history of a request's attempts.
struct Past<'a> {
    begun: Moment,
    asked: Vec<Arc<Gateway>>,
    avoided: Option<Arc<Gateway>>,
    open: Open<'a>,
    failures: u32,
    /// The failures that were error responses. An unreachable gateway is no evidence about the request itself.
    errors: u32,
    /// When other reads were first seen to succeed. `alone` counts the failed attempts that began after that.
    others_since: Option<Moment>,
    alone: u32,
    /// Attempts that failed the router's own condition because the object had changed.
    changed: u32,
    /// The next condition is [backdated](Condition::backdated).
    backdates: bool,
    rejected: u32,
    /// An attempt was sent but got no response, so it may have been executed.
    unclear: bool,
    last: Option<Response<Answered>>,
}

impl Race<'_> {
    /// Runs the request to its outcome. `avoided` is tried first only if the other gateways have recently failed.
    pub(super) async fn run(self, avoided: Option<&Arc<Gateway>>) -> End {
        self.give_way().await;
        let mut past = Past {
            begun: Clock.now(),
            asked: Vec::new(),
            avoided: avoided.cloned(),
            open: Open::new(&self.gateways.late, self.ask.head.uri.path()),
            failures: 0,
            errors: 0,
            others_since: None,
            alone: 0,
            changed: 0,
            backdates: self.may_backdate(),
            rejected: 0,
            unclear: false,
            last: None,
        };
        let mut repeatable = true;
        let mut running = FuturesUnordered::new();
        running.extend(self.attempt(&mut past, 0));
        let mut over = std::pin::pin!(self.time_limit());
        loop {
            let pause = self.pause(&past, running.len()).filter(|_| repeatable);
            tokio::select! {
                Some(attempt) = running.next() => {
                    if let Some(end) = self.judge(attempt, &mut past) {
                        self.outlast(&past, running).await;
                        return end;
                    }
                    // Some requests fail at every gateway of a healthy cluster, such as reading a directory's ACL.
                    if past.errors >= ALONE_MAX
                        && self.ask.needs_no_volume()
                        && self.gateways.filers.store_works().await
                    {
                        return End::Nobody(past.last);
                    }
                    // During an outage every write fails, and the lookup must not delay its retry.
                    if past.errors >= ALONE_MAX
                        && running.is_empty()
                        && !self.gateways.are_at_least(directory::PREFIX_OBJECTS)
                    {
                        let conflicts = Box::pin(directory::conflicts(&self.gateways.filers, self.ask));
                        if timeout(DIRECTORY_TIMEOUT, conflicts).await == Ok(true) {
                            self.outlast_conditions(&past).await;
                            return End::Directory;
                        }
                    }
                    Box::pin(self.review_condition(&mut past)).await;
                }
                again = self.again(pause) => {
                    repeatable = again;
                    if again {
                        self.leave_behind(&past, running.is_empty());
                        running.extend(self.attempt(&mut past, running.len()));
                    }
                }
                () = &mut over => {
                    if !running.is_empty() && Box::pin(self.is_copying(&past)).await {
                        over.set(self.time_limit());
                        continue;
                    }
                    // Nothing is acknowledged, so this response need not wait for the running attempts. The object's
                    // next write does.
                    self.follow(&past, running);
                    self.outlast_conditions(&past).await;
                    return End::Nobody(past.last);
                }
            }
            if running.is_empty() && !repeatable {
                return past.last.map_or(End::NotAgain, |last| End::Nobody(Some(last)));
            }
        }
    }

    async fn time_limit(&self) {
        if let Some(upload) = self.upload {
            upload.again().await;
        }
        sleep(self.wait).await;
    }

    /// Whether the running attempt is a copy at a live gateway, which sends nothing until the copy is complete.
    async fn is_copying(&self, past: &Past<'_>) -> bool {
        match past.asked.last() {
            Some(gateway) if self.ask.copies() && Clock.now().since(past.begun) < COPY_MAX => gateway.is_alive().await,
            _ => false,
        }
    }

    /// The delay before the next attempt; `None` if none may start now.
    fn pause(&self, past: &Past<'_>, running: usize) -> Option<Duration> {
        if running == 0 {
            // Retry at once if only the router's own condition failed.
            return Some(backoff::after_failures(past.failures) * u32::from(past.failures > 0));
        }
        if running >= backoff::AT_ONCE_MAX {
            return None;
        }
        let upload = || backoff::before_upload(running, self.silence(WRITE_SILENCE));
        match self.ask.kind {
            Kind::Read | Kind::HeadBucket => Some(backoff::before_read(running, self.silence(READ_SILENCE), self.wait)),
            // Hedge only if the abandoned attempts cannot overwrite a later write.
            Kind::Put if !past.open.all_have_conditions() => None,
            Kind::Put if past.backdates && running == 1 => Some(self.silence(BACKDATED_SILENCE)),
            Kind::Put | Kind::Part => Some(upload()),
            Kind::Copy | Kind::Change => None,
        }
    }

    fn silence(&self, least: Duration) -> Duration {
        self.gateways.silence(self.upload.is_some(), least)
    }

    /// Returns true when the next attempt is due, or false if the body cannot be sent again.
    async fn again(&self, pause: Option<Duration>) -> bool {
        let Some(pause) = pause else { return pending().await };
        if let Some(upload) = self.upload
            && !upload.again().await
        {
            return false;
        }
        sleep(pause).await;
        true
    }

    fn leave_behind(&self, past: &Past<'_>, failed: bool) {
        self.metrics.repeated.increment(1);
        if !failed && let Some(silent) = past.asked.last() {
            silent.doubt(self.upload.is_some());
        }
    }

    /// Starts an attempt at the next gateway, in addition to `running` others.
    fn attempt(&self, past: &mut Past<'_>, running: usize) -> Option<impl Future<Output = Attempt> + use<>> {
        let gateway = self
            .gateways
            .choose(self.upload.is_some(), &past.asked, past.avoided.as_ref())?
            .clone();
        let condition = self.condition(past);
        let body = self.upload.map_or_else(empty, Upload::body);
        let request = self.ask.request(body, |headers| self.further(headers, condition));
        let nth = past.asked.len();
        past.asked.push(gateway.clone());
        past.open.add(nth, condition);
        let (writes, begun) = (self.upload.is_some(), Clock.now());
        let (completion, filers) = (Completion::of(self.ask), self.gateways.filers.clone());
        let is_sole = matches!(self.ask.kind, Kind::Copy | Kind::Change) || past.changed >= order::CHANGED_MAX;
        let was_sent = past.unclear || past.last.is_some();
        let reads = matches!(self.ask.kind, Kind::Read | Kind::HeadBucket);
        let limit = backoff::read_limit(running, self.silence(READ_SILENCE), self.wait).filter(|_| reads);
        tracing::debug!(
            path = self.ask.head.uri.path(),
            nth,
            condition = condition.map(Condition::second),
            gateway = gateway.address(),
            "S3 request"
        );
        let sending = async move {
            if is_sole {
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
            let answer = gateway.send(writes, request);
            match limit {
                Some(limit) => timeout(limit, answer).await.unwrap_or(Err(Failure::GivenUp)),
                None => answer.await,
            }
        };
        Some(sending.map(move |result| Attempt { nth, begun, result }))
    }

    fn further(&self, headers: &mut HeaderMap, condition: Option<Condition>) {
        if let Some(condition) = condition
            && let Ok(date) = HeaderValue::from_str(&http_date(condition.second()))
        {
            headers.insert(IF_UNMODIFIED_SINCE, date);
        }
        headers.extend(self.further.iter().cloned());
    }

    /// Evaluates an attempt's result. Returns the outcome if it ends the request.
    fn judge(&self, attempt: Attempt, past: &mut Past<'_>) -> Option<End> {
        let mut answer = match attempt.result {
            Ok(answer) => answer,
            Err(failure) => {
                match failure {
                    Failure::NotSent(_) => {
                        past.open.end(attempt.nth);
                    }
                    Failure::NoAnswer(_) => past.unclear = true,
                    Failure::GivenUp => return None,
                }
                past.failures += 1;
                return None;
            }
        };
        let condition = past.open.end(attempt.nth);
        let status = answer.status();
        if status == StatusCode::PRECONDITION_FAILED {
            if let Some(condition) = condition {
                // Another write changed the object during the upload or just before it. Retry, which orders this upload
                // after that write.
                past.changed += u32::from(condition.backdated.is_none());
                past.backdates = false;
                return None;
            }
            // The client's condition may have failed on our own earlier attempt: a gateway whose filer dies returns an
            // error even if it stored the object.
            if (past.unclear || past.errors > 0) && self.ask.has_condition() && self.upload.is_some() {
                return Some(End::Unknown);
            }
        }
        // A gateway without a filer returns 404 for every bucket.
        let missing = self.ask.kind == Kind::HeadBucket && status == StatusCode::NOT_FOUND;
        let rejected = status == StatusCode::BAD_REQUEST && self.ask.stores_data() && past.rejected < REJECTED_MAX;
        past.rejected += u32::from(rejected);
        let doubtful = rejected || (missing && past.asked.len() < self.gateways.count());
        if !fails(status) && !doubtful {
            // A read records only its successful attempt. Otherwise a hung server would make the store look slow, and
            // later reads would get fewer attempts.
            let writes = self.upload.is_some();
            self.gateways
                .succeeded(writes, if writes { past.begun } else { attempt.begun });
            if (self.ask.is_absent(status) || self.ask.is_lossy_list())
                && let Some(gateway) = past.asked.get(attempt.nth)
            {
                answer.extensions_mut().insert(gateway.clone());
            }
            return Some(End::Answer(answer));
        }
        past.failures += 1;
        past.errors += 1;
        past.last = Some(answer);
        // At the end of an outage, other reads succeed while earlier attempts still fail. Only attempts begun after
        // that count.
        match past.others_since {
            Some(since) if attempt.begun >= since => past.alone += 1,
            None if self.others_succeed(past.begun) => past.others_since = Some(Clock.now()),
            Some(_) | None => {}
        }
        if past.alone >= ALONE_MAX {
            return Some(End::Nobody(past.last.take()));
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
fn fails(status: StatusCode) -> bool {
    matches!(
        status,
        StatusCode::INTERNAL_SERVER_ERROR
            | StatusCode::BAD_GATEWAY
            | StatusCode::SERVICE_UNAVAILABLE
            | StatusCode::GATEWAY_TIMEOUT
    )
}
