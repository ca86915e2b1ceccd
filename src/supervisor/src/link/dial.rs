//! Outgoing links to the other supervisors. They carry this supervisor's declarations, its views (which agents it
//! reaches, and its own health), its votes (the Redis and SeaweedFS repairs that it confirms) and its records of
//! availability.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use quorate_api::ProcessInfo;
use quorate_api::backoff::Backoff;
use quorate_api::link::{LinkError, Peer, RefusalCode, ToSupervisor, Welcome, receive, send};
use quorate_api::tls::{Role, Tls, TlsError, server_name};
use quorate_dns::Freshness;
use quorate_model::mariadb::VoterView;
use quorate_model::{ClusterId, SupervisorId};
use rustix::net::sockopt::set_tcp_user_timeout;
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};
use tokio_rustls::TlsConnector;
use tokio_util::sync::CancellationToken;
use tracing::{debug, warn};

use crate::engines::Engines;
use crate::mariadb::core::Views;

/// Timeout for the connection, the TLS handshake and the greeting.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// Declarations are repeated, because a busy receiver may drop them.
const DECLARE_EVERY: Duration = Duration::from_secs(2);
/// Timeout for sending one frame.
const SEND_TIMEOUT: Duration = Duration::from_secs(2);

/// A link whose data is unacknowledged for this long is reconnected. After a partition, TCP's backoff would delay it by
/// as long again, and then deliver stale views.
const STALLED_MS: u32 = 2_000;

/// The state needed to connect to another supervisor.
#[derive(Debug, Clone)]
pub(crate) struct Dialler {
    /// This supervisor.
    pub(crate) me: SupervisorId,
    /// This supervisor's build and host.
    pub(crate) process: ProcessInfo,
    /// The cluster id for the greeting. The link carries all clusters.
    pub(crate) cluster: ClusterId,
    /// Certificates.
    pub(crate) tls: Arc<Tls>,
    /// The newest view of each cluster.
    pub(crate) views: watch::Receiver<Views>,
    /// Declarations and votes of the Redis and SeaweedFS clusters.
    pub(crate) engines: Arc<Engines>,
}

/// Why a link to another supervisor failed.
#[derive(Debug, thiserror::Error)]
enum DialError {
    #[error("cannot connect: {0}")]
    Connect(io::Error),
    #[error("TLS failed: {0}")]
    Handshake(io::Error),
    #[error("{0}")]
    Name(#[from] TlsError),
    #[error("{0}")]
    Link(#[from] LinkError),
    #[error("it refuses ({code:?}): {why}")]
    Refused { code: RefusalCode, why: String },
    #[error("it does not answer in time")]
    Timeout,
    #[error("stopping")]
    Stopping,
}

/// Keeps a link to one supervisor until `stop`.
pub(crate) async fn dial(dialler: Dialler, id: String, addr: String, stop: CancellationToken) {
    let mut backoff = Backoff::new();
    let mut last_error = String::new();
    loop {
        let mut connected_at = None;
        let error = tokio::select! {
            () = stop.cancelled() => return,
            error = run_link(&dialler, &id, &addr, &mut connected_at) => error,
        };
        let error = match error {
            Ok(never) => never,
            Err(DialError::Stopping) => return,
            Err(error) => error.to_string(),
        };
        // Warn once for each cause, because a supervisor may be down for days.
        if error == last_error {
            debug!(supervisor = id, addr, error, "no link to a supervisor");
        } else {
            warn!(supervisor = id, addr, error, "no link to a supervisor; retrying");
            last_error = error;
        }
        tokio::select! {
            () = stop.cancelled() => return,
            () = sleep(backoff.after(connected_at.map(|connected_at: Instant| connected_at.elapsed()))) => {}
        }
    }
}

async fn run_link(dialler: &Dialler, id: &str, addr: &str, connected_at: &mut Option<Instant>) -> Result<!, DialError> {
    let mut renewed = dialler.tls.changes();
    let mut stream = connect_in_time(dialler, id, addr).await?;
    *connected_at = Some(Instant::now());
    let (mut views, mut restart) = (dialler.views.clone(), dialler.process.restart.reports());
    let (mut repairs, mut fences) = (
        dialler.engines.redis_votes.subscribe(),
        dialler.engines.seaweedfs_votes.subscribe(),
    );
    let (mut declare_at, mut records_cursor) = (Instant::now(), u64::MAX);
    let (mut sent_views, mut sent_repairs, mut sent_fences) = (BTreeMap::new(), BTreeMap::new(), BTreeMap::new());
    loop {
        let mut declarations = Vec::new();
        tokio::select! {
            frame = restart.next() => declarations.push(frame),
            changed = views.changed() => changed.map_err(|_| DialError::Stopping)?,
            changed = repairs.changed() => changed.map_err(|_| DialError::Stopping)?,
            changed = fences.changed() => changed.map_err(|_| DialError::Stopping)?,
            // Reconnect to present the renewed certificate. The old link stays open until the new one is established.
            Ok(()) = renewed.changed() => {
                stream = connect_in_time(dialler, id, addr).await?;
                restart = dialler.process.restart.reports();
                continue;
            }
        }
        if Instant::now() >= declare_at {
            declare_at = Instant::now() + DECLARE_EVERY;
            declarations.push(ToSupervisor::Declarations(dialler.engines.declarations.clone()));
            let records = &dialler.engines.records;
            declarations.push(ToSupervisor::Records(
                records.next_part(dialler.me.clone(), &mut records_cursor),
            ));
        }
        let frames = [
            declarations,
            unsent(&mut views, &mut sent_views, view_frame),
            unsent(&mut repairs, &mut sent_repairs, ToSupervisor::Redis),
            unsent(&mut fences, &mut sent_fences, ToSupervisor::Seaweedfs),
        ];
        for frame in frames.into_iter().flatten() {
            timeout(SEND_TIMEOUT, send(&mut stream, &frame))
                .await
                .map_err(|_| DialError::Timeout)??;
        }
    }
}

/// A view without a cluster id has only this supervisor's own health, and is sent as `Tier`.
fn view_frame(view: VoterView) -> ToSupervisor {
    if view.cluster.as_str().is_empty() {
        ToSupervisor::Tier(view)
    } else {
        ToSupervisor::Voter(view)
    }
}

/// Frames for the entries whose sequence number has not been sent yet. A failed send ends the link, and the next one
/// sends everything.
fn unsent<K: Clone + Ord, T: Clone>(
    all: &mut watch::Receiver<BTreeMap<K, (u64, T)>>,
    sent: &mut BTreeMap<K, u64>,
    frame: fn(T) -> ToSupervisor,
) -> Vec<ToSupervisor> {
    let mut frames = Vec::new();
    for (key, (number, value)) in all.borrow_and_update().iter() {
        if sent.get(key) != Some(number) {
            sent.insert(key.clone(), *number);
            frames.push(frame(value.clone()));
        }
    }
    frames
}

async fn connect_in_time(
    dialler: &Dialler,
    id: &str,
    addr: &str,
) -> Result<tokio_rustls::client::TlsStream<TcpStream>, DialError> {
    timeout(CONNECT_TIMEOUT, connect(dialler, id, addr))
        .await
        .map_err(|_| DialError::Timeout)?
}

async fn connect(
    dialler: &Dialler,
    id: &str,
    addr: &str,
) -> Result<tokio_rustls::client::TlsStream<TcpStream>, DialError> {
    let name = server_name(Role::Supervisor, Some(id))?;
    let stream = quorate_dns::connect(addr, Freshness::LastGood)
        .await
        .map_err(DialError::Connect)?;
    stream.set_nodelay(true).map_err(DialError::Connect)?;
    set_tcp_user_timeout(&stream, STALLED_MS).map_err(|error| DialError::Connect(error.into()))?;
    let connector = TlsConnector::from(dialler.tls.link_client());
    let mut stream = connector.connect(name, stream).await.map_err(DialError::Handshake)?;
    let peer = Peer::Supervisor {
        supervisor: dialler.me.clone(),
    };
    send(&mut stream, &dialler.process.hello(dialler.cluster.clone(), peer)).await?;
    match receive(&mut stream).await? {
        Welcome::Accepted { .. } => Ok(stream),
        Welcome::Refused { code, why } => Err(DialError::Refused { code, why }),
    }
}
