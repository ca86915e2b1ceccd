//! Lists a filer's entries. Memory grows with the depth of the tree, not with the number of objects.

use std::time::Duration;

use crate::Error;
use crate::call::Server;
use crate::messages::filer::{ChunkedEntry, ListEntries, ListEntriesResponse};

/// Entries per listing.
const PAGE: u32 = 256;
const LIST_TIMEOUT: Duration = Duration::from_secs(30);
/// The directory with the filers' own change log.
pub(crate) const SYSTEM_FOLDER: &str = "/topics";

#[derive(Debug)]
pub(crate) struct Walk {
    /// Folders, each with the name after which its listing continues.
    pending: Vec<(String, String)>,
    is_recursive: bool,
}

impl Walk {
    /// Walks all directories except the system folder.
    pub(crate) fn tree() -> Self {
        Self::below("/")
    }

    /// Walks a directory and all below it.
    pub(crate) fn below(folder: &str) -> Self {
        Self {
            is_recursive: true,
            ..Self::folder(folder)
        }
    }

    pub(crate) fn folder(folder: &str) -> Self {
        Self {
            pending: vec![(folder.to_owned(), String::new())],
            is_recursive: false,
        }
    }

    /// The next page of entries, with its directory.
    pub(crate) async fn next(&mut self, filer: &Server) -> Result<Option<(String, Vec<ChunkedEntry>)>, Error> {
        let Some((folder, after)) = self.pending.pop() else {
            return Ok(None);
        };
        let entries = list(filer, &folder, &after, false, PAGE).await?;
        self.pending.extend(
            entries
                .get(PAGE as usize - 1)
                .map(|last| (folder.clone(), last.name.clone())),
        );
        let below = entries
            .iter()
            .filter(|it| it.is_directory && self.is_recursive)
            .map(|it| path(&folder, it));
        self.pending
            .extend(below.filter(|it| it != SYSTEM_FOLDER).map(|it| (it, String::new())));
        Ok(Some((folder, entries)))
    }
}

pub(crate) fn path(folder: &str, entry: &ChunkedEntry) -> String {
    format!("{}/{}", folder.trim_end_matches('/'), entry.name)
}

pub(crate) async fn list(
    filer: &Server,
    folder: &str,
    start: &str,
    inclusive: bool,
    limit: u32,
) -> Result<Vec<ChunkedEntry>, Error> {
    let request = ListEntries {
        folder: folder.to_owned(),
        start: start.to_owned(),
        inclusive,
        limit,
    };
    let (call, mut entries) = ("/filer_pb.SeaweedFiler/ListEntries", Vec::new());
    filer
        .streaming(call, request, LIST_TIMEOUT, |listed: ListEntriesResponse| {
            entries.extend(listed.entry);
        })
        .await?;
    Ok(entries)
}
