//! Starts the syncer's loops and serves the pod's probes.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use axum::routing::{get, post};
use axum::{Json, Router, extract};
use futures_util::future::LocalBoxFuture;
use http::StatusCode;
use quorate_api::clock::Clock;
use quorate_api::inference::{POLL_PATH, RoutePoll, SyncerStatus};
use tokio::net::TcpListener;
use tokio::sync::{Mutex, watch};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tracing::info;

use super::context::Context;
use super::repository::Repository;
use super::state::State;
use super::{Config, downloader, loader, observer, repair, reporter, verdict, watchdog};
use crate::manifest::check_name;
use crate::triton::Triton;
use crate::{Error, ErrorCode, Result};

/// Routers poll four times a second.
const STOP_NOTICE: Duration = Duration::from_secs(1);

/// Runs a syncer until `stop` is cancelled. Stopping it at any point leaves Triton serving.
///
/// # Errors
/// If the directory, the token file or the listener cannot be opened. Triton and the registry may start later.
pub fn run(config: Config, stop: CancellationToken) -> LocalBoxFuture<'static, Result<()>> {
    Box::pin(async move {
        let listen = config.listen;
        let cannot_listen = |error: io::Error| {
            Error::new(
                ErrorCode::Io,
                format!("the syncer cannot listen on {listen}: {error}"),
                "set `listen` to a free port",
            )
        };
        let context = Arc::new(open(config)?);
        let listener = TcpListener::bind(listen).await.map_err(cannot_listen)?;
        let probes = Router::new()
            .route("/healthz", get(|| async { "ok\n" }))
            .route("/readyz", get(readiness))
            .route(POLL_PATH, post(answer_router))
            .with_state(Arc::clone(&context));
        info!(pool = %context.config.pool, pod = %context.pod, %listen, "syncer started");
        let loops = Box::pin(async {
            // Without this first poll, a restarted syncer would report a healthy Triton as down.
            let _logged_by_the_observer = observer::poll(&context).await;
            tokio::join!(
                observer::run(&context),
                Box::pin(reporter::run(&context)),
                Box::pin(downloader::run(&context)),
                Box::pin(loader::run(&context)),
                Box::pin(watchdog::run(&context)),
                Box::pin(repair::run(&context)),
                Box::pin(verdict::run(&context)),
            );
        });
        tokio::select! {
            result = axum::serve(listener, probes).into_future() => result.map_err(cannot_listen)?,
            () = loops => {}
            () = announce_stop(&context, &stop) => {}
        }
        Ok(())
    })
}

/// A pod's containers are stopped together. Routers that know of it beforehand send Triton no call that it would refuse.
async fn announce_stop(context: &Context, stop: &CancellationToken) {
    stop.cancelled().await;
    context.update(|state| state.is_stopping = true);
    sleep(STOP_NOTICE).await;
}

fn open(config: Config) -> Result<Context> {
    let host_name = || rustix::system::uname().nodename().to_string_lossy().into_owned();
    let pod = config.pod.clone().unwrap_or_else(host_name);
    check_name("pod", &pod).map_err(|problem| Error::invalid(problem, "set `pod` in the syncer's configuration"))?;
    let triton = Triton::new(&config.triton, Duration::from_secs(config.load_timeout_s))
        .map_err(|error| Error::invalid(format!("`triton` is {:?}: {error}", config.triton), "use host:port"))?;
    let client = reporter::connect(&config)?;
    let unusable = |error: io::Error| {
        let message = format!("the syncer cannot use `{}`: {error}", config.directory.display());
        Error::new(
            ErrorCode::Io,
            message,
            "give each syncer an empty, writable `directory`",
        )
    };
    let repository = Repository::open(&config.directory).map_err(unusable)?;
    let state = repository.restore().map_err(unusable)?;
    Ok(Context {
        config,
        pod,
        triton,
        client: watch::Sender::new(client),
        written: Mutex::new(state.saved.clone()),
        state: watch::Sender::new(state),
        repository: Arc::new(repository),
        polling: Mutex::default(),
        storing: Mutex::default(),
        draining: Mutex::default(),
        started: tokio::time::Instant::now(),
    })
}

async fn answer_router(context: extract::State<Arc<Context>>, Json(poll): Json<RoutePoll>) -> Json<SyncerStatus> {
    context.update(|state| {
        let serving = state.serving();
        state.routers.receive(poll, &serving, Clock.now());
    });
    Json(SyncerStatus {
        pod: context.pod.clone(),
        host: context.config.host.clone(),
        pool: context.config.pool.clone(),
        registry: context.config.registry.first().cloned().unwrap_or_default(),
        ..context.read(State::status)
    })
}

async fn readiness(context: extract::State<Arc<Context>>) -> (StatusCode, String) {
    let readiness = context.state.borrow().readiness();
    match readiness {
        Ok(()) => (StatusCode::OK, "ready\n".to_owned()),
        Err(reason) => (StatusCode::SERVICE_UNAVAILABLE, format!("{reason}\n")),
    }
}
