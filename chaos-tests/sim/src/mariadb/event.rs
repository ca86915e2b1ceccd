//! The events, messages and faults of the MariaDB simulation.

use quorate_agent::machine as agent;
use quorate_model::mariadb::{ExitReason, LeaseGrant, Order, RouteTable, RouterReport, State, VoterView};
use quorate_router::machine as router;
use quorate_supervisor::mariadb::machine as supervisor;

use crate::kernel::clock::Micros;

/// How a simulated server process ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ServerExit {
    /// It exits before it has answered.
    FailedStart,
    /// It receives SIGKILL.
    Killed,
}

impl ServerExit {
    /// The reason that the agent receives.
    pub(crate) fn reason(self) -> ExitReason {
        match self {
            Self::FailedStart => "exit code 1".into(),
            Self::Killed => "killed by signal 9".into(),
        }
    }
}

/// A scheduled event. `node`, `supervisor`, `router`, `client` and `link` are indices into the world's vectors.
/// Counters such as `generation`, `boot`, `turn` and `nonce` identify a process, connection or timer, so that stale events
/// are ignored.
#[derive(Debug, Clone)]
pub(crate) enum SimEvent {
    /// The agent process of a node starts.
    AgentStart {
        node: usize,
    },
    /// A rebuild's copy is due to finish.
    Rebuilt {
        node: usize,
        generation: u32,
        job: agent::RebuildJob,
    },
    /// A local event for an agent's state machine.
    Agent {
        node: usize,
        generation: u32,
        event: Box<agent::Event>,
    },
    AgentWake {
        node: usize,
        generation: u32,
    },
    AgentObserve {
        node: usize,
        generation: u32,
    },
    AgentPersisted {
        node: usize,
        generation: u32,
        durable: agent::DurableState,
    },
    Step {
        node: usize,
        generation: u32,
        boot: u64,
        id: u64,
        step: agent::Step,
    },
    Probe {
        node: usize,
        generation: u32,
        probe: agent::Probe,
    },
    ServerUp {
        node: usize,
        boot: u64,
    },
    ServerDies {
        node: usize,
        boot: u64,
        exit: ServerExit,
    },
    FreezeEnds {
        node: usize,
        boot: u64,
        step: u64,
    },
    Apply {
        node: usize,
        boot: u64,
    },
    /// A replica's I/O thread tries to connect.
    Attach {
        node: usize,
        boot: u64,
    },
    /// A replication stream transfers its next batch or heartbeat.
    Stream {
        node: usize,
        stream: u64,
    },
    StreamBroken {
        node: usize,
        stream: u64,
    },
    /// The primary's agent notices that a replication tunnel has closed.
    TunnelClosed {
        primary: usize,
        replica: usize,
        stream: u64,
    },
    Ack {
        primary: usize,
        boot: u64,
        replica: usize,
        stream: u64,
        seq: u64,
    },
    /// A failsafe lease request or reply between two agents.
    Failsafe {
        from: usize,
        to: usize,
        tries: u8,
        event: Box<agent::Event>,
    },
    SupervisorStart {
        supervisor: usize,
    },
    Supervisor {
        supervisor: usize,
        generation: u32,
        event: Box<supervisor::Event>,
    },
    SupervisorTick {
        supervisor: usize,
        generation: u32,
    },
    View {
        from: usize,
        to: usize,
        view: Box<VoterView>,
    },
    RouterStart {
        router: usize,
    },
    Router {
        router: usize,
        generation: u32,
        event: Box<router::Event>,
    },
    RouterTick {
        router: usize,
        generation: u32,
    },
    RouterPersisted {
        router: usize,
        generation: u32,
        table: Box<RouteTable>,
    },
    /// An agent or router tries to connect to a supervisor.
    Dial {
        link: usize,
    },
    /// A link delivers the messages that are due in one direction; `up` is towards the supervisor.
    DeliverMessages {
        link: usize,
        generation: u64,
        up: bool,
    },
    RaftHeartbeat,
    RaftAcked {
        term: u64,
        sent: Micros,
    },
    RaftCommit {
        term: u64,
    },
    RaftApply {
        supervisor: usize,
        generation: u32,
        upto: usize,
    },
    RaftLead {
        supervisor: usize,
        generation: u32,
        term: u64,
    },
    RaftStepDown {
        supervisor: usize,
        generation: u32,
        term: u64,
    },
    Client {
        client: usize,
        turn: u64,
    },
    ClientConnect {
        client: usize,
        turn: u64,
        node: usize,
        epoch: u64,
    },
    ClientArrives {
        client: usize,
        session: u64,
        write: Option<u64>,
        tries: u8,
    },
    ClientAnswered {
        client: usize,
        session: u64,
        write: Option<u64>,
        answer: ClientReply,
        tries: u8,
    },
    ClientTimeout {
        client: usize,
        turn: u64,
    },
    Fault(Fault),
    /// All faults end, and stopped processes are restarted.
    Heal,
    Unpause {
        host: usize,
        nonce: u64,
    },
    ThawServer {
        node: usize,
        nonce: u64,
    },
    /// The periodic liveness check.
    Check,
}

/// A server's reply to a client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ClientReply {
    /// The write was committed as this transaction.
    Ok { seq: u64, uid: u64 },
    /// A read result, with the sequence number of the last transaction that it saw.
    Rows { seq: u64 },
    /// The write was rejected and certainly not executed.
    Refused,
}

/// A message from an agent or router to a supervisor.
#[derive(Debug, Clone)]
pub(crate) enum Upward {
    Report(Box<quorate_model::mariadb::AgentReport>),
    Router(RouterReport),
}

/// A message from a supervisor to an agent or router.
#[derive(Debug, Clone)]
pub(crate) enum Downward {
    Order(Order),
    Lease(LeaseGrant),
    Routes(RouteTable),
}

/// A shared snapshot of the committed state.
pub(crate) type CommittedState = std::sync::Arc<State>;

/// A fault. Its target is drawn when it is injected, so that it can hit the current primary or leader.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Fault {
    KillServer,
    CrashAgent,
    PowerCut,
    FreezeBoth,
    FreezeAgent,
    FreezeServer,
    StallDisk,
    SlowApplier,
    Terminate,
    CrashSupervisor,
    CrashLeader,
    CrashSupervisors,
    FreezeSupervisor,
    FreezeLeader,
    Election,
    CutHost,
    CutFromSupervisors,
    CutFromReplicas,
    CutOneWay,
    CutPair,
    CutLeader,
    BreakLinks,
    BreakStreams,
    CrashRouter,
    FreezeRouter,
    CutRouter,
    PowerCutAll,
    Switchover,
    Pause,
    Resume,
    /// A node enters maintenance mode temporarily.
    Maintenance,
    EndMaintenance(usize),
    /// A node, usually the primary, is partitioned from the other nodes briefly and from the supervisors for longer.
    CutTwice,
    /// A node, usually the primary, and a router are partitioned from all other hosts for longer than any lease.
    Island,
    /// The network splits into two groups of hosts.
    Split,
    /// Every node's server dies at once.
    KillServers,
    /// One ack set member becomes the only replica that acknowledges.
    IsolateMember,
    /// That member's host fails, and usually the primary is partitioned too.
    LoseMember {
        primary: usize,
        member: usize,
    },
    /// That member returns from an old snapshot.
    RestoreSnapshot(usize),
    /// The primary's host loses packets, or all hosts do.
    LosePackets,
    /// A partition ends: these directions are unblocked.
    EndPartition(Vec<(usize, usize)>),
}
