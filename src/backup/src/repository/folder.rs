//! A repository in a folder. Every operation has a timeout, because a network file system can hang.

use std::fs::{self, DirBuilder, DirEntry, File};
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_model::UnixMillis;
use tempfile::TempPath;
use tokio::sync::Semaphore;

use super::codec::read_chunk;
use super::entry::{Entry, Inspect};
use super::marker::MARKER;
use crate::{Context as _, Result};

/// Allows for the sync of a large file to a slow disk.
const TIMEOUT: Duration = Duration::from_secs(300);
/// A hung operation keeps its thread after the timeout. This limit leaves threads for the rest of the process.
const THREADS_MAX: usize = 32;
const LIST_BATCH: usize = 1000;

#[derive(Debug, Clone)]
pub(super) struct Folder {
    root: Arc<Path>,
    threads: Arc<Semaphore>,
}

/// An open file of a [`Folder`].
#[derive(Debug)]
pub(super) struct FolderFile {
    folder: Folder,
    path: String,
    file: Arc<File>,
}

impl Folder {
    pub(super) fn new(root: &Path) -> Self {
        Self {
            root: root.into(),
            threads: Arc::new(Semaphore::new(THREADS_MAX)),
        }
    }

    /// Runs `work` with the full path on a blocking thread.
    async fn run<T: Send + 'static>(
        &self,
        verb: &str,
        path: &str,
        work: impl FnOnce(PathBuf) -> io::Result<T> + Send + 'static,
    ) -> Result<T> {
        let full = self.root.join(path);
        let task = async {
            let permit = Arc::clone(&self.threads)
                .acquire_owned()
                .await
                .map_err(io::Error::other)?;
            let thread = tokio::task::spawn_blocking(move || {
                let _permit = permit;
                work(full)
            });
            thread.await.map_err(io::Error::other)?
        };
        let result = tokio::time::timeout(TIMEOUT, task).await;
        result
            .unwrap_or_else(|_| {
                Err(io::Error::other(format!(
                    "the file system did not respond within {TIMEOUT:?}"
                )))
            })
            .with_context(|| format!("cannot {verb} {}", self.root.join(path).display()))
    }

    /// Like `run`, but returns none if `path` is missing from a repository that is present.
    async fn optional<T: Send + 'static>(
        &self,
        verb: &str,
        path: &str,
        work: impl FnOnce(PathBuf) -> io::Result<T> + Send + 'static,
    ) -> Result<Option<T>> {
        let result = self.run(verb, path, move |path| found(work(path))).await?;
        if result.is_none() {
            self.require_marker(path).await?;
        }
        Ok(result)
    }

    /// Without this check, an unmounted repository would look empty, and be recreated on the local disk.
    async fn require_marker(&self, path: &str) -> Result<()> {
        if path == MARKER {
            return Ok(());
        }
        let marker = self.run("find", MARKER, fs::metadata).await;
        marker
            .map(drop)
            .context("the backup repository is absent or not mounted")
    }

    pub(super) async fn open(&self, path: &str) -> Result<Option<FolderFile>> {
        Ok(self
            .optional("open", path, File::open)
            .await?
            .map(|file| self.file(path, file)))
    }

    /// Creates a temporary file that [`FolderFile::publish`] renames to `path`.
    pub(super) async fn create(&self, path: &str) -> Result<(FolderFile, TempPath)> {
        self.require_marker(path).await?;
        let create = |path: PathBuf| {
            create_directory(parent(&path))?;
            tempfile::NamedTempFile::new_in(parent(&path))
        };
        let (file, temporary) = self.run("create", path, create).await?.into_parts();
        Ok((self.file(path, file), temporary))
    }

    pub(super) async fn size(&self, path: &str) -> Result<Option<u64>> {
        Ok(self
            .optional("find", path, fs::metadata)
            .await?
            .map(|metadata| metadata.len()))
    }

    pub(super) async fn remove(&self, path: &str) -> Result<()> {
        self.optional("delete", path, fs::remove_file).await.map(drop)
    }

    /// The timeout applies to each batch, so a directory can have any size.
    pub(super) async fn list<T: Send + 'static>(
        &self,
        directory: &str,
        inspect: impl Inspect,
        select: impl Fn(Entry) -> Option<T> + Send + 'static,
    ) -> Result<Vec<T>> {
        let Some(entries) = self.optional("list", directory, fs::read_dir).await? else {
            return Ok(Vec::new());
        };
        let mut rest = entries.map(move |entry| Ok(describe(&entry?, &inspect)?.and_then(&select)));
        let mut selected = Vec::new();
        loop {
            let read = move |_| Ok((rest.by_ref().take(LIST_BATCH).collect::<io::Result<Vec<_>>>()?, rest));
            let batch;
            (batch, rest) = self.run("list", directory, read).await?;
            let is_last = batch.len() < LIST_BATCH;
            selected.extend(batch.into_iter().flatten());
            if is_last {
                return Ok(selected);
            }
        }
    }

    fn file(&self, path: &str, file: File) -> FolderFile {
        FolderFile {
            folder: self.clone(),
            path: path.to_owned(),
            file: Arc::new(file),
        }
    }
}

impl FolderFile {
    pub(super) async fn next(&self) -> Result<Option<Bytes>> {
        let file = Arc::clone(&self.file);
        self.folder.run("read", &self.path, move |_| read_chunk(file)).await
    }

    pub(super) async fn write(&self, chunk: Bytes) -> Result<()> {
        let mut file = Arc::clone(&self.file);
        self.folder
            .run("write", &self.path, move |_| file.write_all(&chunk))
            .await
    }

    /// Makes the file durable under its final name.
    pub(super) async fn publish(&self, temporary: TempPath) -> Result<()> {
        let file = Arc::clone(&self.file);
        let publish = move |path: PathBuf| {
            file.sync_all()?;
            temporary.persist(&path)?;
            File::open(parent(&path))?.sync_all()
        };
        self.folder.run("write", &self.path, publish).await
    }
}

fn describe(entry: &DirEntry, inspect: &impl Inspect) -> io::Result<Option<Entry>> {
    let Ok(name) = entry.file_name().into_string() else {
        return Ok(None);
    };
    if !inspect(&name) {
        return Ok(Some(Entry {
            name,
            ..Entry::default()
        }));
    }
    Ok(found(fs::metadata(entry.path()))?.map(|metadata| Entry {
        name,
        is_directory: metadata.is_dir(),
        bytes: metadata.len(),
        modified: Some(UnixMillis(metadata.mtime().unsigned_abs().saturating_mul(1000))),
    }))
}

fn found<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

fn parent(path: &Path) -> &Path {
    path.parent()
        .filter(|parent| !parent.as_os_str().is_empty())
        .unwrap_or_else(|| Path::new("."))
}

/// Creates a directory and its parents durably.
fn create_directory(path: &Path) -> io::Result<()> {
    let missing: Vec<&Path> = path.ancestors().take_while(|path| !path.is_dir()).collect();
    DirBuilder::new().recursive(true).mode(0o700).create(path)?;
    missing
        .into_iter()
        .try_for_each(|path| File::open(parent(path))?.sync_all())
}
