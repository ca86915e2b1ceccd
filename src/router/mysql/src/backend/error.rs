//! Errors of connecting to a server.

use quorate_model::{Epoch, NodeId};
use thiserror::Error;

use crate::agent_proxy::AgentProxyError;
use crate::auth::login::LoginError;
use crate::auth::server_error::ServerError;
use crate::fleet::pool::AcquireError;

/// ER_CON_COUNT_ERROR: the server's `max_connections`.
const TOO_MANY_CONNECTIONS: u16 = 1040;

/// Why there is no connection to a server.
#[derive(Debug, Error)]
pub(crate) enum ConnectError {
    #[error("{node}: the agent {source}")]
    Proxy { node: NodeId, source: AgentProxyError },
    #[error(transparent)]
    Pool(#[from] AcquireError),
    #[error("epoch {0} has ended")]
    Ended(Epoch),
    #[error("{0}")]
    Refused(ServerError),
    #[error("{0} has too many connections")]
    TooManyConnections(NodeId),
    #[error("{node}: {source}")]
    Login { node: NodeId, source: LoginError },
    #[error("{0} has not replicated the latest account changes yet")]
    Behind(NodeId),
}

impl ConnectError {
    pub(crate) fn login(node: NodeId, error: LoginError) -> Self {
        match error {
            LoginError::Refused(error) if error.code == TOO_MANY_CONNECTIONS => Self::TooManyConnections(node),
            LoginError::Refused(error) => Self::Refused(error),
            source @ (LoginError::UnsupportedPlugin(_) | LoginError::Packet(_) | LoginError::Unexpected(_)) => {
                Self::Login { node, source }
            }
        }
    }

    /// Whether more concurrent dials could make the failure worse. A proxy's refusal or an ended epoch is no sign of
    /// overload, and counting it would lower the limit on concurrent dials just after an epoch opens, when they are
    /// needed most.
    pub(crate) const fn may_be_overload(&self) -> bool {
        !matches!(
            self,
            Self::Ended(_)
                | Self::Proxy {
                    source: AgentProxyError::Refused { .. } | AgentProxyError::OtherEpoch(_),
                    ..
                }
        )
    }
}
