//! Bodies of requests and responses.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use futures_util::{StreamExt as _, stream};
use http_body_util::combinators::UnsyncBoxBody;
use http_body_util::{BodyExt as _, Empty, Full, StreamBody};
use hyper::body::Frame;
use tokio_util::task::TaskTracker;

/// The number of concurrent reads from a file, and the size of each in bytes.
const CHUNKS_MAX: usize = 2;
const CHUNK_BYTES: usize = 256 * 1024;

/// A request or response body.
pub(super) type Payload = UnsyncBoxBody<Bytes, io::Error>;

/// An empty body.
pub(super) fn empty() -> Payload {
    Empty::new().map_err(|never| never).boxed_unsync()
}

/// A body from memory.
pub(super) fn full(bytes: Bytes) -> Payload {
    Full::new(bytes).map_err(|never| never).boxed_unsync()
}

/// A part of a file, read one chunk ahead in the blocking pool. A slow reader holds no thread. A file that is too short
/// is an error.
pub(super) fn of_file(file: Arc<File>, first: u64, length: u64, tasks: &TaskTracker) -> Payload {
    let (tasks, end) = (tasks.clone(), first + length);
    let reads = stream::iter((first..end).step_by(CHUNK_BYTES)).map(move |at| {
        let file = file.clone();
        let mut chunk = BytesMut::zeroed(usize::try_from(end - at).unwrap_or(CHUNK_BYTES).min(CHUNK_BYTES));
        tasks.spawn_blocking(move || file.read_exact_at(&mut chunk, at).map(|()| Frame::data(chunk.freeze())))
    });
    StreamBody::new(reads.buffered(CHUNKS_MAX).map(|read| read?)).boxed_unsync()
}
