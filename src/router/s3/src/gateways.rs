//! Chooses the gateway for each attempt, and tracks the gateways' health, versions and clocks.
//!
//! Inputs: the results of requests, a poll of each gateway every second, and the drain notices. Rule: gateways are
//! ranked by whether their version and clock are known (for writes), whether they are [lost](super::connections),
//! earlier attempts of this request, their first filer's health, recent failures, and requests in flight. Invariant:
//! uploads get a time condition (`If-Unmodified-Since`, which makes a late attempt fail) only if all known gateways
//! enforce it.

use std::sync::atomic::{AtomicU32, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use http::header::SERVER;
use http::{HeaderMap, Request, Response};
use quorate_api::clock::Clock;
use quorate_model::{Moment, UnixMillis};
use quorate_router_core::outcomes::Recorder;
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::clock::ClockOffset;
use super::connections::PooledBody;
use super::connections::{Connections, Failure};
use super::drain::Drain;
use super::faults::Faults;
use super::filers::{Filers, HEALTH_PATH};
use super::late::ConditionalUploads;
use super::latency::Latency;
use super::payload::Payload;
use super::stragglers::AbandonedUploads;

/// How long a failed gateway is used only if the others fail too. It doubles with each further failure. Reads and
/// writes are tracked separately, because a gateway that has lost its filer still reads but cannot write.
const FAILURE_PENALTY: Duration = Duration::from_secs(1);
const WRITE_PENALTY_MAX: Duration = Duration::from_secs(30);
/// Short, because reads are served from the cache meanwhile where possible.
const READ_PENALTY_MAX: Duration = Duration::from_secs(2);
/// Slower responses are too imprecise for estimating a gateway's clock.
const CLOCK_SAMPLE_LATENCY_MAX: Duration = Duration::from_millis(250);
/// The interval between polls of a gateway.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The interval while the gateway is lost, or leaves requests unanswered.
const SUSPECT_POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The timeout of a poll.
const POLL_TIMEOUT: Duration = Duration::from_secs(2);
/// Every version answers at this path, whatever the state of the store.
const POLL_PATH: &str = "/status";
/// This path also returns the version, but costs more if authentication is off.
const VERSION_PATH: &str = "/";
/// From this version on, a gateway checks a request's conditions again when it writes the object, not only on arrival.
const ENFORCES_CONDITIONS_SINCE: (u32, u32) = (4, 18);
/// Before this version a gateway counts each name that a filer does not find as a failure of that filer.
const NOT_FOUND_FIXED_IN: (u32, u32) = (4, 20);
/// Before this version a gateway requests object locks only from its first filer, and waits for it without a timeout.
const LOCK_FAILOVER_SINCE: (u32, u32) = (4, 44);

/// Beyond this clock spread, responses would wait too long for the slowest clock, so conditions can only be backdated.
const SPREAD_MAX: Duration = Duration::from_secs(3);
/// A draining gateway ranks as if a request had tried it this often, so it is used only when the others keep failing.
const DRAINING_TRIES: usize = 4;

/// One gateway.
#[derive(Debug)]
pub(super) struct Gateway {
    connections: Arc<Connections>,
    /// The first in the gateway's list of filers, from which it takes its object locks.
    first_filer: Option<Arc<Connections>>,
    in_flight: AtomicUsize,
    reads: Health,
    writes: Health,
    known: Mutex<Option<GatewayInfo>>,
    /// Brings the next poll forward.
    suspected: Notify,
}

/// A gateway's recent failures, for reads or for writes.
#[derive(Debug, Default)]
struct Health {
    /// The end of its failure penalty, in microseconds.
    penalised: AtomicU64,
    /// Failures in a row.
    failures: AtomicU32,
}

impl Health {
    fn fail(&self, max: Duration) {
        let before = self.failures.fetch_add(1, Ordering::Relaxed);
        let penalise = FAILURE_PENALTY.saturating_mul(1 << before.min(8)).min(max);
        let until = Clock.now().after(penalise).as_micros();
        self.penalised.fetch_max(until, Ordering::Relaxed);
    }

    fn succeed(&self) {
        self.failures.store(0, Ordering::Relaxed);
        self.penalised.store(0, Ordering::Relaxed);
    }
}

#[derive(Debug, Clone, Copy)]
struct GatewayInfo {
    offset: ClockOffset,
    version: Option<(u32, u32)>,
}

impl GatewayInfo {
    fn is_at_least(self, version: (u32, u32)) -> bool {
        self.version >= Some(version)
    }
}

/// All gateways of one cluster, and the state that their requests share.
#[derive(Debug)]
pub(super) struct Gateways {
    all: Vec<Arc<Gateway>>,
    rotation: AtomicUsize,
    pub(super) conditional_uploads: ConditionalUploads,
    pub(super) abandoned_uploads: AbandonedUploads,
    pub(super) drain: Arc<Drain>,
    /// The filers behind the gateways.
    pub(super) filers: Arc<Filers>,
    reads: Mutex<Latency>,
    writes: Mutex<Latency>,
    recorder: Arc<Recorder>,
}

impl Gateways {
    /// `are_paired`: each gateway takes its locks from the filer at the same position.
    pub(super) fn new(
        all: Vec<Arc<Connections>>,
        filers: Filers,
        are_paired: bool,
        recorder: Arc<Recorder>,
    ) -> Arc<Self> {
        let all = all.into_iter().enumerate().map(|(nth, connections)| {
            Arc::new(Gateway {
                connections,
                first_filer: filers.all.get(nth).filter(|_| are_paired).cloned(),
                in_flight: AtomicUsize::new(0),
                reads: Health::default(),
                writes: Health::default(),
                known: Mutex::default(),
                suspected: Notify::new(),
            })
        });
        Arc::new(Self {
            all: all.collect(),
            rotation: AtomicUsize::new(0),
            conditional_uploads: ConditionalUploads::default(),
            abandoned_uploads: AbandonedUploads::default(),
            drain: Arc::default(),
            filers: Arc::new(filers),
            reads: Mutex::default(),
            writes: Mutex::default(),
            recorder,
        })
    }

    /// Starts polling the gateways, to learn their clocks and versions and to detect failures, and follows the drain
    /// notices.
    pub(super) fn watch(&self, tasks: &TaskTracker, stop: &CancellationToken) {
        tasks.spawn(
            stop.clone()
                .run_until_cancelled_owned(self.filers.clone().poll_until_reached()),
        );
        for filer in &self.filers.all {
            let watching = self.filers.clone().watch_presence(filer.clone());
            tasks.spawn(stop.clone().run_until_cancelled_owned(watching));
        }
        for gateway in &self.all {
            let watching = gateway.clone().watch();
            tasks.spawn(stop.clone().run_until_cancelled_owned(watching));
        }
        let gateways = self.all.iter().map(|gateway| &gateway.connections);
        self.drain.start(gateways, &self.filers, tasks, stop);
    }

    pub(super) fn all(&self) -> &[Arc<Gateway>] {
        &self.all
    }

    pub(super) fn faults(&self) -> Faults<'_> {
        Faults {
            recorder: &self.recorder,
            gateways: &self.all,
        }
    }

    /// Records a successful attempt that started at `begun`.
    pub(super) fn succeeded(&self, writes: bool, begun: Moment) {
        self.latency(writes).record(begun, Clock.now());
    }

    /// The delay before hedging to another gateway.
    pub(super) fn hedge_delay(&self, writes: bool, min_delay: Duration) -> Duration {
        self.latency(writes).hedge_delay(min_delay)
    }

    /// Whether any read or write has succeeded since `then`.
    pub(super) fn succeeded_since(&self, writes: bool, then: Moment) -> bool {
        self.latency(writes).has_success_since(then)
    }

    fn latency(&self, writes: bool) -> MutexGuard<'_, Latency> {
        let latency = if writes { &self.writes } else { &self.reads };
        latency.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits until `gateway` is lost while another one can take its requests.
    pub(super) async fn until_replaceable(&self, gateway: &Gateway) {
        loop {
            gateway.connections.until_lost().await;
            if self.all.iter().any(|other| !other.is_lost() && other.is_known()) && gateway.is_lost() {
                return;
            }
            sleep(SUSPECT_POLL_INTERVAL).await;
        }
    }

    /// The gateway with the fewest requests in flight. One that is lost, draining, already in `tried`, without a healthy
    /// first filer, recently failed or `avoided` ranks behind the others.
    pub(super) fn choose(
        &self,
        writes: bool,
        tried: &[Arc<Gateway>],
        avoided: Option<&Arc<Gateway>>,
    ) -> Option<&Arc<Gateway>> {
        let now = Clock.now().as_micros();
        let rotation = self.rotation.fetch_add(1, Ordering::Relaxed);
        let count = self.all.len().max(1);
        let all = (0..count).filter_map(|nth| self.all.get((rotation.wrapping_add(nth)) % count));
        all.min_by_key(|gateway| {
            let times = tried.iter().filter(|other| Arc::ptr_eq(other, gateway)).count();
            let penalised = gateway.health(writes).penalised.load(Ordering::Relaxed) > now;
            let is_avoided = avoided.is_some_and(|other| Arc::ptr_eq(other, gateway));
            // A gateway that has never responded may not enforce an upload's condition.
            let is_unknown = writes && !gateway.is_known();
            (
                is_unknown,
                gateway.is_lost(),
                times + if gateway.is_draining() { DRAINING_TRIES } else { 0 },
                gateway.first_filer.as_ref().is_some_and(|filer| filer.is_unhealthy()),
                penalised,
                is_avoided,
                gateway.in_flight.load(Ordering::Relaxed),
            )
        })
    }

    /// Penalises all gateways for reads, after none responded in time.
    pub(super) fn penalise_reads(&self) {
        self.all.iter().for_each(|gateway| gateway.penalise(false));
    }

    /// Whether reads have recently failed at all gateways.
    pub(super) fn are_all_failing_reads(&self) -> bool {
        self.all.iter().all(|gateway| gateway.is_failing_reads())
    }

    /// Whether any gateway with a known first filer is old enough that lookups of new names can keep it from switching
    /// to a working filer.
    pub(super) fn may_avoid_filers(&self) -> bool {
        let is_old = |gateway: &Gateway| gateway.known().is_some_and(|it| !it.is_at_least(NOT_FOUND_FIXED_IN));
        self.filers.was_reached() && self.all.iter().any(|it| it.first_filer.is_some() && is_old(it))
    }

    /// Whether every gateway that can get a write has at least this version.
    pub(super) fn are_at_least(&self, version: (u32, u32)) -> bool {
        let known = self.all.iter().filter_map(|gateway| gateway.known());
        known.map(|known| known.version).min().flatten() >= Some(version)
    }

    pub(super) const fn count(&self) -> usize {
        self.all.len()
    }

    /// The combined clock offset, if all gateways enforce conditions. A late write can then be made to fail. A gateway
    /// that has never responded is not counted, and ranks last for writes.
    pub(super) fn clock_offset(&self) -> Option<ClockOffset> {
        let known = self.all.iter().filter_map(|gateway| gateway.known());
        let offsets = known.map(|known| known.is_at_least(ENFORCES_CONDITIONS_SINCE).then_some(known.offset));
        offsets.reduce(|one, other| Some(one?.union(other?))).flatten()
    }

    /// The same, if the clocks are also close enough to wait for the slowest.
    pub(super) fn usable_clock_offset(&self) -> Option<ClockOffset> {
        self.clock_offset().filter(|offset| offset.spread() <= SPREAD_MAX)
    }
}

impl Gateway {
    pub(super) fn address(&self) -> &str {
        self.connections.address()
    }

    pub(super) const fn connections(&self) -> &Arc<Connections> {
        &self.connections
    }

    pub(super) fn is_lost(&self) -> bool {
        self.connections.is_lost()
    }

    /// It cannot take locks without its first filer, so it is drained with that.
    fn is_draining(&self) -> bool {
        self.connections.is_draining() || self.first_filer.as_ref().is_some_and(|filer| filer.is_draining())
    }

    const fn health(&self, writes: bool) -> &Health {
        if writes { &self.writes } else { &self.reads }
    }

    /// Sends a request and returns any response, updating the gateway's health and clock offset.
    pub(super) async fn send(&self, writes: bool, request: Request<Payload>) -> Result<Response<PooledBody>, Failure> {
        let _counted = CounterGuard::new(&self.in_flight);
        let sent = Clock.unix();
        let response = self.connections.send(request).await;
        match &response {
            Ok(response) if response.status().is_server_error() => self.penalise(writes),
            Ok(response) => {
                self.health(writes).succeed();
                self.update_clock_and_version(response.headers(), sent);
            }
            Err(_) => self.penalise(writes),
        }
        response
    }

    /// Checks the gateway before a write that cannot be hedged. At a hung gateway it would wait and be executed late.
    pub(super) async fn ensure_alive(&self, filers: &Filers) -> Result<(), Failure> {
        let why = match tokio::join!(self.is_alive(), self.can_lock(filers)) {
            (true, true) => return Ok(()),
            (false, _) => "it does not answer a health check",
            (true, false) => "its first filer does not answer a health check",
        };
        self.penalise(true);
        Err(Failure::not_sent(why))
    }

    /// Whether the filer that it takes its locks from answers, as far as the router can tell.
    async fn can_lock(&self, filers: &Filers) -> bool {
        let fails_over = self.known().is_some_and(|known| known.is_at_least(LOCK_FAILOVER_SINCE));
        match &self.first_filer {
            Some(filer) if !fails_over && filers.was_reached() => responds(filer, HEALTH_PATH).await,
            _ => true,
        }
    }

    /// Penalises the gateway after a failure or a missing response, so that others are preferred for a while.
    pub(super) fn penalise(&self, writes: bool) {
        let max = if writes { WRITE_PENALTY_MAX } else { READ_PENALTY_MAX };
        self.health(writes).fail(max);
        self.suspected.notify_one();
    }

    /// Whether a read or poll has recently failed at this gateway.
    fn is_failing_reads(&self) -> bool {
        self.reads.penalised.load(Ordering::Relaxed) > Clock.now().as_micros()
    }

    /// Whether the gateway responds to a poll now.
    pub(super) async fn is_alive(&self) -> bool {
        responds(&self.connections, POLL_PATH).await
    }

    /// Whether its version and clock are known.
    pub(super) fn is_known(&self) -> bool {
        self.known().is_some()
    }

    fn known(&self) -> Option<GatewayInfo> {
        *self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn update_clock_and_version(&self, headers: &HeaderMap, sent: UnixMillis) {
        let received = Clock.unix();
        // Accept a rough first estimate, because a gateway without one ranks last for writes.
        let took_max = self.known().map_or(POLL_TIMEOUT, |_| CLOCK_SAMPLE_LATENCY_MAX);
        if Duration::from_millis(received.0.saturating_sub(sent.0)) <= took_max
            && let Some(offset) = ClockOffset::of(headers, sent, received)
        {
            let mut known = self.known.lock().unwrap_or_else(PoisonError::into_inner);
            let before = known.and_then(|known| known.version);
            *known = Some(GatewayInfo {
                offset,
                version: version(headers).or(before),
            });
        }
    }

    async fn watch(self: Arc<Self>) {
        loop {
            let sent = Clock.unix();
            let path = match self.known() {
                Some(known) if known.is_at_least(ENFORCES_CONDITIONS_SINCE) => POLL_PATH,
                _ => VERSION_PATH,
            };
            match timeout(POLL_TIMEOUT, self.connections.poll(path)).await {
                Ok(Ok(response)) => self.update_clock_and_version(response.headers(), sent),
                _ => {
                    self.penalise(false);
                    self.penalise(true);
                }
            }
            sleep(SUSPECT_POLL_INTERVAL).await;
            let rest = POLL_INTERVAL.saturating_sub(SUSPECT_POLL_INTERVAL);
            let _suspected_or_due = timeout(rest, self.suspected.notified()).await;
        }
    }
}

async fn responds(connections: &Arc<Connections>, path: &'static str) -> bool {
    matches!(timeout(POLL_TIMEOUT, connections.poll(path)).await, Ok(Ok(_)))
}

/// From `Server: SeaweedFS 30GB 4.18`.
fn version(headers: &HeaderMap) -> Option<(u32, u32)> {
    let server = headers.get(SERVER)?.to_str().ok()?;
    let last = server.strip_prefix("SeaweedFS ")?.split(' ').next_back()?;
    let (major, minor) = last.split_once('.')?;
    Some((major.parse().ok()?, minor.parse().ok()?))
}

/// Increments a counter until it is dropped.
struct CounterGuard<'a>(&'a AtomicUsize);

impl<'a> CounterGuard<'a> {
    fn new(count: &'a AtomicUsize) -> Self {
        count.fetch_add(1, Ordering::Relaxed);
        Self(count)
    }
}

impl Drop for CounterGuard<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

#[cfg(test)]
#[path = "gateways_test.rs"]
mod tests;
