//! Sends a copy of the running server's data to another node or to the backup worker.
//!
//! Rule: one copy runs at a time, and a rebuild preempts a base backup. A copy is aborted if it blocks commits for too
//! long or if a switchover needs the backup lock.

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

use super::pack::{Chunk, OutgoingChunk, pack};
use super::wire::{Control, send, send_control};
use quorate_api::chain;

/// The number of chunks buffered while the backup holds no locks.
const BUFFER_CHUNKS: usize = 4;
/// The number of chunks buffered while the backup holds locks and must not wait for the recipient: 64 MiB at most.
const BUFFER_CHUNKS_LOCKED: usize = 64;
/// How long a backup of the primary may block commits. The supervisors would take a longer pause for a dead disk.
const PRIMARY_COMMIT_BLOCK_MAX: Duration = Duration::from_millis(1500);
/// The same on a replica, where only the applier waits.
const REPLICA_COMMIT_BLOCK_MAX: Duration = Duration::from_secs(30);
/// How often the lock timeouts are checked.
const POLL_EVERY: Duration = Duration::from_millis(50);
/// Timeout for the recipient's go-ahead. It first checks its free space, and may have to delete quarantined data.
const GO_AHEAD_TIMEOUT: Duration = Duration::from_secs(60);
/// A keep-alive is sent after this long without data.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(5);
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
    /// Sends a chunk, or a keep-alive.
    async fn send(self, to: &mut (impl AsyncWrite + Unpin), chunk: Option<&Chunk>) -> io::Result<()> {
        match (self, chunk) {
            (Self::Agent, Some(chunk)) => send(to, chunk).await,
            (Self::Agent, None) => send_control(to, &Control::KeepAlive).await,
            (Self::Worker, chunk) => {
                let data = chunk.map(|chunk| chunk.bytes.as_slice()).unwrap_or_default();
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
    rate_limit: Option<u64>,
    exclusive: Arc<Semaphore>,
    sent: AtomicU64,
    /// Notified to abort the current copy.
    abort: Notify,
    /// Ends a base backup, but not a rebuild.
    preempt: Notify,
}

/// The permit to receive a copy, which one recipient holds at a time.
pub(crate) type DonorPermit = OwnedSemaphorePermit;

impl Donor {
    pub(crate) fn new(layout: Layout, account: Account, bandwidth_mib: u32) -> Arc<Self> {
        Arc::new(Self {
            layout,
            account,
            rate_limit: (bandwidth_mib > 0).then(|| u64::from(bandwidth_mib) * 1024 * 1024),
            exclusive: Arc::new(Semaphore::new(1)),
            sent: AtomicU64::new(0),
            abort: Notify::new(),
            preempt: Notify::new(),
        })
    }

    /// Aborts the current copy. The server grants the backup lock to only one session, and a switchover needs it to
    /// freeze commits.
    pub(crate) fn abort_copy(&self) {
        self.abort.notify_waiters();
    }

    /// `None` while another node is rebuilt from this one. A base backup is aborted instead, and the worker repeats it.
    pub(crate) async fn permit_for_rebuild(&self) -> Option<DonorPermit> {
        self.preempt.notify_waiters();
        timeout(PREEMPT_TIMEOUT, self.exclusive.clone().acquire_owned())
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
        is_primary: impl Fn() -> bool,
        _turn: DonorPermit,
    ) -> io::Result<()> {
        let _best_effort = set_tcp_user_timeout(tls.get_ref().0, STALLED_MS);
        let (mut from, mut to) = tokio::io::split(tls);
        let datadir = self.layout.datadir();
        let bytes = tokio::task::spawn_blocking(move || data_bytes(&datadir)).await??;
        send_control(&mut to, &Control::Size { bytes }).await?;
        timeout(GO_AHEAD_TIMEOUT, from.read_u8()).await??;
        tracing::info!(%node, bytes, "copying this node's data for another one");
        let transfer = async {
            let last = match self.send_backup(&mut to, Recipient::Agent, &is_primary).await? {
                Ok(state) => Control::End { state },
                Err(error) => Control::Failed { why: chain(&error) },
            };
            tracing::info!(%node, ?last, "the copy for another node ended");
            send_control(&mut to, &last).await
        };
        tokio::select! {
            transfer = transfer => transfer,
            // The recipient sends nothing after its go-ahead, so a completed read means that it disconnected.
            _gone = from.read_u8() => {
                tracing::warn!(%node, "the recipient of a copy is gone; the backup was ended");
                Ok(())
            }
        }
    }

    /// Streams a base backup to the backup worker.
    pub(crate) async fn serve_worker(
        &self,
        mut tls: TlsStream<TcpStream>,
        is_primary: impl Fn() -> bool,
    ) -> io::Result<()> {
        let preempted = self.preempt.notified();
        let Ok(_turn) = self.exclusive.try_acquire() else {
            let why = "the node is the source of a rebuild or of another backup".to_owned();
            return reply(&mut tls, &Reply::Failed { why }).await;
        };
        let (mut from, mut to) = tokio::io::split(tls);
        let transfer = async {
            let layout = self.layout.clone();
            let started = tokio::task::spawn_blocking(move || Reply::Started {
                bytes: data_bytes(&layout.datadir()).unwrap_or_default(),
                version: server_version(&layout.binlog_index()),
            });
            reply(&mut to, &started.await?).await?;
            let last = match self.send_backup(&mut to, Recipient::Worker, &is_primary).await? {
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
            transfer = transfer => transfer,
            _closed = from.read_u8() => Err(io::Error::other("the backup worker disconnected")),
            () = preempted => Err(io::Error::other("a rebuild needs this node")),
        };
        if let Err(error) = ended {
            tracing::warn!(%error, "base backup aborted");
        }
        Ok(())
    }

    /// The outer error is the connection's, the inner one the backup's.
    async fn send_backup(
        &self,
        to: &mut (impl AsyncWrite + Unpin),
        recipient: Recipient,
        is_primary: &impl Fn() -> bool,
    ) -> io::Result<Result<GtidSet, BackupError>> {
        let started = Tools::discover()
            .map_err(BackupError::from)
            .and_then(|tools| Backup::start(&tools, &self.layout, &self.account));
        let (backup, stream) = match started {
            Ok(started) => started,
            Err(error) => return Ok(Err(error)),
        };
        let stage = backup.stage();
        let buffer = Arc::new(Semaphore::new(BUFFER_CHUNKS));
        let chunks = spawn_compressor(stream, recipient, buffer.clone());
        let stalled = stalled_while_locked(stage.clone(), &buffer, is_primary);
        let commits_blocked = commits_blocked_too_long(stage.clone(), is_primary);
        let watched = async {
            Ok(tokio::select! {
                ended = backup.wait() => ended,
                // Dropping the backup releases its locks. Buffered chunks are still sent.
                error = commits_blocked => Err(error),
                error = stalled, if recipient == Recipient::Worker => Err(error),
                () = self.abort.notified() => Err(BackupError::Preempted),
            })
        };
        let buffer_growth = grow_buffer_when_locked(stage.clone(), &buffer);
        tokio::select! {
            done = async { tokio::try_join!(watched, self.send_all(to, recipient, chunks, stage)) } => done.map(|(ended, ())| ended),
            never = buffer_growth => never,
        }
    }

    async fn send_all(
        &self,
        to: &mut (impl AsyncWrite + Unpin),
        recipient: Recipient,
        mut chunks: mpsc::Receiver<OutgoingChunk>,
        mut stage: watch::Receiver<Stage>,
    ) -> io::Result<()> {
        let mut next_send_at = Instant::now();
        loop {
            let Ok(next) = timeout(KEEP_ALIVE_INTERVAL, chunks.recv()).await else {
                recipient.send(to, None).await?;
                continue;
            };
            let Some((chunk, _room)) = next else { return Ok(()) };
            recipient.send(to, Some(&chunk)).await?;
            if recipient == Recipient::Worker {
                continue;
            }
            let bytes = u64::try_from(chunk.bytes.len()).unwrap_or(u64::MAX);
            self.sent.fetch_add(bytes, Ordering::Relaxed);
            let Some(rate_limit) = self.rate_limit else { continue };
            let took = Duration::from_micros(bytes.saturating_mul(1_000_000) / rate_limit);
            next_send_at = next_send_at.max(Instant::now()) + took;
            tokio::select! {
                () = sleep_until(next_send_at) => {}
                // Skip the rate limit while the backup holds locks that block other sessions.
                _locked = stage.wait_for(|stage| is_locked(*stage)) => {}
            }
        }
    }
}

/// Reads and compresses the stream on a blocking thread, until the stream or the receiver closes.
fn spawn_compressor(stream: OwnedFd, recipient: Recipient, buffer: Arc<Semaphore>) -> mpsc::Receiver<OutgoingChunk> {
    let (sender, chunks) = mpsc::channel(BUFFER_CHUNKS_LOCKED);
    tokio::task::spawn_blocking(move || {
        if let Err(error) = pack(stream, recipient == Recipient::Agent, &buffer, &sender) {
            tracing::warn!(%error, "the backup's stream cannot be read");
        }
    });
    chunks
}

const fn is_locked(stage: Stage) -> bool {
    matches!(stage, Stage::BlockingDdl | Stage::BlockingCommits)
}

/// Enlarges the buffer when the backup takes locks. Never returns.
async fn grow_buffer_when_locked(mut stage: watch::Receiver<Stage>, buffer: &Semaphore) -> ! {
    if stage.wait_for(|stage| is_locked(*stage)).await.is_ok() {
        buffer.add_permits(BUFFER_CHUNKS_LOCKED - BUFFER_CHUNKS);
    }
    std::future::pending().await
}

/// Ends when a backup of the primary has spent too long holding locks with its buffer full.
async fn stalled_while_locked(
    stage: watch::Receiver<Stage>,
    buffer: &Semaphore,
    is_primary: &impl Fn() -> bool,
) -> BackupError {
    let mut stalled = Duration::ZERO;
    while stalled < LOCKED_STALL_MAX {
        sleep(POLL_EVERY).await;
        if is_locked(*stage.borrow()) && buffer.available_permits() == 0 && is_primary() {
            stalled += POLL_EVERY;
        }
    }
    BackupError::BlockedCommits {
        after: LOCKED_STALL_MAX,
    }
}

/// Ends when commits have been held up for too long. A replica may become the primary meanwhile.
async fn commits_blocked_too_long(mut stage: watch::Receiver<Stage>, is_primary: &impl Fn() -> bool) -> BackupError {
    if stage.wait_for(|stage| *stage == Stage::BlockingCommits).await.is_ok() {
        let since = Instant::now();
        while *stage.borrow() == Stage::BlockingCommits {
            let limit = if is_primary() {
                PRIMARY_COMMIT_BLOCK_MAX
            } else {
                REPLICA_COMMIT_BLOCK_MAX
            };
            if since.elapsed() > limit {
                return BackupError::BlockedCommits { after: limit };
            }
            sleep(POLL_EVERY).await;
        }
    }
    std::future::pending().await
}
