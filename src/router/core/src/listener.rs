//! The accept loop. It enforces the connection limit and backs off when the process runs out of file descriptors.

use std::future::Future;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use quorate_api::workers::WorkerPool;
use tokio::net::{TcpListener, TcpStream};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::config::LiveConfig;
pub use crate::connection_limit::ConnectionGuard;
use crate::connection_limit::ConnectionLimit;
use crate::route::Access;

/// Pause after a failure that concerns the process and not one client.
const PAUSE: Duration = Duration::from_millis(100);

/// A MySQL listener for applications.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Port {
    /// `listen.rw`
    Rw,
    /// `listen.ro`
    Ro,
    /// `listen.tunnel`
    Tunnel,
}

impl Port {
    /// Its name in the configuration, in logs and in metrics.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Rw => "rw",
            Self::Ro => "ro",
            Self::Tunnel => "tunnel",
        }
    }

    /// The access that its connections need.
    pub const fn access(self) -> Access {
        match self {
            Self::Rw | Self::Tunnel => Access::Write,
            Self::Ro => Access::Read,
        }
    }
}

/// One listening socket. Several may share a connection limit.
#[derive(Debug)]
pub struct Listener {
    /// The listener's name in logs.
    pub name: &'static str,
    /// The bound socket.
    pub socket: TcpListener,
    /// The limit on client connections.
    pub limit: Arc<ConnectionLimit>,
    /// Provides `limits.max_connections`.
    pub config: LiveConfig,
    /// The threads that serve the clients.
    pub workers: Arc<WorkerPool>,
}

impl Listener {
    /// Accepts until `stop`. A client over the limit is passed to `serve` without a `ConnectionGuard`, and should get
    /// an error.
    pub async fn run<F>(
        self,
        tasks: TaskTracker,
        stop: CancellationToken,
        serve: impl Fn(TcpStream, Option<ConnectionGuard>) -> F + Clone + Send + 'static,
    ) where
        F: Future<Output = ()> + Send,
    {
        let mut failing = false;
        loop {
            let accepted = tokio::select! {
                biased;
                () = stop.cancelled() => return,
                accepted = self.socket.accept() => accepted,
            };
            match accepted {
                Ok((client, _)) => {
                    failing = false;
                    self.dispatch(client, &tasks, serve.clone());
                }
                Err(error) if concerns_one_client(&error) => {}
                Err(error) => {
                    if !failing {
                        tracing::error!(listener = self.name, %error, "cannot accept clients; raise the limit of open files (ulimit -n) if it is reached");
                    }
                    failing = true;
                    tokio::select! {
                        () = stop.cancelled() => return,
                        () = tokio::time::sleep(PAUSE) => {}
                    }
                }
            }
        }
    }

    /// Moves a client to a worker thread, whose reactor then polls its socket.
    fn dispatch<F>(
        &self,
        client: TcpStream,
        tasks: &TaskTracker,
        serve: impl FnOnce(TcpStream, Option<ConnectionGuard>) -> F + Send + 'static,
    ) where
        F: Future<Output = ()> + Send,
    {
        let permit = self.limit.try_acquire(self.config.load().limits.max_connections);
        // Fails only if the client has disconnected or memory is exhausted.
        let (Some(worker), Ok(client)) = (self.workers.assign(), client.into_std()) else {
            return;
        };
        let runtime = worker.handle().clone();
        let session = async move {
            if let Ok(client) = TcpStream::from_std(client) {
                serve(client, permit).await;
            }
            drop(worker);
        };
        tasks.spawn_on(session, &runtime);
    }
}

fn concerns_one_client(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::ConnectionAborted | io::ErrorKind::ConnectionReset | io::ErrorKind::ConnectionRefused
    )
}
