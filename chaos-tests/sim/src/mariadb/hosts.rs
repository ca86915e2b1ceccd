//! The state of each simulated host: its clock, disk and processes.

use std::collections::{BTreeMap, BTreeSet};

use quorate_agent::machine::{self as agent, BinlogRecovery, DurableState, ProxyPolicy, SourceEndpoint};
use quorate_model::mariadb::{AgentReport, ProxyState, RouteTable, RouterReport};
use quorate_model::{Incarnation, NodeId, OperationId, RouterId, SupervisorId};
use quorate_router::machine as router;
use quorate_supervisor::mariadb::machine as supervisor;

use super::event::SimEvent;
use super::nodes::database::{Disk, Server};
use crate::kernel::Rng;
use crate::kernel::clock::{Clock, Micros};

/// One node: its disk, its server, its agent.
#[derive(Debug)]
pub(crate) struct Node {
    pub(crate) id: NodeId,
    pub(crate) server_id: u32,
    /// The identity of its data directory.
    pub(crate) incarnation: Incarnation,
    pub(crate) clock: Clock,
    pub(crate) disk: Disk,
    pub(crate) server: Option<Server>,
    /// Whether the server process is frozen.
    pub(crate) frozen: bool,
    /// Counts freezes, so that the end of an earlier one does not thaw the current one.
    pub(crate) freezes: u64,
    /// The events that reached the server while it was frozen.
    pub(crate) server_backlog: Vec<SimEvent>,
    /// Disk I/O blocks until this time.
    pub(crate) stalled_until: Micros,
    /// How long the applier takes for one transaction.
    pub(crate) apply_time: Micros,
    /// The last stop was a power cut.
    pub(crate) power_cut: bool,
    /// How the next crash recovery treats the binlog.
    pub(crate) binlog: BinlogRecovery,
    pub(crate) agent: AgentHost,
    /// The replication stream that this node receives as a replica.
    pub(crate) stream: Stream,
    /// The tunnels that this node's proxy has accepted as a primary: the stream number for each replica.
    pub(crate) tunnels: BTreeMap<usize, u64>,
}

/// The agent process and its state file.
#[derive(Debug)]
pub(crate) struct AgentHost {
    pub(crate) machine: Option<agent::Machine>,
    /// Changes at each start and crash, to invalidate the previous process's events.
    pub(crate) generation: u32,
    pub(crate) durable: DurableState,
    /// State file writes that are not durable yet.
    pub(crate) writing: Vec<DurableState>,
    pub(crate) proxy: ProxyPolicy,
    pub(crate) relay: Option<SourceEndpoint>,
    pub(crate) last_report: Option<Box<AgentReport>>,
    /// The rebuild in progress.
    pub(crate) rebuild: Option<agent::RebuildJob>,
    pub(crate) wake_at: Micros,
    pub(crate) cancelled: BTreeSet<u64>,
    /// Set at each start of the agent, and never read.
    pub(crate) comes_back: bool,
}

impl Node {
    pub(crate) fn new(at: usize, clock: Clock, rng: &mut Rng) -> Self {
        Self {
            id: NodeId::new(format!("m{}", at + 1)),
            server_id: 11 + u32::try_from(at).unwrap_or(0),
            incarnation: Incarnation::new(format!("i{}", at + 1)),
            clock,
            disk: Disk::default(),
            server: None,
            frozen: false,
            freezes: 0,
            server_backlog: Vec::new(),
            stalled_until: 0,
            apply_time: rng.range(100, 2_000),
            power_cut: false,
            binlog: BinlogRecovery::Truncated,
            agent: AgentHost {
                machine: None,
                generation: 0,
                durable: DurableState::default(),
                writing: Vec::new(),
                proxy: ProxyPolicy::closed(),
                relay: None,
                last_report: None,
                rebuild: None,
                wake_at: Micros::MAX,
                cancelled: BTreeSet::new(),
                comes_back: true,
            },
            stream: Stream::default(),
            tunnels: BTreeMap::new(),
        }
    }

    /// The epoch in which the proxy accepts replicas, if it does.
    pub(crate) const fn proxy_epoch(&self) -> Option<u64> {
        match self.agent.proxy.state {
            ProxyState::Replicas { epoch } | ProxyState::Open { epoch } => Some(epoch.0),
            ProxyState::Closed | ProxyState::ReadOnly { .. } => None,
        }
    }
}

/// A replica's replication stream.
#[derive(Debug, Default)]
pub(crate) struct Stream {
    /// Identifies the connection; each new one has a higher number.
    pub(crate) number: u64,
    pub(crate) source: Option<usize>,
    pub(crate) epoch: Option<u64>,
    /// The true time of the last received byte, while connected.
    pub(crate) last_byte: Option<Micros>,
    /// Since when the stream has been stalled.
    pub(crate) stalled: Option<Micros>,
    /// A stalled stream schedules no further retry before this time.
    pub(crate) next_retry: Micros,
    /// Whether a connection attempt is scheduled.
    pub(crate) is_connecting: bool,
}

/// One supervisor.
#[derive(Debug)]
pub(crate) struct SupervisorHost {
    pub(crate) id: SupervisorId,
    pub(crate) clock: Clock,
    pub(crate) machine: Option<supervisor::Machine>,
    pub(crate) generation: u32,
    /// How much of the log it has applied. Survives a crash, except for the last entries.
    pub(crate) applied: usize,
    /// The term in which it believes that it leads.
    pub(crate) leads: Option<u64>,
    /// Proposals whose outcome it has not received.
    pub(crate) unresolved_proposals: Vec<OperationId>,
    /// Whether a tick is already queued while the process is frozen.
    pub(crate) ticking: bool,
}

impl SupervisorHost {
    pub(crate) const fn new(id: SupervisorId, clock: Clock) -> Self {
        Self {
            id,
            clock,
            machine: None,
            generation: 0,
            applied: 0,
            leads: None,
            unresolved_proposals: Vec::new(),
            ticking: false,
        }
    }
}

/// One router.
#[derive(Debug)]
pub(crate) struct RouterHost {
    pub(crate) id: RouterId,
    pub(crate) clock: Clock,
    pub(crate) machine: Option<router::EpochMachine>,
    pub(crate) generation: u32,
    pub(crate) disk: Option<RouteTable>,
    /// The route table that new connections use.
    pub(crate) table: Option<RouteTable>,
    /// No connection below this epoch may be opened.
    pub(crate) min_epoch: u64,
    pub(crate) last_report: Option<RouterReport>,
    pub(crate) ticking: bool,
}

impl RouterHost {
    pub(crate) const fn new(id: RouterId, clock: Clock) -> Self {
        Self {
            id,
            clock,
            machine: None,
            generation: 0,
            disk: None,
            table: None,
            min_epoch: 0,
            last_report: None,
            ticking: false,
        }
    }
}

/// One client.
#[derive(Debug)]
pub(crate) struct Client {
    pub(crate) router: usize,
    pub(crate) reader: bool,
    pub(crate) session: Option<Session>,
    /// Increases with each action, to invalidate earlier timers.
    pub(crate) turn: u64,
    pub(crate) pending: Option<PendingRequest>,
    /// Successful replies since the faults ended, for the liveness check.
    pub(crate) replies: u64,
}

/// A client connection through a router and an agent's proxy.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Session {
    pub(crate) number: u64,
    pub(crate) node: usize,
    pub(crate) epoch: u64,
    pub(crate) boot: u64,
}

/// A request in flight.
#[derive(Debug, Clone, Copy)]
pub(crate) struct PendingRequest {
    pub(crate) at: Micros,
    pub(crate) write: Option<u64>,
}

impl Client {
    pub(crate) const fn new(router: usize, reader: bool) -> Self {
        Self {
            router,
            reader,
            session: None,
            turn: 0,
            pending: None,
            replies: 0,
        }
    }
}
