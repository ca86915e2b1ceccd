//! The messages with which a running router hands over its sockets to a new process (`--take-over`). They are framed
//! like those of a supervisor link.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use quorate_model::mariadb::RouteTable;
use quorate_model::{ClusterId, Epoch, RouterId};
use serde::{Deserialize, Serialize};

/// Version of these messages; another one is refused.
const VERSION: u32 = 1;

/// Identifies a router. Both processes must have the same identity.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    version: u32,
    router: RouterId,
    cluster: ClusterId,
}

/// The reply to an [`Identity`]. The sockets follow in the listed order, attached to one byte.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum OfferReply {
    Offered(Vec<NamedSocket>),
    Refused { why: String },
}

/// A listening socket.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct NamedSocket {
    /// Its field under `listen`.
    pub(super) name: String,
    pub(super) address: SocketAddr,
}

/// The new process's request to take over.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct TakeOverRequest;

/// The old process's confirmation that it has stopped accepting, with its route table.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct HandedOver {
    pub(super) table: Option<RouteTable>,
}

/// No connection of an epoch below this one is left.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Drained {
    pub(super) below: Epoch,
}

impl Identity {
    /// A request from this router of this cluster.
    pub const fn new(router: RouterId, cluster: ClusterId) -> Self {
        Self {
            version: VERSION,
            router,
            cluster,
        }
    }
}

/// The path of the handover socket. It is beside the state file, which no two routers share.
pub(super) fn handover_socket_path(state_file: &Path) -> PathBuf {
    let mut name = state_file.file_name().unwrap_or_default().to_owned();
    name.push(".handover");
    state_file.with_file_name(name)
}
