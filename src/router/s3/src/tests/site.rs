//! A router and its scripted gateways on loopback.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::future::pending;
use http::header::IF_UNMODIFIED_SINCE;
use http::{Request, Response};
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use quorate_api::clients::ClusterReport;
use quorate_api::clock::Clock;
use quorate_api::rest::EngineView;
use quorate_router_core::config::S3Side;
use quorate_router_core::connection_limit::ConnectionLimit;
use quorate_router_core::outcomes::Recorder;
use serde_json::json;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::S3;
use crate::clock::http_date;
use crate::connections::Connections;
use crate::filers::Filers;
use crate::gateways::Gateways;
use crate::metrics::S3Metrics;
use crate::payload::{Payload, empty};

/// Far more than any test needs.
const TIMEOUT: Duration = Duration::from_secs(30);
/// In a script: the request gets no response.
pub(super) const HANG: u16 = 0;

/// A request of a client, as a gateway received it.
#[derive(Debug, Clone, Copy)]
pub(super) struct Received {
    pub(super) gateway: usize,
    /// The second in its `If-Unmodified-Since`.
    pub(super) condition: Option<u64>,
}

/// What the gateways share.
#[derive(Debug, Default)]
pub(super) struct Store {
    /// The statuses of the clients' requests, in their order. The last one repeats.
    script: Vec<u16>,
    /// The first gateway answers nothing, not even polls.
    pub(super) is_first_frozen: AtomicBool,
    received: Mutex<Vec<Received>>,
}

pub(super) struct Site {
    pub(super) store: Arc<Store>,
    pub(super) s3: Arc<S3>,
    recorder: Arc<Recorder>,
    address: SocketAddr,
}

impl Store {
    async fn respond(&self, gateway: usize, clock_offset_s: i64, request: Request<Incoming>) -> Response<Payload> {
        let is_poll = !request.uri().path().starts_with("/b/");
        let is_frozen = gateway == 0 && self.is_first_frozen.load(Ordering::Relaxed);
        let mut status = 200;
        if !is_poll {
            let condition = request.headers().get(IF_UNMODIFIED_SINCE).map(|date| {
                let date = httpdate::parse_http_date(date.to_str().unwrap()).unwrap();
                date.duration_since(std::time::UNIX_EPOCH).unwrap().as_secs()
            });
            let mut received = self.received.lock().unwrap();
            status = *self.script.get(received.len()).or_else(|| self.script.last()).unwrap();
            received.push(Received { gateway, condition });
        }
        if is_frozen || status == HANG {
            return pending().await;
        }
        let _complete_or_broken = request.into_body().collect().await;
        let now_ms = Clock.unix().0.saturating_add_signed(clock_offset_s * 1000);
        Response::builder()
            .status(status)
            .header("server", "SeaweedFS 30GB 4.18")
            .header("date", http_date(now_ms / 1000))
            .header("x-amz-request-id", format!("{:016X}", now_ms * 1_000_000))
            .body(empty())
            .unwrap()
    }

    async fn listen(self: Arc<Self>, gateway: usize, clock_offset_s: i64, tasks: TaskTracker) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        tasks.clone().spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let store = self.clone();
                let service = service_fn(move |request| {
                    let store = store.clone();
                    async move { Ok::<_, !>(store.respond(gateway, clock_offset_s, request).await) }
                });
                tasks.spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), service));
            }
        });
        address
    }
}

impl Site {
    /// Starts two gateways, of which the second has this clock offset, and returns when the router knows both.
    pub(super) async fn start(script: &[u16], clock_offset_s: i64, wait_ms: u64) -> Self {
        let (tasks, stop) = (TaskTracker::new(), CancellationToken::new());
        let store = Arc::new(Store {
            script: script.to_vec(),
            ..Store::default()
        });
        let addresses = [
            store.clone().listen(0, 0, tasks.clone()).await,
            store.clone().listen(1, clock_offset_s, tasks.clone()).await,
        ];
        let config: S3Side = serde_json::from_value(json!({"gateways": addresses, "wait_ms": wait_ms})).unwrap();
        let recorder = Arc::new(Recorder::new(EngineView::Seaweedfs, &addresses));
        let all = addresses.map(|address| Connections::to(&address, None, &tasks, &stop));
        let gateways = Gateways::new(all.into(), Filers::new(Vec::new()), false, recorder.clone());
        let metrics = Arc::new(S3Metrics::register());
        let s3 = S3::in_front_of(gateways, &config, None, metrics, &tasks, [&stop; 3]);
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (address, serving) = (listener.local_addr().unwrap(), s3.clone());
        tasks.clone().spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                let permit = Arc::new(ConnectionLimit::default()).try_acquire(1);
                tasks.spawn(serving.clone().serve(client, permit));
            }
        });
        until(|| s3.gateways.all().iter().all(|gateway| gateway.is_known())).await;
        Self {
            store,
            s3,
            recorder,
            address,
        }
    }

    /// Sends the head of a request, with `headers` in wire format.
    pub(super) async fn begin(&self, method: &str, headers: &str, length: usize) -> TcpStream {
        let mut client = TcpStream::connect(self.address).await.unwrap();
        let head = format!("{method} /b/key HTTP/1.1\r\nhost: s3\r\n{headers}content-length: {length}\r\n\r\n");
        client.write_all(head.as_bytes()).await.unwrap();
        client
    }

    /// Uploads an empty object, and returns the status.
    pub(super) async fn put(&self) -> u16 {
        status(self.begin("PUT", "", 0).await).await
    }

    pub(super) fn received(&self) -> Vec<Received> {
        self.store.received.lock().unwrap().clone()
    }

    pub(super) fn report(&self) -> ClusterReport {
        self.recorder.report(Clock.now())
    }
}

pub(super) async fn status(mut client: TcpStream) -> u16 {
    let mut line = [0; 12];
    timeout(TIMEOUT, client.read_exact(&mut line)).await.unwrap().unwrap();
    std::str::from_utf8(&line[9..]).unwrap().parse().unwrap()
}

pub(super) async fn until(condition: impl Fn() -> bool) {
    let polling = async {
        while !condition() {
            sleep(Duration::from_millis(10)).await;
        }
    };
    timeout(TIMEOUT, polling).await.unwrap();
}
