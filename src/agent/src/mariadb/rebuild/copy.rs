//! Receives a copy of the donor's data.

use std::fs;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use quorate_api::link::Purpose;
use quorate_mariadb::Layout;
use quorate_mariadb::backup::{BackupError, Tools, Unpack};
use quorate_model::mariadb::{GtidSet, space_for_copy};
use quorate_model::{Epoch, NodeId};
use tokio::io::{AsyncRead, AsyncWriteExt as _};
use tokio::sync::mpsc;
use tokio::time::timeout;

use super::error::RebuildError;
use super::pack::{Chunk, unpack};
use super::place::work_dir;
use super::quarantine::free_up_space;
use super::wire::{Control, Message, receive};
use crate::mariadb::feed::{DialContext, dial};
use crate::mariadb::machine::{RebuildJob, SourceEndpoint};

/// Timeout between messages. The donor sends a keep-alive every 5 s.
const RECEIVE_TIMEOUT: Duration = Duration::from_secs(30);
/// The number of chunks buffered between the network and the disk.
const BUFFERED_CHUNKS: usize = 8;
const MIB: u64 = 1024 * 1024;

/// The received and expected bytes, for progress reports.
#[derive(Debug, Default)]
pub(super) struct Counts {
    pub(super) copied: AtomicU64,
    pub(super) total: AtomicU64,
}

/// Copies the source's data into an empty work directory. Returns the copy's binlog state.
pub(super) async fn copy(
    dial_context: &DialContext,
    job: &RebuildJob,
    home: &Path,
    counts: &Arc<Counts>,
) -> Result<GtidSet, RebuildError> {
    let source_node = || job.source.clone();
    let connection_lost = |source| RebuildError::ConnectionLost {
        source_node: source_node(),
        source,
    };
    let tools = Tools::discover().map_err(BackupError::from)?;
    let target = SourceEndpoint {
        epoch: Epoch::ZERO,
        node: job.source.clone(),
        address: job.source_address.clone(),
    };
    // `Backup` requests a copy of the donor's data, whatever its role and epoch.
    let purpose = Purpose::Backup {
        node: dial_context.node.clone(),
    };
    let mut donor = dial(dial_context, &target, purpose)
        .await
        .map_err(|source| RebuildError::Dial {
            source_node: source_node(),
            source,
        })?;
    let total = match next(&mut donor, &job.source).await? {
        Message::Control(Control::Size { bytes }) => bytes,
        other => return Err(unexpected(&job.source, other)),
    };
    counts.total.store(total, Ordering::Relaxed);
    let copy = blocking({
        let home = home.to_owned();
        move || prepare_copy_dir(&home, total)
    })
    .await?;
    let (unpacking, stream) = Unpack::start(&tools, &copy)?;
    donor.write_u8(1).await.map_err(connection_lost)?;
    donor.flush().await.map_err(connection_lost)?;

    let (chunks, received) = mpsc::channel(BUFFERED_CHUNKS);
    let writing = tokio::task::spawn_blocking(move || unpack(received, stream));
    let state = receive_all(&mut donor, &job.source, chunks, counts).await?;
    let written = writing.await.map_err(io::Error::other).and_then(|written| written);
    // Check the unpacker first: if it stopped reading, its error is the real cause.
    unpacking.finish().await?;
    written.map_err(RebuildError::files(&copy))?;
    state.ok_or_else(|| connection_lost(io::ErrorKind::WriteZero.into()))
}

/// Receives all chunks and returns the binlog state, or `None` if the writer stopped accepting chunks.
async fn receive_all(
    donor: &mut (impl AsyncRead + Unpin),
    source: &NodeId,
    chunks: mpsc::Sender<Chunk>,
    counts: &Counts,
) -> Result<Option<GtidSet>, RebuildError> {
    loop {
        match next(donor, source).await? {
            Message::Data(chunk) => {
                counts.copied.fetch_add(u64::from(chunk.len), Ordering::Relaxed);
                if chunks.send(chunk).await.is_err() {
                    return Ok(None);
                }
            }
            Message::Control(Control::KeepAlive) => {}
            Message::Control(Control::End { state }) => return Ok(Some(state)),
            other @ Message::Control(_) => return Err(unexpected(source, other)),
        }
    }
}

async fn next(donor: &mut (impl AsyncRead + Unpin), source: &NodeId) -> Result<Message, RebuildError> {
    match timeout(RECEIVE_TIMEOUT, receive(donor)).await {
        Ok(Ok(message)) => Ok(message),
        Ok(Err(error)) => Err(RebuildError::ConnectionLost {
            source_node: source.clone(),
            source: error,
        }),
        Err(_) => Err(RebuildError::Timeout {
            source_node: source.clone(),
            after: RECEIVE_TIMEOUT,
        }),
    }
}

fn unexpected(source: &NodeId, message: Message) -> RebuildError {
    let why = match message {
        Message::Control(Control::Failed { why }) => why,
        Message::Control(_) | Message::Data(_) => {
            "it answers in the wrong order; are the agents of one version?".to_owned()
        }
    };
    RebuildError::Donor {
        source_node: source.clone(),
        why,
    }
}

/// Creates an empty directory for the copy, if it fits beside the current data directory.
fn prepare_copy_dir(home: &Path, total: u64) -> Result<std::path::PathBuf, RebuildError> {
    let work = work_dir(home);
    clear(&work).map_err(RebuildError::files(&work))?;
    let needed = space_for_copy(total);
    let free = free_up_space(home, needed).map_err(RebuildError::files(home))?;
    if free < needed {
        return Err(RebuildError::NoSpace {
            home: home.to_owned(),
            needed_mib: needed.div_ceil(MIB),
            free_mib: free / MIB,
        });
    }
    let copy = Layout::below(&work).datadir();
    fs::create_dir_all(&copy).map_err(RebuildError::files(&copy))?;
    Ok(copy)
}

/// Removes an unfinished copy.
pub(super) fn clear(work: &Path) -> io::Result<()> {
    match fs::remove_dir_all(work) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        Ok(()) | Err(_) => Ok(()),
    }
}

/// Runs file I/O on the blocking thread pool.
pub(super) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, RebuildError> + Send + 'static,
) -> Result<T, RebuildError> {
    match tokio::task::spawn_blocking(work).await {
        Ok(done) => done,
        Err(error) => Err(RebuildError::Files {
            path: work_dir(Path::new("")),
            source: io::Error::other(error),
        }),
    }
}
