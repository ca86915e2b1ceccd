//! Sends a request until a gateway has answered it.
//!
//! A gateway that fails or says nothing is left behind, and the next one is asked. What keeps it from doing harm later is in [`order`].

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

/// Silence after which another gateway is asked to read the same.
const READ_SILENCE: Duration = Duration::from_millis(400);
/// The same for uploads, from the end of the body.
const WRITE_SILENCE: Duration = Duration::from_secs(1);
/// The same for the first attempt of an upload with a backdated condition. A gateway tries a dead volume server for 1.2 s.
const BACKDATED_SILENCE: Duration = Duration::from_millis(500);
/// So many failures of a read are final if others succeed meanwhile: then it is this one that cannot be carried out.
const ALONE_MAX: u32 = 4;
/// SeaweedFS answers 400 also when a call of its own was cancelled, as at a change of the masters' leader. So many are not believed of an
/// upload.
const REJECTED_MAX: u32 = 2;
/// Timeout for checking whether a key is a directory. The check is repeated after the next failure.
const DIRECTORY_TIMEOUT: Duration = Duration::from_millis(200);
/// For a copy within the store. The largest, of 5 GiB, takes so long at 6 MiB a second.
const COPY_MAX: Duration = Duration::from_mins(15);

/// How it ended.
#[derive(Debug)]
pub(super) enum End {
    /// A gateway has answered. If that is to be [confirmed](super::absence), the answer has this gateway as an extension.
    Answer(Response<Answered>),
    /// Nobody could carry it out. The last answer, if there was any.
    Nobody(Option<Response<Answered>>),
    /// The only gateway that got the body has failed, and the body is not kept.
    NotAgain,
    /// It may have been carried out, and its condition does not allow to find out.
    Unknown,
    /// Gateways call the object missing, and it has versions: an upload that failed half-way hides them.
    Hidden,
    /// The key is a [directory], so no retry can succeed.
    Directory,
}

/// A request and its means.
#[derive(Clone, Copy)]
pub(super) struct Race<'a> {
    pub(super) gateways: &'a Gateways,
    pub(super) metrics: &'a S3Metrics,
    pub(super) ask: &'a Ask,
    pub(super) upload: Option<&'a Upload>,
    /// Headers beside the client's. No signature covers them.
    pub(super) further: &'a [(HeaderName, HeaderValue)],
    /// Longest time, from the end of the body.
    pub(super) wait: Duration,
}

/// One gateway's part.
struct Attempt {
    nth: usize,
    begun: Moment,
    result: Result<Response<Answered>, Failure>,
}

/// What has become of it so far.
struct Past<'a> {
    begun: Moment,
    asked: Vec<Arc<Gateway>>,
    avoided: Option<Arc<Gateway>>,
    open: Open<'a>,
    failures: u32,
    /// Those that were a gateway's answer. One that is down says nothing about the request.
    errors: u32,
    /// When it was first seen that other requests succeed, and the failures of attempts that began after that.
    others_since: Option<Moment>,
    alone: u32,
    changed: u32,
    /// The next condition is [backdated](Condition::backdated).
    backdates: bool,
    rejected: u32,
    /// An attempt ended without an answer.
    unclear: bool,
    last: Option<Response<Answered>>,
}

impl Race<'_> {
    /// `avoided` is asked first only if the others are in doubt.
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
                    // Some requests fail at every gateway while all is well, such as for the ACL of a folder.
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
                    // Nothing is confirmed, so this answer need not wait for them. The next write of the object does.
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

    /// Whether the attempt under way is a copy at a gateway that lives: that says nothing until all is copied.
    async fn is_copying(&self, past: &Past<'_>) -> bool {
        match past.asked.last() {
            Some(gateway) if self.ask.copies() && Clock.now().since(past.begun) < COPY_MAX => gateway.is_alive().await,
            _ => false,
        }
    }

    /// After what time to ask another gateway; none if not at all.
    fn pause(&self, past: &Past<'_>, running: usize) -> Option<Duration> {
        if running == 0 {
            // Without a failure it was only our own condition.
            return Some(backoff::after_failures(past.failures) * u32::from(past.failures > 0));
        }
        if running >= backoff::AT_ONCE_MAX {
            return None;
        }
        let upload = || backoff::before_upload(running, self.silence(WRITE_SILENCE));
        match self.ask.kind {
            Kind::Read | Kind::HeadBucket => Some(backoff::before_read(running, self.silence(READ_SILENCE), self.wait)),
            // Only if the one that is left behind cannot do harm.
            Kind::Put if !past.open.all_have_conditions() => None,
            Kind::Put if past.backdates && running == 1 => Some(self.silence(BACKDATED_SILENCE)),
            Kind::Put | Kind::Part => Some(upload()),
            Kind::Copy | Kind::Change => None,
        }
    }

    fn silence(&self, least: Duration) -> Duration {
        self.gateways.silence(self.upload.is_some(), least)
    }

    /// Returns once another gateway should be asked, or with `false` if the body cannot be sent again.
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

    /// Asks the next gateway, beside so many `running` attempts.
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
            // The first one may be the client's repetition. If that cannot be found out, it goes as it would without a router.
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

    /// How an attempt ends the race, if it does.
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
                // Somebody else has changed the object while the upload was under way, or just before: it comes after that.
                past.changed += u32::from(condition.backdated.is_none());
                past.backdates = false;
                return None;
            }
            // A gateway whose filer dies answers an error, though the object may be stored.
            if (past.unclear || past.errors > 0) && self.ask.has_condition() && self.upload.is_some() {
                return Some(End::Unknown);
            }
        }
        // A gateway without a filer says so of every bucket.
        let missing = self.ask.kind == Kind::HeadBucket && status == StatusCode::NOT_FOUND;
        let rejected = status == StatusCode::BAD_REQUEST && self.ask.stores_data() && past.rejected < REJECTED_MAX;
        past.rejected += u32::from(rejected);
        let doubtful = rejected || (missing && past.asked.len() < self.gateways.count());
        if !fails(status) && !doubtful {
            // Reads that met a server that hangs must not make the store look slow: the next ones would get fewer tries.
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
        // At the end of an outage others succeed while this one is still told of it.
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

    /// Whether this is a read, and others have succeeded since then. For a write that proves nothing: its filer or its bucket may be the one in trouble.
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
