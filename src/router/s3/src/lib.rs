//! The S3 router: presents a cluster's gateways as one endpoint that hides their failures.
//!
//! ```text
//!   client ─► request handler ─► race: retries and hedges over the gateways ─► gateways ─► connections ═══► weed s3
//!                │  ▲                       ▲
//!     upload: a body that can be       reading: a download that resumes at another gateway after a failure
//!     sent more than once
//! ```
//!
//! With `s3.cache`, some buckets' objects are also cached locally (`cache`). With `s3.filers`, the router answers listings
//! itself (`listing`).
//!
//! Start with `race`, which has the retry rules and explains why an abandoned upload that is executed late does no
//! harm. `sink` verifies a download against its `ETag` and writes it to the cache. The router holds no keys: signatures
//! stay valid because nothing that they cover is changed.

#![expect(
    clippy::result_large_err,
    reason = "a gateway's response is handed back, and is no larger than the success"
)]

mod absence;
mod backoff;
mod cache;
mod cached_read;
mod checksum;
mod clock;
mod completion;
mod connections;
mod copy_source;
mod directory;
mod drain;
mod error_response;
mod etag;
mod existing_bucket;
mod faults;
mod filers;
mod gateways;
mod hazard;
mod keys;
mod late;
mod latency;
mod listing;
pub mod metrics;
mod parts;
mod payload;
mod peek;
mod race;
mod range;
mod reading;
mod recent;
mod replacing_copy;
mod request;
mod settings;
mod sink;
mod sse;
mod stragglers;
#[cfg(test)]
mod tests;
mod upload;
mod versioned_writes;

use std::env;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use http::header::{CONNECTION, RETRY_AFTER};
use http::{HeaderName, HeaderValue, Method, Request, Response, StatusCode};
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use quorate_api::clock::Clock;
use quorate_api::log_limit::LogLimit;
use quorate_api::rest::EngineView;
use quorate_api::tls::Tls;
use quorate_router_core::config::S3Side;
use quorate_router_core::listener::ConnectionGuard;
use quorate_router_core::outcomes::Outcomes;
use tokio::net::TcpStream;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use self::connections::Connections;
use self::filers::Filers;
pub use cache::Cache;
use connections::HEADERS_MAX;
use connections::PooledBody;
use error_response::{bad_digest, error, truncated};
use gateways::Gateways;
use metrics::S3Metrics;
use payload::{Payload, empty};
use race::{HedgedRequest, Outcome};
use reading::{DownloadContext, ResumableDownload, into_client_parts, non_resumable_body};
use request::{Kind, RequestInfo};
use sink::{DownloadSink, SinkContext};
use upload::{BadBody, Spool, Upload};

/// Timeout for reading a client's request headers.
const HEADER_TIMEOUT: Duration = Duration::from_secs(60);
/// Minimum interval between log messages about failed requests.
const FAILURE_LOG_INTERVAL: Duration = Duration::from_secs(10);

/// Serves S3 clients.
#[derive(Debug)]
pub struct S3 {
    gateways: Arc<Gateways>,
    known_directories: directory::KnownDirectories,
    unversioned_buckets: recent::RecentPaths,
    last_listing_fault: listing::LastFault,
    completions: completion::CompletionLocks,
    spool: Arc<Spool>,
    cache: Option<Arc<Cache>>,
    metrics: Arc<S3Metrics>,
    failure_log: LogLimit<()>,
    wait: Duration,
    downloads: Arc<DownloadContext>,
    sinks: SinkContext,
    allow_unsafe_requests: bool,
    refuse_sse: bool,
    tasks: TaskTracker,
    stopping: CancellationToken,
    stopped: CancellationToken,
}

impl S3 {
    /// Creates the router from one entry of the configuration's `s3` section (`S3Side`), and starts polling the
    /// gateways.
    pub fn start(
        config: &S3Side,
        identity: &Tls,
        cache: Option<Arc<Cache>>,
        metrics: Arc<S3Metrics>,
        outcomes: &Outcomes,
        tasks: &TaskTracker,
        [stop, stopping, stopped]: [&CancellationToken; 3],
    ) -> Arc<Self> {
        let connections = |addresses: &[String], is_encrypted: bool| {
            let tls = is_encrypted.then(|| identity.link_client());
            let to = |address: &String| Connections::to(address, tls.clone(), tasks, stop);
            addresses.iter().map(to).collect()
        };
        let filers = Filers::new(connections(&config.filers, config.filers_tls));
        let gateways = Gateways::new(
            connections(&config.gateways, config.gateways_tls),
            filers,
            config.filers_paired,
            outcomes.recorder(EngineView::Seaweedfs, &config.gateways),
        );
        Self::in_front_of(gateways, config, cache, metrics, tasks, [stop, stopping, stopped])
    }

    fn in_front_of(
        gateways: Arc<Gateways>,
        config: &S3Side,
        cache: Option<Arc<Cache>>,
        metrics: Arc<S3Metrics>,
        tasks: &TaskTracker,
        [stop, stopping, stopped]: [&CancellationToken; 3],
    ) -> Arc<Self> {
        gateways.watch(tasks, stop);
        if let Some(cache) = &cache {
            // Evicts unverified objects when a damaged volume copy of their bucket is repaired.
            let following = cache.clone().follow_repairs(gateways.filers.clone());
            tasks.spawn(stop.clone().run_until_cancelled_owned(following));
        }
        Arc::new(Self {
            downloads: Arc::new(DownloadContext {
                gateways: gateways.clone(),
                metrics: metrics.clone(),
                wait: config.wait(),
            }),
            sinks: SinkContext {
                verify: config.verify,
                tasks: tasks.clone(),
                mismatches: metrics.mismatches.clone(),
            },
            gateways,
            known_directories: directory::KnownDirectories::default(),
            unversioned_buckets: recent::RecentPaths::default(),
            last_listing_fault: listing::LastFault::default(),
            completions: completion::CompletionLocks::default(),
            spool: Arc::new(Spool {
                dir: config.spool_dir.clone().unwrap_or_else(env::temp_dir),
                max: config.spool_max(),
                wait: config.wait(),
                used: AtomicU64::new(0),
                files: AtomicU64::new(0),
                tasks: tasks.clone(),
                unspooled: metrics.unspooled.clone(),
            }),
            cache,
            metrics,
            failure_log: LogLimit::new(FAILURE_LOG_INTERVAL),
            wait: config.wait(),
            allow_unsafe_requests: config.allow_unsafe_requests,
            refuse_sse: config.refuse_sse,
            tasks: tasks.clone(),
            stopping: stopping.clone(),
            stopped: stopped.clone(),
        })
    }

    /// Serves one client until it leaves.
    pub async fn serve(self: Arc<Self>, client: TcpStream, permit: Option<ConnectionGuard>) {
        if client.set_nodelay(true).is_err() {
            return;
        }
        self.metrics.clients.increment(1.0);
        let is_over_limit = permit.is_none();
        let service = service_fn(|request| {
            let s3 = self.clone();
            async move {
                Ok::<_, !>(if is_over_limit {
                    error(
                        StatusCode::SERVICE_UNAVAILABLE,
                        "SlowDown",
                        "too many clients (limits.max_connections)",
                    )
                } else {
                    s3.respond_to(request).await
                })
            }
        });
        let serving = http1::Builder::new()
            .timer(TokioTimer::new())
            .header_read_timeout(HEADER_TIMEOUT)
            .max_headers(HEADERS_MAX)
            .serve_connection(TokioIo::new(client), service);
        let mut serving = std::pin::pin!(serving);
        // Errors on the client's connection are ignored.
        tokio::select! {
            _ = &mut serving => {}
            () = self.stopping.cancelled() => {
                serving.as_mut().graceful_shutdown();
                tokio::select! {
                    _ = serving => {}
                    () = self.stopped.cancelled() => {}
                }
            }
        }
        self.metrics.clients.decrement(1.0);
    }

    async fn respond_to(self: Arc<Self>, request: Request<Incoming>) -> Response<Payload> {
        self.metrics.requests.increment(1);
        let (head, body) = request.into_parts();
        let request_info = Arc::new(RequestInfo::new(head));
        let closes = request_info.expects_continue_without_body();
        let mut response = match completion::Completion::of(&request_info) {
            Some(completion) => Box::pin(self.complete_exclusively(completion, &request_info, body)).await,
            None => self.clone().execute(request_info.clone(), body).await,
        };
        let (status, headers) = (response.status(), response.headers());
        if status == StatusCode::OK && directory::is_read_as_object(&self.gateways.filers, &request_info, headers).await
        {
            response = error(
                StatusCode::NOT_FOUND,
                "NoSuchKey",
                "the key is a prefix of other keys, not an object",
            );
        }
        if response.status() == StatusCode::OK && parts::is_listed_by(&request_info) {
            let listing = Box::pin(parts::list_once(&request_info, response));
            let listed = tokio::time::timeout(self.wait, listing).await;
            response = listed.ok().flatten().unwrap_or_else(|| self.unavailable(&request_info));
        }
        if closes {
            // botocore would take this response's status line for that of the next response on the connection, and
            // hang.
            response
                .headers_mut()
                .insert(CONNECTION, HeaderValue::from_static("close"));
        }
        response
    }

    /// Completes or aborts a multipart upload, one request at a time.
    ///
    /// A client that times out closes its connection and retries, while the gateway continues. So the first attempt is
    /// followed to its end in a task of its own, and the retry waits for it.
    async fn complete_exclusively(
        self: &Arc<Self>,
        completion: completion::Completion,
        request_info: &Arc<RequestInfo>,
        body: Incoming,
    ) -> Response<Payload> {
        let Ok(lock) = tokio::time::timeout(self.wait, self.completions.of(completion).lock_owned()).await else {
            return self.unavailable(request_info);
        };
        let request = self
            .stopped
            .clone()
            .run_until_cancelled_owned(self.clone().execute(request_info.clone(), body));
        let task = self.tasks.spawn(async move {
            let _turn = lock;
            Box::pin(request).await
        });
        task.await
            .ok()
            .flatten()
            .unwrap_or_else(|| self.unavailable(request_info))
    }

    async fn execute(self: Arc<Self>, request_info: Arc<RequestInfo>, body: Incoming) -> Response<Payload> {
        let query = match self.listing_query(&request_info) {
            Ok(query) => query,
            Err(invalid) => return error(StatusCode::BAD_REQUEST, "InvalidArgument", &invalid.to_string()),
        };
        if let Some(pending_read) = self.cache.as_ref().and_then(|cache| cache.pending_read(&request_info)) {
            return Box::pin(self.read_cached(pending_read, &request_info, query.as_deref())).await;
        }
        if query.is_some() || request_info.is_possibly_incomplete_listing() {
            let hedged_request = self.hedged_request(&request_info, None, &[], self.wait);
            let listed = Box::pin(self.read(hedged_request, query.as_deref())).await;
            return listed.unwrap_or_else(|outcome| self.respond(&request_info, outcome));
        }
        let inspected = match () {
            () if keys::deletes_list(&request_info) => keys::LIST_BYTES_MAX,
            () if self.refuse_sse && sse::is_form(&request_info) => sse::FORM_FIELDS_BYTES,
            () => 0,
        };
        let Ok(body) = peek::Peeked::read(body, inspected).await else {
            return truncated();
        };
        let may_leave_bucket = keys::may_leave_bucket(&request_info, &body.start);
        let is_refused = self.refuse_sse && (sse::is_requested(&request_info) || sse::is_in_form(&body.start));
        let upload = match request_info.kind {
            Kind::Read | Kind::HeadBucket => None,
            Kind::Put | Kind::Copy | Kind::Part | Kind::OtherWrite => {
                match Upload::receive(
                    body,
                    request_info.length(),
                    checksum::Checksum::of(&request_info),
                    &self.spool,
                )
                .await
                {
                    Ok(upload) => Some(upload),
                    Err(BadBody::Corrupt) => return bad_digest(),
                    Err(BadBody::Truncated) => return truncated(),
                }
            }
        };
        if is_refused {
            return error(StatusCode::NOT_IMPLEMENTED, "NotImplemented", sse::REFUSAL);
        }
        if !self.allow_unsafe_requests {
            if may_leave_bucket {
                return error(
                    StatusCode::NOT_IMPLEMENTED,
                    "NotImplemented",
                    keys::LEAVES_BUCKET_MESSAGE,
                );
            }
            let body = upload.as_ref().and_then(Upload::in_memory).map(AsRef::as_ref);
            let checks = self.refusal(&request_info, body);
            if let Some(refusal) = self.gateways.faults().watch_checks(&request_info, checks).await {
                return refusal;
            }
        }
        self.forward(&request_info, upload.as_ref()).await
    }

    /// Sends an accepted request to the gateways, and applies its effects on bucket settings and the cache.
    async fn forward(&self, request_info: &Arc<RequestInfo>, upload: Option<&Upload>) -> Response<Payload> {
        if settings::protects_versions(request_info)
            && tokio::time::timeout(self.wait, self.gateways.filers.settled())
                .await
                .is_err()
        {
            return self.unconfirmed_setting();
        }
        let outcome = self
            .hedged_request(request_info, upload, &[], self.wait)
            .run_and_recheck_not_found()
            .await;
        if upload.is_some_and(Upload::is_corrupt) {
            return bad_digest();
        }
        if upload.is_some_and(Upload::is_broken) && !matches!(outcome, Outcome::Response(_)) {
            return truncated();
        }
        if let Outcome::Response(response) = &outcome {
            if request_info.kind == Kind::OtherWrite
                && response.status().is_success()
                && !Box::pin(settings::propagate(&self.gateways, request_info, upload, self.wait)).await
            {
                return self.unconfirmed_setting();
            }
            if let (Some(cache), Some(upload)) = (&self.cache, upload) {
                cache.invalidate(request_info, upload.in_memory(), response.status());
            }
        }
        self.respond(request_info, outcome)
    }

    fn unconfirmed_setting(&self) -> Response<Payload> {
        self.metrics.failed.increment(1);
        error(
            StatusCode::SERVICE_UNAVAILABLE,
            "ServiceUnavailable",
            settings::UNCONFIRMED,
        )
    }

    fn respond(&self, request_info: &Arc<RequestInfo>, outcome: Outcome) -> Response<Payload> {
        let response = match outcome {
            Outcome::Response(response) => response,
            Outcome::Unavailable(last) => return self.failed(request_info, last),
            Outcome::NotRetryable => {
                self.gateways.faults().failed();
                self.metrics.failed.increment(1);
                let text = "the gateway failed, and the upload cannot be sent again from here: it did not fit into s3.spool_mb, or onto the disk of s3.spool_dir";
                return error(StatusCode::SERVICE_UNAVAILABLE, "ServiceUnavailable", text);
            }
            Outcome::Unknown => {
                self.gateways.faults().failed();
                let text = "a gateway or filer was lost before it answered: whether the condition held, and the object was written, is unknown";
                return error(StatusCode::INTERNAL_SERVER_ERROR, "InternalError", text);
            }
            Outcome::Directory => {
                return error(
                    StatusCode::CONFLICT,
                    "ExistingObjectIsDirectory",
                    directory::KEY_IS_DIRECTORY_MESSAGE,
                );
            }
            Outcome::VersionsHidden => {
                self.metrics.failed.increment(1);
                let text = "a failed upload hides this object's versions: read the newest of `?versions` by its id, and write it again";
                tracing::warn!(path = request_info.head.uri.path(), "{text}");
                return error(StatusCode::INTERNAL_SERVER_ERROR, "InternalError", text);
            }
        };
        let (head, body) = into_client_parts(response);
        let sink = DownloadSink::new(&self.sinks, request_info, &head, None);
        let body = ResumableDownload::of(&self.downloads, request_info, &head, body.boxed_unsync(), sink, None);
        Response::from_parts(head, body)
    }

    fn hedged_request<'a>(
        &'a self,
        request_info: &'a RequestInfo,
        upload: Option<&'a Upload>,
        extra_headers: &'a [(HeaderName, HeaderValue)],
        wait: Duration,
    ) -> HedgedRequest<'a> {
        HedgedRequest {
            gateways: &self.gateways,
            metrics: &self.metrics,
            request_info,
            upload,
            extra_headers,
            wait,
        }
    }

    fn failed(&self, request_info: &RequestInfo, last: Option<Response<PooledBody>>) -> Response<Payload> {
        self.metrics.failed.increment(1);
        if let Some(left_out) = self.failure_log.due((), Clock.now()) {
            let (path, status) = (
                request_info.head.uri.path(),
                last.as_ref().map(|last| last.status().as_u16()),
            );
            tracing::warn!(method = %request_info.head.method, path, status, left_out, "an S3 request failed on all gateways");
        }
        match last {
            Some(response) => {
                if !faults::may_fail_by_itself(request_info) {
                    self.gateways.faults().failed();
                }
                let (head, body) = into_client_parts(response);
                Response::from_parts(head, non_resumable_body(body.boxed_unsync(), None, self.wait))
            }
            None => self.unavailable(request_info),
        }
    }

    fn unavailable(&self, request_info: &RequestInfo) -> Response<Payload> {
        self.gateways.faults().failed();
        let text = format!(
            "no S3 gateway with a working filer has answered within {:?} (s3.wait_ms)",
            self.wait
        );
        let mut response = error(StatusCode::SERVICE_UNAVAILABLE, "ServiceUnavailable", &text);
        response
            .headers_mut()
            .insert(RETRY_AFTER, HeaderValue::from_static("1"));
        if request_info.head.method == Method::HEAD {
            *response.body_mut() = empty();
        }
        response
    }
}
