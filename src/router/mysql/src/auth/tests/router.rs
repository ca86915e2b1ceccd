//! A minimal router: greets, connects through the proxy, logs in and relays.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use quorate_api::clock::Clock;
use quorate_model::Epoch;
use quorate_router_core::config::ProxyProtocol;
use quorate_router_core::route::{Access, RoutePublisher};
use tokio::io::{AsyncWriteExt as _, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::LOGIN_OK;
use super::agent_proxy::FakeProxy;
use super::server::Server;
use crate::auth::accounts::{AccountSource, accounts};
use crate::auth::agents::Agents;
use crate::auth::context::HandshakeContext;
use crate::auth::flags;
use crate::auth::greet::{AuthenticatedClient, greet};
use crate::auth::handshake_budget::ClientHandshakeError;
use crate::auth::login::{LoginError, login};
use crate::auth::packet::Packets;
use crate::auth::pattern::ClientHost;
use crate::auth::peer::Peer;
use crate::auth::proxy_protocol::proxy_header;
use crate::auth::service::ServiceLogin;

/// Everything that a server of 10.11 offers but TLS and compression, so that bytes can be copied.
pub(super) const OFFERED: u64 = 0x1d_81bf_f7fe & !(flags::SSL | COMPRESS);

/// zlib compression.
const COMPRESS: u64 = 1 << 5;

/// The client address that the tests put in PROXY headers.
pub(super) const REMOTE_CLIENT: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(10, 1, 2, 3));

pub(super) struct Router {
    pub(super) address: SocketAddr,
    pub(super) context: Arc<HandshakeContext>,
    routes: RoutePublisher,
    stop: CancellationToken,
}

impl Router {
    pub(super) async fn start(server: &Server, agent: &FakeProxy, adapt: impl FnOnce(&mut HandshakeContext)) -> Self {
        Self::with_proxy(server, agent, ProxyProtocol::None, adapt).await
    }

    pub(super) async fn with_proxy(
        server: &Server,
        agent: &FakeProxy,
        proxy: ProxyProtocol,
        adapt: impl FnOnce(&mut HandshakeContext),
    ) -> Self {
        let routes = RoutePublisher::new(Clock.now());
        routes.replace(agent.table(), Clock.now());
        let (accounts, refresher) = accounts();
        let (tasks, stop) = (TaskTracker::new(), CancellationToken::new());
        let source = AccountSource {
            agents: Agents {
                identity: Arc::new(agent.identity()),
                routes: routes.subscribe(),
            },
            account: ServiceLogin {
                user: "quorate_router".to_owned(),
                password_file: server.password_file(),
            },
            refresh_interval: Duration::from_secs(3600),
        };
        tasks.spawn(refresher.run(source, stop.clone()));
        let mut context = HandshakeContext {
            accounts,
            credentials: None,
            lockout: None,
            tls: None,
            offered_capabilities: OFFERED,
            collation: 45,
            config: agent.identity().config,
        };
        adapt(&mut context);
        let context = Arc::new(context);
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let identity = Arc::new(agent.identity());
        let (inner, ended, shared, agent) = (tasks.clone(), stop.clone(), context.clone(), agent.endpoint());
        tasks.spawn(stop.clone().run_until_cancelled_owned(async move {
            loop {
                let (client, _) = listener.accept().await.unwrap();
                let (context, identity, agent) = (shared.clone(), identity.clone(), agent.clone());
                inner.spawn(ended.clone().run_until_cancelled_owned(async move {
                    let Ok(mut greeted) = receive(client, &context, proxy).await else {
                        return;
                    };
                    let mut server = identity
                        .connect_as_router(&agent, Epoch(1), Access::Write)
                        .await
                        .unwrap();
                    let there = SocketAddr::from(([127, 0, 0, 1], 3306));
                    let header = proxy_header(proxy, (REMOTE_CLIENT, 4567).into(), there);
                    server.write_all(&header).await.unwrap();
                    server.flush().await.unwrap();
                    let auth_result = login(&mut server, &greeted.login, greeted.login.capabilities).await;
                    let auth_response = match &auth_result {
                        Ok(_) => LOGIN_OK.to_vec(),
                        Err(LoginError::Refused(error)) => error.packet(),
                        Err(error) => panic!("{error}"),
                    };
                    let mut packets = Packets::new(&mut greeted.stream, greeted.sequence);
                    packets.write(&auth_response).await.unwrap();
                    if auth_result.is_ok() {
                        let _ = copy_bidirectional(&mut greeted.stream, &mut server).await;
                    }
                    let _ = greeted.stream.shutdown().await;
                }));
            }
        }));
        Self {
            address,
            context,
            routes,
            stop,
        }
    }

    /// Arguments for the `mariadb` client.
    pub(super) fn arguments(&self) -> [String; 3] {
        let port = format!("-P{}", self.address.port());
        ["--protocol=tcp".to_owned(), "-h127.0.0.1".to_owned(), port]
    }

    /// Runs the client through the router and returns its output.
    pub(super) async fn through(&self, arguments: &[&str]) -> std::process::Output {
        let own = self.arguments();
        let all: Vec<&str> = own
            .iter()
            .map(String::as_str)
            .chain(arguments.iter().copied())
            .collect();
        super::server::client(&all).await
    }

    /// Makes all servers unreachable for the router.
    pub(super) fn forget_servers(&self) {
        let mut table = self
            .routes
            .subscribe()
            .borrow()
            .writable()
            .map(|_| quorate_model::mariadb::RouteTable {
                cluster: "lab".into(),
                epoch: Epoch(2),
                index: 2,
                revision: 2,
                writable: None,
                elected: None,
                standby: Vec::new(),
                lazy_confirmation: false,
                readable: Vec::new(),
            });
        if let Some(table) = table.take() {
            self.routes.replace(table, Clock.now());
        }
    }
}

impl Drop for Router {
    fn drop(&mut self) {
        self.stop.cancel();
    }
}

async fn receive(
    client: TcpStream,
    context: &HandshakeContext,
    proxy: ProxyProtocol,
) -> Result<AuthenticatedClient<TcpStream>, ClientHandshakeError> {
    let origin = match proxy {
        ProxyProtocol::None => ClientHost::socket(),
        ProxyProtocol::V1 | ProxyProtocol::V2 => ClientHost::address(REMOTE_CLIENT),
    };
    greet(
        client,
        context,
        &Peer::on_loopback(origin, 4711),
        &CancellationToken::new(),
    )
    .await
}
