//! Decides which connections the agent's proxy port admits, and issues each a cancellable permit.
//!
//! Inputs: the proxy state and lease deadline from the state machine, and each connection's kind and epoch. Rule: a
//! connection needs the proxy's exact epoch and a state that allows its kind; a state change cancels every connection
//! that would no longer be admitted. Both happen under one lock, so no connection is admitted under an outdated state.
//! Invariants: a primary serves clients only in an open epoch with a valid lease (I15 in docs/protocol.md), and only
//! ack set members can acknowledge (I3).

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use quorate_api::clock::Clock;
use quorate_api::dials::DialFailures;
use quorate_api::link::{FailsafeRequest, RefusalCode};
use quorate_api::log_limit::LogLimit;
use quorate_model::mariadb::ProxyState;
use quorate_model::{Epoch, Finding, FindingCode, Moment, NodeId, RouterId, Severity};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, timeout_at};
use tokio_util::sync::CancellationToken;

use super::outdated::{OutdatedLogin, OutdatedRouters};
use crate::mariadb::machine::ProxyPolicy;
use crate::mariadb::server::BinlogWatch;

/// Denied client actions are logged at most once per reason in this interval.
const DENIALS_EVERY: Duration = Duration::from_secs(60);

/// The kind of a connection, and the epoch that it claims.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum ConnectionKind {
    /// An application's connection; the router is unknown for a plain client.
    Client {
        router: Option<RouterId>,
        write: bool,
        epoch: Epoch,
    },
    /// A replica's I/O thread.
    Replica { node: NodeId, epoch: Epoch },
    /// A replica's agent, which grants failsafe leases or fetches the rows of MEMORY tables.
    Agent { node: NodeId, epoch: Epoch },
}

impl ConnectionKind {
    const fn epoch(&self) -> Epoch {
        match self {
            Self::Client { epoch, .. } | Self::Replica { epoch, .. } | Self::Agent { epoch, .. } => *epoch,
        }
    }
}

/// Why a connection was refused.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Refusal {
    pub(super) code: RefusalCode,
    pub(super) epoch: Epoch,
    pub(super) why: String,
}

/// The proxy's state and all admitted connections.
#[derive(Debug)]
pub(crate) struct AdmissionGate {
    inner: Mutex<Inner>,
    /// The end of the lease, in microseconds of `CLOCK_BOOTTIME`. It is checked before each read is forwarded.
    lease_deadline: AtomicU64,
    clients_max: usize,
    /// Notified on every state change.
    changes: watch::Sender<()>,
    /// Detects a stopped binlog. A primary in that state would confirm commits that no replica receives.
    binlog: Arc<BinlogWatch>,
    /// Rate-limits the log of denials, keyed by the few possible reasons.
    denials: LogLimit<String>,
    /// Routers refused because they lost contact with the supervisors. The supervisors forget such routers, so only
    /// agents can report them.
    refused: DialFailures<RouterId>,
    outdated: OutdatedRouters,
}

#[derive(Debug)]
struct Inner {
    proxy: ProxyPolicy,
    last_id: u64,
    connections: HashMap<u64, Entry>,
    clients: usize,
    stuck: bool,
}

#[derive(Debug)]
struct Entry {
    kind: ConnectionKind,
    cancel: CancellationToken,
    /// Whether this replica's acknowledgements are forwarded.
    acks: watch::Sender<bool>,
    failsafe_requests: Option<mpsc::Sender<FailsafeRequest>>,
}

impl AdmissionGate {
    pub(crate) fn new(clients_max: usize, binlog: Arc<BinlogWatch>) -> Arc<Self> {
        Arc::new(Self {
            inner: Mutex::new(Inner {
                proxy: ProxyPolicy::closed(),
                last_id: 0,
                connections: HashMap::new(),
                clients: 0,
                stuck: false,
            }),
            lease_deadline: AtomicU64::new(0),
            clients_max,
            binlog,
            changes: watch::channel(()).0,
            refused: DialFailures::default(),
            outdated: OutdatedRouters::default(),
            denials: LogLimit::new(DENIALS_EVERY),
        })
    }

    /// Ignores poisoning. Each change is a single store, so a panic cannot leave a partial state that admits a
    /// connection.
    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Sets the proxy state, cancels the connections that it does not admit, and updates which replicas may
    /// acknowledge.
    pub(crate) fn apply(&self, proxy: ProxyPolicy) {
        let mut inner = self.lock();
        inner.proxy = proxy;
        let Inner { proxy, connections, .. } = &mut *inner;
        for entry in connections.values() {
            if admits(proxy, &entry.kind).is_err() {
                entry.cancel.cancel();
            }
            let can_ack = matches!(&entry.kind, ConnectionKind::Replica { node, .. } if proxy.ack_set.contains(node));
            entry
                .acks
                .send_if_modified(|acks| std::mem::replace(acks, can_ack) != can_ack);
        }
        drop(inner);
        self.changes.send_replace(());
    }

    /// Sets whether the server is stuck: it does not answer, or its disk takes no writes. A stuck replica refuses new
    /// readers itself, because without a quorum the route table cannot exclude it.
    pub(crate) fn set_stuck(&self, stuck: bool) {
        self.lock().stuck = stuck;
    }

    pub(crate) fn set_lease_deadline(&self, until: Moment) {
        self.lease_deadline.store(until.as_micros(), Ordering::Release);
    }

    /// Whether the lease is valid. It reads the clock, so it is correct even before the state machine has noticed an
    /// expiry.
    fn leased(&self) -> bool {
        Clock.now().as_micros() < self.lease_deadline.load(Ordering::Acquire)
    }

    pub(super) fn admit(
        self: &Arc<Self>,
        kind: ConnectionKind,
        failsafe_requests: Option<mpsc::Sender<FailsafeRequest>>,
    ) -> Result<ConnectionPermit, Refusal> {
        let mut inner = self.lock();
        let epoch = epoch_of(&inner.proxy);
        let decision = admits(&inner.proxy, &kind);
        if let ConnectionKind::Client {
            router: Some(router), ..
        } = &kind
        {
            let refusal = decision.as_ref().err().filter(|(code, _)| code.needs_supervisors());
            self.refused
                .record(router, refusal.map(|(_, why)| why.clone()), Clock.now());
        }
        decision.map_err(|(code, why)| Refusal { code, epoch, why })?;
        let client = matches!(kind, ConnectionKind::Client { .. });
        if client && inner.stuck && matches!(inner.proxy.state, ProxyState::ReadOnly { .. }) {
            return Err(Refusal {
                code: RefusalCode::Stalled,
                epoch,
                why: "this replica does not answer, or its disk takes no writes".to_owned(),
            });
        }
        if client && inner.clients >= self.clients_max {
            let why = format!(
                "{} client connections are the limit (`door.connections_max`)",
                self.clients_max
            );
            return Err(Refusal {
                code: RefusalCode::Busy,
                epoch,
                why,
            });
        }
        inner.clients += usize::from(client);
        inner.last_id = inner.last_id.wrapping_add(1);
        let id = inner.last_id;
        let can_ack = matches!(&kind, ConnectionKind::Replica { node, .. } if inner.proxy.ack_set.contains(node));
        let (acks, can_ack) = watch::channel(can_ack);
        let cancel = CancellationToken::new();
        let leased = client && matches!(inner.proxy.state, ProxyState::Open { .. });
        let permit = ConnectionPermit {
            gate: self.clone(),
            id,
            client,
            leased,
            epoch,
            cancel: cancel.clone(),
            acks: can_ack,
        };
        inner.connections.insert(
            id,
            Entry {
                kind,
                cancel,
                acks,
                failsafe_requests,
            },
        );
        Ok(permit)
    }

    /// Like [`AdmissionGate::admit`], but waits up to `max_wait` for the proxy to open. Replicas connect while the
    /// primary is still being promoted, and routers may learn of an epoch before its primary does. Waiting means that
    /// their handshakes are already done when the proxy opens.
    pub(super) async fn admit_within(
        self: &Arc<Self>,
        kind: ConnectionKind,
        failsafe_requests: Option<mpsc::Sender<FailsafeRequest>>,
        max_wait: Duration,
    ) -> Result<ConnectionPermit, Refusal> {
        let mut changes = self.changes.subscribe();
        let until = Instant::now() + max_wait;
        loop {
            changes.mark_unchanged();
            match self.admit(kind.clone(), failsafe_requests.clone()) {
                Err(refusal) if matches!(refusal.code, RefusalCode::NotOpen | RefusalCode::NotAdmitted) => {
                    if timeout_at(until, changes.changed()).await.is_err() {
                        return Err(refusal);
                    }
                }
                decided => return decided,
            }
        }
    }

    /// Sends a failsafe lease request to every replica agent that has a failsafe connection.
    pub(crate) fn request_failsafe(&self, request_failsafe: &FailsafeRequest) {
        for entry in self.lock().connections.values() {
            if let (ConnectionKind::Agent { .. }, Some(failsafe_requests)) = (&entry.kind, &entry.failsafe_requests) {
                // If the queue is full, the request is dropped; the state machine repeats it soon.
                let _slow = failsafe_requests.try_send(request_failsafe.clone());
            }
        }
    }

    /// A finding about the routers that have been refused for several seconds.
    pub(crate) fn refused_router_finding(&self) -> Option<Finding> {
        let mut refused = self.refused.unreachable(Clock.now());
        let (router, why) = refused.pop_first()?;
        let others = match refused.len() {
            0 => String::new(),
            count => format!(", and {count} more"),
        };
        Some(Finding {
            code: FindingCode::RouterRefused,
            severity: Severity::Critical,
            problem: format!("router {router} is refused repeatedly ({why}){others}"),
            lost_guarantee: "its clients cannot use this node".to_owned(),
            remedy: "see its log, and the network between it and the supervisors".to_owned(),
        })
    }

    /// The routers that are too old to check passwords with this agent.
    pub(crate) fn outdated_routers_finding(&self) -> Option<Finding> {
        self.outdated.finding(Clock.now())
    }

    /// The numbers of connected clients and replicas.
    pub(crate) fn count(&self) -> (usize, usize) {
        let inner = self.lock();
        let replicas = inner
            .connections
            .values()
            .filter(|entry| matches!(entry.kind, ConnectionKind::Replica { .. }));
        (inner.clients, replicas.count())
    }

    /// Whether the proxy is in a primary's state.
    pub(super) fn is_primary(&self) -> bool {
        matches!(
            self.lock().proxy.state,
            ProxyState::Open { .. } | ProxyState::Replicas { .. }
        )
    }

    /// Whether this node is the open primary of `epoch`.
    pub(super) fn is_open(&self, epoch: Epoch) -> bool {
        self.lock().proxy.state == ProxyState::Open { epoch }
    }

    pub(super) fn epoch(&self) -> Epoch {
        epoch_of(&self.lock().proxy)
    }
}

/// The permit of one admitted connection. Dropping it unregisters the connection.
#[derive(Debug)]
pub(super) struct ConnectionPermit {
    gate: Arc<AdmissionGate>,
    id: u64,
    client: bool,
    /// Whether forwarding depends on the primary's lease. Reads from a replica do not, because they may be stale
    /// anyway.
    leased: bool,
    pub(super) epoch: Epoch,
    pub(super) cancel: CancellationToken,
    pub(super) acks: watch::Receiver<bool>,
}

impl ConnectionPermit {
    /// Logs that the client attempted a forbidden action.
    pub(super) fn log_denial(&self, why: &str) {
        if let Some(suppressed) = self.gate.denials.due(why.to_owned(), Clock.now()) {
            tracing::warn!(why, left_out = suppressed, "a client was refused on the proxy port");
        }
    }

    /// Reports this connection's router as too old to check passwords, for as long as the result is kept.
    pub(super) fn track_outdated(&self) -> Option<OutdatedLogin<'_>> {
        let router = match &self.gate.lock().connections.get(&self.id)?.kind {
            ConnectionKind::Client { router, .. } => router.clone()?,
            ConnectionKind::Replica { .. } | ConnectionKind::Agent { .. } => return None,
        };
        Some(self.gate.outdated.track(router))
    }

    /// Whether the server's data may pass at this moment. On a primary, this checks the error log for a disabled binlog.
    pub(super) fn is_valid(&self) -> bool {
        self.allows_command() && (!self.leased || self.gate.binlog.is_enabled())
    }

    /// Whether a command may pass at this moment. Its reply is checked with [`ConnectionPermit::is_valid`].
    pub(super) fn allows_command(&self) -> bool {
        !self.cancel.is_cancelled() && (!self.leased || self.gate.leased())
    }
}

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        let mut inner = self.gate.lock();
        inner.connections.remove(&self.id);
        inner.clients = inner.clients.saturating_sub(usize::from(self.client));
    }
}

const fn epoch_of(proxy: &ProxyPolicy) -> Epoch {
    match proxy.state {
        ProxyState::Closed => Epoch::ZERO,
        ProxyState::Replicas { epoch } | ProxyState::Open { epoch } | ProxyState::ReadOnly { epoch } => epoch,
    }
}

fn admits(proxy: &ProxyPolicy, kind: &ConnectionKind) -> Result<(), (RefusalCode, String)> {
    let epoch = epoch_of(proxy);
    let peer_epoch = kind.epoch();
    let not_open = |what: &str| {
        Err((
            RefusalCode::NotOpen,
            format!("this node's proxy port is {what}; `quorate status` shows the primary"),
        ))
    };
    if proxy.state == ProxyState::Closed {
        return not_open("closed");
    }
    if peer_epoch < epoch {
        return Err((
            RefusalCode::StaleEpoch,
            format!("epoch {peer_epoch} is over; epoch {epoch} is open here"),
        ));
    }
    if peer_epoch > epoch {
        return not_open(&format!("still at epoch {epoch}"));
    }
    match (&proxy.state, kind) {
        (
            ProxyState::Open { .. },
            ConnectionKind::Client {
                router: Some(router), ..
            },
        ) => {
            // `admitted` has the routers that the supervisors allow to connect: a list of names, or any router.
            if proxy.admitted.admits(router) {
                Ok(())
            } else {
                Err((
                    RefusalCode::NotAdmitted,
                    format!("router `{router}` is not admitted yet"),
                ))
            }
        }
        (_, ConnectionKind::Client { router: None, .. }) if proxy.routers_only => not_open("open for routers only"),
        (ProxyState::Open { .. } | ProxyState::ReadOnly { .. }, ConnectionKind::Client { router: None, .. })
        | (ProxyState::ReadOnly { .. }, ConnectionKind::Client { write: false, .. })
        | (
            ProxyState::Replicas { .. } | ProxyState::Open { .. },
            ConnectionKind::Replica { .. } | ConnectionKind::Agent { .. },
        ) => Ok(()),
        (ProxyState::ReadOnly { .. }, ConnectionKind::Client { .. }) => not_open("open for reading only"),
        (_, ConnectionKind::Client { .. }) => not_open("not open for clients"),
        (_, ConnectionKind::Replica { .. } | ConnectionKind::Agent { .. }) => not_open("not that of a primary"),
    }
}

#[cfg(test)]
#[path = "gate_test.rs"]
mod tests;
