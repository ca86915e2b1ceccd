//! A request body that can be sent more than once.
//!
//! A small body is kept in memory. A large one is streamed to the first gateway and spooled to an unnamed temporary
//! file, from which retries read. Memory use is therefore independent of the upload's size.

use std::fs::File;
use std::io::{self, Write as _};
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::pending;
use futures_util::stream;
use http_body_util::{BodyExt as _, StreamBody};
use hyper::body::Frame;
use quorate_api::clock::Clock;
use quorate_model::Moment;
use tokio::sync::{mpsc, watch};
use tokio::time::{sleep, timeout};
use tokio_util::sync::{CancellationToken, DropGuard};
use tokio_util::task::TaskTracker;

use super::payload::{Payload, empty, full, of_file};
use crate::checksum::Checksum;
use crate::connections::Connections;
use crate::peek::Peeked;

/// Up to this length a body is kept in memory, in bytes.
const SMALL_MAX: u64 = 256 * 1024;
/// The capacity, in chunks, of the channels to the gateway and to the spool file.
const CHUNKS_MAX: usize = 4;
/// Maximum number of concurrent spool files. Each occupies a thread.
const FILES_MAX: u64 = 256;
/// A gateway that accepts no data for this long is abandoned, and the upload continues into its spool file.
const STALL_MAX: Duration = Duration::from_secs(3);
/// The same for a gateway that is lost.
const LOST_STALL_MAX: Duration = Duration::from_secs(1);

/// The directory, limits and usage of the spool.
#[derive(Debug)]
pub(super) struct Spool {
    pub(super) dir: PathBuf,
    /// The maximum total size, in bytes.
    pub(super) max: u64,
    /// How long a gateway may stall on a body that is not spooled.
    pub(super) wait: Duration,
    pub(super) used: AtomicU64,
    pub(super) files: AtomicU64,
    pub(super) tasks: TaskTracker,
    /// Counts the bodies that were not spooled.
    pub(super) unspooled: metrics::Counter,
}

/// Chunks of a body, and then `None`. A channel that ends without it was cut off.
type Chunks = mpsc::Receiver<Option<Bytes>>;

/// The progress of receiving the body from the client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Receiving {
    InProgress,
    /// Receiving has ended. `is_replayable` is set if the whole body is spooled and can be sent again.
    Whole {
        is_replayable: bool,
        at: Moment,
    },
    /// The client is gone.
    Broken,
    /// The checksum is wrong, and no gateway has the whole body.
    Corrupt,
}

/// Why a small body is not forwarded.
#[derive(Debug, Clone, Copy)]
pub(super) enum BadBody {
    Truncated,
    Corrupt,
}

/// A request body.
#[derive(Debug)]
pub(super) enum Upload {
    /// All in memory.
    Small(Bytes),
    /// Streamed, and spooled if there is space.
    Large(Large),
}

#[derive(Debug)]
pub(super) struct Large {
    /// The live stream, which the first attempt takes.
    live: Mutex<Option<Chunks>>,
    /// The gateway of that attempt.
    destination: Arc<OnceLock<Arc<Connections>>>,
    receiving: watch::Receiver<Receiving>,
    file: Option<Arc<Spooled>>,
    tasks: TaskTracker,
    _cancel_on_drop: DropGuard,
}

/// An unnamed spool file, counted against the spool's limits until it is dropped.
#[derive(Debug)]
struct Spooled {
    file: Arc<File>,
    length: AtomicU64,
    spool: Arc<Spool>,
}

impl Upload {
    /// Starts receiving. A small body is complete when this returns.
    ///
    /// # Errors
    /// The client is gone, or a small body does not match its checksum.
    pub(super) async fn receive(
        body: Peeked,
        length: Option<u64>,
        checksum: Option<Checksum>,
        spool: &Arc<Spool>,
    ) -> Result<Self, BadBody> {
        if length.is_some_and(|length| length <= SMALL_MAX) {
            let bytes = body.collect().await.map_err(|_| BadBody::Truncated)?.to_bytes();
            let is_intact = checksum.is_none_or(|mut checksum| {
                checksum.update(&bytes);
                checksum.matches()
            });
            return if is_intact {
                Ok(Self::Small(bytes))
            } else {
                Err(BadBody::Corrupt)
            };
        }
        let file = match length {
            Some(length) if length > spool.max => None,
            _ => Spooled::new(spool),
        };
        let (to_gateway, live) = mpsc::channel(CHUNKS_MAX);
        let (progress, receiving) = watch::channel(Receiving::InProgress);
        let cancel = CancellationToken::new();
        let destination = Arc::<OnceLock<_>>::default();
        let pump = Pump {
            destination: destination.clone(),
            body,
            checksum,
            live: Some(to_gateway),
            file: file.clone(),
            progress,
            spool: spool.clone(),
        };
        spool
            .tasks
            .spawn(cancel.clone().run_until_cancelled_owned(pump.run(spool.tasks.clone())));
        Ok(Self::Large(Large {
            live: Mutex::new(Some(live)),
            destination,
            receiving,
            file,
            tasks: spool.tasks.clone(),
            _cancel_on_drop: cancel.drop_guard(),
        }))
    }

    /// Whether a large body has turned out not to match its checksum.
    pub(super) fn is_corrupt(&self) -> bool {
        matches!(self, Self::Large(large) if *large.receiving.borrow() == Receiving::Corrupt)
    }

    /// Whether the client has left before the end of a large body.
    pub(super) fn is_broken(&self) -> bool {
        matches!(self, Self::Large(large) if *large.receiving.borrow() == Receiving::Broken)
    }

    /// The later of `begun` and the end of the client's body; `None` while that is incomplete.
    pub(super) fn complete_since(&self, begun: Moment) -> Option<Moment> {
        let Self::Large(large) = self else { return Some(begun) };
        match *large.receiving.borrow() {
            Receiving::Whole { at, .. } => Some(at.max(begun)),
            Receiving::InProgress | Receiving::Broken | Receiving::Corrupt => None,
        }
    }

    /// The whole body, if it is small.
    pub(super) const fn in_memory(&self) -> Option<&Bytes> {
        match self {
            Self::Small(bytes) => Some(bytes),
            Self::Large(_) => None,
        }
    }

    /// The body from its beginning. The first call may stream it from the client; later calls require that
    /// [`Upload::is_replayable`] returned true.
    pub(super) fn body(&self, destination: &Arc<Connections>) -> Payload {
        match self {
            Self::Small(bytes) if bytes.is_empty() => empty(),
            Self::Small(bytes) => full(bytes.clone()),
            Self::Large(large) => {
                large.destination.get_or_init(|| destination.clone());
                let live = large.live.lock().unwrap_or_else(PoisonError::into_inner).take();
                match (live, &large.file) {
                    (None, Some(spooled)) => of_file(
                        spooled.file.clone(),
                        0,
                        spooled.length.load(Ordering::Relaxed),
                        &large.tasks,
                    ),
                    (live, _) => streamed(live),
                }
            }
        }
    }

    /// Waits until receiving has ended, and returns whether the body can be sent again.
    pub(super) async fn is_replayable(&self) -> bool {
        let Self::Large(large) = self else { return true };
        let mut receiving = large.receiving.clone();
        let end = receiving.wait_for(|state| *state != Receiving::InProgress).await;
        end.is_ok_and(|state| {
            matches!(
                *state,
                Receiving::Whole {
                    is_replayable: true,
                    ..
                }
            )
        })
    }
}

/// A body that streams these chunks. It fails if the channel closes early.
fn streamed(chunks: Option<Chunks>) -> Payload {
    let chunks = stream::unfold(chunks, async |chunks| {
        let mut chunks = chunks?;
        match chunks.recv().await {
            Some(Some(chunk)) => Some((Ok(Frame::data(chunk)), Some(chunks))),
            Some(None) => None,
            None => Some((Err(io::ErrorKind::UnexpectedEof.into()), None)),
        }
    });
    StreamBody::new(chunks).boxed_unsync()
}

impl Spooled {
    fn new(spool: &Arc<Spool>) -> Option<Arc<Self>> {
        let more = |files: u64| (files < FILES_MAX).then(|| files + 1);
        spool
            .files
            .try_update(Ordering::Relaxed, Ordering::Relaxed, more)
            .ok()?;
        match tempfile::tempfile_in(&spool.dir) {
            Ok(file) => Some(Arc::new(Self {
                file: Arc::new(file),
                length: AtomicU64::new(0),
                spool: spool.clone(),
            })),
            Err(error) => {
                spool.files.fetch_sub(1, Ordering::Relaxed);
                tracing::warn!(dir = %spool.dir.display(), %error, "cannot create a spool file: the upload cannot be retried");
                None
            }
        }
    }

    /// Writes the chunks to the file. Returns whether all of them were stored.
    fn write(&self, mut chunks: mpsc::Receiver<Bytes>) -> bool {
        while let Some(chunk) = chunks.blocking_recv() {
            let length = chunk.len() as u64;
            let more = |used: u64| Some(used + length).filter(|used| *used <= self.spool.max);
            let room = self.spool.used.try_update(Ordering::Relaxed, Ordering::Relaxed, more);
            if room.is_err() {
                return false;
            }
            self.length.fetch_add(length, Ordering::Relaxed);
            if let Err(error) = self.file.as_ref().write_all(&chunk) {
                tracing::warn!(dir = %self.spool.dir.display(), %error, "cannot spool an upload: it cannot be retried");
                return false;
            }
        }
        true
    }
}

impl Drop for Spooled {
    fn drop(&mut self) {
        self.spool.files.fetch_sub(1, Ordering::Relaxed);
        self.spool.used.fetch_sub(*self.length.get_mut(), Ordering::Relaxed);
    }
}

/// Reads a body from the client and passes each chunk to the gateway and to the spool file.
struct Pump {
    checksum: Option<Checksum>,
    body: Peeked,
    live: Option<mpsc::Sender<Option<Bytes>>>,
    destination: Arc<OnceLock<Arc<Connections>>>,
    file: Option<Arc<Spooled>>,
    progress: watch::Sender<Receiving>,
    spool: Arc<Spool>,
}

impl Pump {
    async fn run(mut self, tasks: TaskTracker) {
        let (mut to_file, written) = match self.file.take() {
            Some(file) => {
                let (send, chunks) = mpsc::channel(CHUNKS_MAX);
                (Some(send), Some(tasks.spawn_blocking(move || file.write(chunks))))
            }
            None => (None, None),
        };
        // A gateway stores the object once it has the last byte, so the last chunk waits for the checksum.
        let mut withheld = None;
        while let Some(frame) = self.body.frame().await {
            let Ok(frame) = frame else {
                self.progress.send_replace(Receiving::Broken);
                return;
            };
            let Ok(chunk) = frame.into_data() else { continue };
            if let Some(file) = &to_file
                && file.send(chunk.clone()).await.is_err()
            {
                to_file = None;
            }
            let due = match &mut self.checksum {
                Some(checksum) => {
                    checksum.update(&chunk);
                    withheld.replace(chunk)
                }
                None => Some(chunk),
            };
            if due.is_some() {
                self.send_to_gateway(due, to_file.is_some()).await;
            }
            if self.live.is_none() && to_file.is_none() {
                self.checksum = None;
                break;
            }
        }
        if self.checksum.take().is_some_and(|checksum| !checksum.matches()) {
            self.progress.send_replace(Receiving::Corrupt);
            return;
        }
        if withheld.is_some() {
            self.send_to_gateway(withheld, to_file.is_some()).await;
        }
        self.send_to_gateway(None, to_file.is_some()).await;
        let spooled = to_file.take().is_some();
        let written = match written {
            Some(written) => written.await.unwrap_or(false),
            None => false,
        };
        let is_replayable = spooled && written;
        self.spool.unspooled.increment(u64::from(!is_replayable));
        let at = Clock.now();
        self.progress.send_replace(Receiving::Whole { is_replayable, at });
    }

    /// Passes a chunk to the gateway. A stalled gateway is abandoned, and sooner if the body can be sent to another.
    async fn send_to_gateway(&mut self, chunk: Option<Bytes>, is_replayable: bool) {
        let Some(live) = &self.live else { return };
        let stall_timeout = if is_replayable { STALL_MAX } else { self.spool.wait };
        let destination = &self.destination;
        let lost = async {
            sleep(LOST_STALL_MAX).await;
            match destination.get() {
                Some(gateway) => gateway.until_lost().await,
                None => pending().await,
            }
        };
        let is_sent = tokio::select! {
            biased;
            sent = timeout(stall_timeout, live.send(chunk)) => matches!(sent, Ok(Ok(()))),
            () = lost, if is_replayable => false,
        };
        if !is_sent {
            self.live = None;
        }
    }
}
