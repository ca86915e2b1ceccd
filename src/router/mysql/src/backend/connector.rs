//! Gets a server connection for a session: a pooled one that matches its account, or a new one.

use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use quorate_model::{Epoch, NodeId};
use quorate_router_core::config::{LiveConfig, ProxyProtocol};
use quorate_router_core::connections::Connections;
use quorate_router_core::metrics::Metrics;
use quorate_router_core::route::Access;
use tokio::io::AsyncWriteExt as _;
use tokio::time::{sleep, timeout};

use super::connection::ConnectionLost;
use super::error::ConnectError;
use super::login_facts::LoginFacts;
use super::pooled::{Backend, Reservation, Reservations};
use crate::agent_proxy::{AgentProxyError, ProxyStream, RouterIdentity};
use crate::auth::login::{Accepted, Login, LoginError, login};
use crate::auth::proxy_protocol::proxy_header;
use crate::fleet::key::{ConnectionProperties, PoolKey};
use crate::fleet::pool::{AcquireError, Pool, PoolGrant};
use crate::fleet::positions::Server;
use crate::fleet::privileges::{Grants, PrivilegeVersion};
use crate::session::backend_state::ROLE_OFF;
use crate::wire::capabilities::Capabilities;

/// Pause between attempts when a server or an account has too many connections.
const CONNECTION_LIMIT_PAUSE: Duration = Duration::from_millis(50);
/// Retries at an account's connection limit: the server still counts a connection for a moment after its client has
/// left.
const USER_LIMIT_RETRIES: u32 = 4;
/// `ER_TOO_MANY_USER_CONNECTIONS` and `ER_USER_LIMIT_REACHED`.
const USER_LIMITS: [u16; 2] = [1203, 1226];

/// A session's identity on the servers.
#[derive(Debug)]
pub(crate) struct SessionIdentity {
    pub(crate) login: Login,
    /// Identifies the account's grants at login. Connections with other grants are not shared with this session.
    pub(crate) privilege_version: PrivilegeVersion,
    /// The client's address and the listener's, for the PROXY header.
    pub(crate) addresses: (SocketAddr, SocketAddr),
}

/// Where to connect.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Target<'a> {
    pub(crate) server: &'a Arc<Server>,
    pub(crate) epoch: Epoch,
    /// `Write` for a connection to the primary, `Read` for a read-only one.
    pub(crate) access: Access,
    /// The session's default database.
    pub(crate) database: Option<&'a str>,
}

/// Shared by all sessions.
pub(crate) struct Connector {
    pub(crate) router_identity: Arc<RouterIdentity>,
    pub(crate) connections: Arc<Connections>,
    pub(crate) pool: Arc<Pool<PoolKey, Backend>>,
    pub(crate) config: LiveConfig,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) grants: Grants,
    pub(crate) reservations: Reservations,
    /// Nodes by their numbers in the statistics.
    pub(crate) nodes: Mutex<Vec<NodeId>>,
}

impl SessionIdentity {
    pub(crate) const fn capabilities(&self) -> Capabilities {
        Capabilities::from_bits(self.login.capabilities)
    }

    fn login_to(&self, database: Option<&str>) -> Login {
        Login {
            database: database.map(str::to_owned),
            ..self.login.clone()
        }
    }
}

impl Connector {
    /// Returns a connection within `pool.wait_ms`. Cancel safe.
    pub(crate) async fn connect(
        &self,
        identity: &SessionIdentity,
        target: Target<'_>,
    ) -> Result<Backend, ConnectError> {
        let wait = self.config.load().pool.wait();
        let connecting = async {
            let mut retries = 0..USER_LIMIT_RETRIES;
            loop {
                match self.connect_once(identity, target).await {
                    Err(ConnectError::TooManyConnections(_)) => {}
                    Err(ConnectError::Refused(error))
                        if USER_LIMITS.contains(&error.code) && retries.next().is_some() => {}
                    connected => return connected,
                }
                sleep(CONNECTION_LIMIT_PAUSE).await;
            }
        };
        let connected = timeout(wait, connecting).await;
        connected.unwrap_or(Err(ConnectError::Pool(AcquireError::TimedOut(wait))))
    }

    /// Returns an idle connection to the pool.
    pub(crate) fn release(&self, backend: Box<Backend>) {
        backend.return_to(&self.pool);
    }

    /// Takes a reservation, which lets an unpinned session keep its connection between statements. Half of a server's
    /// connections stay available for sharing.
    pub(crate) fn reserve(&self) -> Option<Reservation> {
        self.reservations.take(self.config.load().pool.max_backends / 2)
    }

    /// Reads the privileges of a connection that has just logged in.
    pub(crate) async fn read_privilege_version(
        &self,
        identity: &SessionIdentity,
        backend: &mut Backend,
    ) -> Result<PrivilegeVersion, ConnectionLost> {
        let facts = backend.read_login_facts().await?;
        let privilege_version = match facts {
            LoginFacts::PasswordExpired => PrivilegeVersion::PasswordExpired,
            // A server that has reached the next epoch has all of this one.
            LoginFacts::Unknown => PrivilegeVersion::Unknown {
                since: backend.connection.epoch.next().first_seq(),
            },
            LoginFacts::Known(found) => {
                let account = (identity.login.user.clone(), self.proxy_header_address(identity));
                PrivilegeVersion::Known {
                    since: self.grants.since(account, found.grants, found.position),
                    grants: found.grants,
                    role: found.has_role,
                }
            }
        };
        backend.set_privilege_version(privilege_version);
        Ok(privilege_version)
    }

    /// The node with this number in the statistics.
    pub(crate) fn node_name(&self, number: u8) -> Option<String> {
        let nodes = self.nodes.lock().unwrap_or_else(PoisonError::into_inner);
        nodes.get(usize::from(number)).map(NodeId::to_string)
    }

    fn node_number(&self, node: &NodeId) -> u8 {
        let mut nodes = self.nodes.lock().unwrap_or_else(PoisonError::into_inner);
        let at = nodes.iter().position(|known| known == node).unwrap_or_else(|| {
            nodes.push(node.clone());
            nodes.len().saturating_sub(1)
        });
        u8::try_from(at).unwrap_or(u8::MAX)
    }

    fn proxy_header_address(&self, identity: &SessionIdentity) -> Option<IpAddr> {
        (self.config.load().server.proxy_protocol != ProxyProtocol::None).then(|| identity.addresses.0.ip())
    }

    fn pool_key(&self, identity: &SessionIdentity, target: Target<'_>) -> PoolKey {
        let login = &identity.login;
        let properties = ConnectionProperties {
            node: target.server.node().clone(),
            epoch: target.epoch,
            access: target.access,
            user: login.user.clone(),
            credential_hash: login.secret.fingerprint(),
            capability_bits: identity.capabilities().pool_bits().bits(),
            collation: login.collation,
            client: self.proxy_header_address(identity),
            has_database: target.database.is_some(),
        };
        PoolKey(Arc::new(properties), identity.privilege_version)
    }

    async fn connect_once(&self, identity: &SessionIdentity, target: Target<'_>) -> Result<Backend, ConnectError> {
        let Target { server, epoch, .. } = target;
        let key = self.pool_key(identity, target);
        let mut permit = match self.pool.take(&key).await? {
            PoolGrant::Idle(pool_permit, mut backend) => {
                backend.reuse(pool_permit, server);
                if identity.privilege_version == PrivilegeVersion::NotQueried {
                    Box::pin(log_in_again(&mut backend, &identity.login)).await?;
                }
                return Ok(backend);
            }
            PoolGrant::Dial(permit) => permit,
        };
        // Registered only after the wait for the pool, because a waiting session must not keep an epoch from draining.
        let epoch_guard = self.connections.enter_for_node(epoch, server.node());
        let epoch_guard = epoch_guard.ok_or(ConnectError::Ended(epoch))?;
        let dialled = tokio::select! {
            biased;
            dialled = self.dial(identity, target, || permit.awaiting_proxy()) => dialled,
            () = epoch_guard.ended() => Err(ConnectError::Ended(epoch)),
        };
        match dialled {
            Ok((stream, accepted)) => {
                let mut backend = Backend::new(stream, epoch_guard, permit.succeeded(), key, server.clone(), accepted);
                backend.node_number = self.node_number(server.node());
                backend.connection.state.database = target.database.map(Box::from);
                Box::pin(self.check_privileges(identity, target, &mut backend)).await?;
                Ok(backend)
            }
            Err(error) => {
                if let ConnectError::Proxy { source, .. } = &error {
                    self.metrics.proxy_failed(source.kind());
                }
                match &error {
                    ConnectError::TooManyConnections(_) => permit.server_full(),
                    error if error.may_be_overload() => permit.failed(),
                    _ => drop(permit),
                }
                Err(error)
            }
        }
    }

    /// `connected` is called when only the reply of the agent's proxy is outstanding.
    async fn dial(
        &self,
        identity: &SessionIdentity,
        target: Target<'_>,
        connected: impl FnOnce(),
    ) -> Result<(ProxyStream, Accepted), ConnectError> {
        let node = target.server.node();
        let unreachable = |source| ConnectError::Proxy {
            node: node.clone(),
            source,
        };
        let (client, listener) = identity.addresses;
        let header = proxy_header(self.config.load().server.proxy_protocol, client, listener);
        let access = (target.access, !header.is_empty());
        let admitted =
            self.router_identity
                .connect_for_client(&target.server.endpoint, target.epoch, access, connected);
        let mut stream = admitted.await.map_err(unreachable)?;
        let sent = stream.write_all(&header).await;
        sent.map_err(|error| unreachable(AgentProxyError::Connect(error)))?;
        let wanted = Capabilities::for_server(identity.capabilities()).bits();
        let accepted = login(&mut stream, &identity.login_to(target.database), wanted).await;
        let accepted = accepted.map_err(|error| ConnectError::login(node.clone(), error))?;
        Ok((stream, accepted))
    }

    /// A new connection of an open session has the account's current privileges, which may differ from those at its login.
    async fn check_privileges(
        &self,
        identity: &SessionIdentity,
        target: Target<'_>,
        backend: &mut Backend,
    ) -> Result<(), ConnectError> {
        if identity.privilege_version == PrivilegeVersion::NotQueried {
            return Ok(());
        }
        let node = backend.node().clone();
        let closed = |_| closed(node.clone(), "a closed connection during a privilege check");
        if target.access == Access::Write {
            return self
                .read_privilege_version(identity, backend)
                .await
                .map(drop)
                .map_err(closed);
        }
        let since = identity.privilege_version.since();
        if backend.server.applied() < since {
            // The login preceded the replica's copy of the account change, so it is repeated after that.
            let seconds = self.config.load().reads.causal_wait().as_secs_f64();
            let wait = format!("SELECT MASTER_GTID_WAIT('0-1-{since}',{seconds:.3})");
            let waited = backend.connection.query(wait.as_bytes()).await.map_err(closed)?;
            if waited.ok().and_then(|outcome| outcome.first_value?.number()) != Some(0) {
                return Err(ConnectError::Behind(node));
            }
            backend.server.advance_applied(since);
            let logged_in = backend.log_in(&identity.login_to(target.database)).await;
            logged_in.map_err(|error| ConnectError::login(node.clone(), error))?;
        }
        // A connection with other privileges is not pooled, because they may change back.
        let facts = backend.read_login_facts().await.map_err(closed)?;
        if !matches!(facts, LoginFacts::Known(found) if identity.privilege_version.matches_grants(found.grants)) {
            backend.set_privilege_version(PrivilegeVersion::NotQueried);
        }
        Ok(())
    }
}

/// Logs in again on a pooled connection, so that the server checks the new login.
async fn log_in_again(backend: &mut Backend, login: &Login) -> Result<(), ConnectError> {
    let (node, connection) = (backend.node().clone(), &mut backend.connection);
    // The new login would keep the role.
    if connection.state.take_possible_role() && !matches!(connection.query(ROLE_OFF.as_bytes()).await, Ok(Ok(_))) {
        return Err(closed(node, "a closed connection during SET ROLE NONE"));
    }
    let logged_in = backend.log_in(login).await;
    backend.set_privilege_version(PrivilegeVersion::NotQueried);
    logged_in.map_err(|error| ConnectError::login(node, error))
}

const fn closed(node: NodeId, what: &'static str) -> ConnectError {
    let source = LoginError::Unexpected(what);
    ConnectError::Login { node, source }
}
