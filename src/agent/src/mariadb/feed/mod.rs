//! The replica's side of replication. The local server's I/O thread connects to the relay, which forwards the
//! connection to the primary's proxy port. The agent also keeps a connection over which the primary can request a
//! failsafe lease.

mod dial;
mod failsafe;
mod greeting;
mod own;
mod relay;
mod sockets;
mod stream;

pub(crate) use dial::{DialError, dial, tune_socket};
pub(crate) use failsafe::FailsafeResponder;
pub(crate) use own::LocalServer;
pub(crate) use relay::Relay;
pub(crate) use stream::StreamStatus;

use std::sync::Arc;

use quorate_api::tls::Tls;
use quorate_model::{ClusterId, NodeId};
use rustls::ClientConfig;

/// This agent's identity and TLS configuration for connections to other agents.
#[derive(Debug, Clone)]
pub(crate) struct DialContext {
    /// Shared between connections, so that TLS sessions are resumed, which saves a round trip.
    pub(crate) client: Arc<ClientConfig>,
    pub(crate) tls: Arc<Tls>,
    pub(crate) cluster: ClusterId,
    pub(crate) node: NodeId,
}
