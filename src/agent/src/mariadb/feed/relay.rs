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

use super::Caller;
use super::dial::{DialError, dial};
use super::greeting::Greeting;
use super::own::OwnServer;
use super::stream::Stream;
use crate::mariadb::machine::Target;
use crate::mariadb::proxy::Buffer;

/// Delay between attempts while the primary's proxy is not open yet.
const RETRY_AFTER: Duration = Duration::from_millis(5);
/// Delay after an attempt that failed for another reason.
const RETRY_AFTER_FAILURE: Duration = Duration::from_millis(50);
/// How long the I/O thread's connection is held while the primary is dialled; below the thread's 2 s timeout. If
/// refused, the thread would retry only after a second.
const HELD_MAX: Duration = Duration::from_millis(1700);
/// A stream is idle once no data has followed the last read for this long.
const QUIET_AFTER: Duration = Duration::from_millis(8);
/// Delay after `accept` fails.
const PAUSE: Duration = Duration::from_millis(50);

/// The relay's listener.
pub(crate) struct Relay {
    pub(crate) caller: Caller,
    pub(crate) target: watch::Receiver<Option<Target>>,
    pub(crate) stream: Arc<Stream>,
    pub(crate) relay_logs: Arc<RelayLogs>,
    /// Verifies that connections come from the agent's own server.
    pub(crate) own: Arc<OwnServer>,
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
                sleep(PAUSE).await;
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

    async fn tunnel(&self, local: TcpStream, target: &Target) -> io::Result<()> {
        // Run both concurrently, so that the ownership check does not delay a change of primary.
        let connect_to_primary = async { self.connect_to_primary(target).await.map_err(io::Error::other) };
        let (remote, ()) = tokio::try_join!(connect_to_primary, self.own.verify_peer(&local))?;
        let guard = self.stream.opened().await;
        tracing::info!(primary = %target.node, epoch = %target.epoch, "replication stream established");
        let revoked = self.caller.tls.server_revoked(&remote);
        let (mut from_primary, mut to_primary) = tokio::io::split(remote);
        let (mut from_server, mut to_server) = local.into_split();
        let up = async {
            let mut buffer = Buffer::new();
            let mut greeting = Greeting::default();
            let mut acknowledged = false;
            loop {
                let piece = buffer.read(&mut from_server).await?;
                if piece.is_empty() {
                    return io::Result::Ok(());
                }
                let is_handshake = greeting.includes(piece);
                if !is_handshake {
                    // These bytes may acknowledge anything that the server has written to its relay log, so sync it
                    // first. Acknowledgements that arrive meanwhile share the next sync.
                    self.relay_logs.make_durable().await?;
                }
                to_primary.write_all(piece).await?;
                to_primary.flush().await?;
                if is_handshake {
                    continue;
                }
                if !acknowledged {
                    acknowledged = true;
                    // Trigger an observation: the epoch opens once a replica reports that it has the epoch row.
                    self.stream.quiet.notify_one();
                }
            }
        };
        let down = async {
            let mut buffer = Buffer::new();
            let mut fresh = false;
            loop {
                let read = buffer.read(&mut from_primary);
                let piece = if fresh {
                    let Ok(piece) = timeout(QUIET_AFTER, read).await else {
                        self.stream.quiet.notify_one();
                        fresh = false;
                        continue;
                    };
                    piece?
                } else {
                    read.await?
                };
                if piece.is_empty() {
                    return io::Result::Ok(());
                }
                self.stream.touch();
                fresh = true;
                to_server.write_all(piece).await?;
                // The write can block while the server receives a large transaction. That must not count as silence
                // from the primary.
                self.stream.touch();
            }
        };
        let ended = tokio::select! {
            ended = up => ended,
            ended = down => ended,
            error = revoked => Err(error),
        };
        drop(guard);
        ended
    }

    /// Dials the primary until it admits the connection or `HELD_MAX` has passed.
    async fn connect_to_primary(&self, target: &Target) -> Result<TlsStream<TcpStream>, DialError> {
        let until = Instant::now() + HELD_MAX;
        loop {
            let purpose = Purpose::Replicate {
                node: self.caller.node.clone(),
            };
            match dial(&self.caller, target, purpose).await {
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
