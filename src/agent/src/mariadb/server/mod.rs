//! Runs the server process. Each boot has its own set of background tasks.

mod applier_lag;
mod binlog;
mod connection_exhaustion;
mod disk;
mod disk_wait;
mod doctor;
mod kill;
mod lifecycle;
mod locks;
mod log_space;
mod observe;
mod probes;
mod refill;
pub(crate) mod retention;
mod schedule;
mod size;
pub(crate) mod sizes;
mod start;
mod steps;

use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use quorate_api::clock::Clock;
use quorate_mariadb::Connector;
use quorate_mariadb::act::Source;
use quorate_mariadb::config::ServerConfig;
use quorate_mariadb::doctor::Role;
use quorate_mariadb::process::Launch;
use quorate_mariadb::secrets::Secrets;
use quorate_model::{Moment, NodeId};
use tokio::sync::{Notify, mpsc, watch};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use self::kill::KillRequest;
use crate::mariadb::durability::Durability;
use crate::mariadb::feed::{DialContext, LocalServer};
use crate::mariadb::machine::{BinlogRecovery, Event, Probe, SourceEndpoint, Step};

pub(crate) use binlog::BinlogWatch;
pub(crate) use disk::watch as watch_disk;

/// A lag reading older than this is stale. The lag is read twice a second.
const LAG_FRESH: Duration = Duration::from_millis(1500);

/// The configuration and handles that all boots and their tasks share.
#[derive(Debug)]
pub(crate) struct ServerContext {
    pub(crate) node: NodeId,
    pub(crate) launch: Launch,
    pub(crate) config: ServerConfig,
    pub(crate) connector: Connector,
    pub(crate) secrets: Secrets,
    /// The local end of the relay.
    pub(crate) source: Source,
    pub(crate) events: mpsc::Sender<Event>,
    pub(crate) tasks: TaskTracker,
    /// Triggers an early observation, when the replication stream becomes idle.
    pub(crate) observe_now: Arc<Notify>,
    pub(crate) snapshot: StateSnapshot,
    /// Whether the server still writes its binlog.
    pub(crate) binlog: Arc<BinlogWatch>,
    pub(crate) durability: Durability,
    /// Whether the proxy listens only on loopback, as in a lab, where small sizes are intentional.
    pub(crate) is_lab: bool,
    pub(crate) dial_context: DialContext,
    /// The primary from which this node replicates.
    pub(crate) primary: watch::Receiver<Option<SourceEndpoint>>,
    /// The server's process id, against which the relay checks its connections.
    pub(crate) local_server: Arc<LocalServer>,
}

/// State shared with the background tasks. The effect executor updates the state machine's part with each report.
#[derive(Debug, Default)]
pub(crate) struct StateSnapshot {
    observe_every_ms: AtomicU64,
    role: AtomicU8,
    lag: Mutex<Option<Lag>>,
    responded_at: Mutex<Option<Moment>>,
    commit_probe_is_locked_out: AtomicBool,
    commits_blocked: AtomicBool,
    failover_awaits_applier: AtomicBool,
    may_be_waiting_for_space: AtomicBool,
    lacks_memory_rows: AtomicBool,
    idempotent_mode: AtomicBool,
}

/// A lag reading and when it was taken.
#[derive(Debug, Clone, Copy)]
struct Lag {
    measured: Duration,
    read: Moment,
}

impl Lag {
    /// The estimated lag at `now`. A stale reading grows with its age: if the heartbeat table cannot be read, it is
    /// locked, and no newer heartbeat is applied either.
    fn at(self, now: Moment) -> Duration {
        let age = now.since(self.read);
        if age > LAG_FRESH {
            self.measured.saturating_add(age)
        } else {
            self.measured
        }
    }
}

impl StateSnapshot {
    pub(crate) fn new() -> Self {
        let snapshot = Self::default();
        snapshot.set(Duration::from_millis(100), Role::Replica);
        snapshot
    }

    pub(crate) fn set(&self, observe_every: Duration, role: Role) {
        let millis = u64::try_from(observe_every.as_millis()).unwrap_or(u64::MAX);
        self.observe_every_ms.store(millis, Ordering::Relaxed);
        let number = match role {
            Role::Replica => 0,
            Role::SemiSyncEnabled => 1,
            Role::Primary => 2,
            Role::Unprotected => 3,
        };
        self.role.store(number, Ordering::Relaxed);
    }

    fn observe_every(&self) -> Duration {
        Duration::from_millis(self.observe_every_ms.load(Ordering::Relaxed).max(10))
    }

    fn role(&self) -> Role {
        match self.role.load(Ordering::Relaxed) {
            3 => Role::Unprotected,
            2 => Role::Primary,
            1 => Role::SemiSyncEnabled,
            _ => Role::Replica,
        }
    }

    fn lag(&self) -> Option<Duration> {
        let lag = *self.lag.lock().unwrap_or_else(PoisonError::into_inner);
        lag.filter(|_| self.role() == Role::Replica)
            .map(|lag| lag.at(Clock.now()))
    }

    /// Sets whether commits are blocked by something other than a missing acknowledgement.
    pub(crate) fn set_commits_blocked(&self, commits_blocked: bool) {
        self.commits_blocked.store(commits_blocked, Ordering::Relaxed);
    }

    fn commits_blocked(&self) -> bool {
        self.commits_blocked.load(Ordering::Relaxed)
    }

    /// Sets whether a failover may be waiting for this server to apply its relay log.
    pub(crate) fn set_failover_awaits_applier(&self, awaits: bool) {
        self.failover_awaits_applier.store(awaits, Ordering::Relaxed);
    }

    fn failover_awaits_applier(&self) -> bool {
        self.failover_awaits_applier.load(Ordering::Relaxed)
    }

    /// Sets whether server threads may still be waiting for disk space that is available again.
    pub(crate) fn set_may_be_waiting_for_space(&self, waiting: bool) {
        self.may_be_waiting_for_space.store(waiting, Ordering::Relaxed);
    }

    fn may_be_waiting_for_space(&self) -> bool {
        self.may_be_waiting_for_space.load(Ordering::Relaxed)
    }

    /// Sets whether MEMORY tables lost their rows in the restart and have not been refilled.
    fn set_lacks_memory_rows(&self, lacks: bool) {
        self.lacks_memory_rows.store(lacks, Ordering::Relaxed);
    }

    fn lacks_memory_rows(&self) -> bool {
        self.lacks_memory_rows.load(Ordering::Relaxed)
    }

    /// Sets whether the agent itself has enabled `slave_exec_mode=IDEMPOTENT`.
    fn set_idempotent_mode(&self, idempotent_mode: bool) {
        self.idempotent_mode.store(idempotent_mode, Ordering::Release);
    }

    fn idempotent_mode(&self) -> bool {
        self.idempotent_mode.load(Ordering::Acquire)
    }

    /// Sets whether the last commit probe failed without an answer from the server. One that hangs has not failed.
    fn set_commit_probe_locked_out(&self, is_locked_out: bool) {
        self.commit_probe_is_locked_out.store(is_locked_out, Ordering::Relaxed);
    }

    fn is_commit_probe_locked_out(&self) -> bool {
        self.commit_probe_is_locked_out.load(Ordering::Relaxed)
    }

    fn record_response(&self) {
        *self.responded_at.lock().unwrap_or_else(PoisonError::into_inner) = Some(Clock.now());
    }

    /// Whether an observation, a write probe or a heartbeat read succeeded within this time. Each has its own session,
    /// and a server that accepts no logins does not replace one that is lost.
    fn responded_within(&self, within: Duration) -> bool {
        let responded_at = *self.responded_at.lock().unwrap_or_else(PoisonError::into_inner);
        responded_at.is_some_and(|at| Clock.now().since(at) < within)
    }

    fn set_lag(&self, measured: Option<Duration>) {
        let lag = measured.map(|measured| Lag {
            measured,
            read: Clock.now(),
        });
        *self.lag.lock().unwrap_or_else(PoisonError::into_inner) = lag;
    }
}

/// A step that is queued for execution.
#[derive(Debug)]
struct StepJob {
    id: u64,
    step: Step,
    cancel: CancellationToken,
}

/// One start of the server. Dropping it kills the process.
#[derive(Debug)]
pub(crate) struct Boot {
    boot: u64,
    kill: KillRequest,
    steps: mpsc::Sender<StepJob>,
    probes: mpsc::Sender<Probe>,
    current: Option<(u64, CancellationToken)>,
}

impl Boot {
    /// Starts the server. The outcome is reported in events.
    pub(crate) fn start(context: &Arc<ServerContext>, boot: u64, binlog: BinlogRecovery) -> Self {
        let kill = KillRequest::default();
        let (steps, jobs) = mpsc::channel(4);
        let (probes, probe_requests) = mpsc::channel(4);
        let lifecycle = lifecycle::Lifecycle {
            context: context.clone(),
            boot,
            binlog,
            kill: kill.clone(),
        };
        context.tasks.spawn(lifecycle.run(jobs, probe_requests));
        Self {
            boot,
            kill,
            steps,
            probes,
            current: None,
        }
    }

    pub(crate) fn kill(&self, boot: u64, why: &'static str) {
        if boot == self.boot {
            self.kill.request(why);
        }
    }

    /// Queues a step. The state machine runs one at a time, so this fails only if the boot has ended.
    pub(crate) fn step(&mut self, id: u64, step: Step) -> bool {
        let cancel = CancellationToken::new();
        self.current = Some((id, cancel.clone()));
        self.steps.try_send(StepJob { id, step, cancel }).is_ok()
    }

    pub(crate) fn cancel_step(&self, id: u64) {
        if let Some((current, cancel)) = &self.current
            && *current == id
        {
            cancel.cancel();
        }
    }

    /// Queues a probe. Returns false if the queue is full or the boot has ended.
    pub(crate) fn probe(&self, probe: Probe) -> bool {
        self.probes.try_send(probe).is_ok()
    }
}

impl Drop for Boot {
    fn drop(&mut self) {
        self.kill.request("it is not needed any more");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A locked heartbeat table must not keep a replica's lag at its last value.
    #[test]
    fn a_lag_that_is_not_read_any_more_grows() {
        let read = Moment::from_micros(1_000_000);
        let lag = Lag {
            measured: Duration::from_millis(140),
            read,
        };
        assert_eq!(
            lag.at(read.after(Duration::from_millis(500))),
            Duration::from_millis(140)
        );
        assert_eq!(lag.at(read.after(Duration::from_secs(9))), Duration::from_millis(9140));
    }
}
