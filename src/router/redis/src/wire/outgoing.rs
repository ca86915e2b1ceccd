//! An output buffer that coalesces small writes and queues large ones without copying.

use std::collections::VecDeque;
use std::io::{self, IoSlice};

use bytes::{Buf as _, Bytes, BytesMut};
use tokio::net::TcpStream;

/// From this size on, copying costs more than a piece of its own.
pub(crate) const ZERO_COPY_MIN: usize = 16 * 1024;
/// Pieces in one system call.
const PIECES_PER_WRITE: usize = 32;
/// Capacity that an idle client's buffer may keep.
const IDLE_CAPACITY: usize = 12 * 1024;
/// The same for a shared connection. There are few of them, and they would otherwise reallocate for each write.
const IDLE_CAPACITY_SHARED: usize = 256 * 1024;
/// Copied bytes are split into pieces of about this size, so that a long queue is freed as it is sent.
const PIECE: usize = 256 * 1024;

/// A queue of bytes.
#[derive(Debug)]
pub(crate) struct OutputBuffer {
    pieces: VecDeque<Bytes>,
    tail: BytesMut,
    length: usize,
    idle_capacity: usize,
}

impl Default for OutputBuffer {
    fn default() -> Self {
        Self {
            pieces: VecDeque::new(),
            tail: BytesMut::new(),
            length: 0,
            idle_capacity: IDLE_CAPACITY,
        }
    }
}

impl OutputBuffer {
    /// For a connection that clients share.
    pub(crate) fn shared() -> Self {
        Self {
            idle_capacity: IDLE_CAPACITY_SHARED,
            ..Self::default()
        }
    }

    /// The number of queued bytes.
    pub(crate) const fn len(&self) -> usize {
        self.length
    }

    /// Whether the queue is empty.
    pub(crate) const fn is_empty(&self) -> bool {
        self.length == 0
    }

    /// Adds a copy.
    pub(crate) fn copy(&mut self, bytes: &[u8]) {
        self.length += bytes.len();
        self.extend_tail(bytes);
    }

    fn extend_tail(&mut self, bytes: &[u8]) {
        if self.tail.len() + bytes.len() > PIECE && !self.tail.is_empty() {
            self.pieces.push_back(std::mem::take(&mut self.tail).freeze());
        }
        self.tail.extend_from_slice(bytes);
    }

    /// Removes and returns all pieces but the first, which may be partly sent. Bytes that were added together are in one piece.
    pub(crate) fn split_off_unsent(&mut self) -> VecDeque<Bytes> {
        if self.pieces.is_empty() {
            return VecDeque::new();
        }
        let mut unsent = self.pieces.split_off(1);
        unsent.push_back(std::mem::take(&mut self.tail).freeze());
        self.length = self.first().len();
        unsent
    }

    /// Adds bytes; copies them if they are few.
    pub(crate) fn push(&mut self, bytes: Bytes) {
        if bytes.len() < ZERO_COPY_MIN {
            return self.copy(&bytes);
        }
        self.length += bytes.len();
        if !self.tail.is_empty() {
            self.pieces.push_back(self.tail.split().freeze());
        }
        self.pieces.push_back(bytes);
    }

    /// Moves all bytes of `other` to the end of this queue.
    pub(crate) fn take(&mut self, other: &mut Self) {
        if self.is_empty() {
            std::mem::swap(self, other);
            return;
        }
        for piece in other.pieces.drain(..) {
            if !self.tail.is_empty() {
                self.pieces.push_back(self.tail.split().freeze());
            }
            self.pieces.push_back(piece);
        }
        self.extend_tail(&other.tail);
        other.tail.clear();
        self.length += std::mem::take(&mut other.length);
    }

    /// Writes as much as the socket accepts without blocking, and returns the number of bytes.
    pub(crate) fn write(&mut self, socket: &TcpStream) -> io::Result<usize> {
        let written = if self.pieces.is_empty() {
            socket.try_write(&self.tail)?
        } else {
            let mut slices = [IoSlice::new(&[]); PIECES_PER_WRITE];
            let all = self.pieces.iter().map(AsRef::as_ref).chain([&self.tail[..]]);
            slices
                .iter_mut()
                .zip(all)
                .for_each(|(slice, piece)| *slice = IoSlice::new(piece));
            socket.try_write_vectored(&slices)?
        };
        if written == 0 {
            return Err(io::ErrorKind::WriteZero.into());
        }
        self.advance(written);
        Ok(written)
    }

    /// The next contiguous bytes to send.
    pub(super) fn first(&self) -> &[u8] {
        self.pieces.front().map_or(&self.tail[..], AsRef::as_ref)
    }

    pub(super) fn advance(&mut self, written: usize) {
        self.length = self.length.saturating_sub(written);
        let mut left = written;
        while let Some(first) = self.pieces.front_mut() {
            if left < first.len() {
                first.advance(left);
                return;
            }
            left -= first.len();
            self.pieces.pop_front();
        }
        self.tail.advance(left.min(self.tail.len()));
        if self.tail.is_empty() && self.tail.try_reclaim(self.idle_capacity + 1) {
            self.tail = BytesMut::new();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A buffer that was filled to its end reports no spare capacity, and must be freed all the same.
    #[test]
    fn a_large_buffer_is_freed_once_it_is_sent() {
        let mut out = OutputBuffer::default();
        out.copy(&vec![0; 10 * IDLE_CAPACITY]);
        out.advance(out.len());
        assert!(!out.tail.try_reclaim(IDLE_CAPACITY));
    }

    #[test]
    fn order_is_kept_whatever_the_sizes() {
        let large = Bytes::from(vec![b'x'; ZERO_COPY_MIN]);
        let mut out = OutputBuffer::default();
        out.copy(b"a");
        out.push(large.clone());
        out.push(Bytes::from_static(b"b"));
        let mut more = OutputBuffer::default();
        more.push(large.clone());
        more.copy(b"c");
        out.take(&mut more);
        let expected = [b"a".as_slice(), &large, b"b", &large, b"c"].concat();
        assert_eq!((out.len(), more.len()), (expected.len(), 0));
        let mut seen = Vec::new();
        while !out.is_empty() {
            let next = out.first();
            let part = next.len().min(1000);
            seen.extend_from_slice(&next[..part]);
            out.advance(part);
        }
        assert_eq!(seen, expected);
    }
}
