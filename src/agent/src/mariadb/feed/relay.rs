//! The loopback relay between the local server's replica I/O thread and the primary's proxy port.
//!
//! Rule: a connection is relayed only to the state machine's current target, and is closed when that changes. The relay
//! logs are synced before any packet that may be an acknowledgement is forwarded. Invariant: the replica never
//! acknowledges an event that is not on its disk.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use quorate_api::link::Purpose;
use quorate_mariadb::RelayLogs;
use tokio::io::AsyncWriteExt as _;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};
use tokio_rustls::client::TlsStream;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::DialContext;
use super::dial::{DialError, dial};
use super::greeting::HandshakeTracker;
use super::own::LocalServer;
use super::stream::StreamStatus;
use crate::mariadb::machine::SourceEndpoint;
use crate::mariadb::proxy::Buffer;

/// Delay between attempts while the primary's proxy is not open yet.
const RETRY_AFTER: Duration = Duration::from_millis(5);
/// Delay after an attempt that failed for another reason.
const RETRY_AFTER_FAILURE: Duration = Duration::from_millis(50);
/// How long the I/O thread's connection is kept waiting while the primary is dialled; below the thread's 2 s timeout.
/// If refused, the thread would retry only after a second.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(1700);
/// A stream is idle once no data has followed the last read for this long.
const IDLE_AFTER: Duration = Duration::from_millis(8);
/// Delay after `accept` fails.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(50);

/// The relay's listener.
pub(crate) struct Relay {
    pub(crate) dial_context: DialContext,
    pub(crate) target: watch::Receiver<Option<SourceEndpoint>>,
    pub(crate) stream: Arc<StreamStatus>,
    pub(crate) relay_logs: Arc<RelayLogs>,
    /// Verifies that connections come from the agent's own server.
    pub(crate) local_server: Arc<LocalServer>,
    pub(crate) tasks: TaskTracker,
}

impl Relay {
    pub(crate) async fn run(self, listener: TcpListener, stop: CancellationToken) {
        let shared = Arc::new(self);
        loop {
            let accepted = tokio::select! {
                () = stop.cancelled() => return,
                accepted = listener.accept() => accepted,
            };
            let Ok((local, _)) = accepted else {
                sleep(ACCEPT_RETRY_DELAY).await;
                continue;
            };
            let (relay, stop) = (shared.clone(), stop.clone());
            shared.tasks.spawn(async move {
                tokio::select! {
                    () = stop.cancelled() => {}
                    () = relay.serve(local) => {}
                }
            });
        }
    }

    async fn serve(&self, local: TcpStream) {
        let mut changes = self.target.clone();
        let Some(target) = changes.borrow_and_update().clone() else {
            // Send a TCP reset instead of a FIN, so that the I/O thread fails immediately.
            let _best_effort = local.set_zero_linger();
            return;
        };
        let _best_effort = local.set_nodelay(true);
        let tunnel = async {
            if let Err(error) = self.tunnel(local, &target).await {
                tracing::info!(primary = %target.node, epoch = %target.epoch, %error, "replication stream ended");
            }
        };
        tokio::select! {
            biased;
            _changed = changes.changed() => {}
            () = tunnel => {}
        }
    }

    async fn tunnel(&self, local: TcpStream, target: &SourceEndpoint) -> io::Result<()> {
        // Run both concurrently, so that the ownership check does not delay a change of primary.
        let connect_to_primary = async { self.connect_to_primary(target).await.map_err(io::Error::other) };
        let (remote, ()) = tokio::try_join!(connect_to_primary, self.local_server.verify_peer(&local))?;
        let guard = self.stream.opened().await;
        tracing::info!(primary = %target.node, epoch = %target.epoch, "replication stream established");
        let revoked = self.dial_context.tls.server_revoked(&remote);
        let (mut from_primary, mut to_primary) = tokio::io::split(remote);
        let (mut from_server, mut to_server) = local.into_split();
        let forward_to_primary = async {
            let mut buffer = Buffer::new();
            let mut handshake = HandshakeTracker::default();
            let mut acknowledged = false;
            loop {
                let chunk = buffer.read(&mut from_server).await?;
                if chunk.is_empty() {
                    return io::Result::Ok(());
                }
                let is_handshake = handshake.is_handshake(chunk);
                if !is_handshake {
                    // These bytes may acknowledge anything that the server has written to its relay log, so sync it
                    // first. Acknowledgements that arrive meanwhile share the next sync.
                    self.relay_logs.make_durable().await?;
                }
                to_primary.write_all(chunk).await?;
                to_primary.flush().await?;
                if is_handshake {
                    continue;
                }
                if !acknowledged {
                    acknowledged = true;
                    // Read the server's state now: the epoch opens once a replica reports that it has the epoch row.
                    self.stream.observe_now.notify_one();
                }
            }
        };
        let forward_to_replica = async {
            let mut buffer = Buffer::new();
            let mut received_since_idle = false;
            loop {
                let read = buffer.read(&mut from_primary);
                let chunk = if received_since_idle {
                    let Ok(chunk) = timeout(IDLE_AFTER, read).await else {
                        self.stream.observe_now.notify_one();
                        received_since_idle = false;
                        continue;
                    };
                    chunk?
                } else {
                    read.await?
                };
                if chunk.is_empty() {
                    return io::Result::Ok(());
                }
                self.stream.touch();
                received_since_idle = true;
                to_server.write_all(chunk).await?;
                // The write can block while the server receives a large transaction. That must not count as silence
                // from the primary.
                self.stream.touch();
            }
        };
        let ended = tokio::select! {
            ended = forward_to_primary => ended,
            ended = forward_to_replica => ended,
            error = revoked => Err(error),
        };
        drop(guard);
        ended
    }

    /// Dials the primary until it admits the connection or `CONNECT_TIMEOUT` has passed.
    async fn connect_to_primary(&self, target: &SourceEndpoint) -> Result<TlsStream<TcpStream>, DialError> {
        let until = Instant::now() + CONNECT_TIMEOUT;
        loop {
            let purpose = Purpose::Replicate {
                node: self.dial_context.node.clone(),
            };
            match dial(&self.dial_context, target, purpose).await {
                Ok(stream) => return Ok(stream),
                Err(error) if Instant::now() >= until => return Err(error),
                Err(error) => {
                    let pause = if error.is_not_open() {
                        RETRY_AFTER
                    } else {
                        RETRY_AFTER_FAILURE
                    };
                    sleep(pause).await;
                }
            }
        }
    }
}
