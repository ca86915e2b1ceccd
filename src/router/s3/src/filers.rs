//! Queries the filers behind the gateways for their store's health and for an object's metadata. These requests need no
//! signature.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use futures_util::StreamExt as _;
use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use http::header::{ACCEPT, HOST};
use http::{Method, Request, StatusCode, Uri};
use http_body_util::{BodyExt as _, Limited};
use quorate_api::clock::Clock;
use serde_json::Value;
use tokio::time::{sleep, timeout};

use super::backoff::after_failures;
use super::connections::Connections;
use super::payload::empty;
use super::request::RequestInfo;

/// The timeout and path of a filer's health check.
const HEALTH_TIMEOUT: Duration = Duration::from_millis(500);
pub(super) const HEALTH_PATH: &str = "/healthz";
/// The interval between health checks until a filer has been reached.
const REACH_EVERY: Duration = Duration::from_secs(1);
/// The number of failed checks before a warning is logged. A router may start before the filers.
const UNREACHED_AFTER: u32 = 30;
/// A gateway does not change to a filer that has failed within this time (`resetTimeout` in SeaweedFS's `filer_client.go`).
const FAILED_FILER_TIMEOUT: Duration = Duration::from_secs(30);
/// After a filer has started or stopped, the others and the gateways reconnect within this time, and replay recent events.
const SETTLING: Duration = Duration::from_secs(10);
/// A filer that takes longer to answer counts as stopped.
const PRESENCE_TIMEOUT: Duration = Duration::from_secs(3);
/// Maximum size of an object's JSON entry, in bytes. It lists up to ten thousand parts.
pub(super) const ENTRY_MAX: usize = 16 << 20;
/// Timeout for checking an object's versions. The upload's other attempts wait meanwhile.
const VERSIONS_TIMEOUT: Duration = Duration::from_secs(1);
/// Timeout for the same check before an object is reported missing.
const HIDDEN_TIMEOUT: Duration = Duration::from_secs(5);
/// After this time a lookup moves on to the next filer.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);
/// After this time a lookup before a write is sent to another filer too.
const FIND_HEDGE_DELAY: Duration = Duration::from_millis(200);
/// An attempt is abandoned after this many hedging delays, which grow up to this limit.
const ABANDON_AFTER_DELAYS: u32 = 8;
const HEDGE_DELAY_MAX: Duration = Duration::from_secs(4);
/// Attributes of a bucket. Object Lock implies versioning.
pub(super) const VERSIONING: &str = "Seaweed-X-Amz-Versioning";
const OBJECT_LOCK: &str = "Seaweed-X-Amz-Object-Lock-Enabled";
/// In a bucket with versioning, the versions of the key `k` are the files `k.versions/v_ID`. Its null version is the
/// file `k`. The same directory can also hold a client's keys that begin with `k.versions/`.
pub(super) const VERSIONS_SUFFIX: &str = ".versions";
/// Attribute of the folder with an object's versions: the name of the newest.
pub(super) const LATEST_VERSION: &str = "Seaweed-X-Amz-Latest-Version-File-Name";
/// Attributes of a version.
pub(super) const VERSION_ID: &str = "Seaweed-X-Amz-Version-Id";
pub(super) const DELETE_MARKER: &str = "Seaweed-X-Amz-Delete-Marker";

/// The filers that the configuration names; there may be none.
#[derive(Debug)]
pub(super) struct Filers {
    pub(super) all: Vec<Arc<Connections>>,
    was_reached: AtomicBool,
    /// The time, in microseconds, until which gateways may still avoid a filer that works again.
    avoided_until: AtomicU64,
    /// The time, in microseconds, until which gateways may still receive old events.
    unsettled_until: AtomicU64,
    /// The index of the filer that [`Self::first_answer`] asks first.
    preferred: AtomicUsize,
}

impl Filers {
    pub(super) const fn new(all: Vec<Arc<Connections>>) -> Self {
        Self {
            all,
            was_reached: AtomicBool::new(false),
            avoided_until: AtomicU64::new(0),
            unsettled_until: AtomicU64::new(0),
            preferred: AtomicUsize::new(0),
        }
    }

    /// Polls the filers until their store has worked once.
    pub(super) async fn poll_until_reached(self: Arc<Self>) {
        let mut checks = 0_u32;
        while !self.store_works().await {
            checks = checks.saturating_add(1);
            if checks == UNREACHED_AFTER {
                tracing::warn!(
                    "no filer has confirmed that its store works, so a 404 of a gateway is passed on unchecked: check `s3.filers`, and that \
                     `s3.filers_tls` is set if and only if they have a security.toml"
                );
            }
            sleep(REACH_EVERY).await;
        }
    }

    /// Notes whenever a filer begins or ceases to answer, and whether it reaches its store.
    pub(super) async fn watch_presence(self: Arc<Self>, filer: Arc<Connections>) {
        let mut was_present = true;
        loop {
            let answer = timeout(PRESENCE_TIMEOUT, filer.poll(HEALTH_PATH)).await;
            let status = answer.ok().and_then(Result::ok).map(|response| response.status());
            filer.set_fails_polls(status.is_none_or(|status| status.is_server_error()));
            let is_present = status.is_some();
            if is_present != was_present {
                let until = Clock.now().after(SETTLING).as_micros();
                self.unsettled_until.fetch_max(until, Ordering::Relaxed);
            }
            was_present = is_present;
            sleep(REACH_EVERY).await;
        }
    }

    /// Waits until no filer has started or stopped recently. The caller sets the timeout.
    pub(super) async fn settled(&self) {
        while let Some(left @ 1..) = self
            .unsettled_until
            .load(Ordering::Relaxed)
            .checked_sub(Clock.now().as_micros())
        {
            sleep(Duration::from_micros(left)).await;
        }
    }

    /// Whether any filer has ever confirmed that its store works.
    pub(super) fn was_reached(&self) -> bool {
        self.was_reached.load(Ordering::Relaxed)
    }

    /// Whether a filer's store works now; true if no filer is known.
    pub(super) async fn store_works(&self) -> bool {
        let mut checks: FuturesUnordered<_> = self.all.iter().map(is_healthy).collect();
        while let Some(is_healthy) = checks.next().await {
            if is_healthy {
                self.was_reached.store(true, Ordering::Relaxed);
                return true;
            }
        }
        let until = Clock.now().after(FAILED_FILER_TIMEOUT).as_micros();
        self.avoided_until.fetch_max(until, Ordering::Relaxed);
        self.all.is_empty()
    }

    /// Whether gateways can look up names. After an outage each uses only its last filer for a while, so all filers
    /// must work then.
    pub(super) async fn can_serve_gateways(&self) -> bool {
        if !self.store_works().await {
            return false;
        }
        let is_over = Clock.now().as_micros() > self.avoided_until.load(Ordering::Relaxed);
        is_over || !join_all(self.all.iter().map(is_healthy)).await.contains(&false)
    }

    /// Whether one filer fails while another reports that this object does not exist.
    pub(super) async fn is_missing_while_one_fails(&self, request_info: &RequestInfo) -> bool {
        let path = request_info.filer_path();
        let checks = self
            .all
            .iter()
            .map(|filer| timeout(VERSIONS_TIMEOUT, entry(filer, &path)));
        let entries: Vec<_> = join_all(checks).await.into_iter().map(|it| it.ok().flatten()).collect();
        entries.contains(&None) && entries.contains(&Some(Value::Null))
    }

    /// Whether the object's versions directory names no latest version, or one that does not exist.
    ///
    /// An upload that failed halfway leaves this state. Gateways then refuse every conditional upload, and an
    /// unconditional one repairs it (docs/decisions/s3-retries.md).
    pub(super) async fn is_latest_version_missing(&self, request_info: &RequestInfo) -> bool {
        self.versions(request_info, VERSIONS_TIMEOUT).await != VersionsState::Consistent
    }

    /// Whether the object's latest version is missing while older ones exist. Gateways then report the object as
    /// missing.
    pub(super) async fn are_older_versions_hidden(&self, request_info: &RequestInfo) -> bool {
        self.versions(request_info, HIDDEN_TIMEOUT).await == VersionsState::DanglingLatest
    }

    /// The [`entry`] at a path, from the first filer that answers.
    pub(super) async fn lookup(&self, path: &str) -> Option<Value> {
        let mut filers = Vec::from_iter(&self.all);
        filers.sort_by_cached_key(|filer| filer.is_unhealthy());
        for filer in filers {
            if let Ok(Some(found)) = timeout(LOOKUP_TIMEOUT, entry(filer, path)).await {
                return Some(found);
            }
        }
        None
    }

    /// As [`Self::lookup`], but queries all filers at once, so that a hung one causes no delay. The caller sets the timeout.
    pub(super) async fn lookup_fastest(&self, path: &str) -> Option<Value> {
        let mut lookups = FuturesUnordered::new();
        for filer in &self.all {
            lookups.push(entry(filer, path));
        }
        while let Some(found) = lookups.next().await {
            if found.is_some() {
                return found;
            }
        }
        None
    }

    /// The [`entry`] at a path, as soon as a filer returns it. The caller sets the timeout.
    pub(super) async fn find(&self, path: &str) -> Value {
        Box::pin(self.first_answer(FIND_HEDGE_DELAY, |filer| entry(filer, path))).await
    }

    /// As [`Self::find`], for the first entry in a directory.
    pub(super) async fn find_first_in(&self, directory: &str) -> Value {
        self.find_in(directory, 1).await.pop().unwrap_or_default()
    }

    /// As [`Self::find`], for up to `limit` first entries in a directory.
    pub(super) async fn find_in(&self, directory: &str, limit: usize) -> Vec<Value> {
        let path = format!("{directory}/?limit={limit}");
        let listing = Box::pin(self.first_answer(FIND_HEDGE_DELAY, |filer| json(filer, &path))).await;
        let entries = listing.get("Entries").and_then(Value::as_array);
        entries.cloned().unwrap_or_default()
    }

    /// Repeats a request until a filer answers it, at the next filer after a failure or `hedge_delay` of silence. That
    /// delay doubles each time. The caller sets the timeout.
    pub(super) async fn first_answer<'a, T, F: Future<Output = Option<T>>>(
        &'a self,
        mut hedge_delay: Duration,
        request: impl Fn(&'a Arc<Connections>) -> F,
    ) -> T {
        let (mut attempts, mut failures) = (FuturesUnordered::new(), 0);
        let mut next = self.preferred.load(Ordering::Relaxed);
        loop {
            let count = self.all.len();
            let in_turn = (next..next + count).filter_map(|nth| Some((nth % count, self.all.get(nth % count)?)));
            if let Some((index, filer)) = in_turn.min_by_key(|(_, filer)| (filer.is_unhealthy(), filer.is_draining())) {
                let answer = timeout(hedge_delay * ABANDON_AFTER_DELAYS, request(filer));
                attempts.push(async move { Some((index, answer.await.ok()??)) });
                next = index + 1;
            }
            match timeout(hedge_delay, attempts.next()).await {
                Ok(Some(Some((index, answer)))) => {
                    self.preferred.store(index, Ordering::Relaxed);
                    return answer;
                }
                Ok(_) if attempts.is_empty() => {
                    sleep(after_failures(failures)).await;
                    failures += 1;
                }
                // One filer is slow, and another has failed.
                Ok(_) => {
                    if let Ok(Some(Some((_, answer)))) = timeout(hedge_delay, attempts.next()).await {
                        return answer;
                    }
                }
                Err(_) => hedge_delay = (hedge_delay * 2).min(HEDGE_DELAY_MAX),
            }
        }
    }

    /// The state according to the first filer that responds; `VersionsState::Consistent` if none does.
    async fn versions(&self, request_info: &RequestInfo, limit: Duration) -> VersionsState {
        let folder = format!("{}.versions", request_info.filer_path());
        let mut checks = FuturesUnordered::new();
        for filer in &self.all {
            checks.push(timeout(limit, versions_at(filer, &folder)));
        }
        while let Some(checked) = checks.next().await {
            if let Ok(Some(versions)) = checked {
                return versions;
            }
        }
        VersionsState::Consistent
    }
}

/// The state of an object's versions directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum VersionsState {
    /// There is no directory, or it contains the latest version that it names.
    Consistent,
    /// It names no latest version, or a missing one of an object that is deleted.
    NoLatest,
    /// It names a missing version, and the newest that remains is no delete marker.
    DanglingLatest,
}

async fn is_healthy(filer: &Arc<Connections>) -> bool {
    match status(filer, HEALTH_PATH).await {
        // Old filers such as 3.55 lack the route, and have looked it up as a file. A listing confirms that their store works,
        // unless listings are disabled.
        Some(StatusCode::NOT_FOUND) => matches!(
            status(filer, "/?limit=1").await,
            Some(StatusCode::OK | StatusCode::FORBIDDEN | StatusCode::METHOD_NOT_ALLOWED)
        ),
        status => status.is_some_and(|status| status.is_success()),
    }
}

async fn status(filer: &Arc<Connections>, path: &'static str) -> Option<StatusCode> {
    let request = timeout(HEALTH_TIMEOUT, filer.send_empty(Method::GET, Uri::from_static(path)));
    Some(request.await.ok()?.ok()?.status())
}

async fn versions_at(filer: &Arc<Connections>, folder: &str) -> Option<VersionsState> {
    let versions = entry(filer, folder).await?;
    let Some(latest) = attribute(&versions, LATEST_VERSION) else {
        return Some(if versions.is_null() {
            VersionsState::Consistent
        } else {
            VersionsState::NoLatest
        });
    };
    if !entry(filer, &format!("{folder}/{latest}")).await?.is_null() {
        return Some(VersionsState::Consistent);
    }
    let list = json(filer, &format!("{folder}/?limit=1&lastFileName=v_")).await;
    let newest = list.as_ref().and_then(|list| list.pointer("/Entries/0"));
    let is_object = |newest| {
        attribute(newest, VERSION_ID).is_some_and(|id| id != "null") && attribute(newest, DELETE_MARKER).is_none()
    };
    Some(if newest.is_some_and(is_object) {
        VersionsState::DanglingLatest
    } else {
        VersionsState::NoLatest
    })
}

/// An extended attribute of an entry, as text.
pub(super) fn attribute(entry: &Value, name: &str) -> Option<String> {
    let encoded = entry.get("Extended")?.get(name)?.as_str()?;
    String::from_utf8(STANDARD.decode(encoded).ok()?).ok()
}

/// A bucket's versioning state, `Enabled` or `Suspended`, if it has one.
pub(super) fn versioning(bucket: &Value) -> Option<String> {
    let state = |name| attribute(bucket, name).filter(|state| !state.is_empty());
    state(OBJECT_LOCK).or_else(|| state(VERSIONING))
}

/// A filer's entry at a path: null if there is none, and `None` if the filer fails.
pub(super) async fn entry(filer: &Arc<Connections>, path: &str) -> Option<Value> {
    json(filer, &format!("{path}?metadata=true")).await
}

/// The JSON document at a path; null for a 404, and none if the filer fails.
pub(super) async fn json(filer: &Arc<Connections>, path: &str) -> Option<Value> {
    let request = Request::get(path).header(HOST, filer.address());
    let request = request.header(ACCEPT, "application/json").body(empty()).ok()?;
    let response = filer.send(request).await.ok()?;
    let status = response.status();
    let body = Limited::new(response.into_body(), ENTRY_MAX).collect().await.ok()?;
    match status {
        StatusCode::OK => serde_json::from_slice(&body.to_bytes()).ok(),
        StatusCode::NOT_FOUND => Some(Value::Null),
        _ => None,
    }
}
