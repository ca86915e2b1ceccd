//! Streams data files into and out of a lineage in constant memory.

use std::path::Path;

use bytes::Bytes;
use futures_util::future::try_join;
use serde::{Deserialize, Serialize};
use tempfile::SpooledTempFile;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::sync::mpsc::Sender;

use super::Lineage;
use super::codec::{CHUNK_BYTES, Checksum, Codec, Section};
use super::store::{MEMORY_BYTES_MAX, Writer};
use crate::{Context as _, Error, Progress, Result};

/// A compressed and possibly encrypted file.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredFile {
    /// Relative to the lineage's directory.
    pub path: String,
    /// Of the file as stored, so that checking it needs no key.
    pub sha256: String,
    /// The size as stored.
    pub stored_bytes: u64,
    /// The size of the original content.
    pub bytes: u64,
}

/// Where encoded bytes go.
pub(super) enum Destination<'a> {
    /// With the number of compression threads.
    Store(&'a mut Writer, u32),
    /// For a file whose name depends on its checksum.
    Spool(&'a mut SpooledTempFile),
}

impl Lineage {
    /// Writes the content of `file` and flushes. Damage may be reported only after everything was written.
    pub async fn read(
        &self,
        file: &StoredFile,
        mut writer: impl AsyncWrite + Unpin + Send,
        progress: &Progress,
    ) -> Result<()> {
        progress
            .run(self.decode(file, Section::Content, &mut writer, progress))
            .await
    }

    /// The content of a file of at most 64 MiB.
    pub async fn read_bytes(&self, file: &StoredFile) -> Result<Vec<u8>> {
        if file.bytes > MEMORY_BYTES_MAX as u64 {
            return Err(Error::invalid(format!(
                "backup file {} has {} bytes, but at most {MEMORY_BYTES_MAX} can be loaded into memory",
                self.path(&file.path),
                file.bytes
            )));
        }
        let mut content = Vec::new();
        self.read(file, &mut content, &Progress::default()).await?;
        Ok(content)
    }

    /// Writes the content of `file` to a scratch file.
    pub async fn read_to_file(&self, file: &StoredFile, path: &Path, progress: &Progress) -> Result<()> {
        let target = tokio::fs::File::create(path)
            .await
            .with_context(|| format!("cannot create {}", path.display()))?;
        self.read(file, target, progress).await
    }

    /// Checks the size and checksum of `file`.
    pub async fn check(&self, file: &StoredFile, progress: &Progress) -> Result<()> {
        progress.run(self.fetch(file, None)).await?;
        progress.add(file.bytes);
        Ok(())
    }

    /// Stores the content of `reader` as `stem` plus the repository's extension.
    ///
    /// Compression `threads` pay off for one large file. Use 0 for many files at a time.
    pub(crate) async fn write(
        &self,
        stem: &str,
        threads: u32,
        mut reader: impl AsyncRead + Unpin + Send,
        progress: &Progress,
    ) -> Result<StoredFile> {
        let write = async {
            let path = format!("{stem}{}", self.extension());
            self.confirm_claim().await?;
            let mut writer = self.store().create(&self.path(&path)).await?;
            let file = self
                .encode(&[], &mut reader, Destination::Store(&mut writer, threads), progress)
                .await?;
            writer.finish().await?;
            Ok(StoredFile { path, ..file })
        };
        progress.run(write).await
    }

    pub(crate) fn extension(&self) -> &'static str {
        if self.repository().encrypted() {
            ".zst.age"
        } else {
            ".zst"
        }
    }

    /// Returns the description of the encoded bytes, without a path.
    pub(super) async fn encode(
        &self,
        index: &[u8],
        reader: &mut (impl AsyncRead + Unpin + Send),
        mut destination: Destination<'_>,
        progress: &Progress,
    ) -> Result<StoredFile> {
        let threads = match destination {
            Destination::Store(_, threads) => threads,
            Destination::Spool(_) => 0,
        };
        let Codec {
            input,
            mut output,
            result,
        } = Codec::encoder(self.repository().key()?, index.to_vec(), threads);
        let drain = async {
            let mut checksum = Checksum::new();
            while let Some(chunk) = output.recv().await {
                checksum.update(&chunk);
                match &mut destination {
                    Destination::Store(writer, _) => writer.write(chunk).await?,
                    Destination::Spool(spool) => {
                        std::io::Write::write_all(spool, &chunk).context("cannot write a temporary file in TMPDIR")?;
                    }
                }
            }
            Ok(checksum.finish())
        };
        let (bytes, (sha256, stored_bytes)) = try_join(feed(reader, input, progress), drain).await?;
        result
            .await
            .context("the compression task failed")?
            .context("cannot compress the backup")?;
        Ok(StoredFile {
            path: String::new(),
            sha256,
            stored_bytes,
            bytes,
        })
    }

    pub(super) async fn decode(
        &self,
        file: &StoredFile,
        section: Section,
        writer: &mut (impl AsyncWrite + Unpin + Send),
        progress: &Progress,
    ) -> Result<()> {
        let Codec {
            input,
            mut output,
            result,
        } = Codec::decoder(self.repository().key()?, section);
        let operation = format!("cannot write the content of {}", self.path(&file.path));
        let drain = async {
            let mut bytes = 0;
            while let Some(chunk) = output.recv().await {
                bytes += chunk.len() as u64;
                if matches!(section, Section::Content) && bytes > file.bytes {
                    return Err(self.damaged(file, &format!("its content exceeds {} bytes", file.bytes)));
                }
                writer.write_all(&chunk).await.context(&operation)?;
                progress.add(chunk.len() as u64);
            }
            writer.flush().await.context(&operation)
        };
        try_join(self.fetch(file, Some(input)), drain).await?;
        let result = result.await.context("the decompression task failed")?;
        result.map_err(|error| self.damaged(file, &error.to_string()))
    }

    /// Reads and checks the stored bytes, even if the `decoder` stops early.
    async fn fetch(&self, file: &StoredFile, mut decoder: Option<Sender<Bytes>>) -> Result<()> {
        if file.path.split('/').any(|part| matches!(part, "" | "..")) {
            return Err(self.damaged(file, "its path leaves the lineage"));
        }
        let path = self.path(&file.path);
        let mut reader = self.store().open(&path).await?.ok_or_else(|| {
            Error::missing(format!(
                "backup file {path} is missing. Replace it from a copy, or use another backup"
            ))
        })?;
        let mut checksum = Checksum::new();
        while let Some(chunk) = reader.next().await? {
            checksum.update(&chunk);
            if let Some(input) = &decoder
                && input.send(chunk).await.is_err()
            {
                decoder = None;
            }
        }
        let (sha256, bytes) = checksum.finish();
        if bytes != file.stored_bytes {
            return Err(self.damaged(file, &format!("it has {bytes} bytes instead of {}", file.stored_bytes)));
        }
        if sha256 != file.sha256 {
            return Err(self.damaged(file, "its SHA-256 checksum does not match"));
        }
        Ok(())
    }

    fn damaged(&self, file: &StoredFile, problem: &str) -> Error {
        Error::damaged(format!(
            "backup file {} is damaged: {problem}. Replace it from a copy, or use another backup",
            self.path(&file.path)
        ))
    }
}

/// Sends `reader` to an encoder in full chunks, and returns its length.
async fn feed(
    reader: &mut (impl AsyncRead + Unpin + Send),
    encoder: Sender<Bytes>,
    progress: &Progress,
) -> Result<u64> {
    let mut bytes = 0;
    let mut at_end = false;
    while !at_end {
        let mut chunk: Vec<u8> = Vec::with_capacity(CHUNK_BYTES);
        while !at_end && chunk.len() < CHUNK_BYTES {
            at_end = reader
                .read_buf(&mut chunk)
                .await
                .context("cannot read the data to back up")?
                == 0;
        }
        bytes += chunk.len() as u64;
        progress.add(chunk.len() as u64);
        // An encoder that stopped reports why in its result.
        at_end |= encoder.send(chunk.into()).await.is_err();
    }
    Ok(bytes)
}
