//! A client before its login.

use std::net::SocketAddr;

use super::pattern::ClientHost;

/// A client's origin and connection id.
#[derive(Debug, Clone)]
pub(crate) struct Peer {
    /// The client's host, as the server will see it.
    pub(crate) origin: ClientHost,
    /// The router's own number for the connection.
    pub(crate) connection_id: u32,
    /// The client's address and the listener's.
    pub(crate) addresses: (SocketAddr, SocketAddr),
}

#[cfg(test)]
impl Peer {
    pub(super) fn on_loopback(origin: ClientHost, connection_id: u32) -> Self {
        let address = SocketAddr::from(([127, 0, 0, 1], 0));
        Self {
            origin,
            connection_id,
            addresses: (address, address),
        }
    }
}
