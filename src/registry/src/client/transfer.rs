//! Push and download, in chunks. Both skip the chunks that the other side already has.

use std::collections::BTreeMap;
use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::{FileExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use futures_util::{StreamExt as _, stream};
use http::Method;

use super::Client;
use super::transport::Request;
use crate::layout::Source;
use crate::manifest::{Extent, FileEntry, Manifest, VERSION_DIR, sha256};
use crate::wire::{CHUNK_BATCH, Committed, NewVersion};
use crate::{Error, ErrorCode, Result};

/// Chunks in flight, which bounds a transfer's memory.
const PARALLEL: usize = 2;
/// A concurrent prune can delete chunks between their upload and the commit.
const PUSH_ATTEMPTS: usize = 3;

/// Receives the bytes completed so far.
type Progress<'a> = &'a (dyn Fn(u64) + Sync);

impl Client {
    /// Stores a version, with the given number or the next one. Also returns the bytes uploaded.
    ///
    /// # Errors
    /// If a file has changed, or the registry refuses or stays unavailable. Repeating the push resumes it.
    pub async fn push(
        &self,
        source: &Source,
        version: Option<u64>,
        progress: Progress<'_>,
    ) -> Result<(Committed, u64)> {
        let request = NewVersion {
            manifest: source.manifest.clone(),
            version,
        };
        let (mut uploaded, mut attempt) = (0, 1);
        loop {
            uploaded += self.upload_missing(source, progress).await?;
            match self.post(format!("models/{}/versions", source.model), &request).await {
                Err(error) if error.code == ErrorCode::MissingChunks && attempt < PUSH_ATTEMPTS => attempt += 1,
                result => return result.map(|committed| (committed, uploaded)),
            }
        }
    }

    async fn upload_missing(&self, source: &Source, progress: Progress<'_>) -> Result<u64> {
        let mut chunks = BTreeMap::new();
        for (file, path) in source.manifest.files.iter().zip(&source.paths) {
            chunks.extend(
                file.extents()
                    .into_iter()
                    .map(|extent| (extent.digest.clone(), (path.clone(), extent))),
            );
        }
        let digests: Vec<String> = chunks.keys().cloned().collect();
        let mut missing = Vec::new();
        for batch in digests.chunks(CHUNK_BATCH) {
            let found: Vec<String> = self.post("chunks/missing".to_owned(), &batch).await?;
            missing.extend(found.iter().filter_map(|digest| chunks.remove(digest)));
        }
        let needed: u64 = missing.iter().map(|(_, extent)| extent.size).sum();
        let mut done = source.size() - needed;
        progress(done);
        let mut uploads = stream::iter(missing)
            .map(|(path, extent)| self.upload(path, extent))
            .buffer_unordered(PARALLEL);
        while let Some(size) = uploads.next().await {
            done += size?;
            progress(done);
        }
        Ok(needed)
    }

    async fn upload(&self, path: PathBuf, extent: Extent) -> Result<u64> {
        let (route, size) = (format!("chunks/{}", extent.digest), extent.size);
        let bytes = blocking("read", &path, move |path| extent.read(&File::open(path)?)).await?;
        let bytes = bytes.ok_or_else(|| {
            Error::invalid(
                format!("`{}` changed during the push", path.display()),
                "push again when the file is complete",
            )
        })?;
        self.transport.send(&Request::new(Method::PUT, route, bytes)).await?;
        Ok(size)
    }

    /// Writes and syncs a version's files in `dir`, verifying every chunk. Existing files are completed or repaired in place.
    ///
    /// # Errors
    /// If a file cannot be written, a chunk is corrupt, or the registry stays unavailable.
    pub async fn download(&self, manifest: &Manifest, dir: &Path, progress: Progress<'_>) -> Result<()> {
        // An ensemble's version directory is empty.
        let version_dir = dir.join(VERSION_DIR);
        fs::create_dir_all(&version_dir).map_err(|error| Error::io("create", &version_dir, &error))?;
        let mut done = 0;
        for entry in &manifest.files {
            let path = dir.join(&entry.path);
            let file = Arc::new(open(&path, entry).map_err(|error| Error::io("create", &path, &error))?);
            let mut downloads = stream::iter(entry.extents())
                .map(|extent| self.fetch(&path, &file, extent))
                .buffer_unordered(PARALLEL);
            while let Some(size) = downloads.next().await {
                done += size?;
                progress(done);
            }
            let (file, size) = (Arc::clone(&file), entry.size);
            blocking("write", &path, move |_| {
                file.set_len(size).and_then(|()| file.sync_all())
            })
            .await?;
        }
        Ok(())
    }

    async fn fetch(&self, path: &Path, file: &Arc<File>, extent: Extent) -> Result<u64> {
        let (existing, wanted) = (Arc::clone(file), extent.clone());
        if blocking("read", path, move |_| wanted.read(&existing)).await?.is_some() {
            return Ok(extent.size);
        }
        let Extent { digest, offset, size } = extent;
        let bytes = self
            .transport
            .send(&Request::new(Method::GET, format!("chunks/{digest}"), Vec::new()))
            .await?;
        if bytes.len() as u64 != size || sha256(&bytes) != digest {
            let message = format!(
                "the download of `{}` does not match its SHA-256 at byte {offset}",
                path.display()
            );
            return Err(Error::new(
                ErrorCode::Corrupt,
                message,
                "retry, and check any proxy in front of the registry",
            ));
        }
        let file = Arc::clone(file);
        blocking("write", path, move |_| file.write_all_at(&bytes, offset)).await?;
        Ok(size)
    }
}

fn open(path: &Path, entry: &FileEntry) -> io::Result<File> {
    path.parent().map_or(Ok(()), fs::create_dir_all)?;
    let file = File::options()
        .read(true)
        .write(true)
        .create(true)
        .truncate(false)
        .open(path)?;
    // Triton may run as another user.
    file.set_permissions(Permissions::from_mode(if entry.executable { 0o755 } else { 0o644 }))?;
    Ok(file)
}

async fn blocking<T: Send + 'static>(
    verb: &str,
    path: &Path,
    work: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
) -> Result<T> {
    let owned = path.to_owned();
    let result = tokio::task::spawn_blocking(move || work(&owned)).await;
    result
        .unwrap_or_else(|error| Err(error.into()))
        .map_err(|error| Error::io(verb, path, &error))
}
