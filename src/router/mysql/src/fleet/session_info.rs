//! The shared status of one client session: its user, current command, server threads, pins and pending kills.
//!
//! Fields that change with every statement are atomics; the others are behind a mutex.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicU8, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use quorate_model::{Moment, NodeId};
use tokio::sync::Notify;

use crate::session::route::ServerRole;

/// Most characters shown of the statement that caused a pin.
pub(super) const CAUSE_CHARS: usize = 120;
/// Bits of `current_command` that hold the command byte.
const COMMAND_BITS: u32 = 8;
const COMMAND_MASK: u64 = (1 << COMMAND_BITS) - 1;

/// The status of one session, visible to other sessions.
#[derive(Debug)]
pub(crate) struct SessionInfo {
    /// The connection id sent in the handshake.
    pub(crate) id: u32,
    pub(crate) address: SocketAddr,
    pub(crate) listener: &'static str,
    pub(crate) since: Moment,
    /// The low bits hold the command byte, or 0 between commands. The rest is the last command's start time in
    /// microseconds.
    current_command: AtomicU64,
    /// Commands so far.
    commands: AtomicU64,
    /// How many of them a replica answered.
    on_replica: AtomicU64,
    kill: AtomicU8,
    /// `KILL` statements for this session's threads that are in flight on servers.
    kills_in_flight: AtomicU32,
    killed: Notify,
    details: Mutex<Details>,
}

/// The fields that change rarely.
#[derive(Debug, Default)]
struct Details {
    user: String,
    database: String,
    pins: Vec<Pin>,
    backends: [Option<Backend>; 2],
}

/// A server thread that a session is using.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Backend {
    pub(crate) node: NodeId,
    pub(crate) thread: u64,
}

/// Server-side state that ties a session to its connection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Pin {
    /// The kind of state, for display.
    pub(crate) reason: &'static str,
    /// The statement that created it, truncated.
    pub(crate) cause: String,
    pub(crate) since: Moment,
}

/// A kill request from another session.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kill {
    /// `KILL QUERY`: end the statement.
    Query,
    /// `KILL`: end the session.
    Connection,
}

/// Marks a `KILL` of the session's threads as in flight until dropped.
#[derive(Debug)]
pub(crate) struct KillGuard(Arc<SessionInfo>);

/// A copy of a `SessionInfo`, for display.
#[derive(Debug, Clone)]
pub(crate) struct Snapshot {
    pub(crate) id: u32,
    pub(crate) user: String,
    pub(crate) database: String,
    pub(crate) address: SocketAddr,
    pub(crate) listener: &'static str,
    pub(crate) since: Moment,
    /// The command byte and start time of the running command, if any.
    pub(crate) current_command: Option<(u8, Moment)>,
    /// When the last command began.
    pub(crate) last_command: Moment,
    pub(crate) commands: u64,
    pub(crate) on_replica: u64,
    pub(crate) backends: [Option<Backend>; 2],
    pub(crate) pins: Vec<Pin>,
}

impl SessionInfo {
    pub(super) fn new(id: u32, listener: &'static str, address: SocketAddr, since: Moment) -> Self {
        Self {
            id,
            address,
            listener,
            since,
            current_command: AtomicU64::new(since.as_micros() << COMMAND_BITS),
            commands: AtomicU64::new(0),
            on_replica: AtomicU64::new(0),
            kill: AtomicU8::new(0),
            kills_in_flight: AtomicU32::new(0),
            killed: Notify::new(),
            details: Mutex::default(),
        }
    }

    /// Records the start of a command, and discards a `KILL QUERY` that arrived too late for the previous one.
    pub(crate) fn begin(&self, command: u8, now: Moment) {
        if self.kill.load(Ordering::Relaxed) == Kill::Query.code() {
            let _late = self.take_kill();
        }
        let since = now.as_micros() << COMMAND_BITS;
        self.current_command
            .store(since | u64::from(command), Ordering::Relaxed);
        self.commands.fetch_add(1, Ordering::Relaxed);
    }

    /// Records the end of a command.
    pub(crate) fn end(&self, on: ServerRole) {
        self.current_command.fetch_and(!COMMAND_MASK, Ordering::Relaxed);
        if on == ServerRole::Replica {
            self.on_replica.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Records the user after a login or `COM_CHANGE_USER`.
    pub(crate) fn set_user(&self, user: &str) {
        user.clone_into(&mut self.details().user);
    }

    /// Records the default database.
    pub(crate) fn set_database(&self, database: &str) {
        database.clone_into(&mut self.details().database);
    }

    /// Records that a server connection was attached or released.
    pub(crate) fn set_backend(&self, server_role: ServerRole, backend: Option<Backend>) {
        let mut details = self.details();
        let [primary, replica] = &mut details.backends;
        match server_role {
            ServerRole::Primary => *primary = backend,
            ServerRole::Replica => *replica = backend,
        }
    }

    /// The server threads that this session is using.
    pub(crate) fn backends(&self) -> [Option<Backend>; 2] {
        self.details().backends.clone()
    }

    /// Replaces the pins, given as (reason, cause). An existing pin keeps its start time.
    pub(crate) fn set_pins(&self, pins: &[(&'static str, &str)], now: Moment) {
        let mut details = self.details();
        let pin = |&(reason, cause): &(&'static str, &str)| Pin {
            reason,
            cause: cause.chars().take(CAUSE_CHARS).collect(),
            since: details
                .pins
                .iter()
                .find(|it| it.reason == reason)
                .map_or(now, |it| it.since),
        };
        details.pins = pins.iter().map(pin).collect();
    }

    /// Requests that the session end its statement or itself. `Connection` overrides `Query`, never the reverse.
    pub(crate) fn kill(&self, kill: Kill) {
        self.kill.fetch_max(kill.code(), Ordering::AcqRel);
        self.killed.notify_one();
    }

    /// Call before sending `KILL` for the session's threads. Until the servers reply, the session cannot determine why
    /// a connection was lost or a statement interrupted.
    pub(crate) fn begin_kill(self: &Arc<Self>) -> KillGuard {
        self.kills_in_flight.fetch_add(1, Ordering::AcqRel);
        KillGuard(self.clone())
    }

    /// Whether a `KILL` is in flight. If so, the session's connections must not pass to another session, which would be
    /// killed instead.
    pub(crate) fn has_kill_in_flight(&self) -> bool {
        self.kills_in_flight.load(Ordering::Acquire) > 0
    }

    /// Waits for the `KILL`s in flight, and returns the kill request, if any. Only the session itself may call this.
    pub(crate) async fn await_pending_kills(&self) -> Option<Kill> {
        loop {
            // Read the count first: a killer records its request before it drops its guard.
            let in_flight = self.kills_in_flight.load(Ordering::Acquire) > 0;
            let kill = self.take_kill();
            if kill.is_some() || !in_flight {
                return kill;
            }
            self.killed.notified().await;
        }
    }

    /// Waits for a kill request. A `Query` is consumed; a `Connection` stays set. Only the session itself may call
    /// this.
    pub(crate) async fn killed(&self) -> Kill {
        loop {
            if let Some(kill) = self.take_kill() {
                return kill;
            }
            self.killed.notified().await;
        }
    }

    /// Like [`SessionInfo::killed`], but without waiting.
    pub(crate) fn take_kill(&self) -> Option<Kill> {
        let query = Kill::Query.code();
        match self
            .kill
            .compare_exchange(query, 0, Ordering::AcqRel, Ordering::Acquire)
        {
            Ok(_) => Some(Kill::Query),
            Err(0) => None,
            Err(_) => Some(Kill::Connection),
        }
    }

    /// A copy for display.
    pub(crate) fn snapshot(&self) -> Snapshot {
        let current_command = self.current_command.load(Ordering::Relaxed);
        let command = u8::try_from(current_command & COMMAND_MASK).unwrap_or_default();
        let last_command = Moment::from_micros(current_command >> COMMAND_BITS);
        let details = self.details();
        Snapshot {
            id: self.id,
            user: details.user.clone(),
            database: details.database.clone(),
            address: self.address,
            listener: self.listener,
            since: self.since,
            current_command: (command != 0).then_some((command, last_command)),
            last_command,
            commands: self.commands.load(Ordering::Relaxed),
            on_replica: self.on_replica.load(Ordering::Relaxed),
            backends: details.backends.clone(),
            pins: details.pins.clone(),
        }
    }

    fn details(&self) -> MutexGuard<'_, Details> {
        self.details.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for KillGuard {
    fn drop(&mut self) {
        self.0.kills_in_flight.fetch_sub(1, Ordering::AcqRel);
        self.0.killed.notify_one();
    }
}

impl Kill {
    const fn code(self) -> u8 {
        match self {
            Self::Query => 1,
            Self::Connection => 2,
        }
    }
}
