//! The state that a Redis agent reports to supervisors, probes and Prometheus.
//!
//! The agent polls its server's loading and replication state only if it has supervisors or a metrics listener.

use std::future::pending;
use std::time::Duration;

use quorate_api::files::disk_space;
use quorate_api::link::{FromSupervisor, Peer, ToSupervisor};
use quorate_api::tls::Role;
use quorate_model::UnixMillis;
use quorate_model::agent::{AutomationBlocker, HostProbe, LinkProbe, ProcessState};
use quorate_model::redis::{AgentOrder, AgentReport, NodeLine, Observation};
use quorate_planner::redis::room_for_rewrite;
use quorate_redis::SyncStatus;

use super::agent::Agent;
use super::integrity::blocking_io;
use crate::host::endpoints::Scrape;
use crate::host::node::Report;
use crate::host::orders::Order;
use crate::host::process::FreezeDetector;
use crate::host::ticks::next_tick;

/// The probe interval, which bounds the age of the `/readyz` result.
const PROBE_EVERY: Duration = Duration::from_millis(250);
/// The interval between reads of `nodes.conf` and of the free space.
const MEASURE_EVERY: Duration = Duration::from_secs(1);

/// Tracks the state of one server process.
pub(super) async fn probe(agent: &Agent, pid: Option<u32>) -> ! {
    let (mut detector, mut is_loading) = (FreezeDetector::new(pid), false);
    while agent.node.is_monitored() {
        if let Ok(mut server) = agent.client.peer(&agent.data_dir.address).await {
            while let Ok(status) = server.sync_status().await {
                // After a full synchronization the server has no AOF until its rewrite ends.
                is_loading =
                    status.is_loading || (is_loading && status.is_rewriting) || awaits_sync(agent, &status).await;
                agent.node.probed(if is_loading {
                    ProcessState::Loading
                } else {
                    ProcessState::Running
                });
                agent.node.update(|report| {
                    report.loaded_mib = (status.read_bytes > 0).then_some(status.read_bytes >> 20);
                    report.rewrite_mib = status
                        .aof_bytes
                        .map(|aof| room_for_rewrite(status.data_bytes, aof) >> 20);
                });
                next_tick(PROBE_EVERY).await;
            }
        }
        agent.node.probed(if detector.is_frozen() {
            ProcessState::Frozen
        } else {
            ProcessState::Unresponsive
        });
        next_tick(PROBE_EVERY).await;
    }
    pending().await
}

/// Whether the server is a replica that has yet to synchronize with a running master. A cold start must not wait for one that is down,
/// nor a rollout of a new password for one that still has the old.
async fn awaits_sync(agent: &Agent, status: &SyncStatus) -> bool {
    if status.is_linked || status.read_bytes > 0 {
        return !status.is_linked;
    }
    // `INFO` reports a restarted replica as a master at first, so read the role from `nodes.conf`.
    let master = blocking_io(&agent.data_dir, |data_dir| {
        let nodes = data_dir.nodes()?;
        nodes
            .get(nodes.values().find(|it| it.myself)?.master()?)?
            .address
            .clone()
    });
    let Some(address) = master.await else { return false };
    !matches!(
        agent.client.poll_address(&address).await,
        Observation::ConnectionRefused | Observation::Denied { .. } | Observation::Unreachable { .. }
    )
}

/// Tracks the node's identity, peers and disk, also while its server does not run.
pub(super) async fn measure(agent: &Agent) -> ! {
    while agent.node.is_monitored() {
        let (nodes, announced, disk) = blocking_io(&agent.data_dir, |data_dir| {
            let nodes = data_dir.nodes().unwrap_or_default();
            (nodes, data_dir.announced_address(), disk_space(data_dir.dir()).ok())
        })
        .await;
        let id = nodes.values().find(|it| it.myself).map(|it| it.id.clone());
        let address = announced.unwrap_or_else(|| agent.data_dir.address.clone());
        agent.node.probe_links(&address, nodes.values().filter_map(bus_address));
        agent
            .node
            .update(|report| (report.id, report.address, report.disk) = (id, address, disk));
        next_tick(MEASURE_EVERY).await;
    }
    pending().await
}

/// The link probe uses the cluster bus, because with TLS Redis logs a warning for a bare connect to its client port.
fn bus_address(node: &NodeLine) -> Option<String> {
    let host = LinkProbe::host_of(node.address.as_ref().filter(|_| !node.myself)?);
    Some(format!("{host}:{}", node.bus_port))
}

impl Order for AgentOrder {
    fn index(&self) -> u64 {
        self.index
    }

    fn manual() -> Self {
        Self {
            manual: true,
            ..Self::default()
        }
    }
}

impl Report for AgentReport {
    type Order = AgentOrder;
    const ROLE: Role = Role::Redis;

    fn new(node: String, host: String) -> Self {
        Self {
            node,
            host,
            ..Self::default()
        }
    }

    fn peer(&self, cluster: &str) -> Peer {
        Peer::RedisAgent {
            cluster: Some(cluster.to_owned()),
            node: self.node.clone(),
        }
    }

    fn into_frame(self, server: ProcessState, order_index: Option<u64>, host_probe: HostProbe) -> ToSupervisor {
        ToSupervisor::RedisAgent(Box::new(Self {
            server,
            order_index,
            host_probe: Some(host_probe),
            ..self
        }))
    }

    fn order(frame: FromSupervisor) -> Option<AgentOrder> {
        let FromSupervisor::RedisOrder(order) = frame else {
            return None;
        };
        Some(*order)
    }

    /// The pause or other setting in `order` that forbids automatic promotions, if any.
    fn automation_blocker(&self, order: &AgentOrder, now: UnixMillis) -> Option<AutomationBlocker> {
        order.automation_blocker(now)
    }

    fn collect(&self, scrape: &Scrape) {
        if let Some(space) = self.disk {
            scrape.disk(&[], space);
        }
        for takeover in &self.takeovers {
            scrape.sample(
                "quorate_agent_last_takeover_timestamp_seconds",
                "When this agent last promoted a replica.",
                &[("cause", takeover.cause.as_str().to_owned())],
                Duration::from_millis(takeover.at.0).as_secs_f64(),
            );
        }
    }
}
