//! `quorate model serve`: the REST API, the page, probes and metrics on one port.

mod deployments;
mod listener;
mod page;
mod request;
mod routes;
mod status;
mod telemetry;
mod tokens;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use tokio::net::TcpListener;
use tokio::sync::{Semaphore, watch};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::bucket::Bucket;
use crate::catalog::Catalog;
use crate::store::Store;
use crate::wire::REQUEST_TIMEOUT;
use crate::{Config, Error, ErrorCode, Result};
use telemetry::Telemetry;
use tokens::Keyring;

/// Requests that hold a chunk or a manifest in memory. Others wait.
const TRANSFERS_MAX: usize = 8;
const TOKEN_RELOAD: Duration = Duration::from_secs(2);
const MIGRATION_RETRY: Duration = Duration::from_secs(1);

/// What the request handlers share.
struct Registry {
    catalog: Catalog,
    keyring: watch::Sender<Keyring>,
    transfers: Arc<Semaphore>,
    telemetry: Telemetry,
    status_url: Option<String>,
    /// Set once the tables exist. A later outage affects all replicas alike, so it is reported in responses instead.
    ready: AtomicBool,
}

/// Checks the tokens and the certificate that a configuration names.
///
/// # Errors
/// For the first unusable file.
pub fn check_credentials(config: &Config) -> Result<()> {
    config.tls.as_ref().map(listener::acceptor).transpose()?;
    Keyring::load(config).errors.into_iter().next().map_or(Ok(()), Err)
}

/// Serves until `shutdown`. MariaDB and S3 may become available later.
///
/// # Errors
/// If a file of the configuration is unusable, the address is taken, or a later release has upgraded the database.
pub fn run(config: Config, shutdown: CancellationToken) -> LocalBoxFuture<'static, Result<()>> {
    Box::pin(async move {
        check_credentials(&config)?;
        let tls = config.tls.as_ref().map(listener::acceptor).transpose()?;
        let registry = Arc::new(Registry {
            catalog: Catalog {
                store: Store::new(&config.mariadb)?,
                bucket: Bucket::new(&config.s3)?,
            },
            keyring: watch::Sender::new(Keyring::load(&config)),
            transfers: Arc::new(Semaphore::new(TRANSFERS_MAX)),
            telemetry: Telemetry::new(),
            status_url: config.status_url.clone(),
            ready: AtomicBool::new(false),
        });
        let socket = TcpListener::bind(config.listen).await.map_err(|error| {
            Error::new(
                ErrorCode::Io,
                format!("listen: cannot bind {}: {error}", config.listen),
                "choose a free address",
            )
        })?;
        tracing::info!(address = %config.listen, "the model registry is listening");
        tokio::select! {
            () = listener::serve(socket, tls, routes::router(&registry), shutdown) => Ok(()),
            Err(error) = migrate(&registry) => Err(error),
            never = reload_tokens(&registry, &config) => never,
        }
    })
}

async fn migrate(registry: &Registry) -> Result<()> {
    loop {
        match timeout(REQUEST_TIMEOUT, registry.catalog.store.migrate()).await {
            Ok(Ok(())) => break,
            Ok(Err(error)) if !error.is_transient() => return Err(error),
            Ok(Err(error)) => registry.telemetry.failure(&error),
            Err(_) => tracing::warn!("MariaDB does not respond; retrying"),
        }
        sleep(MIGRATION_RETRY).await;
    }
    registry.ready.store(true, Ordering::Relaxed);
    tracing::info!("the model registry is ready");
    Ok(())
}

async fn reload_tokens(registry: &Registry, config: &Config) -> ! {
    loop {
        sleep(TOKEN_RELOAD).await;
        let keyring = Keyring::load(config);
        if keyring.errors != registry.keyring.borrow().errors {
            for error in &keyring.errors {
                tracing::warn!(%error, "a token is no longer accepted");
            }
        }
        registry.keyring.send_replace(keyring);
    }
}
