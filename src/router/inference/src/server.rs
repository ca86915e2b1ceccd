//! Serves one client connection.

use std::pin::{Pin, pin};
use std::sync::Arc;
use std::time::Duration;

use http::HeaderValue;
use http::header::CONNECTION;
use hyper::rt::Executor;
use hyper::server::conn::{http1, http2};
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use quorate_router_core::config::Limits;
use quorate_router_core::connection_limit::ConnectionGuard;
use quorate_router_core::socket;
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::body::Payload;
use crate::call::Protocol;
use crate::forward::Client;
use crate::route::InferenceRouter;
use crate::upstream::{BUFFER_BYTES, STREAM_WINDOW, STREAMS_MAX};

/// How long a connection beyond the limit stays open to receive its error.
const REFUSAL_TIMEOUT: Duration = Duration::from_secs(1);
/// A client that reads nothing for this long is disconnected, which frees its response's memory.
const STALL_TIMEOUT: Duration = Duration::from_secs(60);

/// Triton accepts more than hyper's default of 100.
const HEADERS_MAX: usize = 1024;

/// Runs the calls of an HTTP/2 connection. They end when it does.
#[derive(Clone)]
struct Calls(TaskTracker);

impl<F: Future<Output: Send> + Send + 'static> Executor<F> for Calls {
    fn execute(&self, call: F) {
        self.0.spawn(call);
    }
}

/// Serves a client until it leaves. After `stopping`, the client is requested to reconnect and its calls finish.
/// Without a `ConnectionGuard` the client is over the connection limit, and its calls are refused.
pub async fn serve(
    router: Arc<InferenceRouter>,
    protocol: Protocol,
    stream: TcpStream,
    permit: Option<ConnectionGuard>,
    limits: Limits,
    stopping: CancellationToken,
) {
    if socket::tune_proxy(&stream)
        .and_then(|()| socket::tune_link(&stream, STALL_TIMEOUT))
        .is_err()
    {
        return;
    }
    let (calls, calls_max) = (
        Calls(router.tasks.tracker.clone()),
        permit.as_ref().map_or(0, |_| limits.max_connections),
    );
    let shared = Arc::new((
        Client {
            router,
            protocol,
            calls_max,
            affinity: Arc::default(),
        },
        stopping.clone(),
    ));
    let service = service_fn(move |request| {
        let shared = Arc::clone(&shared);
        Box::pin(async move {
            let (client, stopping) = &*shared;
            let mut response = client
                .forward(request)
                .await
                .unwrap_or_else(|error| error.response(protocol).map(Payload::of));
            if protocol != Protocol::Grpc && stopping.is_cancelled() {
                response
                    .headers_mut()
                    .insert(CONNECTION, HeaderValue::from_static("close"));
            }
            Ok::<_, !>(response)
        })
    });
    let serving = Box::pin(async {
        if protocol == Protocol::Grpc {
            let connection = http2::Builder::new(calls)
                .auto_date_header(false)
                .initial_stream_window_size(STREAM_WINDOW)
                .initial_connection_window_size(4 * STREAM_WINDOW)
                .max_concurrent_streams(STREAMS_MAX)
                // Many calls can reach their deadline at once.
                .max_pending_accept_reset_streams(STREAMS_MAX as usize)
                .max_frame_size(BUFFER_BYTES)
                .max_header_list_size(BUFFER_BYTES)
                .serve_connection(TokioIo::new(stream), service);
            return drive(connection, stopping.cancelled(), http2::Connection::graceful_shutdown).await;
        }
        let connection = http1::Builder::new()
            .auto_date_header(false)
            .title_case_headers(true)
            .max_headers(HEADERS_MAX)
            .max_buf_size(BUFFER_BYTES as usize)
            .serve_connection(TokioIo::new(stream), service);
        // Closing an idle connection races with the client's next request, so busy clients first get `Connection: close`.
        let idle = async {
            stopping.cancelled().await;
            sleep(limits.drain() / 2).await;
        };
        drive(connection, idle, http1::Connection::graceful_shutdown).await;
    });
    match permit {
        Some(_) => serving.await,
        None => drop(timeout(REFUSAL_TIMEOUT, serving).await),
    }
}

async fn drive<C: Future>(connection: C, stop: impl Future<Output = ()>, shut_down: fn(Pin<&mut C>)) {
    let mut connection = pin!(connection);
    tokio::select! {
        biased;
        _ = connection.as_mut() => return,
        () = stop => shut_down(connection.as_mut()),
    }
    connection.await;
}
