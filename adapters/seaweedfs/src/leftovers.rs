//! Deletes data that filers would keep forever: their change log, and abandoned multipart uploads.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_model::UnixMillis;
use tokio::time::sleep;

use crate::call::Server;
use crate::filer::buckets_folder;
use crate::messages::ErrorReply;
use crate::messages::filer::{ChunkedEntry, DeleteTree, FileId};
use crate::walk::{Walk, path};
use crate::{Client, Error};

/// The change log, with one directory per day.
const CHANGE_LOG: &str = "/topics/.system/log";
/// A bucket's directory of multipart uploads, with one subdirectory per upload.
const UPLOADS: &str = ".uploads";
/// One run takes uploads until it has this many, or this many chunks. The next run finds the rest.
const UPLOADS_MAX: usize = 10_000;
const CHUNKS_MAX: usize = 200_000;
/// The timeout for deleting a directory of up to 10,000 entries.
const DELETE_TIMEOUT: Duration = Duration::from_secs(600);
/// The pause between pages, which leaves the metadata store's capacity to applications.
const PAGE_PAUSE: Duration = Duration::from_millis(10);

struct Upload {
    folder: String,
    entry: ChunkedEntry,
    chunks: Vec<FileId>,
}

impl Client {
    /// Deletes the days of the change log that began `before` a time, and returns their number.
    ///
    /// # Errors
    /// No filer answers, or it refuses.
    pub async fn purge_change_log(&self, before: UnixMillis) -> Result<usize, Error> {
        let (filer, mut walk, mut count) = (self.filer().await?, Walk::folder(CHANGE_LOG), 0);
        while let Some((folder, days)) = walk.next(&filer).await? {
            for day in days.iter().filter(|day| is_older(day, before)) {
                delete(&filer, &folder, day, true).await?;
                count += 1;
            }
        }
        Ok(count)
    }

    /// Aborts the multipart uploads that last changed `before` a time, and returns their number.
    ///
    /// # Errors
    /// No filer answers, or it refuses.
    pub async fn abort_uploads(&self, before: UnixMillis) -> Result<usize, Error> {
        let filer = self.filer().await?;
        let uploads = idle_uploads(&filer, before).await?;
        if uploads.is_empty() {
            return Ok(0);
        }
        let (completed, mut count) = (completed(&filer, &uploads).await?, 0);
        for (nth, Upload { folder, entry, chunks }) in uploads.iter().enumerate() {
            if idle_chunks(&filer, &path(folder, entry), before).await?.as_ref() == Some(chunks) {
                delete(&filer, folder, entry, !completed.contains(&nth)).await?;
                count += 1;
            }
        }
        Ok(count)
    }
}

async fn idle_uploads(filer: &Server, before: UnixMillis) -> Result<Vec<Upload>, Error> {
    let (mut buckets, mut uploads, mut total) = (Walk::folder(&buckets_folder(filer).await?), Vec::new(), 0);
    while let Some((root, page)) = buckets.next(filer).await? {
        for bucket in page.iter().filter(|it| it.is_directory) {
            let mut walk = Walk::folder(&format!("{}/{UPLOADS}", path(&root, bucket)));
            while let Some((folder, entries)) = walk.next(filer).await? {
                // A gateway records the object's key. A folder without one has a client's own objects.
                for entry in entries
                    .into_iter()
                    .filter(|it| it.extended.contains_key("key") && is_older(it, before))
                {
                    if let Some(chunks) = idle_chunks(filer, &path(&folder, &entry), before).await? {
                        total += chunks.len();
                        uploads.push(Upload {
                            folder: folder.clone(),
                            entry,
                            chunks,
                        });
                    }
                    if uploads.len() >= UPLOADS_MAX || total >= CHUNKS_MAX {
                        return Ok(uploads);
                    }
                }
            }
        }
    }
    Ok(uploads)
}

/// The chunks of an upload's parts, unless a part is recent.
async fn idle_chunks(filer: &Server, upload: &str, before: UnixMillis) -> Result<Option<Vec<FileId>>, Error> {
    let (mut walk, mut chunks) = (Walk::folder(upload), Vec::new());
    while let Some((_, parts)) = walk.next(filer).await? {
        if !parts.iter().all(|part| is_older(part, before)) {
            return Ok(None);
        }
        chunks.extend(parts.iter().flat_map(|part| &part.chunks).filter_map(|chunk| chunk.id));
    }
    Ok(Some(chunks))
}

/// The positions of the uploads whose chunks an object uses. A gateway that dies during a completion leaves such parts behind.
/// The object may have been renamed since, so all entries are read.
async fn completed(filer: &Server, uploads: &[Upload]) -> Result<BTreeSet<usize>, Error> {
    let (mut by_chunk, mut by_id) = (BTreeMap::new(), BTreeMap::new());
    for (nth, upload) in uploads.iter().enumerate() {
        by_chunk.extend(upload.chunks.iter().map(|chunk| (*chunk, nth)));
        by_id.insert(upload.entry.name.as_bytes(), nth);
    }
    let (mut walk, mut found) = (Walk::tree(), BTreeSet::new());
    while let Some((folder, entries)) = walk.next(filer).await? {
        let own = folder.rsplit('/').next().and_then(|name| by_id.get(name.as_bytes()));
        for entry in entries.iter().filter(|it| !it.is_directory) {
            let shared = entry.chunks.iter().filter_map(|chunk| by_chunk.get(&chunk.id?));
            // The chunks of a very large object are in manifests, but it also carries the upload's id.
            let named = entry.extended.values().filter_map(|value| by_id.get(value.as_slice()));
            found.extend(shared.chain(named).filter(|nth| Some(*nth) != own));
        }
        sleep(PAGE_PAUSE).await;
    }
    Ok(found)
}

fn is_older(entry: &ChunkedEntry, before: UnixMillis) -> bool {
    let changed = entry
        .attributes
        .and_then(|it| u64::try_from(it.modified.max(it.created)).ok());
    changed.is_some_and(|seconds| (1..before.0 / 1000).contains(&seconds))
}

async fn delete(filer: &Server, folder: &str, entry: &ChunkedEntry, with_chunks: bool) -> Result<(), Error> {
    let request = DeleteTree {
        folder: folder.to_owned(),
        name: entry.name.clone(),
        with_chunks,
        is_recursive: true,
    };
    let call = "/filer_pb.SeaweedFiler/DeleteEntry";
    let ErrorReply { error } = filer.unary(call, request, DELETE_TIMEOUT).await?;
    filer.check_reply(call, error)
}
