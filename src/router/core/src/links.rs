//! Links to all supervisors, which deliver route tables and carry the router's reports.
//!
//! All links are treated equally. The router does not know the leader; the table that was issued last applies.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use quorate_api::ProcessInfo;
use quorate_api::backoff::Backoff;
use quorate_api::chain;
use quorate_api::clients::{self, FAULT_INTERVAL, QUIET_INTERVAL};
use quorate_api::clock::Clock;
use quorate_api::dials::DialFailures;
use quorate_api::inference::Report;
use quorate_api::link::{self, FromSupervisor, Hello, LinkError, Peer, ToSupervisor, Welcome};
use quorate_api::rest::InferencePod;
use quorate_api::restart::{Reports, Restart};
use quorate_api::s3::{self, ListingFault};
use quorate_api::tls::{Role, Tls, TlsError, server_name};
use quorate_dns::Freshness;
use quorate_model::mariadb::{RouteTable, RouterReport};
use quorate_model::redis::PublishedMaps;
use quorate_model::{ClusterId, RouterId, SupervisorId};
use thiserror::Error;
use tokio::io::{ReadHalf, WriteHalf};
use tokio::net::TcpStream;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, MissedTickBehavior, interval, timeout};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::Config;
use crate::config::LiveConfig;
use crate::metrics::Metrics;
use crate::outcomes::Outcomes;
use crate::socket;

/// Timeout for connecting and the handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(2);
/// How long sent data may stay unacknowledged before the link counts as dead. Several reports are sent in that time.
const LINK_TIMEOUT: Duration = Duration::from_secs(3);

/// How often the configured supervisors are compared with those that are linked.
const CONFIG_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The links to all supervisors that are configured at the moment.
#[derive(Debug)]
pub struct Links {
    /// Names the supervisors.
    pub config: LiveConfig,
    /// Receives their route tables.
    pub tables: mpsc::Sender<RouteTable>,
    /// Receives their maps of Redis nodes.
    pub redis_maps: watch::Sender<PublishedMaps>,
    /// Receives the hosts in maintenance mode that have a Triton server.
    pub in_maintenance: watch::Sender<BTreeSet<String>>,
    /// The report to send.
    pub reports: watch::Receiver<Option<RouterReport>>,
    /// The Triton servers to report. Closed if the router serves no inference.
    pub inference: watch::Receiver<Vec<InferencePod>>,
    /// Sent again for as long as an S3 listener cannot answer listings from the filers.
    pub listing_faults: watch::Receiver<Option<ListingFault>>,
    /// What the Redis and S3 clients get.
    pub outcomes: Arc<Outcomes>,
    /// The router's metrics.
    pub metrics: Arc<Metrics>,
    /// Records failed connection attempts.
    pub dial_failures: Arc<DialFailures>,
    /// The router's certificate.
    pub identity: Arc<Tls>,
    /// The build and host to report.
    pub process: ProcessInfo,
    /// Each link holds a receiver while it is up.
    pub connected: watch::Sender<()>,
}

/// One supervisor's link.
struct Link {
    supervisor: SupervisorId,
    address: String,
    hello: Hello,
    tls: TlsConnector,
    tables: mpsc::Sender<RouteTable>,
    redis_maps: watch::Sender<PublishedMaps>,
    in_maintenance: watch::Sender<BTreeSet<String>>,
    sources: Sources,
    restart: Restart,
    metrics: Arc<Metrics>,
    identity: Arc<Tls>,
    connected: watch::Sender<()>,
    /// Signals that the router's certificate was replaced.
    renewed: watch::Receiver<()>,
}

/// What a link reports.
struct Sources {
    reports: watch::Receiver<Option<RouterReport>>,
    router: RouterId,
    inference: watch::Receiver<Vec<InferencePod>>,
    listing_faults: watch::Receiver<Option<ListingFault>>,
    outcomes: Arc<Outcomes>,
    dial_failures: Arc<DialFailures>,
}

/// Why a link ended or could not be established.
#[derive(Debug, Error)]
enum LinkFailure {
    #[error("cannot connect")]
    Connect(#[source] io::Error),
    #[error("no answer within {HANDSHAKE_TIMEOUT:?}")]
    Timeout,
    #[error("certificate verification failed")]
    Name(#[source] TlsError),
    #[error("refused: {0}")]
    Refused(String),
    #[error("the link ended")]
    Link(#[source] LinkError),
    #[error("the supervisor sent a frame that is not for routers; is the address another role's?")]
    UnexpectedFrame,
    #[error("the supervisor sent a table of cluster `{0}`")]
    ForeignTable(ClusterId),
    #[error("the router stops")]
    Stopping,
}

impl Links {
    /// Maintains one link to each configured supervisor until `stop`.
    pub async fn run(self, stop: CancellationToken) {
        let tasks = TaskTracker::new();
        let mut linked: BTreeMap<SupervisorId, (String, CancellationToken)> = BTreeMap::new();
        while !stop.is_cancelled() {
            let config = self.config.load_full();
            linked.retain(|supervisor, (address, end)| {
                let stays = config.supervisors.get(supervisor) == Some(address);
                if !stays {
                    end.cancel();
                }
                stays
            });
            for (supervisor, address) in &config.supervisors {
                linked.entry(supervisor.clone()).or_insert_with(|| {
                    let end = stop.child_token();
                    let link = self.link(supervisor, address, &config);
                    tasks.spawn(link.run(end.clone()));
                    (address.clone(), end)
                });
            }
            tokio::select! {
                () = stop.cancelled() => {}
                () = tokio::time::sleep(CONFIG_POLL_INTERVAL) => {}
            }
        }
        tasks.close();
        tasks.wait().await;
    }

    fn link(&self, supervisor: &SupervisorId, address: &str, config: &Config) -> Link {
        Link {
            supervisor: supervisor.clone(),
            address: address.to_owned(),
            hello: self.process.hello(
                config.cluster.clone(),
                Peer::Router {
                    router: config.router.clone(),
                },
            ),
            tls: self.identity.link_client().into(),
            tables: self.tables.clone(),
            redis_maps: self.redis_maps.clone(),
            in_maintenance: self.in_maintenance.clone(),
            sources: Sources {
                reports: self.reports.clone(),
                router: config.router.clone(),
                inference: self.inference.clone(),
                listing_faults: self.listing_faults.clone(),
                outcomes: self.outcomes.clone(),
                dial_failures: self.dial_failures.clone(),
            },
            restart: self.process.restart.clone(),
            metrics: self.metrics.clone(),
            identity: self.identity.clone(),
            connected: self.connected.clone(),
            renewed: self.identity.changes(),
        }
    }
}

impl Link {
    /// Keeps the link up until `stop`.
    async fn run(mut self, stop: CancellationToken) {
        let mut backoff = Backoff::new();
        let mut last = String::new();
        loop {
            let mut connected_at = None;
            let ended = tokio::select! {
                () = stop.cancelled() => return,
                ended = self.session(&mut connected_at) => ended,
            };
            let mut why = chain(&ended);
            let uptime = connected_at.map(|connected_at: Instant| connected_at.elapsed());
            match uptime {
                Some(uptime) if Backoff::is_short(uptime) => {
                    why.push_str("; it closed immediately: does another router run under this id?");
                }
                Some(_) => last.clear(),
                None => {}
            }
            if why != last {
                tracing::warn!(supervisor = %self.supervisor, address = self.address, why, "link to supervisor is down");
                last = why;
            }
            tokio::select! {
                () = stop.cancelled() => return,
                () = tokio::time::sleep(backoff.after(uptime)) => {}
            }
        }
    }

    /// Connects and runs the link until it fails. Sets `connected_at` to the time at which it was established.
    async fn session(&mut self, connected_at: &mut Option<Instant>) -> LinkFailure {
        let mut stream = match self.handshake_with_timeout().await {
            Ok(stream) => stream,
            Err(failure) => return failure,
        };
        *connected_at = Some(Instant::now());
        tracing::info!(supervisor = %self.supervisor, address = self.address, "link to supervisor is up");
        let _connected = self.connected.subscribe();
        self.metrics.links.increment(1.0);
        let ended = loop {
            let revoked = self.identity.server_revoked(&stream);
            let (reader, writer) = tokio::io::split(&mut stream);
            tokio::select! {
                ended = receive(reader, &self.hello.cluster, &self.tables, &self.redis_maps, &self.in_maintenance, &self.identity) => break ended,
                ended = send(writer, &mut self.sources, self.restart.reports()) => break ended,
                error = revoked => break LinkFailure::Connect(error),
                Ok(()) = self.renewed.changed() => {}
            }
            // Reconnect so that the supervisor sees the new certificate. The old connection stays open until the new
            // one is up.
            stream = match self.handshake_with_timeout().await {
                Ok(stream) => stream,
                Err(failure) => break failure,
            };
        };
        self.metrics.links.decrement(1.0);
        ended
    }

    async fn handshake_with_timeout(&self) -> Result<TlsStream<TcpStream>, LinkFailure> {
        timeout(HANDSHAKE_TIMEOUT, self.handshake())
            .await
            .unwrap_or(Err(LinkFailure::Timeout))
    }

    async fn handshake(&self) -> Result<TlsStream<TcpStream>, LinkFailure> {
        let name = server_name(Role::Supervisor, Some(self.supervisor.as_str())).map_err(LinkFailure::Name)?;
        let stream = quorate_dns::connect(&self.address, Freshness::LastGood)
            .await
            .map_err(LinkFailure::Connect)?;
        socket::tune_link(&stream, LINK_TIMEOUT).map_err(LinkFailure::Connect)?;
        let mut stream = self.tls.connect(name, stream).await.map_err(LinkFailure::Connect)?;
        link::send(&mut stream, &self.hello).await.map_err(LinkFailure::Link)?;
        match link::receive(&mut stream).await.map_err(LinkFailure::Link)? {
            Welcome::Accepted { .. } => Ok(stream),
            Welcome::Refused { why, .. } => Err(LinkFailure::Refused(why)),
        }
    }
}

async fn receive(
    mut from: ReadHalf<&mut TlsStream<TcpStream>>,
    cluster: &ClusterId,
    tables: &mpsc::Sender<RouteTable>,
    redis_maps: &watch::Sender<PublishedMaps>,
    in_maintenance: &watch::Sender<BTreeSet<String>>,
    identity: &Tls,
) -> LinkFailure {
    in_maintenance.send_replace(BTreeSet::new());
    loop {
        match link::receive_known(&mut from).await {
            Ok(FromSupervisor::Routes(table)) if table.cluster == *cluster => {
                if tables.send(table).await.is_err() {
                    return LinkFailure::Stopping;
                }
            }
            Ok(FromSupervisor::Routes(table)) => return LinkFailure::ForeignTable(table.cluster),
            Ok(FromSupervisor::Redis(mut maps)) => {
                // Every supervisor sends the maps, and one may be behind, so only newer generations are accepted.
                redis_maps.send_if_modified(|known| {
                    maps.retain(|name, map| known.get(name).is_none_or(|known| known.generation < map.generation));
                    let has_changed = !maps.is_empty();
                    known.extend(maps);
                    has_changed
                });
            }
            Ok(FromSupervisor::Maintenance(hosts)) => drop(in_maintenance.send_replace(hosts)),
            Ok(FromSupervisor::Certificate(pem)) => identity.install_renewal(&pem),
            Ok(
                FromSupervisor::Order(_)
                | FromSupervisor::Lease(_)
                | FromSupervisor::ProxyAddresses(_)
                | FromSupervisor::RedisOrder(_)
                | FromSupervisor::BackupOrder(_)
                | FromSupervisor::Time(_)
                | FromSupervisor::SeaweedfsOrder(_),
            ) => {
                return LinkFailure::UnexpectedFrame;
            }
            Err(error) => return LinkFailure::Link(error),
        }
    }
}

/// Sends the latest report whenever it is replaced. The router repeats it, so it also serves as the heartbeat.
async fn send(
    mut to: WriteHalf<&mut TlsStream<TcpStream>>,
    sources: &mut Sources,
    mut restart: Reports,
) -> LinkFailure {
    let Sources {
        reports,
        router,
        inference,
        listing_faults,
        outcomes,
        dial_failures,
    } = sources;
    reports.mark_changed();
    let mut outcome_checks = interval(FAULT_INTERVAL);
    outcome_checks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut quiet_until = Instant::now();
    loop {
        let frame = tokio::select! {
            biased;
            changed = reports.changed() => {
                if changed.is_err() {
                    return LinkFailure::Stopping;
                }
                let Some(report) = reports.borrow_and_update().clone() else { continue };
                ToSupervisor::Router(RouterReport { unreachable: dial_failures.unreachable(Clock.now()), ..report })
            }
            Ok(()) = inference.changed() => {
                ToSupervisor::Inference(Report { router: router.clone(), pods: inference.borrow_and_update().clone() })
            }
            Ok(()) = listing_faults.changed() => {
                let Some(listing_fault) = *listing_faults.borrow_and_update() else { continue };
                ToSupervisor::S3(s3::Report { router: router.clone(), listing_fault })
            }
            frame = restart.next() => frame,
            _ = outcome_checks.tick() => {
                let (clusters, now) = (outcomes.reports(Clock.now()), Instant::now());
                let has_fault = clusters.iter().any(clients::ClusterReport::has_fault);
                if clusters.is_empty() || (!has_fault && now < quiet_until) {
                    continue;
                }
                quiet_until = if has_fault { now } else { now + QUIET_INTERVAL };
                ToSupervisor::Clients(clients::Report { router: router.clone(), clusters })
            }
        };
        if let Err(error) = link::send(&mut to, &frame).await {
            return LinkFailure::Link(error);
        }
    }
}
