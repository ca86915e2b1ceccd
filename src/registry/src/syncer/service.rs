//! Starts the syncer's loops and serves the pod's probes.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use axum::routing::get;
use axum::{Router, extract};
use futures_util::future::LocalBoxFuture;
use http::StatusCode;
use tokio::net::TcpListener;
use tokio::sync::{Mutex, watch};
use tokio_util::sync::CancellationToken;
use tracing::info;

use super::context::Context;
use super::repository::Repository;
use super::state::State;
use super::{Config, downloader, loader, observer, reporter};
use crate::manifest::check_name;
use crate::triton::Triton;
use crate::{Error, ErrorCode, Result};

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
        let context = open(config)?;
        let listener = TcpListener::bind(listen).await.map_err(cannot_listen)?;
        let probes = Router::new()
            .route("/healthz", get(|| async { "ok\n" }))
            .route("/readyz", get(readiness))
            .with_state(context.state.subscribe());
        info!(pool = %context.config.pool, pod = %context.pod, %listen, "syncer started");
        let loops = Box::pin(async {
            // Without this first poll, a restarted syncer would report a healthy Triton as down.
            let _logged_by_the_observer = observer::poll(&context).await;
            tokio::join!(
                observer::run(&context),
                Box::pin(reporter::run(&context)),
                Box::pin(downloader::run(&context)),
                Box::pin(loader::run(&context)),
            );
        });
        tokio::select! {
            result = axum::serve(listener, probes).into_future() => result.map_err(cannot_listen)?,
            () = loops => {}
            () = stop.cancelled() => {}
        }
        Ok(())
    })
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
    })
}

async fn readiness(extract::State(state): extract::State<watch::Receiver<State>>) -> (StatusCode, String) {
    let readiness = state.borrow().readiness();
    match readiness {
        Ok(()) => (StatusCode::OK, "ready\n".to_owned()),
        Err(reason) => (StatusCode::SERVICE_UNAVAILABLE, format!("{reason}\n")),
    }
}
