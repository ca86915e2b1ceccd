//! Compression and encryption. Each stream runs on a blocking thread, which ends when its channels close.

use std::io::{self, BufRead, BufReader, BufWriter, Read, Write};

use aws_lc_rs::digest::{Context, SHA256, digest};
use bytes::{Buf as _, Bytes};
use tokio::sync::mpsc::{Receiver, Sender, channel};
use tokio::task::JoinHandle;
use zstd::stream::raw::CParameter;

use super::key::Key;

/// Large enough that passing a chunk between threads costs little.
pub(super) const CHUNK_BYTES: usize = 512 << 10;
const QUEUE_CHUNKS: usize = 4;
/// The default of the zstd program.
const LEVEL: i32 = 3;
/// The input of one compression thread. With the default of 8 MiB, the buffers would take about 60 MiB.
const JOB_BYTES: u32 = 1 << 20;
/// Starts a skippable zstd frame (RFC 8878, section 3.1.2).
const INDEX_MAGIC: [u8; 4] = 0x184D_2A50_u32.to_le_bytes();
pub(super) const INDEX_BYTES_MAX: usize = 4 << 20;

/// A running transformation. Its output is complete only if `result` succeeds.
pub(super) struct Codec {
    pub(super) input: Sender<Bytes>,
    pub(super) output: Receiver<Bytes>,
    pub(super) result: JoinHandle<io::Result<()>>,
}

/// What to decode from a file.
#[derive(Debug, Clone, Copy)]
pub(super) enum Section {
    Index,
    Content,
}

impl Codec {
    /// Compresses and encrypts. A non-empty `index` precedes the content in a frame that zstd skips.
    ///
    /// With 0 `threads`, the stream's own thread compresses.
    pub(super) fn encoder(key: Option<Key>, index: Vec<u8>, threads: u32) -> Self {
        Self::start(move |input, output| {
            let mut output = BufWriter::with_capacity(CHUNK_BYTES, output);
            match key {
                Some(key) => {
                    let mut encrypted = key.encrypt(&mut output)?;
                    compress(&index, threads, input, &mut encrypted)?;
                    encrypted.finish()?;
                }
                None => compress(&index, threads, input, &mut output)?,
            }
            output.flush()
        })
    }

    pub(super) fn decoder(key: Option<Key>, section: Section) -> Self {
        Self::start(move |input, output| {
            let mut input: Box<dyn BufRead> = match key {
                Some(key) => Box::new(BufReader::with_capacity(
                    zstd::zstd_safe::DCtx::in_size(),
                    key.decrypt(input)?,
                )),
                None => Box::new(input),
            };
            match section {
                Section::Content => output.send_all(zstd::Decoder::with_buffer(input)?),
                Section::Index => {
                    let (mut magic, mut length) = ([0; 4], [0; 4]);
                    input.read_exact(&mut magic)?;
                    input.read_exact(&mut length)?;
                    let length = if magic == INDEX_MAGIC {
                        u32::from_le_bytes(length)
                    } else {
                        0
                    };
                    output.send_all(input.take(u64::from(length).min(INDEX_BYTES_MAX as u64)))
                }
            }
        })
    }

    fn start(work: impl FnOnce(Input, Output) -> io::Result<()> + Send + 'static) -> Self {
        let (input, chunks) = channel(QUEUE_CHUNKS);
        let (sender, output) = channel(QUEUE_CHUNKS);
        let result = tokio::task::spawn_blocking(move || {
            work(
                Input {
                    chunks,
                    rest: Bytes::new(),
                },
                Output(sender),
            )
        });
        Self { input, output, result }
    }
}

fn compress(index: &[u8], threads: u32, mut input: Input, output: &mut dyn Write) -> io::Result<()> {
    if !index.is_empty() {
        output.write_all(&INDEX_MAGIC)?;
        output.write_all(&u32::try_from(index.len()).map_err(io::Error::other)?.to_le_bytes())?;
        output.write_all(index)?;
    }
    let mut encoder = zstd::Encoder::new(output, LEVEL)?;
    encoder.include_checksum(true)?;
    encoder.multithread(threads)?;
    encoder.set_parameter(CParameter::JobSize(JOB_BYTES))?;
    while let Some(chunk) = input.chunks.blocking_recv() {
        encoder.write_all(&chunk)?;
    }
    encoder.do_finish()
}

struct Input {
    chunks: Receiver<Bytes>,
    rest: Bytes,
}

impl BufRead for Input {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        while self.rest.is_empty() {
            let Some(chunk) = self.chunks.blocking_recv() else {
                break;
            };
            self.rest = chunk;
        }
        Ok(&self.rest[..])
    }

    fn consume(&mut self, count: usize) {
        self.rest.advance(count);
    }
}

impl Read for Input {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = buffer.len().min(self.fill_buf()?.len());
        self.rest.copy_to_slice(&mut buffer[..count]);
        Ok(count)
    }
}

struct Output(Sender<Bytes>);

impl Output {
    fn send(&self, chunk: Bytes) -> io::Result<()> {
        self.0
            .blocking_send(chunk)
            .map_err(|_| io::ErrorKind::BrokenPipe.into())
    }

    fn send_all(&self, mut reader: impl Read) -> io::Result<()> {
        while let Some(chunk) = read_chunk(&mut reader)? {
            self.send(chunk)?;
        }
        Ok(())
    }
}

impl Write for Output {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.send(Bytes::copy_from_slice(bytes)).map(|()| bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// The next chunk of a blocking reader, or none at its end.
pub(super) fn read_chunk(reader: impl Read) -> io::Result<Option<Bytes>> {
    let mut chunk = Vec::with_capacity(CHUNK_BYTES);
    reader.take(CHUNK_BYTES as u64).read_to_end(&mut chunk)?;
    Ok((!chunk.is_empty()).then(|| chunk.into()))
}

/// The SHA-256 and length of a stream.
pub(super) struct Checksum {
    context: Context,
    bytes: u64,
}

impl Checksum {
    pub(super) fn new() -> Self {
        Self {
            context: Context::new(&SHA256),
            bytes: 0,
        }
    }

    pub(super) fn update(&mut self, chunk: &[u8]) {
        self.context.update(chunk);
        self.bytes += chunk.len() as u64;
    }

    pub(super) fn finish(self) -> (String, u64) {
        (hex::encode(self.context.finish().as_ref()), self.bytes)
    }
}

/// The SHA-256 of `bytes` in hexadecimal.
pub(crate) fn sha256(bytes: &[u8]) -> String {
    hex::encode(digest(&SHA256, bytes).as_ref())
}
