//! The router's own connection to a server, for reading accounts, positions and the outcomes of writes.

use std::path::PathBuf;
use std::time::Duration;

use quorate_model::Epoch;
use quorate_model::mariadb::Endpoint;
use quorate_router_core::route::Access;
use thiserror::Error;
use tokio::time::timeout;
use zeroize::Zeroizing;

use super::flags::{DEPRECATE_EOF, REQUIRED_FLAGS};
use super::login::{Accepted, Login, LoginError, login};
use super::rows::{QueryError, Row, query};
use super::secret::Secret;
use crate::agent_proxy::{AgentProxyError, ProxyStream, RouterIdentity};

/// utf8mb4_general_ci.
const COLLATION: u8 = 45;
/// Rows of up to 16 MiB.
const MAX_PACKET: u32 = 16 * 1024 * 1024;
/// ER_ACCESS_DENIED_ERROR.
const ACCESS_DENIED: u16 = 1045;

/// The account that the router itself uses.
#[derive(Debug, Clone)]
pub(crate) struct ServiceLogin {
    pub(crate) user: String,
    /// Holds one line; read at each login, so that it may be replaced at any time.
    pub(crate) password_file: PathBuf,
}

/// A logged-in connection. Dropped to close it.
#[derive(Debug)]
pub(crate) struct ServiceConnection {
    stream: ProxyStream,
    accepted: Accepted,
    broken: bool,
}

/// Why the service connection or a query on it failed.
#[derive(Debug, Error)]
pub(crate) enum ServiceError {
    /// The password cannot be read.
    #[error("cannot read `{}` (`service.password_file`): {why}", path.display())]
    Password {
        /// The file.
        path: PathBuf,
        /// The cause.
        why: String,
    },
    /// The connection through the agent's proxy failed.
    #[error("{node}: the agent {source}")]
    Proxy {
        /// Which node.
        node: String,
        /// The cause.
        source: AgentProxyError,
    },
    /// The server has no service account, because it was initialised before routers had one, or has another password
    /// for it.
    #[error(
        "{node} does not know `{user}` with the password of `service.password_file`; \
         `quorate doctor` on that node names the statements that create the account ({server})"
    )]
    AccessDenied {
        /// Which node.
        node: String,
        /// The service account's name.
        user: String,
        /// The server's error.
        server: String,
    },
    /// The login failed in another way.
    #[error("{node}: the router's own login failed")]
    Login {
        /// Which node.
        node: String,
        /// The cause.
        #[source]
        source: LoginError,
    },
    /// The query failed.
    #[error("the router's own query failed")]
    Query(#[from] QueryError),
    /// An earlier query timed out or broke the connection.
    #[error("the router's own connection was closed earlier")]
    Broken,
    /// It took too long.
    #[error("no answer to the router's own {what} within {limit:?}")]
    Timeout {
        /// The operation that timed out.
        what: &'static str,
        /// The limit.
        limit: Duration,
    },
}

impl ServiceError {
    /// Whether the account is locked, blocked after wrong passwords, or has an expired one.
    pub(crate) const fn is_account_locked(&self) -> bool {
        matches!(self, Self::Login { source: LoginError::Refused(server), .. } if matches!(server.code, 4151 | 4150 | 1862))
    }

    /// Whether the server is unresponsive: a timeout, or a refusal in which the agent reports that its server is
    /// stalled.
    pub(crate) fn is_unresponsive(&self) -> bool {
        match self {
            Self::Proxy {
                source: AgentProxyError::Refused { code, .. },
                ..
            } => *code == quorate_api::link::RefusalCode::Stalled,
            other => matches!(
                other,
                Self::Timeout { .. }
                    | Self::Proxy {
                        source: AgentProxyError::Timeout(_),
                        ..
                    }
            ),
        }
    }

    /// Whether no connection could be made. A firewall or a lost machine fails new connections, while established ones
    /// just hang.
    pub(crate) const fn is_unreachable(&self) -> bool {
        matches!(
            self,
            Self::Proxy {
                source: AgentProxyError::Connect(_),
                ..
            }
        )
    }

    /// Whether the TLS handshake failed, as it does when another pod has the address of a lost one.
    pub(crate) const fn is_tls_failure(&self) -> bool {
        matches!(
            self,
            Self::Proxy {
                source: AgentProxyError::Tls(_),
                ..
            }
        )
    }

    pub(crate) fn proxy(endpoint: &Endpoint, source: AgentProxyError) -> Self {
        let node = endpoint.node.to_string();
        Self::Proxy { node, source }
    }
}

impl ServiceLogin {
    /// The password, wiped when dropped.
    fn secret(&self) -> Result<Secret, ServiceError> {
        let failed = |why: String| ServiceError::Password {
            path: self.password_file.clone(),
            why,
        };
        let text = std::fs::read(&self.password_file).map_err(|error| failed(error.to_string()))?;
        // The agent, which sets this password, drops all trailing line breaks.
        let mut line = Zeroizing::new(text);
        while line.pop_if(|byte| matches!(*byte, b'\r' | b'\n')).is_some() {}
        if line.is_empty() {
            return Err(failed("it is empty".to_owned()));
        }
        Ok(Secret::password(line))
    }

    fn login(&self) -> Result<Login, ServiceError> {
        Ok(Login {
            user: self.user.clone(),
            database: None,
            capabilities: REQUIRED_FLAGS,
            collation: COLLATION,
            attributes: Vec::new(),
            max_packet: MAX_PACKET,
            secret: self.secret()?,
        })
    }
}

impl ServiceConnection {
    /// Connects through the agent's proxy and logs in. `limit` applies to the login.
    pub(crate) async fn connect(
        identity: &RouterIdentity,
        endpoint: &Endpoint,
        epoch: Epoch,
        access: Access,
        account: &ServiceLogin,
        limit: Duration,
    ) -> Result<Self, ServiceError> {
        let connected = identity.connect_as_router(endpoint, epoch, access).await;
        let stream = connected.map_err(|source| ServiceError::proxy(endpoint, source))?;
        Self::log_in(stream, endpoint, account, limit).await
    }

    /// Logs in on a stream that the agent's proxy has already admitted.
    pub(crate) async fn log_in(
        mut stream: ProxyStream,
        endpoint: &Endpoint,
        account: &ServiceLogin,
        limit: Duration,
    ) -> Result<Self, ServiceError> {
        let credentials = account.login()?;
        let node = || endpoint.node.to_string();
        let accepted = timeout(limit, login(&mut stream, &credentials, DEPRECATE_EOF)).await;
        match accepted {
            Ok(Ok(accepted)) => Ok(Self {
                stream,
                accepted,
                broken: false,
            }),
            Ok(Err(LoginError::Refused(server))) if server.code == ACCESS_DENIED => Err(ServiceError::AccessDenied {
                node: node(),
                user: account.user.clone(),
                server: server.to_string(),
            }),
            Ok(Err(source)) => Err(ServiceError::Login { node: node(), source }),
            Err(_) => Err(ServiceError::Timeout { what: "login", limit }),
        }
    }

    /// Runs one statement and returns its rows. After a timeout or a broken connection, all further queries fail.
    pub(crate) async fn rows(&mut self, sql: &str, limit: Duration) -> Result<Vec<Row>, ServiceError> {
        // Marked broken until the reply is complete, so that a timeout or cancellation cannot leave a half-read reply.
        if std::mem::replace(&mut self.broken, true) {
            return Err(ServiceError::Broken);
        }
        match timeout(limit, query(&mut self.stream, sql)).await {
            Ok(result) => {
                self.broken = result.as_ref().is_err_and(|error| !error.leaves_it_usable());
                Ok(result?)
            }
            Err(_) => Err(ServiceError::Timeout { what: "query", limit }),
        }
    }

    /// Whether the connection is unusable.
    pub(crate) const fn is_broken(&self) -> bool {
        self.broken
    }

    /// The server version from the handshake.
    pub(crate) fn version(&self) -> &str {
        &self.accepted.version
    }

    /// Returns the idle stream, for a command that is not a query (a binlog dump).
    pub(crate) fn into_stream(self) -> ProxyStream {
        self.stream
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Otherwise a router without its account would close all connections to a healthy primary every ten seconds.
    #[test]
    fn a_refusal_is_an_answer() {
        let limit = Duration::from_secs(1);
        let proxy = |source| ServiceError::Proxy {
            node: "m1".to_owned(),
            source,
        };
        assert!(ServiceError::Timeout { what: "login", limit }.is_unresponsive());
        assert!(proxy(AgentProxyError::Timeout(limit)).is_unresponsive());
        assert!(!proxy(AgentProxyError::OtherEpoch(Epoch(1))).is_unresponsive());
        let unknown = ServiceError::AccessDenied {
            node: "m1".to_owned(),
            user: "router".to_owned(),
            server: "1045".to_owned(),
        };
        assert!(!unknown.is_unresponsive());
    }
}
