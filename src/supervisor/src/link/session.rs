//! One open link. It passes received frames on, and sends the newest value of each outgoing message.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use bytes::Bytes;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use quorate_api::clock::Clock;
use quorate_api::link::{FromSupervisor, LinkError, ToSupervisor, encode, receive_known};
use quorate_api::tls::{PeerName, Role};
use quorate_model::mariadb::{LeaseGrant, Order};
use quorate_model::redis::PublishedMaps;
use quorate_model::{ClusterId, backup, redis, seaweedfs};
use tokio::io::{AsyncRead, AsyncWrite, split};
use tokio::sync::watch;
use tokio::time::{Instant, interval_at, sleep, timeout};

use super::fanout::Subscribers;
use super::frame_writer::{End, FrameWriter};
use super::{LinkContext, LinkEvent, Outbox};
use crate::mariadb::controllers::Directory;
use crate::mariadb::core::Input;

/// A peer that is silent for this long is considered lost. Agents, routers and supervisors all report far more often.
const SILENCE_MAX: Duration = Duration::from_secs(10);
/// How often an open link's certificate is checked for renewal.
const RENEW_EVERY: Duration = Duration::from_hours(1);
/// How often an agent is sent the other nodes' proxy addresses.
const ADDRESSES_EVERY: Duration = Duration::from_secs(10);
const TIME_EVERY: Duration = Duration::from_secs(1);

/// The sources of a peer's outgoing messages. Only the newest value of each is sent.
#[derive(Debug)]
pub(super) enum Sources {
    /// To an agent.
    Orders {
        /// Its orders.
        orders: watch::Receiver<Option<Order>>,
        /// The primary's leases.
        leases: watch::Receiver<Option<LeaseGrant>>,
        /// The source of the other nodes' addresses.
        directory: Arc<ArcSwap<Directory>>,
    },
    /// To a router, with its connection ID.
    Routes(Arc<Subscribers>, u64, watch::Receiver<PublishedMaps>),
    /// To a router without a MariaDB cluster, which gets only the slot maps of the Redis Clusters.
    Maps(watch::Receiver<PublishedMaps>),
    /// To a Redis agent: the orders of its cluster, by node.
    Redis(watch::Receiver<BTreeMap<String, redis::AgentOrder>>),
    /// The same to a SeaweedFS agent.
    Seaweedfs(watch::Receiver<BTreeMap<String, seaweedfs::AgentOrder>>),
    /// The same to a backup worker.
    Backup(watch::Receiver<BTreeMap<String, backup::Order>>),
    /// Nothing is sent. Other supervisors receive this one's messages on its outgoing links.
    Nothing,
}

/// The queues of a new session; the main event loop (`core`) gets the writing end of an agent's.
pub(super) fn queues(role: Role, id: u64, cluster: &ClusterId, context: &LinkContext) -> (Option<Outbox>, Sources) {
    let engines = &context.rules.engines;
    match role {
        Role::Agent => {
            let (orders, ordered) = watch::channel(None);
            let (leases, leased) = watch::channel(None);
            let sources = Sources::Orders {
                orders: ordered,
                leases: leased,
                directory: context.rules.clusters.clone(),
            };
            (Some(Outbox { orders, leases }), sources)
        }
        Role::Router => {
            let clusters = context.rules.clusters.load();
            let maps = engines.redis_maps.subscribe();
            let sources = match clusters.get(cluster) {
                Some(listed) => Sources::Routes(context.routes.of(cluster, &listed.routes), id, maps),
                None => Sources::Maps(maps),
            };
            (None, sources)
        }
        Role::Redis => {
            let orders = engines.redis.get(cluster.as_str()).map(|handle| handle.orders.clone());
            (None, orders.map_or(Sources::Nothing, Sources::Redis))
        }
        Role::Seaweedfs => {
            let orders = engines
                .seaweedfs
                .get(cluster.as_str())
                .map(|handle| handle.orders.clone());
            (None, orders.map_or(Sources::Nothing, Sources::Seaweedfs))
        }
        Role::Backup => {
            let orders = engines.backup.as_ref().map(|handle| handle.orders.clone());
            (None, orders.map_or(Sources::Nothing, Sources::Backup))
        }
        Role::Supervisor => (None, Sources::Nothing),
    }
}

/// Runs a session until either side closes it or `ended` resolves.
///
/// Each part is polled only when its own waker fires, because there may be ten thousand sessions.
pub(super) async fn run(
    (connection, cluster, peer): (u64, &ClusterId, &PeerName),
    stream: impl AsyncRead + AsyncWrite + Send + 'static,
    sources: Sources,
    renewal: impl Fn() -> Option<String> + Send,
    context: &LinkContext,
    ended: impl Future<Output = End> + Send,
) -> End {
    let (from, to) = split(stream);
    let to = Arc::new(FrameWriter::new(to));
    // Both directions end together, so a frame that is cut off when the race ends does no harm.
    let mut race = FuturesUnordered::from_iter([
        read((connection, cluster, peer), from, context).boxed(),
        write(&to, cluster, &peer.name, sources, context).boxed(),
        renew(&to, renewal).boxed(),
        to.failed().boxed(),
        ended.boxed(),
    ]);
    race.next().await.unwrap_or_else(End::stopping)
}

async fn read(
    (connection, cluster, peer): (u64, &ClusterId, &PeerName),
    mut from: impl AsyncRead + Unpin,
    context: &LinkContext,
) -> End {
    loop {
        let mut frame = match timeout(SILENCE_MAX, receive_known::<ToSupervisor>(&mut from)).await {
            Ok(Ok(frame)) => frame,
            Ok(Err(error)) => return error.into(),
            Err(_) => {
                return End {
                    reset: false,
                    why: format!("silent for {SILENCE_MAX:?}"),
                };
            }
        };
        if !is_from(peer, &frame) {
            return End {
                reset: false,
                why: "it reported under another identity".to_owned(),
            };
        }
        if let ToSupervisor::Restart(report) = frame {
            context.components.set_restart(connection, report);
            continue;
        }
        let clocks = &context.rules.engines.clocks;
        clocks.receive(cluster.as_str(), &peer.name, &mut frame, Clock.now());
        let proxy_address = || {
            let directory = context.rules.clusters.load();
            directory.get(cluster)?.proxies.get(&peer.name.as_str().into()).cloned()
        };
        let network = &context.rules.engines.network;
        network.receive((cluster.as_str(), &peer.name), &frame, proxy_address, Clock.now());
        if let ToSupervisor::RedisAgent(report) = &frame {
            let node = report.id.clone();
            context.components.set_redis_node(cluster.as_str(), &peer.name, node);
        }
        let Some(frame) = context.rules.engines.deliver(cluster.as_str(), peer, frame) else {
            continue;
        };
        let cluster = cluster.clone();
        if context
            .core
            .send(Input::Link(LinkEvent::Frame { cluster, frame }))
            .await
            .is_err()
        {
            return End::stopping();
        }
    }
}

fn is_from(peer: &PeerName, frame: &ToSupervisor) -> bool {
    let (role, name) = match frame {
        ToSupervisor::Restart(_) => return true,
        ToSupervisor::Agent(report) => (Role::Agent, report.node.as_str()),
        ToSupervisor::Router(report) => (Role::Router, report.router.as_str()),
        ToSupervisor::Inference(report) => (Role::Router, report.router.as_str()),
        ToSupervisor::S3(report) => (Role::Router, report.router.as_str()),
        ToSupervisor::Clients(report) => (Role::Router, report.router.as_str()),
        ToSupervisor::Records(records) => (Role::Supervisor, records.voter.as_str()),
        ToSupervisor::Redis(vote) => (Role::Supervisor, vote.voter.as_str()),
        ToSupervisor::Seaweedfs(vote) => (Role::Supervisor, vote.voter.as_str()),
        ToSupervisor::RedisAgent(report) => (Role::Redis, report.node.as_str()),
        ToSupervisor::SeaweedfsAgent(report) => (Role::Seaweedfs, report.node.as_str()),
        ToSupervisor::Backup(report) => (Role::Backup, report.worker.as_str()),
        ToSupervisor::Declarations(declarations) => (Role::Supervisor, declarations.voter.as_str()),
        // Both report another supervisor's health; `Voter` adds its connectivity to a MariaDB cluster's agents.
        ToSupervisor::Voter(view) | ToSupervisor::Tier(view) => (Role::Supervisor, view.voter.as_str()),
    };
    role == peer.role && name == peer.name
}

async fn write(to: &Arc<FrameWriter>, cluster: &ClusterId, node: &str, sources: Sources, context: &LinkContext) -> End {
    match sources {
        Sources::Orders {
            mut orders,
            mut leases,
            directory,
        } => {
            // The first tick is immediate: the agent must resolve its peers before a failover needs them.
            let mut due = interval_at(Instant::now(), ADDRESSES_EVERY);
            loop {
                let message = tokio::select! {
                    biased;
                    ordered = orders.changed() => match ordered {
                        Ok(()) => orders.borrow_and_update().clone().map(FromSupervisor::Order),
                        Err(_) => break,
                    },
                    Ok(()) = leases.changed() => leases.borrow_and_update().clone().map(FromSupervisor::Lease),
                    _ = due.tick() => directory.load().get(cluster).map(|listed| FromSupervisor::ProxyAddresses(listed.proxies.clone())),
                };
                if let Err(error) = send(to, message).await {
                    return error.into();
                }
            }
        }
        Sources::Routes(subscribers, id, maps) => tokio::select! {
            biased;
            () = subscribers.serve(id, to.clone()) => {}
            Err(error) = publish(to, maps) => return error.into(),
            Err(error) = tell_maintenance(to, context) => return error.into(),
        },
        Sources::Maps(maps) => tokio::select! {
            published = publish(to, maps) => return published.map_or_else(End::from, |()| End::stopping()),
            Err(error) = tell_maintenance(to, context) => return error.into(),
        },
        Sources::Redis(orders) => return forward(to, node, orders, FromSupervisor::RedisOrder).await,
        Sources::Seaweedfs(orders) => return forward(to, node, orders, FromSupervisor::SeaweedfsOrder).await,
        Sources::Backup(orders) => tokio::select! {
            end = forward(to, node, orders, FromSupervisor::BackupOrder) => return end,
            Err(error) = tell_time(to, context) => return error.into(),
        },
        Sources::Nothing => std::future::pending().await,
    }
    End::stopping()
}

/// Sends an agent its current order, and each later one.
async fn forward<O: Clone + PartialEq>(
    to: &FrameWriter,
    node: &str,
    mut orders: watch::Receiver<BTreeMap<String, O>>,
    frame: fn(Box<O>) -> FromSupervisor,
) -> End {
    let mut sent = None;
    orders.mark_changed();
    while orders.changed().await.is_ok() {
        let order = orders.borrow_and_update().get(node).cloned();
        if order != sent {
            sent.clone_from(&order);
            if let Err(error) = send(to, order.map(Box::new).map(frame)).await {
                return error.into();
            }
        }
    }
    End::stopping()
}

/// Lets the backup worker date its backups even if its own clock is wrong.
async fn tell_time(to: &FrameWriter, context: &LinkContext) -> Result<(), LinkError> {
    let clocks = &context.rules.engines.clocks;
    loop {
        let time = clocks.agreed_time(&context.components, Clock.now(), Clock.unix());
        send(to, Some(FromSupervisor::Time(time))).await?;
        sleep(TIME_EVERY).await;
    }
}

/// Sends a router the hosts whose Triton servers it should spare.
async fn tell_maintenance(to: &FrameWriter, context: &LinkContext) -> Result<(), LinkError> {
    let mut hosts = context.rules.engines.in_maintenance.subscribe();
    if !hosts.borrow().is_empty() {
        hosts.mark_changed();
    }
    while hosts.changed().await.is_ok() {
        let frame = FromSupervisor::Maintenance(hosts.borrow_and_update().clone());
        send(to, Some(frame)).await?;
    }
    Ok(())
}

/// Sends a router the maps of the Redis Clusters.
async fn publish(to: &FrameWriter, mut maps: watch::Receiver<PublishedMaps>) -> Result<(), LinkError> {
    if !maps.borrow().is_empty() {
        maps.mark_changed();
    }
    while maps.changed().await.is_ok() {
        let frame = FromSupervisor::Redis(maps.borrow_and_update().clone());
        send(to, Some(frame)).await?;
    }
    Ok(())
}

/// Offers the peer a renewed certificate when one is due. A peer that accepts it reconnects.
async fn renew(to: &FrameWriter, renewal: impl Fn() -> Option<String>) -> End {
    loop {
        let offer = renewal().map(FromSupervisor::Certificate);
        if let Err(error) = send(to, offer).await {
            return error.into();
        }
        sleep(RENEW_EVERY).await;
    }
}

async fn send(to: &FrameWriter, message: Option<FromSupervisor>) -> Result<(), LinkError> {
    let frame = message.as_ref().map(encode).transpose()?;
    to.send(|| frame.map(Bytes::from)).await;
    Ok(())
}
