//! The links to the supervisors, which carry reports out and orders and leases in. There is one persistent connection
//! to each, redialled when it ends.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use quorate_dns::Freshness;
use rustix::net::sockopt::set_tcp_user_timeout;
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep, timeout};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_util::sync::CancellationToken;

use crate::backoff::Backoff;
use crate::chain;
use crate::link::{FromSupervisor, Hello, LinkError, Welcome, receive, receive_known, send};
use crate::restart::Restart;
use crate::tls::{Role, Tls, server_name};

/// An encoded report. Each is complete, so a newer one replaces one that has not been sent yet.
pub type Frame = Arc<Vec<u8>>;

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(3);
/// A connection whose data stays unacknowledged for this long is redialled.
const STALLED_MS: u32 = 2_000;

/// One link of an agent or a backup worker. `E` is what it receives.
pub struct Link<E> {
    /// `host:port` of the supervisor's link port.
    pub address: String,
    /// The first frame of each connection.
    pub hello: Hello,
    /// Whether this process needs a restart.
    pub restart: Restart,
    /// Our certificate and the trusted roots.
    pub tls: Arc<Tls>,
    /// The newest report.
    pub reports: watch::Receiver<Option<Frame>>,
    /// Returns the event for a frame, if it causes one.
    pub translate: Box<dyn Fn(FromSupervisor) -> Option<E> + Send + Sync>,
    /// Receives the translated frames.
    pub events: mpsc::Sender<E>,
    /// Counts the agent's links that are up.
    pub links_up: Arc<AtomicU64>,
    /// Signals that this process's certificate was replaced, so that the link reconnects and presents the new one.
    pub renewed: watch::Receiver<()>,
}

/// Why the exchange on a working connection ended.
#[derive(Debug, PartialEq, Eq)]
enum ExchangeEnd {
    Stopped,
    Renewed,
}

impl<E> std::fmt::Debug for Link<E> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Link")
            .field("address", &self.address)
            .finish_non_exhaustive()
    }
}

impl<E> Link<E> {
    /// Connects, and reconnects, until `stop`.
    pub async fn run(mut self, stop: CancellationToken) {
        let mut backoff = Backoff::new();
        let mut last_error = None;
        loop {
            let mut connected_at: Option<Instant> = None;
            let ended = tokio::select! {
                () = stop.cancelled() => return,
                ended = self.run_connection(&mut connected_at) => ended,
            };
            self.links_up
                .fetch_sub(connected_at.is_some().into(), Ordering::Relaxed);
            let mut why = match ended {
                Ok(()) => return,
                Err(error) => chain(&error),
            };
            let uptime = connected_at.map(|connected_at| connected_at.elapsed());
            if uptime.is_some_and(Backoff::is_short) {
                why.push_str("; the link closed right after it opened: does another agent run under this id?");
            }
            // Once for each reason, not once for each attempt.
            if last_error.as_ref() != Some(&why) {
                tracing::warn!(supervisor = self.address, why, "no link to a supervisor");
                last_error = Some(why);
            }
            tokio::select! {
                () = stop.cancelled() => return,
                () = sleep(backoff.after(uptime)) => {}
            }
        }
    }

    /// Runs one connection until it fails, and records in `connected_at` when it was established. Returns `Ok` only when the
    /// agent stops.
    async fn run_connection(&mut self, connected_at: &mut Option<Instant>) -> Result<(), LinkError> {
        let mut link = self.handshake_with_timeout().await?;
        *connected_at = Some(Instant::now());
        self.links_up.fetch_add(1, Ordering::Relaxed);
        tracing::info!(supervisor = self.address, "linked");
        while self.exchange(&mut link).await? == ExchangeEnd::Renewed {
            // The old connection stays open until the new one is up, so that the supervisor does not consider the node
            // lost.
            link = self.handshake_with_timeout().await?;
            tracing::info!(supervisor = self.address, "reconnected with the new certificate");
        }
        Ok(())
    }

    async fn handshake_with_timeout(&self) -> Result<TlsStream<TcpStream>, LinkError> {
        let handshake = timeout(HANDSHAKE_TIMEOUT, self.handshake());
        handshake
            .await
            .map_err(|_| LinkError::Io(io::ErrorKind::TimedOut.into()))?
    }

    async fn exchange(&mut self, link: &mut TlsStream<TcpStream>) -> Result<ExchangeEnd, LinkError> {
        let revoked = self.tls.server_revoked(link);
        let (mut from, mut to) = tokio::io::split(link);
        let (events, translate) = (&self.events, &self.translate);
        let receiving = async {
            loop {
                let Some(event) = translate(receive_known(&mut from).await?) else {
                    continue;
                };
                if events.send(event).await.is_err() {
                    return Ok(ExchangeEnd::Stopped);
                }
            }
        };
        let (reports, mut restart) = (&mut self.reports, self.restart.reports());
        reports.mark_changed();
        let sending = async {
            loop {
                tokio::select! {
                    changed = reports.changed() => if changed.is_err() {
                        return Ok(ExchangeEnd::Stopped);
                    },
                    frame = restart.next() => {
                        send(&mut to, &frame).await?;
                        continue;
                    }
                }
                let frame = reports.borrow_and_update().clone();
                if let Some(frame) = frame {
                    to.write_all(&frame).await.map_err(LinkError::Io)?;
                    to.flush().await.map_err(LinkError::Io)?;
                }
            }
        };
        tokio::select! {
            ended = receiving => ended,
            ended = sending => ended,
            error = revoked => Err(LinkError::Io(error)),
            Ok(()) = self.renewed.changed() => Ok(ExchangeEnd::Renewed),
        }
    }

    async fn handshake(&self) -> Result<TlsStream<TcpStream>, LinkError> {
        let stream = quorate_dns::connect(&self.address, Freshness::LastGood)
            .await
            .map_err(LinkError::Io)?;
        let _best_effort = stream.set_nodelay(true);
        let _best_effort = set_tcp_user_timeout(&stream, STALLED_MS);
        let name = server_name(Role::Supervisor, None).map_err(|error| LinkError::Io(error.into()))?;
        let connector = TlsConnector::from(self.tls.link_client());
        let mut link = connector.connect(name, stream).await.map_err(LinkError::Io)?;
        send(&mut link, &self.hello).await?;
        match receive(&mut link).await? {
            Welcome::Accepted { .. } => Ok(link),
            Welcome::Refused { why, .. } => Err(LinkError::Io(io::Error::new(io::ErrorKind::PermissionDenied, why))),
        }
    }
}
