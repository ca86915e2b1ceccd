//! A connection through a node's agent, with its slot in the pool.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use quorate_model::NodeId;
use quorate_router_core::connections::EpochGuard;
use quorate_router_core::route::Access;

use super::connection::Connection;
use crate::agent_proxy::{ProxyStream, is_idle};
use crate::auth::login::{Accepted, Login, LoginError, change_user};
use crate::fleet::key::{ConnectionProperties, PoolKey};
use crate::fleet::pool::{Permit, Pool, Pooled};
use crate::fleet::positions::Server;
use crate::fleet::privileges::PrivilegeVersion;
use crate::session::backend_state::{BackendState, Role};
use crate::session::route::ServerRole;
use crate::wire::capabilities::Capabilities;
use crate::wire::ok::Status;

/// A connection to a server, logged in as a session's user.
pub(crate) struct Backend {
    pub(crate) connection: Connection<ProxyStream>,
    pub(crate) server: Arc<Server>,
    /// The node's number in the statistics.
    pub(crate) node_number: u8,
    /// The account has a connection limit, towards which a pooled connection would count, or the limit is unknown.
    pub(crate) may_have_connection_limit: bool,
    /// Present while its session keeps it although it is not pinned.
    pub(crate) reservation: Option<Reservation>,
    pub(super) accepted: Accepted,
    key: PoolKey,
    /// None while it is in the pool.
    pool_permit: Option<Permit<PoolKey, Self>>,
    /// Dropped last, because the epoch counts as drained only once the stream is closed.
    _epoch_guard: EpochGuard,
}

/// Counts the connections that sessions keep without a pin.
#[derive(Debug, Default)]
pub(crate) struct Reservations(Arc<AtomicUsize>);

/// One reservation, released on drop.
#[derive(Debug)]
pub(crate) struct Reservation(Arc<AtomicUsize>);

impl Reservations {
    /// Takes a reservation, unless `max` are taken.
    pub(crate) fn take(&self, max: usize) -> Option<Reservation> {
        let next = |taken: usize| (taken < max).then(|| taken.saturating_add(1));
        self.0.try_update(Ordering::Relaxed, Ordering::Relaxed, next).ok()?;
        Some(Reservation(self.0.clone()))
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Pooled for Backend {
    fn has_no_pending_input(&self) -> bool {
        self.connection.inbound.is_empty() && is_idle(&self.connection.stream)
    }
}

impl Backend {
    /// A connection that has just logged in.
    pub(super) fn new(
        stream: ProxyStream,
        epoch_guard: EpochGuard,
        pool_permit: Permit<PoolKey, Self>,
        key: PoolKey,
        server: Arc<Server>,
        accepted: Accepted,
    ) -> Self {
        let server_role = match key.0.access {
            Access::Write => ServerRole::Primary,
            Access::Read => ServerRole::Replica,
        };
        let caches_metadata = Capabilities::from_bits(key.0.capability_bits).has(Capabilities::CACHE_METADATA);
        let state = BackendState::new(server_role, Status(accepted.status), caches_metadata, server.defaults());
        Self {
            connection: Connection::new(stream, state, key.0.epoch, epoch_guard.epoch_end()),
            server,
            node_number: 0,
            may_have_connection_limit: false,
            reservation: None,
            accepted,
            key,
            pool_permit: Some(pool_permit),
            _epoch_guard: epoch_guard,
        }
    }

    pub(crate) fn node(&self) -> &NodeId {
        self.server.node()
    }

    /// The server's id of the connection.
    pub(crate) const fn thread_id(&self) -> u32 {
        self.accepted.thread_id
    }

    /// Hands a pooled connection to a session. `server` is the current record of its node.
    pub(super) fn reuse(&mut self, pool_permit: Permit<PoolKey, Self>, server: &Arc<Server>) {
        // A live connection leads to the process that currently runs at its address.
        if self.server.endpoint == server.endpoint {
            self.server = server.clone();
        }
        self.pool_permit = Some(pool_permit);
        self.connection.state.reset();
        self.connection.state.defaults = server.defaults();
    }

    /// Logs in again with COM_CHANGE_USER, which also resets the connection.
    pub(super) async fn log_in(&mut self, login: &Login) -> Result<(), LoginError> {
        let Connection {
            stream,
            state,
            epoch_end,
            ..
        } = &mut self.connection;
        self.accepted = tokio::select! {
            biased;
            changed = change_user(stream, login, &self.accepted) => changed?,
            () = epoch_end.cancelled() => return Err(LoginError::Unexpected("the end of its epoch")),
        };
        state.status = Status(self.accepted.status);
        state.database = login.database.as_deref().map(Box::from);
        state.was_reset();
        Ok(())
    }

    /// The privileges of its login.
    pub(crate) const fn privilege_version(&self) -> PrivilegeVersion {
        self.key.1
    }

    pub(super) const fn set_privilege_version(&mut self, privilege_version: PrivilegeVersion) {
        self.key.1 = privilege_version;
    }

    /// Whether another session waits for a connection to this server.
    pub(crate) fn has_waiters(&self) -> bool {
        self.pool_permit.as_ref().is_some_and(Permit::has_waiters)
    }

    /// Returns it to the pool, or closes it if it has privileges that the next login must not get.
    pub(super) fn return_to(mut self: Box<Self>, pool: &Pool<PoolKey, Self>) {
        let state = &self.connection.state;
        let is_shareable = match self.key.1 {
            PrivilegeVersion::Known { role: true, .. } => state.role == Role::No,
            PrivilegeVersion::Known { role: false, .. } => state.role != Role::Yes,
            PrivilegeVersion::NotQueried | PrivilegeVersion::PasswordExpired | PrivilegeVersion::Unknown { .. } => {
                false
            }
        };
        if !is_shareable || self.may_have_connection_limit {
            return;
        }
        let has_database = state.database.is_some();
        if self.key.0.has_database != has_database {
            self.key.0 = Arc::new(ConnectionProperties {
                has_database,
                ..self.key.0.as_ref().clone()
            });
        }
        self.connection.shrink();
        self.reservation = None;
        if let Some(pool_permit) = self.pool_permit.take() {
            pool.put(pool_permit, self.key.clone(), *self);
        }
    }
}

impl std::fmt::Debug for Backend {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Backend")
            .field("node", self.node())
            .field("epoch", &self.connection.epoch)
            .field("thread", &self.thread_id())
            .finish_non_exhaustive()
    }
}
