//! Returns a session's connections to the pool, without losing state that only the server knows about.
//!
//! Servers report neither user locks nor sequence values. A connection that may have either stays with its session if
//! it gets a reservation; their number is limited, so that other connections remain to be shared. See
//! docs/decisions/session-state.md.

use std::time::Duration;

use quorate_api::clock::Clock;
use quorate_model::Moment;

use super::last_insert_id::read_last_insert_id;
use crate::backend::connection::{Connection, ConnectionLost, Stream};
use crate::backend::connector::Connector;
use crate::backend::pair::Backends;
use crate::recover::failure::Failure;
use crate::session::diagnostics::{CONDITIONS, COUNTERS, Diagnostics, SavedDiagnostics};
use crate::session::last_insert_id::Freshness;
use crate::session::route::ServerRole;
use crate::session::state::{DeferredError, SessionState};

/// How long a session keeps a contended connection after a warning or an error, so that the client can query the
/// details.
const CONDITIONS_GRACE: Duration = Duration::from_millis(250);
const TRIGGERS_EXECUTED: &[u8] = b"SHOW SESSION STATUS LIKE 'Executed_triggers'";
const RELEASE_LOCKS: &[u8] = b"SELECT RELEASE_ALL_LOCKS() LIMIT 1";

/// When a connection is released.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ReleaseTrigger {
    /// Soon after a reply, for a waiting session.
    Replied,
    /// The client has paused, so there is time to save its diagnostics.
    Idle,
}

impl ReleaseTrigger {
    pub(super) fn after(idle: Duration) -> Self {
        if idle < CONDITIONS_GRACE {
            Self::Replied
        } else {
            Self::Idle
        }
    }
}

/// One session's connections and state.
pub(super) struct Release<'a> {
    pub(super) connector: &'a Connector,
    pub(super) state: &'a mut SessionState,
    pub(super) backends: &'a mut Backends,
}

impl Release<'_> {
    /// Releases the connection to the primary or the replica, unless the session needs it.
    pub(super) async fn run(mut self, server_role: ServerRole, trigger: ReleaseTrigger) {
        let replica = self
            .backends
            .get(server_role)
            .filter(|_| server_role == ServerRole::Replica);
        let prepared = match replica.map(|backend| backend.server.load.clone()) {
            None => self.prepare(server_role, trigger).await,
            // The client's next command waits for this.
            Some(load) => tokio::select! {
                biased;
                prepared = self.prepare(server_role, trigger) => prepared,
                () = load.stall_detector.timed_out(Clock) => Err(ConnectionLost::Unresponsive),
            },
        };
        match prepared {
            Ok(true) => self.backends.release(server_role, self.state, self.connector),
            Ok(false) => {}
            Err(_) => self.backends.close_lost(server_role, self.state),
        }
    }

    /// Releases both connections when the session ends. A pooled connection is reset only by its next user, so its user
    /// locks are released here.
    pub(super) async fn at_session_end(self) {
        self.backends.release(ServerRole::Replica, self.state, self.connector);
        let resources = &self.state.resources;
        if (resources.may_hold_locks() || resources.may_have_fired_triggers())
            && self.backends.is_releasable(ServerRole::Primary, self.state)
            && let Ok(connection) = self.backends.connection(ServerRole::Primary)
            && !matches!(connection.query(RELEASE_LOCKS).await, Ok(Ok(_)))
        {
            return;
        }
        self.backends.release(ServerRole::Primary, self.state, self.connector);
    }

    /// Saves the connection's state in the session. False if the session must keep the connection.
    async fn prepare(&mut self, server_role: ServerRole, trigger: ReleaseTrigger) -> Result<bool, ConnectionLost> {
        let has_diagnostics = self.state.last_server_role == server_role && self.state.running_since != Moment::ZERO;
        let has_conditions = has_diagnostics && matches!(self.state.diagnostics, Diagnostics::Conditions);
        if !self.backends.is_releasable(server_role, self.state)
            || has_conditions && trigger == ReleaseTrigger::Replied
            || self.reserve(server_role)
        {
            return Ok(false);
        }
        let (connection, state) = (self.backends.connection(server_role)?, &mut *self.state);
        if has_diagnostics && trigger == ReleaseTrigger::Idle && !matches!(state.diagnostics, Diagnostics::Saved(_)) {
            connection.state.restore(state);
            state.diagnostics = save_diagnostics(connection, has_conditions).await?;
        }
        if server_role == ServerRole::Replica {
            return Ok(true);
        }
        if state.last_insert_id.freshness == Freshness::OnServer {
            read_last_insert_id(connection, state).await?;
        }
        if state.resources.may_have_fired_triggers() {
            let count = connection.rows(TRIGGERS_EXECUTED).await?.ok();
            let fired = count.is_none_or(|count| count.value(1) != Some(b"0"));
            state.resources.triggers_checked(fired);
        }
        if self.reserve(server_role) {
            return Ok(false);
        }
        if self.state.resources.may_hold_locks() {
            let released = self.backends.connection(server_role)?.query(RELEASE_LOCKS).await?;
            if released.ok().and_then(|outcome| outcome.first_value?.number()) != Some(0) {
                self.state.deferred_error = Some(DeferredError {
                    failure: Failure::LocksReleased,
                    ends_session: true,
                });
            }
        }
        Ok(true)
    }

    /// Whether the session has a reason to keep its connection to the primary, and a reservation for it.
    fn reserve(&mut self, server_role: ServerRole) -> bool {
        let Some(backend) = self
            .backends
            .get_mut(server_role)
            .filter(|_| server_role == ServerRole::Primary)
        else {
            return false;
        };
        let resources = &self.state.resources;
        // With a connection limit, the server then refuses the excess login instead of an open session's next statement.
        let has_reason =
            resources.may_hold_locks() || resources.has_used_sequence() || backend.may_have_connection_limit;
        let reservation = backend.reservation.take().filter(|_| has_reason);
        backend.reservation = reservation.or_else(|| has_reason.then(|| self.connector.reserve())?);
        backend.reservation.is_some()
    }
}

async fn save_diagnostics<S: Stream>(
    connection: &mut Connection<S>,
    has_conditions: bool,
) -> Result<Diagnostics, ConnectionLost> {
    let counters = connection.rows(COUNTERS.as_bytes()).await?.ok();
    let Some(counters) = counters.and_then(|result| result.rows.into_iter().next()) else {
        return Ok(Diagnostics::Clean);
    };
    let conditions = if has_conditions {
        connection.rows(CONDITIONS.as_bytes()).await?.ok()
    } else {
        None
    };
    Ok(Diagnostics::Saved(Box::new(SavedDiagnostics { counters, conditions })))
}
