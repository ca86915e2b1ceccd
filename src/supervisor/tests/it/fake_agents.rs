//! Fake agents: they execute orders on a simulated MariaDB and report as real ones do.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorate_api::link::{FromSupervisor, Peer, ToSupervisor, Welcome, receive, send};
use quorate_api::tls::{Role, Tls, server_name};
use quorate_model::mariadb::{
    Admission, AgentReport, Gtid, GtidSet, IoThread, LeaseKind, Order, ProbeFacts, Progress, ProxyState, RouteTable,
    RouterReport, ServerFacts, ServerState, Task,
};
use quorate_model::{Epoch, NodeId};
use tokio::io::split;
use tokio::net::TcpStream;
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_util::sync::{CancellationToken, DropGuard};
use tokio_util::task::TaskTracker;

use crate::group::{Group, process};

type Nodes = Arc<Mutex<BTreeMap<NodeId, AgentReport>>>;

/// The agents of a cluster.
pub(crate) struct Agents {
    nodes: Nodes,
    changed: Arc<Notify>,
    /// Leases received.
    pub(crate) leases: Arc<Mutex<u64>>,
    _stop: DropGuard,
}

impl Agents {
    /// Pristine nodes `m1` to `m3`, each linked to every supervisor.
    pub(crate) fn start(group: &Group) -> Self {
        Self::linked_to(group, &group.links())
    }

    /// The same, linked to these supervisors only.
    pub(crate) fn linked_to(group: &Group, links: &[String]) -> Self {
        let nodes: Nodes = Arc::default();
        let changed = Arc::new(Notify::new());
        let leases = Arc::new(Mutex::new(0));
        let stop = CancellationToken::new();
        let tasks = TaskTracker::new();
        for (name, server_id) in [("m1", 1), ("m2", 2), ("m3", 3)] {
            nodes.lock().unwrap().insert(name.into(), pristine(name, server_id));
            let tls = group.issue(Role::Agent, name);
            for link in links.iter().cloned() {
                let agent = Agent {
                    node: name.into(),
                    nodes: nodes.clone(),
                    changed: changed.clone(),
                    leases: leases.clone(),
                    tls: tls.clone(),
                };
                let stop = stop.clone();
                tasks.spawn(async move {
                    stop.run_until_cancelled(agent.run(link)).await;
                });
            }
        }
        Self {
            nodes,
            changed,
            leases,
            _stop: stop.drop_guard(),
        }
    }

    /// Makes a node's agent report that its server was killed.
    pub(crate) fn kill(&self, node: &str) {
        let mut nodes = self.nodes.lock().unwrap();
        let report = nodes.get_mut(&NodeId::from(node)).unwrap();
        let end = observation(report).map(|observed| observed.binlog_pos.clone());
        report.server = ServerState::Down {
            exit: Some("killed by signal 9".into()),
        };
        report.final_binlog = end;
        report.progress = Progress::Idle;
        report.boot_nonce += 1;
        report.source_silence = None;
        report.accepts_acks_from.clear();
        report.proxy_state = ProxyState::Closed;
        self.changed.notify_waiters();
    }

    pub(crate) fn progress(&self, node: &str) -> Progress {
        self.nodes.lock().unwrap()[&NodeId::from(node)].progress.clone()
    }
}

fn pristine(node: &str, server_id: u32) -> AgentReport {
    AgentReport {
        node: node.into(),
        incarnation: format!("{node}-directory").as_str().into(),
        server_id,
        boot_nonce: 1,
        seq: 0,
        promised: Epoch::ZERO,
        fenced: Epoch::ZERO,
        proxy_state: ProxyState::Closed,
        accepts_acks_from: [].into(),
        admitted: Admission::default(),
        server: ServerState::Running {
            facts: ServerFacts {
                read_only: true,
                ..ServerFacts::default()
            },
            age: Duration::ZERO,
        },
        progress: Progress::Idle,
        vouch: true,
        pristine: true,
        source_silence: None,
        probes: ProbeFacts::default(),
        lease: LeaseKind::None,
        final_binlog: None,
        order_index: 0,
        wants_handover: false,
        findings: Vec::new(),
        uniform_settings: BTreeMap::new(),
        version: None,
        data_bytes: 0,
        reclaimable_bytes: 0,
        links: Vec::new(),
        clock: None,
        unreachable: [].into(),
        rebuild: None,
    }
}

fn observation(report: &mut AgentReport) -> Option<&mut ServerFacts> {
    match &mut report.server {
        ServerState::Running { facts, .. } => Some(facts),
        _ => None,
    }
}

struct Agent {
    node: NodeId,
    nodes: Nodes,
    changed: Arc<Notify>,
    leases: Arc<Mutex<u64>>,
    tls: Arc<Tls>,
}

impl Agent {
    async fn run(&self, link: String) {
        loop {
            let peer = Peer::Agent {
                node: self.node.clone(),
            };
            if let Ok((stream, Welcome::Accepted { .. })) = greet(&self.tls, &link, "test", peer).await {
                let (mut from, mut to) = split(stream);
                let receive_frames = async {
                    while let Ok(frame) = receive::<FromSupervisor>(&mut from).await {
                        match frame {
                            FromSupervisor::Order(order) => self.execute(&order),
                            FromSupervisor::Lease(_) => *self.leases.lock().unwrap() += 1,
                            FromSupervisor::Routes(_)
                            | FromSupervisor::Certificate(_)
                            | FromSupervisor::ProxyAddresses(_)
                            | FromSupervisor::Redis(_)
                            | FromSupervisor::RedisOrder(_)
                            | FromSupervisor::BackupOrder(_)
                            | FromSupervisor::Time(_)
                            | FromSupervisor::Maintenance(_)
                            | FromSupervisor::SeaweedfsOrder(_) => {}
                        }
                    }
                };
                let send_reports = async {
                    while send(&mut to, &ToSupervisor::Agent(Box::new(self.report())))
                        .await
                        .is_ok()
                    {
                        let _ = timeout(Duration::from_millis(100), self.changed.notified()).await;
                    }
                };
                tokio::select! { () = receive_frames => {}, () = send_reports => {} }
            }
            sleep(Duration::from_millis(50)).await;
        }
    }

    fn report(&self) -> AgentReport {
        let mut nodes = self.nodes.lock().unwrap();
        let source = match &nodes[&self.node].progress {
            Progress::Following { source, .. } => Some(source.clone()),
            _ => None,
        };
        let arrived =
            source.and_then(|source| observation(nodes.get_mut(&source)?).map(|observed| observed.binlog_pos.clone()));
        let report = nodes.get_mut(&self.node).unwrap();
        report.seq += 1;
        if let Some(position) = arrived.filter(|position| !position.is_empty())
            && let Some(observed) = observation(report)
        {
            observed.received = position.clone();
            observed.applied = position.clone();
            observed.binlog_pos = position.clone();
            observed.binlog_state = observed.binlog_state.iter().chain(position.iter()).collect();
        }
        report.clone()
    }

    fn execute(&self, order: &Order) {
        let mut nodes = self.nodes.lock().unwrap();
        let report = nodes.get_mut(&self.node).unwrap();
        let down = matches!(report.server, ServerState::Down { .. });
        if order.epoch < report.promised || (down && order.task != Task::Revoke) {
            return;
        }
        report.promised = order.epoch;
        let epoch = order.epoch;
        match &order.task {
            Task::Revoke | Task::Rebuild { .. } => {
                report.fenced = epoch;
                if down && !boots(report, epoch) {
                    return;
                }
                cut(report);
                report.progress = Progress::Revoked { epoch };
            }
            Task::Freeze { .. } => {
                let position = observation(report).unwrap().binlog_pos.clone();
                report.proxy_state = ProxyState::Replicas { epoch };
                report.fenced = epoch;
                report.progress = Progress::Frozen { epoch, position };
            }
            Task::Follow { source, .. } => {
                cut(report);
                report.fenced = epoch;
                report.pristine = false;
                report.source_silence = Some(Duration::ZERO);
                let observed = observation(report).unwrap();
                (observed.io_thread, observed.applier_running) = (IoThread::Yes, true);
                report.progress = Progress::Following {
                    epoch,
                    source: source.clone(),
                };
            }
            Task::Promote { ack_set, required, .. } => promote(report, epoch, ack_set.clone(), required),
            Task::Serve { ack_set, routers } => {
                (report.accepts_acks_from, report.admitted) = (ack_set.clone(), routers.clone());
                observation(report).unwrap().read_only = false;
                report.proxy_state = ProxyState::Open { epoch };
                report.progress = Progress::Serving { epoch };
            }
        }
        self.changed.notify_waiters();
    }
}

/// A server takes a while to boot: until the order was repeated a few times.
fn boots(report: &mut AgentReport, epoch: Epoch) -> bool {
    let requested = match &report.progress {
        Progress::Busy { activity, .. } => activity.parse().unwrap_or(0),
        _ => 0,
    };
    if requested < 3 {
        let activity = (requested + 1).to_string();
        report.progress = Progress::Busy { epoch, activity };
        return false;
    }
    let position = report.final_binlog.clone().unwrap_or_default();
    let observed = ServerFacts {
        binlog_pos: position.clone(),
        binlog_state: position.clone(),
        applied: position.clone(),
        received: position,
        read_only: true,
        ..ServerFacts::default()
    };
    let age = Duration::ZERO;
    report.server = ServerState::Running { facts: observed, age };
    true
}

fn cut(report: &mut AgentReport) {
    report.source_silence = None;
    report.accepts_acks_from.clear();
    report.admitted = Admission::default();
    report.proxy_state = ProxyState::Closed;
    if let Some(observed) = observation(report) {
        (observed.io_thread, observed.semi_sync_primary_on, observed.read_only) = (IoThread::No, false, true);
    }
}

fn promote(report: &mut AgentReport, epoch: Epoch, ack_set: std::collections::BTreeSet<NodeId>, required: &GtidSet) {
    if report.progress.clone() == (Progress::Serving { epoch })
        || matches!(report.progress, Progress::Ready { epoch: at, .. } if at == epoch)
    {
        return;
    }
    let epoch_row = Gtid {
        domain: 0,
        server: report.server_id,
        seq: required.seq(0).unwrap_or_default() + 1,
    };
    cut(report);
    report.accepts_acks_from = ack_set;
    report.proxy_state = ProxyState::Replicas { epoch };
    report.fenced = epoch;
    report.pristine = false;
    let observed = observation(report).unwrap();
    let position: GtidSet = [epoch_row].into_iter().collect();
    observed.semi_sync_primary_on = true;
    observed.binlog_state.insert(epoch_row);
    observed.binlog_pos = position.clone();
    observed.applied = position.clone();
    observed.received = position;
    report.progress = Progress::Ready { epoch, epoch_row };
}

/// Connects to a supervisor and sends a hello.
pub(crate) async fn greet(
    tls: &Tls,
    link: &str,
    cluster: &str,
    peer: Peer,
) -> Result<(TlsStream<TcpStream>, Welcome), std::io::Error> {
    let hello = process(&tls.own().unwrap().holder.name).hello(cluster.into(), peer);
    greet_with(tls, link, &hello).await
}

pub(crate) async fn greet_with(
    tls: &Tls,
    link: &str,
    hello: &quorate_api::link::Hello,
) -> Result<(TlsStream<TcpStream>, Welcome), std::io::Error> {
    let stream = TcpStream::connect(link).await?;
    let name = server_name(Role::Supervisor, None).unwrap();
    let mut stream = TlsConnector::from(tls.client()).connect(name, stream).await?;
    send(&mut stream, hello).await.map_err(std::io::Error::other)?;
    let welcome = receive(&mut stream).await.map_err(std::io::Error::other)?;
    Ok((stream, welcome))
}

/// A router that confirms every table; returns the last one it saw through the channel.
pub(crate) async fn route(
    tls: Arc<Tls>,
    link: String,
    name: String,
    tables: tokio::sync::watch::Sender<Option<RouteTable>>,
) {
    let peer = Peer::Router {
        router: name.as_str().into(),
    };
    let (stream, _) = greet(&tls, &link, "test", peer).await.unwrap();
    let (mut from, mut to) = split(stream);
    let seen = tables.subscribe();
    let receive_frames = async {
        while let Ok(FromSupervisor::Routes(table)) = receive(&mut from).await {
            tables.send_replace(Some(table));
        }
    };
    let send_reports = async {
        loop {
            let (confirmed, index) = seen
                .borrow()
                .as_ref()
                .map_or((Epoch::ZERO, 0), |table: &RouteTable| (table.epoch, table.index));
            let report = RouterReport {
                router: name.as_str().into(),
                confirmed,
                index,
                connections: 1,
                held_connections: 0,
                unreachable: [].into(),
                disk_fault: None,
                login_fault: None,
                reachable_alternatives: None,
            };
            if send(&mut to, &ToSupervisor::Router(report)).await.is_err() {
                return;
            }
            sleep(Duration::from_millis(50)).await;
        }
    };
    tokio::select! { () = receive_frames => {}, () = send_reports => {} }
}
