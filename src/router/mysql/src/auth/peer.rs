//! A client before its login.

use std::net::SocketAddr;

use super::pattern::Origin;

/// A client's origin and connection id.
#[derive(Debug, Clone)]
pub(crate) struct Peer {
    /// The client's host, as the server will see it.
    pub(crate) origin: Origin,
    /// The router's own number for the connection.
    pub(crate) connection: u32,
    /// The client's address and the listener's.
    pub(crate) addresses: (SocketAddr, SocketAddr),
}

#[cfg(test)]
impl Peer {
    pub(super) fn on_loopback(origin: Origin, connection: u32) -> Self {
        let address = SocketAddr::from(([127, 0, 0, 1], 0));
        Self {
            origin,
            connection,
            addresses: (address, address),
        }
    }
}
