//! Accepts a client and authenticates it.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;

use quorate_router_core::config::ProxyProtocol;
use quorate_router_core::listener::ConnectionGuard;
use quorate_router_core::metrics::Refused;
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;

use crate::auth::greet::greet;
use crate::auth::pattern::ClientHost;
use crate::auth::peer::Peer;
use crate::fleet::processlist::LISTENER;
use crate::refusal::{Code, packet};
use crate::session::{ReadWriteListener, Session};
use crate::tunnel::linger;

impl ReadWriteListener {
    /// Serves one client until it disconnects.
    pub async fn serve(self: Arc<Self>, mut client: TcpStream, connection_guard: Option<ConnectionGuard>) {
        if client.set_nodelay(true).is_err() {
            return;
        }
        let unknown = SocketAddr::new(IpAddr::V4(Ipv4Addr::UNSPECIFIED), 0);
        let address = client.peer_addr().unwrap_or(unknown);
        let local = client.local_addr().unwrap_or(unknown);
        if connection_guard.is_none() {
            return self.refuse(client).await;
        }
        let timeout = self.config().limits.handshake();
        let Some(address) = self.proxies.client_address(&mut client, address, timeout).await else {
            return;
        };
        let info = self.registry.register(LISTENER, address, self.clock.now());
        let peer = Peer {
            origin: match self.config().server.proxy_protocol {
                ProxyProtocol::None => ClientHost::socket(),
                ProxyProtocol::V1 | ProxyProtocol::V2 => ClientHost::address(address.ip()),
            },
            connection_id: info.id,
            addresses: (address, local),
        };
        let greeted = tokio::select! {
            greeted = greet(client, &self.handshake, &peer, &self.draining) => greeted,
            () = self.stopped.cancelled() => return,
        };
        match greeted {
            Ok(greeted) => Box::pin(Session::new(self, greeted, info, peer).run()).await,
            Err(error) => tracing::debug!(%address, %error, "a client login failed"),
        }
        drop(connection_guard);
    }

    async fn refuse(&self, mut client: TcpStream) {
        self.metrics.refused(Refused::Full);
        let (router, max) = (self.name(), self.config().limits.max_connections);
        let text = format!("quorate router {router}: {max} connections are open already (`max_connections`)");
        // The client may have left already.
        let _ = client.write_all(&packet(Code::TooManyConnections, &text)).await;
        drop(linger(client).await);
    }
}
