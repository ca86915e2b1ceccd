//! Moves an admitted client to a worker thread.
//!
//! Handshakes, replicas and copies of the data stay on the agent's main runtime, so they do not delay queries.

use std::io;
use std::os::fd::AsFd as _;

use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpStream, UnixStream};
use tokio_rustls::server::TlsStream;
use tokio_util::task::AbortOnDropHandle;

use super::accept::Listener;
use super::client;
use super::gate::ConnectionPermit;
use super::login_policy::LoginPolicy;

/// Number of threads that relay the clients of one server.
pub(crate) const WORKER_THREADS: usize = 2;

/// A client's connection, with or without TLS.
pub(super) trait ClientStream: AsyncRead + AsyncWrite + Unpin + Send + 'static {
    fn socket(&mut self) -> &mut TcpStream;
}

impl ClientStream for TcpStream {
    fn socket(&mut self) -> &mut TcpStream {
        self
    }
}

impl ClientStream for TlsStream<TcpStream> {
    fn socket(&mut self) -> &mut TcpStream {
        self.get_mut().0
    }
}

impl Listener {
    /// Runs [`client::relay`] on the worker with the fewest clients. Dropping the future ends the connection.
    pub(super) async fn relay_on_worker(
        &self,
        mut client: impl ClientStream,
        server: UnixStream,
        permit: ConnectionPermit,
        login_policy: LoginPolicy,
    ) -> io::Result<()> {
        let worker = self
            .workers
            .assign()
            .ok_or_else(|| io::Error::other("no worker thread"))?;
        let (server, context) = (server.into_std()?, self.context.clone());
        let relay = async move {
            // A socket is polled by the runtime that registered it. A TLS stream cannot be rebuilt from its parts, so
            // its socket is replaced by a duplicate.
            let socket = client.socket();
            *socket = TcpStream::from_std(socket.as_fd().try_clone_to_owned()?.into())?;
            let server = UnixStream::from_std(server)?;
            client::relay(client, server, &permit, login_policy, &context.durability).await
        };
        AbortOnDropHandle::new(self.tasks.spawn_on(relay, worker.handle())).await?
    }
}
