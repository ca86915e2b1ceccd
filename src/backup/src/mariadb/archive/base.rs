//! Takes a base backup: the `mariadb-backup` stream of one node, committed once the primary confirms its position.

use std::io;
use std::time::Duration;

use bytes::Bytes;
use futures_util::TryFutureExt as _;
use quorate_mariadb::archive::{GtidPosition, Reply, Request};
use quorate_model::mariadb::{Endpoint, GtidSet, ServerVersion};
use quorate_model::{NodeId, UnixMillis};
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;
use tokio::time::sleep;
use tokio_util::io::StreamReader;

use super::connection::{Connection, DATA_TIMEOUT, Dialer, Topology};
use super::store::Store;
use crate::repository::{Kind, Manifest};
use crate::{Error, Progress, Result};

/// The name of the `mbstream` file in a base backup's manifest.
pub const BASE_FILE: &str = "base.mbstream";

const ATTEMPTS: usize = 5;
const RETRY_PAUSE: Duration = Duration::from_secs(2);
/// With [`CONFIRM_PAUSE`], long enough for a failover.
const CONFIRM_ATTEMPTS: usize = 240;
const CONFIRM_PAUSE: Duration = Duration::from_millis(250);
/// Pieces between the connection and the compressor.
const QUEUE_PIECES: usize = 4;

/// The MariaDB part of a manifest.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Details {
    pub(super) position: GtidPosition,
    pub(super) version: Option<ServerVersion>,
}

enum Failure {
    /// Another attempt may succeed.
    Node(Error),
    Repository(Error),
}

/// Takes and commits a base backup. If a node fails, it starts again on another.
pub(super) async fn take(store: &Store, dialer: &Dialer, job: Option<String>, progress: &Progress) -> Result<Manifest> {
    let (mut tried, mut errors) = (Vec::new(), Vec::new());
    for _ in 0..ATTEMPTS {
        if let Some(source) = choose(dialer.topology(), &tried) {
            progress.step(format!(
                "copying MariaDB cluster {} from {}",
                store.cluster, source.node
            ));
            let mut manifest = store.lineage.draft(Kind::Mariadb, &store.cluster);
            manifest.job.clone_from(&job);
            manifest.source = Some(source.node.to_string());
            let Err(failure) = Box::pin(copy(store, dialer, &source, &mut manifest, progress)).await else {
                Box::pin(store.lineage.commit(&manifest)).await?;
                return Ok(manifest);
            };
            Box::pin(store.lineage.discard(&manifest)).await;
            match failure {
                Failure::Repository(error) => return Err(error),
                Failure::Node(error) => {
                    tracing::warn!(node = %source.node, %error, "base backup attempt failed");
                    errors.push(error.to_string());
                }
            }
            tried.push(source.node);
        } else {
            errors.push("no node is healthy".to_owned());
        }
        sleep(RETRY_PAUSE).await;
    }
    errors.sort();
    errors.dedup();
    Err(Error::failed(format!(
        "cannot back up MariaDB cluster `{}` in {ATTEMPTS} attempts: {}. See `quorate doctor`",
        store.cluster,
        errors.join("; ")
    )))
}

/// The node with the fewest failed attempts. The primary comes last.
fn choose(topology: Topology, tried: &[NodeId]) -> Option<Endpoint> {
    let nodes = topology.replicas.into_iter().chain(topology.primary);
    nodes.min_by_key(|endpoint| tried.iter().filter(|node| **node == endpoint.node).count())
}

async fn copy(
    store: &Store,
    dialer: &Dialer,
    source: &Endpoint,
    manifest: &mut Manifest,
    progress: &Progress,
) -> Result<(), Failure> {
    let mut connection = dialer.connect(source).await.map_err(Failure::Node)?;
    let reply = connection.request(&Request::Base).await.map_err(Failure::Node)?;
    let Reply::Started { bytes, version } = reply else {
        return Err(Failure::Node(connection.unexpected(&reply)));
    };
    progress.total(bytes);
    let (pieces, mut queued) = mpsc::channel::<io::Result<Bytes>>(QUEUE_PIECES);
    let reader = StreamReader::new(futures_util::stream::poll_fn(move |context| queued.poll_recv(context)));
    let stored = Box::pin(store.lineage.put(manifest, BASE_FILE, reader, progress));
    let (finished, _file) = tokio::try_join!(
        receive(connection, pieces).map_err(Failure::Node),
        stored.map_err(Failure::Repository)
    )?;
    let (state, time) = finished
        .ok_or_else(|| Failure::Repository(Error::failed("the repository did not take the whole base backup")))?;
    let position = GtidPosition::from(state);
    let empty = || {
        Failure::Node(Error::failed(format!(
            "MariaDB node {} has not replicated anything yet",
            source.node
        )))
    };
    manifest.gtid = Some(position.default_domain_gtid().ok_or_else(empty)?);
    manifest.time = time;
    manifest.server_version = version.map(|version| version.to_string());
    confirm(dialer, &position).await.map_err(Failure::Node)?;
    manifest
        .set_details(&Details { position, version })
        .map_err(Failure::Repository)
}

/// Forwards the stream, and returns its binlog state and time. `None` if the repository stopped reading.
async fn receive(
    mut connection: Connection,
    pieces: mpsc::Sender<io::Result<Bytes>>,
) -> Result<Option<(GtidSet, UnixMillis)>> {
    loop {
        match connection.reply(DATA_TIMEOUT).await? {
            Reply::Data { bytes } => {
                let piece = connection.piece(bytes).await?;
                if pieces.send(Ok(piece)).await.is_err() {
                    return Ok(None);
                }
            }
            // The node's own clock may be wrong.
            Reply::Finished { state, .. } => return Ok(Some((state, crate::now()))),
            other => return Err(connection.unexpected(&other)),
        }
    }
}

/// Waits until the position is acknowledged history. Any node can hold transactions that a failover will discard.
async fn confirm(dialer: &Dialer, position: &GtidPosition) -> Result<()> {
    let request = Request::Confirm(position.clone());
    let mut problem = String::new();
    for _ in 0..CONFIRM_ATTEMPTS {
        let asked = async { dialer.primary().await?.request(&request).await };
        problem = match dialer.during(dialer.topology().epoch, Box::pin(asked)).await {
            Ok(Reply::Current) => return Ok(()),
            Ok(Reply::Behind) => "no replica has acknowledged it".to_owned(),
            Ok(_) => {
                problem = "it is not in the primary's binlog".to_owned();
                break;
            }
            Err(error) => error.to_string(),
        };
        sleep(CONFIRM_PAUSE).await;
    }
    Err(Error::failed(format!(
        "cannot confirm the backup's position {}: {problem}",
        GtidSet::from(position.clone())
    )))
}
