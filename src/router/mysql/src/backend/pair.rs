//! The connections of one session: at most one to the primary and one to a replica.

use std::future::pending;
use std::sync::Arc;

use super::connection::{Connection, ConnectionLost};
use super::connector::{Connector, SessionIdentity};
use super::pooled::Backend;
use crate::agent_proxy::ProxyStream;
use crate::fleet::registry::{self, SessionInfo};
use crate::session::interrupted;
use crate::session::route::{RoutingState, ServerRole};
use crate::session::state::{DeferredError, SessionState};

/// Keeps the session's registry entry and state in step with its connections.
#[derive(Debug)]
pub(crate) struct Backends {
    primary: Option<Box<Backend>>,
    replica: Option<Box<Backend>>,
    session_info: Arc<SessionInfo>,
}

impl Backends {
    pub(crate) const fn new(session_info: Arc<SessionInfo>) -> Self {
        Self {
            primary: None,
            replica: None,
            session_info,
        }
    }

    pub(crate) fn get(&self, server_role: ServerRole) -> Option<&Backend> {
        match server_role {
            ServerRole::Primary => self.primary.as_deref(),
            ServerRole::Replica => self.replica.as_deref(),
        }
    }

    pub(crate) fn get_mut(&mut self, server_role: ServerRole) -> Option<&mut Backend> {
        self.slot(server_role).as_deref_mut()
    }

    /// The connection to the primary or the replica. A missing one is reported as closed.
    pub(crate) fn connection(
        &mut self,
        server_role: ServerRole,
    ) -> Result<&mut Connection<ProxyStream>, ConnectionLost> {
        let backend = self.get_mut(server_role).ok_or(ConnectionLost::Closed)?;
        Ok(&mut backend.connection)
    }

    pub(crate) fn has(&self, server_role: ServerRole) -> bool {
        self.get(server_role).is_some()
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.primary.is_none() && self.replica.is_none()
    }

    pub(crate) fn in_transaction(&self, server_role: ServerRole) -> bool {
        self.get(server_role)
            .is_some_and(|it| it.connection.state.in_transaction())
    }

    /// Whether the attached primary has the session's open transaction, if there is one.
    pub(crate) fn has_transaction_of(&self, state: &SessionState) -> bool {
        !state.has_logged_statements() || self.in_transaction(ServerRole::Primary)
    }

    /// The input of the routing decision.
    pub(crate) fn routing_state<'a>(&self, state: &'a SessionState) -> RoutingState<'a> {
        state.routing_state(
            self.in_transaction(ServerRole::Primary),
            self.in_transaction(ServerRole::Replica),
        )
    }

    /// The session takes on the privileges of a connection to the primary.
    pub(crate) fn attach(&mut self, backend: Backend, identity: &mut SessionIdentity) {
        let server_role = backend.connection.state.server_role;
        if server_role == ServerRole::Primary {
            identity.privilege_version = backend.privilege_version();
        }
        let thread = registry::Backend {
            node: backend.node().clone(),
            thread: u64::from(backend.thread_id()),
        };
        self.session_info.set_backend(server_role, Some(thread));
        *self.slot(server_role) = Some(Box::new(backend));
    }

    /// Takes the connection to the primary or the replica away from the session.
    pub(crate) fn detach(&mut self, server_role: ServerRole, state: &mut SessionState) -> Option<Box<Backend>> {
        self.session_info.set_backend(server_role, None);
        state.detached(server_role);
        self.slot(server_role).take()
    }

    /// Closes the connection to the primary or the replica.
    pub(crate) fn close(&mut self, server_role: ServerRole, state: &mut SessionState) {
        self.detach(server_role, state);
    }

    /// Closes a connection that was lost between two commands. The next command reports what was lost with it.
    pub(crate) fn close_lost(&mut self, server_role: ServerRole, state: &mut SessionState) {
        if server_role == ServerRole::Replica && self.in_transaction(server_role) {
            state.deferred_error = Some(DeferredError {
                failure: interrupted::read_only_transaction_lost(),
                ends_session: false,
            });
        }
        self.close(server_role, state);
        if server_role == ServerRole::Primary {
            interrupted::while_idle(state);
        }
    }

    /// Whether neither a command in progress nor the session's state needs this connection.
    pub(crate) fn is_releasable(&self, server_role: ServerRole, state: &SessionState) -> bool {
        !state.is_bound_to(server_role)
            && self
                .get(server_role)
                .is_some_and(|backend| backend.connection.is_idle_and_clean())
    }

    /// Returns the connection to the primary or the replica to the pool, if it is releasable.
    pub(crate) fn release(&mut self, server_role: ServerRole, state: &mut SessionState, connector: &Connector) {
        // The order matters: a KILL registers itself and then reads the session's threads, so it is checked after the
        // detach.
        if self.is_releasable(server_role, state)
            && let Some(backend) = self.detach(server_role, state)
            && !self.session_info.has_kill_in_flight()
        {
            connector.release(backend);
        }
    }

    /// Closes the replica's connection if its epoch has ended, which a waiting session must not delay. The loss of a transaction is
    /// reported elsewhere.
    pub(crate) fn close_ended_replica(&mut self, state: &mut SessionState) {
        if self.idle_replica().is_some_and(|it| it.connection.has_epoch_ended()) {
            self.close(ServerRole::Replica, state);
        }
    }

    /// Resolves when [`Self::close_ended_replica`] has something to close.
    pub(crate) async fn replica_epoch_ended(&self) {
        epoch_ended(self.idle_replica()).await;
    }

    /// Resolves when the epoch of the primary's connection has ended.
    pub(crate) async fn primary_epoch_ended(&self) {
        epoch_ended(self.primary.as_deref()).await;
    }

    /// Resolves when an idle connection is lost; see [`Connection::lost`].
    pub(crate) async fn lost(&mut self) -> (ServerRole, Option<ConnectionLost>) {
        tokio::select! {
            biased;
            lost = lost(self.primary.as_deref_mut()) => (ServerRole::Primary, lost),
            lost = lost(self.replica.as_deref_mut()) => (ServerRole::Replica, lost),
        }
    }

    /// Resolves with the connection to close when the primary's is lost, or the epoch of an idle replica's has ended.
    pub(crate) async fn unusable(&mut self) -> ServerRole {
        let replica = self.replica.as_deref();
        let replica = replica.filter(|it| !it.connection.state.in_transaction());
        tokio::select! {
            biased;
            _lost = lost(self.primary.as_deref_mut()) => ServerRole::Primary,
            () = epoch_ended(replica) => ServerRole::Replica,
        }
    }

    fn idle_replica(&self) -> Option<&Backend> {
        self.replica
            .as_deref()
            .filter(|_| !self.in_transaction(ServerRole::Replica))
    }

    const fn slot(&mut self, server_role: ServerRole) -> &mut Option<Box<Backend>> {
        match server_role {
            ServerRole::Primary => &mut self.primary,
            ServerRole::Replica => &mut self.replica,
        }
    }
}

async fn lost(backend: Option<&mut Backend>) -> Option<ConnectionLost> {
    match backend {
        Some(backend) => backend.connection.lost().await,
        None => pending().await,
    }
}

async fn epoch_ended(backend: Option<&Backend>) {
    match backend {
        Some(backend) => backend.connection.epoch_ended().await,
        None => pending().await,
    }
}
