//! Plain files in a folder or under an S3 prefix. A file appears completely or not at all.

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tempfile::TempPath;

use super::entry::{Entry, Inspect};
use super::folder::{Folder, FolderFile};
use crate::s3::{Client, Download, Headers, Upload};
use crate::{Context as _, Error, Result};

/// The largest file that is read into memory.
pub(super) const MEMORY_BYTES_MAX: usize = 64 << 20;

#[derive(Debug)]
pub(super) enum Store {
    Folder(Folder),
    S3 {
        client: Client,
        bucket: String,
        /// Empty, or ends in a slash.
        prefix: String,
    },
}

pub(super) enum Reader {
    Folder(FolderFile),
    S3(Box<Download>),
}

/// Dropping a writer discards the file.
pub(super) enum Writer {
    Folder(FolderFile, TempPath),
    S3(Box<Upload>),
}

impl Store {
    pub(super) async fn open(&self, path: &str) -> Result<Option<Reader>> {
        Ok(match self {
            Self::Folder(folder) => Box::pin(folder.open(path)).await?.map(Reader::Folder),
            Self::S3 { client, bucket, prefix } => {
                let download = Box::pin(client.get(bucket, &format!("{prefix}{path}"))).await?;
                download.map(|download| Reader::S3(Box::new(download)))
            }
        })
    }

    pub(super) async fn create(&self, path: &str) -> Result<Writer> {
        Ok(match self {
            Self::Folder(folder) => {
                let (file, temporary) = Box::pin(folder.create(path)).await?;
                Writer::Folder(file, temporary)
            }
            Self::S3 { client, bucket, prefix } => Writer::S3(Box::new(client.upload(
                bucket,
                &format!("{prefix}{path}"),
                Headers::new(),
            ))),
        })
    }

    pub(super) async fn size(&self, path: &str) -> Result<Option<u64>> {
        match self {
            Self::Folder(folder) => folder.size(path).await,
            Self::S3 { client, bucket, prefix } => Ok(client
                .head(bucket, &format!("{prefix}{path}"))
                .await?
                .map(|head| head.bytes)),
        }
    }

    pub(super) async fn remove(&self, path: &str) -> Result<()> {
        match self {
            Self::Folder(folder) => folder.remove(path).await,
            Self::S3 { client, bucket, prefix } => client.delete(bucket, &format!("{prefix}{path}")).await,
        }
    }

    /// What `select` keeps of the entries of `directory`, which is empty or ends in a slash. The order is arbitrary.
    pub(super) async fn list<T: Send + 'static>(
        &self,
        directory: &str,
        inspect: impl Inspect,
        select: impl Fn(Entry) -> Option<T> + Send + 'static,
    ) -> Result<Vec<T>> {
        let (client, bucket, directory) = match self {
            Self::Folder(folder) => return folder.list(directory, inspect, select).await,
            Self::S3 { client, bucket, prefix } => (client, bucket, format!("{prefix}{directory}")),
        };
        let (mut selected, mut token) = (Vec::new(), None);
        loop {
            let page = Box::pin(client.list(bucket, Some(&directory), token)).await?;
            let files = page
                .objects
                .into_iter()
                .map(|object| (object.key, object.bytes, object.modified));
            for (key, bytes, modified) in files.chain(page.directories.into_iter().map(|key| (key, 0, None))) {
                if let Some(name) = key.strip_prefix(&directory).filter(|name| !name.is_empty()) {
                    selected.extend(select(Entry {
                        name: name.trim_end_matches('/').to_owned(),
                        is_directory: name.ends_with('/'),
                        bytes,
                        modified,
                    }));
                }
            }
            token = page.next;
            if token.is_none() {
                return Ok(selected);
            }
        }
    }

    pub(super) async fn get(&self, path: &str) -> Result<Option<Vec<u8>>> {
        let Some(mut reader) = self.open(path).await? else {
            return Ok(None);
        };
        let mut content = Vec::new();
        while let Some(chunk) = reader.next().await? {
            if content.len() + chunk.len() > MEMORY_BYTES_MAX {
                return Err(Error::damaged(format!(
                    "backup file {path} is damaged: it exceeds {MEMORY_BYTES_MAX} bytes"
                )));
            }
            content.extend_from_slice(&chunk);
        }
        Ok(Some(content))
    }

    pub(super) async fn put(&self, path: &str, content: Vec<u8>) -> Result<()> {
        let mut writer = self.create(path).await?;
        writer.write(content.into()).await?;
        writer.finish().await
    }

    pub(super) async fn get_json<T: DeserializeOwned>(&self, path: &str) -> Result<Option<T>> {
        self.get(path)
            .await?
            .map(|content| from_json(path, &content))
            .transpose()
    }
}

impl Reader {
    pub(super) async fn next(&mut self) -> Result<Option<Bytes>> {
        match self {
            Self::Folder(file) => file.next().await,
            Self::S3(download) => Box::pin(download.next()).await,
        }
    }
}

impl Writer {
    pub(super) async fn write(&mut self, chunk: Bytes) -> Result<()> {
        match self {
            Self::Folder(file, _) => file.write(chunk).await,
            Self::S3(upload) => upload.write(&chunk).await,
        }
    }

    pub(super) async fn finish(self) -> Result<()> {
        match self {
            Self::Folder(file, temporary) => file.publish(temporary).await,
            Self::S3(mut upload) => upload.finish().await,
        }
    }
}

pub(super) fn to_json(value: &impl Serialize) -> Result<Vec<u8>> {
    serde_json::to_vec_pretty(value).context("cannot encode a repository file")
}

pub(super) fn from_json<T: DeserializeOwned>(path: &str, content: &[u8]) -> Result<T> {
    serde_json::from_slice(content).map_err(|error| Error::damaged(format!("backup file {path} is damaged: {error}")))
}
