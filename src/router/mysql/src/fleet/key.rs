//! Which sessions may share a connection to a server.

use std::net::IpAddr;
use std::sync::Arc;

use quorate_model::{Epoch, NodeId};
use quorate_router_core::route::Access;

use super::pooled::Key;
use super::privileges::PrivilegeVersion;

/// Sessions with equal keys may use each other's connections. Cheap to clone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PoolKey(pub(crate) Arc<ConnectionProperties>, pub(crate) PrivilegeVersion);

/// The connection properties that must match exactly.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ConnectionProperties {
    pub(crate) node: NodeId,
    pub(crate) epoch: Epoch,
    /// The agent's proxy admits a connection either for writing or for reading.
    pub(crate) access: Access,
    pub(crate) user: String,
    /// A hash of the credential that the session proved, so that a changed password gives a different key.
    pub(crate) credential_hash: Box<[u8]>,
    /// Capability flags that the client requested and that are fixed for the connection's lifetime.
    pub(crate) capability_bits: u64,
    /// The login's collation, which a connection reset restores.
    pub(crate) collation: u8,
    /// The client address passed to the server, if any.
    pub(crate) client: Option<IpAddr>,
    /// Whether the connection has had a default database, which cannot be unset.
    pub(crate) has_database: bool,
}

impl Key for PoolKey {
    fn node(&self) -> &NodeId {
        &self.0.node
    }

    fn epoch(&self) -> Epoch {
        self.0.epoch
    }

    fn fits(&self, wanted: &Self) -> bool {
        self.1.satisfies(wanted.1) && self.0 == wanted.0
    }
}
