//! Copies bytes between streams. Buffers start small and grow with the traffic, so idle connections use little memory.

use std::io;

use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};

/// First size of a buffer.
const SMALL: usize = 2 * 1024;
/// Largest size of a buffer.
const LARGE: usize = 64 * 1024;

/// A buffer that grows when it is filled.
#[derive(Debug)]
pub(crate) struct Buffer {
    bytes: Vec<u8>,
    /// The length that [`Buffer::read_append`] last returned. `kept` is how much of it the next call returns again.
    filled: usize,
    kept: usize,
}

impl Buffer {
    pub(crate) fn new() -> Self {
        Self {
            bytes: vec![0; SMALL],
            filled: 0,
            kept: 0,
        }
    }

    /// Reads the available bytes. Returns an empty slice at EOF.
    pub(crate) async fn read(&mut self, from: &mut (impl AsyncRead + Unpin)) -> io::Result<&[u8]> {
        self.kept = 0;
        self.read_append(from).await.map(|bytes| &*bytes)
    }

    /// Appends the available bytes to the retained ones and returns both. Returns an empty slice at EOF.
    pub(super) async fn read_append(&mut self, from: &mut (impl AsyncRead + Unpin)) -> io::Result<&mut [u8]> {
        let len = from.read(&mut self.bytes[self.kept..]).await?;
        self.filled = if len == 0 { 0 } else { self.kept + len };
        self.kept = 0;
        if self.filled == self.bytes.len() && self.filled < LARGE {
            self.bytes.resize(self.filled.saturating_mul(4).min(LARGE), 0);
        }
        Ok(&mut self.bytes[..self.filled])
    }

    /// Retains the bytes from `at` on for the next [`Buffer::read_append`]. They must not fill a buffer of the maximum
    /// size.
    pub(super) fn keep_from(&mut self, at: usize) {
        self.bytes.copy_within(at..self.filled, 0);
        self.kept = self.filled - at;
    }
}

/// Copies until EOF, an error, or `may_forward` returns false.
pub(crate) async fn pump(
    from: &mut (impl AsyncRead + Unpin),
    to: &mut (impl AsyncWrite + Unpin),
    mut may_forward: impl FnMut() -> bool,
) -> io::Result<()> {
    let mut buffer = Buffer::new();
    loop {
        let chunk = buffer.read(from).await?;
        if chunk.is_empty() || !may_forward() {
            return Ok(());
        }
        to.write_all(chunk).await?;
        to.flush().await?;
    }
}
