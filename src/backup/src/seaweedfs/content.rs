//! The stored content of objects.
//!
//! Its id is derived from the object's name, `ETag`, size and modification time. A backup therefore finds an earlier
//! copy without downloading the object, even if the run that made the copy was interrupted.

use std::collections::BTreeSet;

use futures_util::future::try_join;
use md5::{Digest as _, Md5};
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};

use crate::repository::{Lineage, StoredFile, sha256};
use crate::s3::{Download, Head, Upload};
use crate::{Context as _, Error, ErrorKind, Progress, Result};

/// The directory of all content.
pub(crate) const OBJECTS: &str = "objects";
const PIPE_BYTES: usize = 256 << 10;

/// The description that is written beside the content once that is complete.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Content {
    pub(crate) file: StoredFile,
}

/// A set of content ids that keeps 80 bits of each: about 150 MiB for ten million.
#[derive(Debug, Default)]
pub(crate) struct ContentSet(BTreeSet<[u8; 10]>);

impl ContentSet {
    /// The ids that have both their content and its description. Only names are read: a file appears completely or not at all.
    pub(super) async fn stored(lineage: &Lineage) -> Result<Self> {
        let mut stored = Self::default();
        for directory in lineage.directories(OBJECTS).await? {
            let directory = format!("{OBJECTS}/{directory}");
            let names = lineage
                .files_inspecting(&directory, |_: &str| false, |entry| Some(entry.name))
                .await?;
            let described = BTreeSet::from_iter(names.iter().filter_map(|name| name.strip_suffix(".json")));
            let contents = names.iter().filter_map(|name| name.strip_suffix(lineage.extension()));
            contents
                .filter(|id| described.contains(id))
                .for_each(|id| stored.insert(id));
        }
        Ok(stored)
    }

    pub(crate) fn insert(&mut self, id: &str) {
        self.0.extend(Self::prefix(id));
    }

    /// Accepts an id, or a file name that starts with one.
    pub(crate) fn contains(&self, id: &str) -> bool {
        Self::prefix(id).is_some_and(|prefix| self.0.contains(&prefix))
    }

    fn prefix(id: &str) -> Option<[u8; 10]> {
        u128::from_str_radix(id.get(..20)?, 16)
            .ok()?
            .to_be_bytes()
            .last_chunk()
            .copied()
    }
}

pub(super) fn id(cluster: &str, bucket: &str, key: &str, head: &Head) -> String {
    let modified = head.modified.unwrap_or_default().0;
    sha256(format!("{cluster}\0{bucket}\0{}\0{}\0{modified}\0{key}", head.etag, head.bytes).as_bytes())
}

/// The path of the content and of its description, without extension.
pub(crate) fn stem(id: &str) -> String {
    let id: String = id.chars().filter(char::is_ascii_hexdigit).collect();
    format!("{OBJECTS}/{id:.2}/{id}")
}

pub(crate) async fn load(lineage: &Lineage, id: &str) -> Result<Content> {
    let path = format!("{}.json", stem(id));
    match lineage.get_json::<Content>(&path).await? {
        Some(content) if content.file.path.starts_with(&stem(id)) => Ok(content),
        Some(_) => Err(Error::damaged(format!(
            "backup file {} is damaged: it describes another file",
            lineage.path(&path)
        ))),
        None => Err(Error::missing(format!(
            "backup file {} is missing",
            lineage.path(&path)
        ))),
    }
}

/// Copies an object into the repository.
pub(super) async fn save(lineage: &Lineage, id: &str, download: Download, progress: &Progress) -> Result<()> {
    let (writer, reader) = tokio::io::duplex(PIPE_BYTES);
    let stem = stem(id);
    // A failed download ends the join before the file is published.
    let (_, file) = try_join(
        Box::pin(receive(download, writer)),
        Box::pin(lineage.write(&stem, 0, reader, progress)),
    )
    .await?;
    lineage.put_json(&format!("{stem}.json"), &Content { file }).await
}

/// Writes a download and returns its MD5. SeaweedFS can serve corrupt data with status 200, so the `ETag` is checked.
pub(super) async fn receive(mut download: Download, mut writer: impl AsyncWrite + Unpin + Send) -> Result<String> {
    let mut md5 = Md5::new();
    while let Some(chunk) = download.next().await.map_err(Error::unreadable)? {
        md5.update(&chunk);
        writer.write_all(&chunk).await.context("cannot store the download")?;
    }
    let (md5, Head { etag, headers, .. }) = (hex::encode(md5.finalize()), download.head);
    let is_transformed =
        headers.contains_key("x-amz-server-side-encryption") || headers.contains_key("content-encoding");
    if etag.len() == md5.len() && !is_transformed && !etag.eq_ignore_ascii_case(&md5) {
        return Err(Error::new(
            ErrorKind::Unreadable,
            format!("its content has MD5 {md5}, but its ETag is {etag}"),
        ));
    }
    Ok(md5)
}

impl Content {
    /// The MD5 of the original content. It is not stored, because descriptions are not encrypted.
    pub(super) async fn md5(&self, lineage: &Lineage) -> Result<String> {
        let mut md5 = Md5::new();
        let writer = tokio_util::io::InspectWriter::new(tokio::io::sink(), |bytes: &[u8]| md5.update(bytes));
        lineage.read(&self.file, writer, &Progress::default()).await?;
        Ok(hex::encode(md5.finalize()))
    }

    /// Uploads the content. The object appears only after the checksum has been verified.
    pub(super) async fn upload(&self, lineage: &Lineage, mut upload: Upload, progress: &Progress) -> Result<()> {
        let (writer, mut reader) = tokio::io::duplex(PIPE_BYTES);
        let send = async {
            let mut chunk: Vec<u8> = Vec::with_capacity(PIPE_BYTES);
            while reader.read_buf(&mut chunk).await.context("cannot read the backup")? > 0 {
                upload.write(&chunk).await?;
                chunk.clear();
            }
            Ok(())
        };
        try_join(lineage.read(&self.file, writer, progress), send).await?;
        upload.finish().await
    }
}
