//! Sends a copy of the running server's data to another node or to the backup worker.
//!
//! Rule: one copy runs at a time, and a rebuild preempts a base backup. A copy is aborted if it blocks commits for too
//! long or if a switchover needs the backup lock.

use std::convert::Infallible;
use std::io;
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use quorate_api::clock::Clock;
use quorate_api::link;
use quorate_mariadb::Layout;
use quorate_mariadb::archive::{Reply, server_version};
use quorate_mariadb::backup::{Backup, BackupError, Stage, Tools, data_bytes};
use quorate_mariadb::secrets::Account;
use quorate_model::NodeId;
use quorate_model::mariadb::GtidSet;
use rustix::net::sockopt::set_tcp_user_timeout;
use tokio::io::{AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, mpsc, watch};
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tokio_rustls::server::TlsStream;

use super::pack::{Leaving, Packed, pack};
use super::wire::{Said, say, send};
use quorate_api::chain;

/// The number of chunks buffered while the backup holds no locks.
const ROOM: usize = 4;
/// The number of chunks buffered while the backup holds locks and must not wait for the recipient: 64 MiB at most.
const ROOM_LOCKED: usize = 64;
/// How long a backup of the primary may block commits. The supervisors would take a longer pause for a dead disk.
const PRIMARY_HELD_MAX: Duration = Duration::from_millis(1500);
/// The same on a replica, where only the applier waits.
const REPLICA_HELD_MAX: Duration = Duration::from_secs(30);
/// How often the lock timeouts are checked.
const LOOK_EVERY: Duration = Duration::from_millis(50);
/// Timeout for the recipient's go-ahead. It first checks its free space, and may have to delete quarantined data.
const CONSENT_MAX: Duration = Duration::from_secs(60);
/// A keep-alive is sent after this long without data.
const ALIVE_EVERY: Duration = Duration::from_secs(5);
/// The connection is dropped if the recipient accepts no data for this long.
const STALLED_MS: u32 = 60_000;

/// How long a rebuild waits for a base backup to end. Shorter than its dial timeout.
const PREEMPT_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a slow repository may stall a base backup of the primary while that blocks DDL and non-transactional writes.
const LOCKED_STALL_MAX: Duration = Duration::from_secs(10);

/// Who receives a copy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Recipient {
    /// A node that is being rebuilt. Its copy is compressed and rate-limited.
    Agent,
    /// The backup worker, which compresses the copy itself.
    Worker,
}

impl Recipient {
    /// Sends a piece, or a keep-alive.
    async fn send(self, to: &mut (impl AsyncWrite + Unpin), piece: Option<&Packed>) -> io::Result<()> {
        match (self, piece) {
            (Self::Agent, Some(piece)) => send(to, piece).await,
            (Self::Agent, None) => say(to, &Said::Alive).await,
            (Self::Worker, piece) => {
                let data = piece.map(|piece| piece.bytes.as_slice()).unwrap_or_default();
                reply(to, &Reply::Data { bytes: data.len() }).await?;
                to.write_all(data).await?;
                to.flush().await
            }
        }
    }
}

async fn reply(to: &mut (impl AsyncWrite + Unpin), reply: &Reply) -> io::Result<()> {
    link::send(to, reply).await.map_err(io::Error::other)
}

/// The sending side of rebuilds and base backups.
#[derive(Debug)]
pub(crate) struct Donor {
    layout: Layout,
    account: Account,
    /// The rate limit, in bytes per second after compression.
    pace: Option<u64>,
    one: Arc<Semaphore>,
    sent: AtomicU64,
    /// Notified to abort the current copy.
    way: Notify,
    /// Ends a base backup, but not a rebuild.
    preempt: Notify,
}

/// The permit to receive a copy, which one recipient holds at a time.
pub(crate) type Turn = OwnedSemaphorePermit;

impl Donor {
    pub(crate) fn new(layout: Layout, account: Account, bandwidth_mib: u32) -> Arc<Self> {
        Arc::new(Self {
            layout,
            account,
            pace: (bandwidth_mib > 0).then(|| u64::from(bandwidth_mib) * 1024 * 1024),
            one: Arc::new(Semaphore::new(1)),
            sent: AtomicU64::new(0),
            way: Notify::new(),
            preempt: Notify::new(),
        })
    }

    /// Aborts the current copy. The server grants the backup lock to only one session, and a switchover needs it to
    /// freeze commits.
    pub(crate) fn give_way(&self) {
        self.way.notify_waiters();
    }

    /// `None` while another node is rebuilt from this one. A base backup is aborted instead, and the worker repeats it.
    pub(crate) async fn turn_for_rebuild(&self) -> Option<Turn> {
        self.preempt.notify_waiters();
        timeout(PREEMPT_TIMEOUT, self.one.clone().acquire_owned())
            .await
            .ok()?
            .ok()
    }

    /// Bytes sent since the agent began.
    pub(crate) fn sent(&self) -> u64 {
        self.sent.load(Ordering::Relaxed)
    }

    /// Sends a copy to another node until it is complete or the node disconnects. The backup has ended on return.
    pub(crate) async fn serve(
        &self,
        tls: TlsStream<TcpStream>,
        node: &NodeId,
        leads: impl Fn() -> bool,
        _turn: Turn,
    ) -> io::Result<()> {
        let _best_effort = set_tcp_user_timeout(tls.get_ref().0, STALLED_MS);
        let (mut from, mut to) = tokio::io::split(tls);
        let datadir = self.layout.datadir();
        let bytes = tokio::task::spawn_blocking(move || data_bytes(&datadir)).await??;
        say(&mut to, &Said::Size { bytes }).await?;
        timeout(CONSENT_MAX, from.read_u8()).await??;
        tracing::info!(%node, bytes, "copying this node's data for another one");
        let given = async {
            let last = match self.give(&mut to, Recipient::Agent, &leads).await? {
                Ok(state) => Said::End { state },
                Err(error) => Said::Failed { why: chain(&error) },
            };
            tracing::info!(%node, ?last, "the copy for another node ended");
            say(&mut to, &last).await
        };
        tokio::select! {
            given = given => given,
            // The recipient sends nothing after its go-ahead, so a completed read means that it disconnected.
            _gone = from.read_u8() => {
                tracing::warn!(%node, "the recipient of a copy is gone; the backup was ended");
                Ok(())
            }
        }
    }

    /// Streams a base backup to the backup worker.
    pub(crate) async fn serve_worker(&self, mut tls: TlsStream<TcpStream>, leads: impl Fn() -> bool) -> io::Result<()> {
        let preempted = self.preempt.notified();
        let Ok(_turn) = self.one.try_acquire() else {
            let why = "the node is the source of a rebuild or of another backup".to_owned();
            return reply(&mut tls, &Reply::Failed { why }).await;
        };
        let (mut from, mut to) = tokio::io::split(tls);
        let given = async {
            let layout = self.layout.clone();
            let started = tokio::task::spawn_blocking(move || Reply::Started {
                bytes: data_bytes(&layout.datadir()).unwrap_or_default(),
                version: server_version(&layout.binlog_index()),
            });
            reply(&mut to, &started.await?).await?;
            let last = match self.give(&mut to, Recipient::Worker, &leads).await? {
                Ok(state) => Reply::Finished {
                    state,
                    time: Clock.unix(),
                },
                Err(error) => Reply::Failed { why: chain(&error) },
            };
            tracing::info!(result = ?last, "base backup ended");
            reply(&mut to, &last).await
        };
        let ended = tokio::select! {
            given = given => given,
            _closed = from.read_u8() => Err(io::Error::other("the backup worker disconnected")),
            () = preempted => Err(io::Error::other("a rebuild needs this node")),
        };
        if let Err(error) = ended {
            tracing::warn!(%error, "base backup aborted");
        }
        Ok(())
    }

    /// The outer error is the connection's, the inner one the backup's.
    async fn give(
        &self,
        to: &mut (impl AsyncWrite + Unpin),
        recipient: Recipient,
        leads: &impl Fn() -> bool,
    ) -> io::Result<Result<GtidSet, BackupError>> {
        let started = Tools::discover()
            .map_err(BackupError::from)
            .and_then(|tools| Backup::start(&tools, &self.layout, &self.account));
        let (backup, stream) = match started {
            Ok(started) => started,
            Err(error) => return Ok(Err(error)),
        };
        let stage = backup.stage();
        let room = Arc::new(Semaphore::new(ROOM));
        let pieces = packing(stream, recipient, room.clone());
        let stalled = stalled_while_locked(stage.clone(), &room, leads);
        let held = held_too_long(stage.clone(), leads);
        let watched = async {
            Ok(tokio::select! {
                ended = backup.attend() => ended,
                // Dropping the backup releases its locks. Buffered chunks are still sent.
                error = held => Err(error),
                error = stalled, if recipient == Recipient::Worker => Err(error),
                () = self.way.notified() => Err(BackupError::GaveWay),
            })
        };
        let widened = widen(stage.clone(), &room);
        tokio::select! {
            done = async { tokio::try_join!(watched, self.send_all(to, recipient, pieces, stage)) } => done.map(|(ended, ())| ended),
            never = widened => match never {},
        }
    }

    async fn send_all(
        &self,
        to: &mut (impl AsyncWrite + Unpin),
        recipient: Recipient,
        mut pieces: mpsc::Receiver<Leaving>,
        mut stage: watch::Receiver<Stage>,
    ) -> io::Result<()> {
        let mut free_at = Instant::now();
        loop {
            let Ok(next) = timeout(ALIVE_EVERY, pieces.recv()).await else {
                recipient.send(to, None).await?;
                continue;
            };
            let Some((piece, _room)) = next else { return Ok(()) };
            recipient.send(to, Some(&piece)).await?;
            if recipient == Recipient::Worker {
                continue;
            }
            let bytes = u64::try_from(piece.bytes.len()).unwrap_or(u64::MAX);
            self.sent.fetch_add(bytes, Ordering::Relaxed);
            let Some(pace) = self.pace else { continue };
            let took = Duration::from_micros(bytes.saturating_mul(1_000_000) / pace);
            free_at = free_at.max(Instant::now()) + took;
            tokio::select! {
                () = sleep_until(free_at) => {}
                // Skip the rate limit while the backup holds locks that block other sessions.
                _locked = stage.wait_for(|stage| is_locked(*stage)) => {}
            }
        }
    }
}

/// Reads and compresses the stream on a blocking thread, until the stream or the receiver closes.
fn packing(stream: OwnedFd, recipient: Recipient, room: Arc<Semaphore>) -> mpsc::Receiver<Leaving> {
    let (leaving, pieces) = mpsc::channel(ROOM_LOCKED);
    tokio::task::spawn_blocking(move || {
        if let Err(error) = pack(stream, recipient == Recipient::Agent, &room, &leaving) {
            tracing::warn!(%error, "the backup's stream cannot be read");
        }
    });
    pieces
}

const fn is_locked(stage: Stage) -> bool {
    matches!(stage, Stage::DefinitionsWait | Stage::CommitsWait)
}

/// Enlarges the buffer when the backup takes locks. Never returns.
async fn widen(mut stage: watch::Receiver<Stage>, room: &Semaphore) -> Infallible {
    if stage.wait_for(|stage| is_locked(*stage)).await.is_ok() {
        room.add_permits(ROOM_LOCKED - ROOM);
    }
    std::future::pending().await
}

/// Ends when a backup of the primary has spent too long holding locks with its buffer full.
async fn stalled_while_locked(
    stage: watch::Receiver<Stage>,
    room: &Semaphore,
    leads: &impl Fn() -> bool,
) -> BackupError {
    let mut stalled = Duration::ZERO;
    while stalled < LOCKED_STALL_MAX {
        sleep(LOOK_EVERY).await;
        if is_locked(*stage.borrow()) && room.available_permits() == 0 && leads() {
            stalled += LOOK_EVERY;
        }
    }
    BackupError::HeldUp {
        after: LOCKED_STALL_MAX,
    }
}

/// Ends when commits have been held up for too long. A replica may become the primary meanwhile.
async fn held_too_long(mut stage: watch::Receiver<Stage>, leads: &impl Fn() -> bool) -> BackupError {
    if stage.wait_for(|stage| *stage == Stage::CommitsWait).await.is_ok() {
        let since = Instant::now();
        while *stage.borrow() == Stage::CommitsWait {
            let limit = if leads() { PRIMARY_HELD_MAX } else { REPLICA_HELD_MAX };
            if since.elapsed() > limit {
                return BackupError::HeldUp { after: limit };
            }
            sleep(LOOK_EVERY).await;
        }
    }
    std::future::pending().await
}
