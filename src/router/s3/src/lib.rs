//! The S3 router: presents a cluster's gateways as one endpoint that hides their failures.
//!
//! ```text
//!   client ─► request handler ─► race: retries and hedges over the gateways ─► gateways ─► connections ═══► weed s3
//!                │  ▲                       ▲
//!     upload: a body that can be       reading: a download that resumes at another gateway after a failure
//!     sent more than once
//! ```
//!
//! With `s3.cache`, some buckets' objects are also cached locally ([`cache`]).
//!
//! Start with [`race`], which has the retry rules and explains why a late upload does no harm. The router holds no keys:
//! signatures stay valid because nothing that they cover is changed.

mod absence;
mod backoff;
mod cache;
mod cached_read;
mod checksum;
mod clock;
mod completion;
mod connections;
mod directory;
mod drain;
mod filers;
mod gateways;
mod hazard;
mod keys;
mod late;
pub mod metrics;
mod payload;
mod peek;
mod race;
mod range;
mod reading;
mod request;
mod settings;
mod sink;
mod sse;
mod stragglers;
mod upload;

use std::convert::Infallible;
use std::env;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use http::header::{CONNECTION, CONTENT_TYPE, RETRY_AFTER};
use http::{HeaderName, HeaderValue, Method, Request, Response, StatusCode};
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use quorate_api::clock::Clock;
use quorate_api::log_limit::LogLimit;
use quorate_api::tls::Tls;
use quorate_router_core::config::{S3Side, S3Verify};
use quorate_router_core::listener::ConnectionGuard;
use tokio::net::TcpStream;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use self::connections::Connections;
use self::filers::Filers;
pub use cache::Cache;
use connections::Answered;
use connections::HEADERS_MAX;
use gateways::Gateways;
use metrics::S3Metrics;
use payload::{Payload, empty, full};
use race::{End, Race};
use reading::{Reading, once, passed_on};
use request::{Ask, Kind};
use sink::Sink;
use upload::{BadBody, Spool, Upload};

/// Timeout for reading a client's request headers.
const HEAD_MAX: Duration = Duration::from_secs(60);
/// Minimum interval between log messages about failed requests.
const TOLD_EVERY: Duration = Duration::from_secs(10);

/// Serves S3 clients.
#[derive(Debug)]
pub struct S3 {
    gateways: Arc<Gateways>,
    parents: directory::Parents,
    completions: completion::Turns,
    spool: Arc<Spool>,
    cache: Option<Arc<Cache>>,
    metrics: Arc<S3Metrics>,
    failures_told: LogLimit<()>,
    wait: Duration,
    verify: S3Verify,
    allow_unsafe_requests: bool,
    refuse_sse: bool,
    tasks: TaskTracker,
    stopping: CancellationToken,
    stopped: CancellationToken,
}

impl S3 {
    /// Creates the router and starts polling the gateways.
    pub fn start(
        side: &S3Side,
        identity: &Tls,
        cache: Option<Arc<Cache>>,
        metrics: Arc<S3Metrics>,
        tasks: &TaskTracker,
        [stop, stopping, stopped]: [&CancellationToken; 3],
    ) -> Arc<Self> {
        let connections = |addresses: &[String], is_encrypted: bool| {
            let tls = is_encrypted.then(|| identity.link_client());
            let to = |address: &String| Connections::to(address, tls.clone(), tasks, stop);
            addresses.iter().map(to).collect()
        };
        let filers = Filers::new(connections(&side.filers, side.filers_tls));
        let gateways = Gateways::new(
            connections(&side.gateways, side.gateways_tls),
            filers,
            side.filers_paired,
        );
        gateways.watch(tasks, stop);
        if let Some(cache) = &cache {
            let following = cache.clone().follow_repairs(gateways.filers.clone());
            tasks.spawn(stop.clone().run_until_cancelled_owned(following));
        }
        Arc::new(Self {
            gateways,
            parents: directory::Parents::default(),
            completions: completion::Turns::default(),
            spool: Arc::new(Spool {
                dir: side.spool_dir.clone().unwrap_or_else(env::temp_dir),
                max: side.spool_max(),
                wait: side.wait(),
                used: AtomicU64::new(0),
                files: AtomicU64::new(0),
                tasks: tasks.clone(),
                missed: metrics.unspooled.clone(),
            }),
            cache,
            metrics,
            failures_told: LogLimit::new(TOLD_EVERY),
            wait: side.wait(),
            verify: side.verify,
            allow_unsafe_requests: side.allow_unsafe_requests,
            refuse_sse: side.refuse_sse,
            tasks: tasks.clone(),
            stopping: stopping.clone(),
            stopped: stopped.clone(),
        })
    }

    /// Serves one client until it leaves.
    pub async fn serve(self: Arc<Self>, client: TcpStream, slot: Option<ConnectionGuard>) {
        if client.set_nodelay(true).is_err() {
            return;
        }
        self.metrics.clients.increment(1.0);
        let full_up = slot.is_none();
        let service = service_fn(|request| {
            let s3 = self.clone();
            async move {
                Ok::<_, Infallible>(if full_up {
                    error(
                        StatusCode::SERVICE_UNAVAILABLE,
                        "SlowDown",
                        "too many clients (limits.max_connections)",
                    )
                } else {
                    s3.answer(request).await
                })
            }
        });
        let serving = http1::Builder::new()
            .timer(TokioTimer::new())
            .header_read_timeout(HEAD_MAX)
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

    async fn answer(self: Arc<Self>, request: Request<Incoming>) -> Response<Payload> {
        self.metrics.requests.increment(1);
        let (head, body) = request.into_parts();
        let ask = Arc::new(Ask::new(head));
        let closes = ask.expects_in_vain();
        let mut answer = match completion::Completion::of(&ask) {
            Some(completion) => Box::pin(self.complete_in_turn(completion, &ask, body)).await,
            None => self.clone().carry_out(ask.clone(), body).await,
        };
        let (status, headers) = (answer.status(), answer.headers());
        if status == StatusCode::OK && directory::is_read_as_object(&self.gateways.filers, &ask, headers).await {
            answer = error(
                StatusCode::NOT_FOUND,
                "NoSuchKey",
                "the key is a prefix of other keys, not an object",
            );
        }
        if closes {
            // botocore would take this response's status line for that of the next response on the connection, and hang
            // (botocore issue 3755).
            answer
                .headers_mut()
                .insert(CONNECTION, HeaderValue::from_static("close"));
        }
        answer
    }

    /// A client that times out closes its connection and retries, while the gateway continues. So the first attempt is followed to
    /// its end in a task of its own, and the retry waits for it.
    async fn complete_in_turn(
        self: &Arc<Self>,
        completion: completion::Completion,
        ask: &Arc<Ask>,
        body: Incoming,
    ) -> Response<Payload> {
        let Ok(turn) = tokio::time::timeout(self.wait, self.completions.of(completion).lock_owned()).await else {
            return self.unavailable(ask);
        };
        let request = self
            .stopped
            .clone()
            .run_until_cancelled_owned(self.clone().carry_out(ask.clone(), body));
        let task = self.tasks.spawn(async move {
            let _turn = turn;
            Box::pin(request).await
        });
        task.await.ok().flatten().unwrap_or_else(|| self.unavailable(ask))
    }

    async fn carry_out(self: Arc<Self>, ask: Arc<Ask>, body: Incoming) -> Response<Payload> {
        if let Some(ticket) = self.cache.as_ref().and_then(|cache| cache.ticket(&ask)) {
            return Box::pin(self.read_cached(ticket, &ask)).await;
        }
        if ask.is_lossy_list() {
            let listed = Box::pin(self.race(&ask, None, &[], self.wait).list()).await;
            return listed.unwrap_or_else(|ended| self.respond(&ask, ended));
        }
        let is_form = self.refuse_sse && sse::is_form(&ask);
        let Ok(body) = peek::Peeked::read(body, if is_form { sse::FORM_FIELDS_BYTES } else { 0 }).await else {
            return truncated();
        };
        let is_refused = self.refuse_sse && (sse::is_requested(&ask) || sse::is_in_form(&body.start));
        let upload = match ask.kind {
            Kind::Read | Kind::HeadBucket => None,
            Kind::Put | Kind::Copy | Kind::Part | Kind::Change => {
                match Upload::receive(body, ask.length(), checksum::Checksum::of(&ask), &self.spool).await {
                    Ok(upload) => Some(upload),
                    Err(BadBody::Corrupt) => return bad_digest(),
                    Err(BadBody::Truncated) => return truncated(),
                }
            }
        };
        if is_refused {
            return error(StatusCode::NOT_IMPLEMENTED, "NotImplemented", sse::REFUSAL);
        }
        if !self.allow_unsafe_requests
            && let Some(refusal) = self
                .refusal(&ask, upload.as_ref().and_then(Upload::small).map(AsRef::as_ref))
                .await
        {
            return refusal;
        }
        let ended = self.race(&ask, upload.as_ref(), &[], self.wait).run_confirming().await;
        if upload.as_ref().is_some_and(Upload::is_corrupt) {
            return bad_digest();
        }
        if let End::Answer(answer) = &ended {
            if ask.kind == Kind::Change && answer.status().is_success() {
                Box::pin(settings::spread(&self.gateways, &ask, upload.as_ref())).await;
            }
            if let (Some(cache), Some(upload)) = (&self.cache, &upload) {
                cache.forget(&ask, upload.small(), answer.status());
            }
        }
        self.respond(&ask, ended)
    }

    fn respond(self: &Arc<Self>, ask: &Arc<Ask>, ended: End) -> Response<Payload> {
        let answer = match ended {
            End::Answer(answer) => answer,
            End::Nobody(last) => return self.failed(ask, last),
            End::NotAgain => {
                self.metrics.failed.increment(1);
                let text = "the gateway failed, and the upload cannot be sent again from here: it did not fit into s3.spool_mb, or onto the disk of s3.spool_dir";
                return error(StatusCode::SERVICE_UNAVAILABLE, "ServiceUnavailable", text);
            }
            End::Unknown => {
                let text = "a gateway or filer was lost before it answered: whether the condition held, and the object was written, is unknown";
                return error(StatusCode::INTERNAL_SERVER_ERROR, "InternalError", text);
            }
            End::Directory => return error(StatusCode::CONFLICT, "ExistingObjectIsDirectory", directory::MESSAGE),
            End::Hidden => {
                self.metrics.failed.increment(1);
                let text = "a failed upload hides this object's versions: read the newest of `?versions` by its id, and write it again";
                tracing::warn!(path = ask.head.uri.path(), "{text}");
                return error(StatusCode::INTERNAL_SERVER_ERROR, "InternalError", text);
            }
        };
        let (head, body) = passed_on(answer);
        let sink = Sink::new(self, ask, &head, None);
        let body = Reading::of(self, ask, &head, body.boxed_unsync(), sink, None);
        Response::from_parts(head, body)
    }

    fn race<'a>(
        &'a self,
        ask: &'a Ask,
        upload: Option<&'a Upload>,
        further: &'a [(HeaderName, HeaderValue)],
        wait: Duration,
    ) -> Race<'a> {
        Race {
            gateways: &self.gateways,
            metrics: &self.metrics,
            ask,
            upload,
            further,
            wait,
        }
    }

    fn failed(&self, ask: &Ask, last: Option<Response<Answered>>) -> Response<Payload> {
        self.metrics.failed.increment(1);
        if let Some(left_out) = self.failures_told.due((), Clock.now()) {
            let (path, status) = (ask.head.uri.path(), last.as_ref().map(|last| last.status().as_u16()));
            tracing::warn!(method = %ask.head.method, path, status, left_out, "an S3 request failed on all gateways");
        }
        match last {
            Some(answer) => {
                let (head, body) = passed_on(answer);
                Response::from_parts(head, once(body.boxed_unsync(), None, self.wait))
            }
            None => self.unavailable(ask),
        }
    }

    fn unavailable(&self, ask: &Ask) -> Response<Payload> {
        let text = format!(
            "no S3 gateway with a working filer has answered within {:?} (s3.wait_ms)",
            self.wait
        );
        let mut answer = error(StatusCode::SERVICE_UNAVAILABLE, "ServiceUnavailable", &text);
        answer.headers_mut().insert(RETRY_AFTER, HeaderValue::from_static("1"));
        if ask.head.method == Method::HEAD {
            *answer.body_mut() = empty();
        }
        answer
    }
}

fn bad_digest() -> Response<Payload> {
    error(
        StatusCode::BAD_REQUEST,
        "BadDigest",
        "the body does not match its x-amz-checksum header, and was not stored",
    )
}

/// An S3 error response generated by the router. Clients act on `code`.
fn error(status: StatusCode, code: &str, text: &str) -> Response<Payload> {
    let xml = format!(
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<Error><Code>{code}</Code><Message>quorate router: {text}</Message></Error>"
    );
    let mut answer = Response::new(full(xml.into()));
    *answer.status_mut() = status;
    let headers = answer.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/xml"));
    answer
}

fn truncated() -> Response<Payload> {
    error(
        StatusCode::BAD_REQUEST,
        "IncompleteBody",
        "the request body was truncated",
    )
}
