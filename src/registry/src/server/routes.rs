//! The routes, with the role that each requires.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use axum::body::Body;
use axum::extract::{Path, Query, State};
use axum::routing::{get, post, put};
use axum::{Extension, Json, Router, middleware};
use bytes::Bytes;
use http::{StatusCode, Uri};
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::timeout;

use super::request::{self, API_HINT};
use super::tokens::Caller;
use super::{Registry, deployments, page, status};
use crate::config::Role;
use crate::error::valid_name;
use crate::manifest::{CHUNK_BYTES, Manifest, is_digest};
use crate::rollout::Orders;
use crate::store::events::Origin;
use crate::store::versions;
use crate::wire::{Accepted, CHUNK_BATCH, Change, Committed, Filter, NewVersion, Prune, Pruned, Status, VersionView};
use crate::{Error, ErrorCode, Result, catalog};

/// The limit of every body but a chunk or a manifest.
const DOCUMENT_BYTES_MAX: usize = 256 << 10;
/// Shorter than Prometheus's scrape timeout.
const METRICS_TIMEOUT: Duration = Duration::from_secs(3);

type Shared = State<Arc<Registry>>;

/// A response body that counts as a transfer until it is sent.
struct Download {
    bytes: Vec<u8>,
    _permit: OwnedSemaphorePermit,
}

impl AsRef<[u8]> for Download {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

pub(super) fn router(registry: &Arc<Registry>) -> Router {
    Router::new()
        .route("/v1/status", get(get_status))
        .route("/v1/versions", get(list_versions))
        .route("/v1/models/{model}/versions", post(commit))
        .route("/v1/models/{model}/versions/{version}", get(get_manifest))
        .route("/v1/chunks/missing", post(missing_chunks))
        .route("/v1/chunks/{digest}", get(get_chunk).put(put_chunk))
        .route("/v1/pools/{pool}/models/{model}", post(change))
        .route("/v1/pools/{pool}/pods/{pod}", put(report))
        .route("/v1/prune", post(prune))
        .route_layer(middleware::from_fn_with_state(Arc::clone(registry), request::handle))
        .route("/healthz", get(|| async { "ok\n" }))
        .route("/readyz", get(readiness))
        .route("/metrics", get(get_metrics))
        .fallback(not_found)
        .with_state(Arc::clone(registry))
        .merge(page::router())
}

async fn get_status(registry: Shared, Query(filter): Query<Filter>) -> Result<Json<Status>> {
    let status = status::read(&registry.catalog.store, &filter).await?;
    Ok(Json(Status {
        status_url: registry.status_url.clone(),
        ..status
    }))
}

async fn list_versions(registry: Shared, Query(filter): Query<Filter>) -> Result<Json<Vec<VersionView>>> {
    status::versions(&registry.catalog.store, &filter).await.map(Json)
}

async fn commit(
    registry: Shared,
    caller: Extension<Caller>,
    Path(model): Path<String>,
    body: Body,
) -> Result<Json<Committed>> {
    caller.require(Role::Operator)?;
    let _permit = transfer(&registry).await?;
    let new: NewVersion = request::json(body, CHUNK_BYTES).await?;
    Box::pin(catalog::commit(&registry.catalog, &model, &caller.name, &new))
        .await
        .map(Json)
}

async fn get_manifest(registry: Shared, Path((model, version)): Path<(String, u64)>) -> Result<Json<Manifest>> {
    let mut conn = registry.catalog.store.connection().await?;
    versions::manifest(&mut conn, valid_name("model", &model)?, version)
        .await
        .map(Json)
}

async fn missing_chunks(registry: Shared, caller: Extension<Caller>, body: Body) -> Result<Json<Vec<String>>> {
    caller.require(Role::Operator)?;
    let digests: Vec<String> = request::json(body, DOCUMENT_BYTES_MAX).await?;
    if digests.len() > CHUNK_BATCH {
        return Err(Error::invalid(
            format!("the request has {} digests; the limit is {CHUNK_BATCH}", digests.len()),
            "split the request",
        ));
    }
    digests.iter().try_for_each(|digest| check_digest(digest))?;
    catalog::chunks::missing(&registry.catalog, digests).await.map(Json)
}

async fn put_chunk(
    registry: Shared,
    caller: Extension<Caller>,
    Path(digest): Path<String>,
    body: Body,
) -> Result<StatusCode> {
    caller.require(Role::Operator)?;
    check_digest(&digest)?;
    let _permit = transfer(&registry).await?;
    let bytes = request::read(body, CHUNK_BYTES).await?;
    catalog::chunks::put(&registry.catalog, &digest, bytes.into()).await?;
    Ok(StatusCode::NO_CONTENT)
}

async fn get_chunk(registry: Shared, caller: Extension<Caller>, Path(digest): Path<String>) -> Result<Bytes> {
    caller.require(Role::Syncer)?;
    check_digest(&digest)?;
    let permit = transfer(&registry).await?;
    let bytes = catalog::chunks::get(&registry.catalog, &digest).await?;
    Ok(Bytes::from_owner(Download { bytes, _permit: permit }))
}

async fn change(
    registry: Shared,
    caller: Extension<Caller>,
    Path((pool, model)): Path<(String, String)>,
    body: Body,
) -> Result<Json<Accepted>> {
    caller.require(Role::Operator)?;
    let change: Change = request::json(body, DOCUMENT_BYTES_MAX).await?;
    let origin = Origin {
        pool: valid_name("pool", &pool)?,
        author: &caller.name,
        request_id: change
            .request_id
            .as_deref()
            .map(|id| valid_name("request", id))
            .transpose()?,
    };
    deployments::change(&registry, origin, valid_name("model", &model)?, change.action)
        .await
        .map(Json)
}

async fn report(
    registry: Shared,
    caller: Extension<Caller>,
    Path((pool, pod)): Path<(String, String)>,
    body: Body,
) -> Result<Json<Orders>> {
    caller.require(Role::Syncer)?;
    let report = request::json(body, DOCUMENT_BYTES_MAX).await?;
    let origin = Origin {
        pool: valid_name("pool", &pool)?,
        author: &caller.name,
        request_id: None,
    };
    deployments::report(&registry, origin, valid_name("pod", &pod)?, report)
        .await
        .map(Json)
}

async fn prune(registry: Shared, caller: Extension<Caller>, body: Body) -> Result<Json<Pruned>> {
    caller.require(Role::Operator)?;
    let prune: Prune = request::json(body, DOCUMENT_BYTES_MAX).await?;
    prune
        .model
        .as_deref()
        .map(|model| valid_name("model", model))
        .transpose()?;
    let pruned = Box::pin(catalog::prune(&registry.catalog, &prune)).await?;
    if !prune.dry_run {
        for it in &pruned.versions {
            tracing::info!(model = %it.model, version = it.version, author = %caller.name, "version pruned");
        }
    }
    Ok(Json(pruned))
}

async fn readiness(registry: Shared) -> (StatusCode, &'static str) {
    if registry.ready.load(Ordering::Relaxed) {
        (StatusCode::OK, "ready\n")
    } else {
        (StatusCode::SERVICE_UNAVAILABLE, "waiting for MariaDB; see the log\n")
    }
}

async fn get_metrics(registry: Shared) -> String {
    let filter = Filter::default();
    let status = timeout(METRICS_TIMEOUT, status::read(&registry.catalog.store, &filter)).await;
    registry.telemetry.render(status.ok().and_then(Result::ok).as_ref())
}

async fn not_found(uri: Uri) -> Error {
    Error::new(
        ErrorCode::NotFound,
        format!("the model registry has no route `{}`", uri.path()),
        API_HINT,
    )
}

async fn transfer(registry: &Registry) -> Result<OwnedSemaphorePermit> {
    let permit = Arc::clone(&registry.transfers).acquire_owned().await;
    permit.map_err(|_| Error::unavailable("the model registry is stopping"))
}

fn check_digest(digest: &str) -> Result<()> {
    if is_digest(digest) {
        return Ok(());
    }
    Err(Error::invalid(
        format!("{digest:?} is not a SHA-256"),
        "use 64 lower-case hexadecimal digits",
    ))
}
