//! Compresses a stream in chunks, and decompresses them. Both are CPU-bound and run on blocking threads.

use std::fs::File;
use std::io::{self, Read, Write};
use std::os::fd::OwnedFd;
use std::sync::Arc;

use lz4_flex::block::{compress_into, decompress_into, get_maximum_output_size};
use tokio::runtime::Handle;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};

/// The uncompressed size of a chunk.
const CHUNK_BYTES: usize = 1024 * 1024;
/// The maximum compressed size of a chunk. Incompressible data grows slightly.
pub(super) const COMPRESSED_CHUNK_MAX: usize = CHUNK_BYTES + CHUNK_BYTES / 64;

/// A chunk of the stream, usually compressed.
#[derive(Debug)]
pub(super) struct Chunk {
    /// The uncompressed length.
    pub(super) len: u32,
    pub(super) bytes: Vec<u8>,
}

/// An outgoing chunk, and the buffer permit that it holds until it is sent.
pub(super) type OutgoingChunk = (Chunk, OwnedSemaphorePermit);

/// Reads the stream to its end and sends it in chunks, taking a buffer permit for each.
pub(super) fn pack(
    from: OwnedFd,
    compress: bool,
    buffer: &Arc<Semaphore>,
    to: &mpsc::Sender<OutgoingChunk>,
) -> io::Result<()> {
    let mut from = File::from(from);
    let mut chunk = vec![0; CHUNK_BYTES];
    loop {
        let Ok(permit) = Handle::current().block_on(buffer.clone().acquire_owned()) else {
            return Ok(());
        };
        let filled = fill(&mut from, &mut chunk)?;
        let Some(filled) = chunk.get(..filled).filter(|filled| !filled.is_empty()) else {
            return Ok(());
        };
        let bytes = if compress {
            let mut bytes = vec![0; get_maximum_output_size(filled.len())];
            let len = compress_into(filled, &mut bytes).map_err(io::Error::other)?;
            bytes.truncate(len);
            bytes
        } else {
            filled.to_vec()
        };
        let len = u32::try_from(filled.len()).map_err(io::Error::other)?;
        if to.blocking_send((Chunk { len, bytes }, permit)).is_err() {
            return Ok(());
        }
    }
}

fn fill(from: &mut impl Read, chunk: &mut [u8]) -> io::Result<usize> {
    let mut filled = 0;
    while let Some(rest) = chunk.get_mut(filled..).filter(|rest| !rest.is_empty()) {
        match from.read(rest) {
            Ok(0) => break,
            Ok(more) => filled = filled.saturating_add(more),
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(filled)
}

/// Decompresses the chunks into `to`, and closes it at the end.
pub(super) fn unpack(mut chunks: mpsc::Receiver<Chunk>, to: OwnedFd) -> io::Result<()> {
    let mut to = File::from(to);
    let mut plain = vec![0; CHUNK_BYTES];
    while let Some(Chunk { len, bytes }) = chunks.blocking_recv() {
        let wrong = || io::Error::other("a piece of the copy is damaged");
        let len = usize::try_from(len).map_err(|_| wrong())?;
        let chunk = plain.get_mut(..len).ok_or_else(wrong)?;
        if decompress_into(&bytes, chunk).map_err(io::Error::other)? != len {
            return Err(wrong());
        }
        to.write_all(chunk)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_stream_round_trips() {
        let data: Vec<u8> = (0..3 * CHUNK_BYTES as u32 + 77)
            .map(|at| (at.wrapping_mul(at) >> 9) as u8)
            .collect();
        let (reader, mut writer) = io::pipe().unwrap();
        let (out, into) = io::pipe().unwrap();
        let sent = data.clone();
        let feeding = std::thread::spawn(move || writer.write_all(&sent).unwrap());
        let (leaving, mut left) = mpsc::channel::<OutgoingChunk>(4);
        let (chunks, received) = mpsc::channel(4);
        let packing =
            tokio::task::spawn_blocking(move || pack(reader.into(), true, &Arc::new(Semaphore::new(2)), &leaving));
        let unpacking = tokio::task::spawn_blocking(move || unpack(received, into.into()));
        let reading = std::thread::spawn(move || {
            let mut all = Vec::new();
            let mut out = out;
            out.read_to_end(&mut all).unwrap();
            all
        });
        while let Some((chunk, _permit)) = left.recv().await {
            assert!(chunk.bytes.len() <= COMPRESSED_CHUNK_MAX);
            chunks.send(chunk).await.unwrap();
        }
        drop(chunks);
        packing.await.unwrap().unwrap();
        unpacking.await.unwrap().unwrap();
        feeding.join().unwrap();
        assert!(reading.join().unwrap() == data);
    }

    #[test]
    fn a_damaged_piece_is_refused() {
        let (_out, into) = io::pipe().unwrap();
        let (chunks, received) = mpsc::channel(1);
        let bytes = vec![255; 40];
        chunks.try_send(Chunk { len: 1000, bytes }).unwrap();
        drop(chunks);
        assert!(unpack(received, into.into()).is_err());
    }
}
