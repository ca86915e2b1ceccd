//! A fake of an agent's proxy port, as routers see it.

use std::net::{Shutdown, SocketAddr, TcpStream as StdStream};
use std::path::PathBuf;
use std::sync::{Arc, Mutex};

use quorate_api::link::{self, ProxyHello, ProxyWelcome, Purpose, RefusalCode};
use quorate_api::tls::{Role, peer_name};
use quorate_model::Epoch;
use quorate_model::mariadb::Endpoint;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream, UnixStream};
use tokio::sync::watch;
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::world::{CLUSTER, Fixture, endpoint, with_timeout};

/// Which connections the proxy admits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum AcceptedClients {
    NoClients,
    /// `door.routers` lists only other routers.
    OtherRouters,
    Readers(u64),
    AllClients(u64),
}

/// The server behind the proxy.
#[derive(Debug, Clone)]
enum Backend {
    /// Greets with the node's name, then echoes.
    Echo,
    /// A server's socket.
    Server(PathBuf),
}

/// One node's proxy. It closes when dropped.
pub(crate) struct FakeProxy {
    pub(crate) node: String,
    pub(crate) address: SocketAddr,
    accepted_clients: Arc<watch::Sender<AcceptedClients>>,
    hello_count: watch::Receiver<u64>,
    sockets: Arc<Mutex<Vec<StdStream>>>,
    stop: CancellationToken,
    listening: CancellationToken,
    handshaking: CancellationToken,
}

#[derive(Clone)]
struct ConnectionHandler {
    node: String,
    backend: Backend,
    accepted_clients: Arc<watch::Sender<AcceptedClients>>,
    hello_count: watch::Sender<u64>,
}

impl FakeProxy {
    pub(crate) async fn echo(fixture: &Fixture, node: &str, accepted_clients: AcceptedClients) -> Self {
        Self::start(fixture, node, accepted_clients, Backend::Echo).await
    }

    pub(crate) async fn server(
        fixture: &Fixture,
        node: &str,
        accepted_clients: AcceptedClients,
        socket: PathBuf,
    ) -> Self {
        Self::start(fixture, node, accepted_clients, Backend::Server(socket)).await
    }

    async fn start(fixture: &Fixture, node: &str, accepted_clients: AcceptedClients, backend: Backend) -> Self {
        let acceptor = TlsAcceptor::from(fixture.tls(Role::Agent, node).server_mutual());
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let (hello_count, hello_count_receiver) = watch::channel(0);
        let accepted_clients = Arc::new(watch::Sender::new(accepted_clients));
        let sockets: Arc<Mutex<Vec<StdStream>>> = Arc::default();
        let stop = CancellationToken::new();
        let handler = ConnectionHandler {
            node: node.to_owned(),
            backend,
            accepted_clients: accepted_clients.clone(),
            hello_count,
        };
        let (tasks, ended, kept) = (TaskTracker::new(), stop.clone(), sockets.clone());
        let inner = tasks.clone();
        let (listening, handshaking) = (stop.child_token(), stop.child_token());
        let handshakes = handshaking.clone();
        tasks.spawn(listening.clone().run_until_cancelled_owned(async move {
            loop {
                let (stream, _) = listener.accept().await.unwrap();
                if handshakes.is_cancelled() {
                    continue;
                }
                stream.set_nodelay(true).unwrap();
                let stream = stream.into_std().unwrap();
                kept.lock().unwrap().push(stream.try_clone().unwrap());
                let stream = TcpStream::from_std(stream).unwrap();
                let (handler, acceptor) = (handler.clone(), acceptor.clone());
                let handle = kept.lock().unwrap().last().unwrap().try_clone().unwrap();
                inner.spawn(ended.clone().run_until_cancelled_owned(async move {
                    handler.serve(acceptor, stream).await;
                    // The copy in `sockets` keeps it open otherwise.
                    let _ = handle.shutdown(Shutdown::Both);
                }));
            }
        }));
        Self {
            node: node.to_owned(),
            address,
            accepted_clients,
            hello_count: hello_count_receiver,
            sockets,
            stop,
            listening,
            handshaking,
        }
    }

    pub(crate) fn endpoint(&self) -> Endpoint {
        endpoint(&self.node, self.address)
    }

    pub(crate) fn set_accepted_clients(&self, accepted_clients: AcceptedClients) {
        self.accepted_clients.send_replace(accepted_clients);
    }

    /// Refuses new connections and closes none, as a firewall does that rejects.
    pub(crate) fn stop_listening(&self) {
        self.listening.cancel();
    }

    /// Closes new connections before the handshake and keeps existing ones, as if another host had taken the address.
    pub(crate) fn fail_handshakes(&self) {
        self.handshaking.cancel();
    }

    /// Waits until the proxy has received this many `ProxyHello` frames.
    pub(crate) async fn wait_for_hellos(&self, times: u64) {
        let mut hello_count = self.hello_count.clone();
        with_timeout(
            "a `ProxyHello` frame",
            hello_count.wait_for(|hello_count| *hello_count >= times),
        )
        .await
        .unwrap();
    }

    pub(crate) fn hello_count(&self) -> u64 {
        *self.hello_count.borrow()
    }

    /// Whether the kernel reports that the peer has closed every connection that was ever accepted.
    pub(crate) fn all_closed(&self) -> bool {
        let sockets = self.sockets.lock().unwrap();
        sockets.iter().all(|socket| match socket.peek(&mut [0]) {
            Ok(read) => read == 0,
            Err(error) => error.kind() != std::io::ErrorKind::WouldBlock,
        })
    }
}

impl Drop for FakeProxy {
    fn drop(&mut self) {
        self.stop.cancel();
        for socket in self.sockets.lock().unwrap().drain(..) {
            let _ = socket.shutdown(Shutdown::Both);
        }
    }
}

impl ConnectionHandler {
    async fn serve(self, acceptor: TlsAcceptor, stream: TcpStream) {
        let Ok(mut stream) = acceptor.accept(stream).await else {
            return;
        };
        let name = peer_name(stream.get_ref().1.peer_certificates().unwrap_or_default()).unwrap();
        assert_eq!(name.role, Role::Router);
        let Ok(hello) = link::receive::<ProxyHello>(&mut stream).await else {
            return;
        };
        assert_eq!(hello.cluster, CLUSTER.into());
        self.hello_count.send_modify(|hello_count| *hello_count += 1);
        let Purpose::Client { router, write, .. } = hello.purpose else {
            panic!("{:?}", hello.purpose)
        };
        assert_eq!(router.as_str(), name.name);
        let accepted_clients = *self.accepted_clients.borrow();
        let welcome = match accepted_clients {
            AcceptedClients::AllClients(epoch) if hello.epoch == Epoch(epoch) => {
                ProxyWelcome::Admitted { epoch: hello.epoch }
            }
            AcceptedClients::Readers(epoch) if hello.epoch == Epoch(epoch) && !write => {
                ProxyWelcome::Admitted { epoch: hello.epoch }
            }
            AcceptedClients::AllClients(epoch) if hello.epoch < Epoch(epoch) => ProxyWelcome::Refused {
                code: RefusalCode::StaleEpoch,
                epoch: Epoch(epoch),
                why: format!("{accepted_clients:?}"),
            },
            AcceptedClients::OtherRouters => ProxyWelcome::Refused {
                code: RefusalCode::UnknownPeer,
                epoch: hello.epoch,
                why: "r1 is not declared".to_owned(),
            },
            AcceptedClients::NoClients | AcceptedClients::Readers(_) | AcceptedClients::AllClients(_) => {
                ProxyWelcome::Refused {
                    code: RefusalCode::NotOpen,
                    epoch: Epoch::ZERO,
                    why: format!("{accepted_clients:?}"),
                }
            }
        };
        if link::send(&mut stream, &welcome).await.is_err() || matches!(welcome, ProxyWelcome::Refused { .. }) {
            return;
        }
        match self.backend {
            Backend::Echo => {
                // The router reads the greeting as a MySQL packet.
                let _ = stream.write_all(&[&[2, 0, 0, 0], self.node.as_bytes()].concat()).await;
                let _ = stream.flush().await;
                let mut bytes = [0; 1024];
                while let Ok(read @ 1..) = stream.read(&mut bytes).await {
                    if stream.write_all(&bytes[..read]).await.is_err() || stream.flush().await.is_err() {
                        return;
                    }
                }
            }
            Backend::Server(socket) => {
                let Ok(mut server) = UnixStream::connect(socket).await else {
                    return;
                };
                let _ = copy_bidirectional(&mut stream, &mut server).await;
            }
        }
    }
}
