//! The status that a SeaweedFS agent reports to supervisors, health probes and Prometheus.

use std::collections::BTreeSet;
use std::future::pending;
use std::net::IpAddr;
use std::path::Path;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_api::files::disk_space;
use quorate_api::link::{FromSupervisor, Peer, ToSupervisor};
use quorate_api::tls::Role;
use quorate_dns::Freshness;
use quorate_model::UnixMillis;
use quorate_model::agent::{AutomationBlocker, HostProbe, ProcessState};
use quorate_model::seaweedfs::{AgentOrder, AgentReport, DataDisk, Member, ServerRole};
use quorate_seaweedfs::{grpc_address, masters_from_args, peers_from_args};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use super::command_line::CommandLine;
use super::sockets::listening_ip;
use crate::host::endpoints::Scrape;
use crate::host::node::{Node, Report};
use crate::host::orders::Order;
use crate::host::process::FreezeDetector;
use crate::host::ticks::next_tick;

/// The interval between probes of the server, and between measurements of its disks.
const POLL_EVERY: Duration = Duration::from_secs(1);
/// The timeout of one probe.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// Tracks the address and state of one server process.
pub(super) async fn probe(node: &Node<AgentReport>, command: CommandLine<'_>, pid: Option<u32>) -> ! {
    let (ports, mut detector) = (command.ports(), FreezeDetector::new(pid));
    // Monitored: the agent has supervisors or a metrics port, so its status has a reader. A volume server's agent needs
    // the address itself.
    let is_needed = node.is_monitored() || command.roles().contains(&ServerRole::Volume);
    let Some(&(http, grpc)) = ports.first().filter(|_| is_needed) else {
        pending::<!>().await;
    };
    loop {
        // Without either option, `weed` picks an address of the machine.
        let bound = command.value("ip.bind").or_else(|| command.value("ip"));
        let bound = bound.or_else(|| Some(listening_ip(grpc)?.to_string()));
        let bound = bound.filter(|host| !host.parse::<IpAddr>().is_ok_and(|ip| ip.is_unspecified()));
        node.update(|report| {
            let announced = command.value("ip").or_else(|| bound.clone());
            report.address = address(announced.as_ref().unwrap_or(&report.host), http);
            report.roles = command.roles();
        });
        let host = bound.as_deref().unwrap_or("127.0.0.1");
        let probes = ports.iter().map(|(_, grpc)| is_responsive(address(host, *grpc)));
        node.probed(if detector.is_frozen() {
            ProcessState::Frozen
        } else if join_all(probes).await.contains(&false) {
            ProcessState::Unresponsive
        } else {
            ProcessState::Running
        });
        next_tick(POLL_EVERY).await;
    }
}

pub(super) fn address(host: &str, port: u16) -> String {
    if host.contains(':') && !host.starts_with('[') {
        format!("[{host}]:{port}")
    } else {
        format!("{host}:{port}")
    }
}

/// Whether the process at a gRPC address responds. On a half-closed connection a gRPC server sends its preface or
/// closes, with or without TLS, and logs nothing. The kernel alone does neither.
pub(super) async fn is_responsive(address: String) -> bool {
    let probe = async {
        let mut stream = quorate_dns::connect(&address, Freshness::CURRENT).await.ok()?;
        stream.shutdown().await.ok()?;
        Some(stream.read_u8().await)
    };
    matches!(timeout(PROBE_TIMEOUT, probe).await, Ok(Some(_)))
}

/// Directs the link probe at the gRPC ports of the masters and of the `listed` members.
pub(super) async fn track_peers(
    node: &Node<AgentReport>,
    command: &[String],
    listed: &watch::Sender<BTreeSet<Member>>,
) -> ! {
    let masters = [masters_from_args(command), peers_from_args(command)].concat();
    while node.is_monitored() {
        next_tick(POLL_EVERY).await;
        let (own, members) = (node.status().address, listed.borrow());
        if !own.is_empty() {
            let addresses = masters.iter().chain(members.iter().map(|it| &it.address));
            node.probe_links(&own, addresses.filter_map(|it| grpc_address(it).ok()));
        }
    }
    pending().await
}

/// Tracks the free space of the data directories.
pub(super) async fn measure(node: &Node<AgentReport>, command: &[String]) -> ! {
    while node.is_monitored() {
        let command = command.to_vec();
        let found = spawn_blocking(move || disks(CommandLine(&command))).await;
        node.update(|report| report.disks = found.unwrap_or_default());
        next_tick(POLL_EVERY).await;
    }
    pending().await
}

fn disks(command: CommandLine<'_>) -> Vec<DataDisk> {
    let disk = |(nth, dir): (usize, String)| {
        // The percentage is of all blocks, including those reserved for root.
        let all = rustix::fs::statvfs(&dir).ok()?;
        Some(DataDisk {
            space: disk_space(Path::new(&dir)).ok()?,
            min_free_bytes: command.min_free_bytes(nth, all.f_blocks.saturating_mul(all.f_frsize)),
            dir,
        })
    };
    command.directories().into_iter().enumerate().filter_map(disk).collect()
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
    const ROLE: Role = Role::Seaweedfs;

    fn new(node: String, host: String) -> Self {
        Self {
            node,
            host,
            ..Self::default()
        }
    }

    fn peer(&self, cluster: &str) -> Peer {
        Peer::SeaweedfsAgent {
            cluster: Some(cluster.to_owned()),
            node: self.node.clone(),
        }
    }

    fn into_frame(self, server: ProcessState, order_index: Option<u64>, host_probe: HostProbe) -> ToSupervisor {
        ToSupervisor::SeaweedfsAgent(Box::new(Self {
            server,
            order_index,
            host_probe: Some(host_probe),
            ..self
        }))
    }

    fn order(frame: FromSupervisor) -> Option<AgentOrder> {
        let FromSupervisor::SeaweedfsOrder(order) = frame else {
            return None;
        };
        Some(*order)
    }

    /// The pause or other setting in `order` that forbids automatic restarts of this node, if any.
    fn automation_blocker(&self, order: &AgentOrder, now: UnixMillis) -> Option<AutomationBlocker> {
        order.restart_blocker(&self.node, &self.address, now)
    }

    fn collect(&self, scrape: &Scrape) {
        for disk in &self.disks {
            let labels = [("dir", disk.dir.clone())];
            scrape.disk(&labels, disk.space);
            scrape.sample(
                "quorate_agent_disk_min_free_bytes",
                "Free space below which the volumes in this directory turn read-only.",
                &labels,
                disk.min_free_bytes as f64,
            );
        }
    }
}
