//! Reads the indexes of a volume's copies, within a memory budget that all repairs and scrubs of a cluster share.
//!
//! One read keeps only a window of an index: a bounded number of entries, those with the highest wanted object ids.

use std::collections::BTreeSet;
use std::hash::RandomState;

use futures_util::future::try_join_all;
use quorate_model::seaweedfs::{CopyIndex, CopyIndexes, ObjectId, Writability};
use tokio::sync::SemaphorePermit;

use crate::Error;
use crate::digest::{Digest, Selection};
use crate::index::{Decoder, Entry, State};
use crate::limits::{BUDGET_ENTRIES, OBJECT_TIMEOUT, SMALL_WINDOW_ENTRIES, WINDOW_ENTRIES};
use crate::messages::volume::{FileStatus, ReadAllNeedlesRequest, ReadAllNeedlesResponse};
use crate::replicas::Replicas;
use crate::window::Window;

/// The offset at which a read of a whole file stops.
const END_OF_FILE: u64 = i64::MAX as u64;
const ENTRY_BYTES_MIN: u64 = 16;
/// A data file begins with its version, placement and TTL in four bytes, and its compaction revision in two.
const REVISION_END: u64 = 6;

/// A part of one copy's index.
#[derive(Debug)]
pub(crate) struct Index {
    pub(crate) server_addr: String,
    /// Only whether the copy accepts writes, and its compaction revision.
    pub(crate) state: CopyIndex,
    pub(crate) window: Window,
}

type ObjectFilter<'a> = &'a (dyn Fn(ObjectId) -> bool + Sync);

impl Replicas<'_> {
    /// The highest `wanted` objects of each copy. Drop the permit with them, and before the next read.
    pub(crate) async fn indexes(
        &self,
        holders: &[String],
        capacity: usize,
        wanted: ObjectFilter<'_>,
    ) -> Result<(Vec<Index>, Option<SemaphorePermit<'_>>), Error> {
        let statuses = try_join_all(holders.iter().map(|server_addr| self.file_status(server_addr))).await?;
        let permit = self.reserve(&statuses).await;
        let indexes = try_join_all(
            holders
                .iter()
                .map(|server_addr| self.index(server_addr, capacity, wanted)),
        )
        .await?;
        Ok((indexes, permit))
    }

    /// The ranges of ids in which the copies may differ, found by comparing hashes (`Digest`) of their indexes. Indexes
    /// that fit in one window are not worth this further pass.
    pub(crate) async fn selection(&self, holders: &[String]) -> Result<Selection, Error> {
        let statuses = try_join_all(holders.iter().map(|server_addr| self.file_status(server_addr))).await?;
        if statuses
            .iter()
            .all(|it| it.index_size / ENTRY_BYTES_MIN < WINDOW_ENTRIES as u64)
        {
            return Ok(Selection::default());
        }
        let (_permit, hasher, mut digests) = (self.reserve(&statuses).await, RandomState::new(), Vec::new());
        for (server_addr, status) in holders.iter().zip(&statuses) {
            let (mut decoder, mut digest) = (self.decoder(server_addr, status)?, Digest::new(&hasher));
            self.read_index(server_addr, END_OF_FILE, |piece| {
                decoder.feed(piece, |entry| digest.add(entry));
            })
            .await?;
            digests.push(digest);
        }
        Ok(Selection::of(&digests))
    }

    async fn reserve(&self, statuses: &[FileStatus]) -> Option<SemaphorePermit<'_>> {
        let entries: u64 = statuses
            .iter()
            .map(|it| (it.index_size / ENTRY_BYTES_MIN).min(WINDOW_ENTRIES as u64))
            .sum();
        self.client
            .index_memory_budget
            .acquire_many(entries.min(BUDGET_ENTRIES as u64) as u32)
            .await
            .ok()
    }

    fn decoder(&self, server_addr: &str, status: &FileStatus) -> Result<Decoder, Error> {
        Decoder::new(status.info.unwrap_or_default().offset_bytes).ok_or_else(|| self.invalid_index(server_addr))
    }

    /// The state of these objects in each copy.
    pub(crate) async fn look_up(&self, holders: &[String], objects: &BTreeSet<ObjectId>) -> Result<CopyIndexes, Error> {
        let wanted = |object| objects.contains(&object);
        let (indexes, _permit) = self.indexes(holders, 2 * (objects.len() + 1), &wanted).await?;
        let copy = |Index {
                        server_addr,
                        mut state,
                        window,
                    }| {
            window.entries.iter().for_each(|entry| entry.add_to(&mut state));
            (server_addr, state)
        };
        Ok(indexes.into_iter().map(copy).collect())
    }

    /// The same for one copy. Without `objects`, it returns only whether the copy accepts writes, and its compaction
    /// revision.
    pub(crate) async fn read_copy_index(&self, server_addr: &str, objects: &[ObjectId]) -> Result<CopyIndex, Error> {
        let mut copies = self
            .look_up(&[server_addr.to_owned()], &objects.iter().copied().collect())
            .await?;
        Ok(copies.remove(server_addr).unwrap_or_default())
    }

    /// Counts the objects that a mounted copy still serves after losing its files, and that no index has.
    pub(crate) async fn served_only_at(&self, server_addr: &str, holders: &[String]) -> Result<usize, Error> {
        let (mut count, mut next) = (0, Some(ObjectId::MAX));
        while let Some(highest) = next {
            let (mut served, volumes) = (Window::new(SMALL_WINDOW_ENTRIES), vec![self.volume]);
            let add = |ReadAllNeedlesResponse { object }| {
                if object <= highest {
                    served.push(Entry {
                        object,
                        ..Entry::default()
                    });
                }
            };
            let call = "/volume_server_pb.VolumeServer/ReadAllNeedles";
            self.server(server_addr)
                .await?
                .streaming(call, ReadAllNeedlesRequest { volumes }, OBJECT_TIMEOUT, add)
                .await?;
            let mut unique = BTreeSet::from_iter(served.entries.iter().map(|entry| entry.object));
            let (indexes, _permit) = self
                .indexes(holders, 2 * SMALL_WINDOW_ENTRIES, &|object| unique.contains(&object))
                .await?;
            for entry in indexes
                .iter()
                .flat_map(|it| &it.window.entries)
                .filter(|it| it.state != State::Invalid)
            {
                unique.remove(&entry.object);
            }
            count += unique.len();
            next = served.lowest.checked_sub(1);
        }
        Ok(count)
    }

    async fn index(&self, server_addr: &str, capacity: usize, wanted: ObjectFilter<'_>) -> Result<Index, Error> {
        let read_only = self.unmounted != Some(server_addr) && self.status(server_addr).await?.read_only;
        let status = self.file_status(server_addr).await?;
        let info = status.info.unwrap_or_default();
        let mut decoder = self.decoder(server_addr, &status)?;
        let mut window = Window::new(capacity);
        let mut add = |entry: Entry| {
            if wanted(entry.object) {
                window.push(entry);
            }
        };
        let exists = self
            .read_index(server_addr, END_OF_FILE, |piece| decoder.feed(piece, &mut add))
            .await?;
        // The same test as SeaweedFS applies when it loads a copy. After a power failure the file may have its full
        // length but end in zeros.
        let is_torn = match decoder.last.filter(|_| read_only) {
            Some(last) => {
                last.end(info.version) != status.data_size || self.is_corrupt(server_addr, last.object).await?
            }
            None => !exists,
        };
        let writability = match (is_torn, read_only, info.read_only) {
            (true, ..) => Writability::Torn,
            (false, false, _) => Writability::Writable,
            (false, true, true) => Writability::MarkedReadOnly,
            (false, true, false) => Writability::ReadOnly,
        };
        Ok(Index {
            server_addr: server_addr.to_owned(),
            state: CopyIndex {
                revision: status.revision,
                writability,
                ..CopyIndex::default()
            },
            window: window.finish(),
        })
    }

    pub(crate) async fn file_status(&self, server_addr: &str) -> Result<FileStatus, Error> {
        let call = "/volume_server_pb.VolumeServer/ReadVolumeFileStatus";
        if self.unmounted != Some(server_addr) {
            return self.call_for_volume(server_addr, call).await;
        }
        // A server reports no status for an unmounted copy. Its format is that of the mounted ones.
        let header = self.file_start(server_addr, ".dat", REVISION_END).await?;
        let (&[_, _, _, _, high, low, ..], Some(mounted)) =
            (header.as_slice(), self.topology.holders(self.volume).pop())
        else {
            return Err(self.invalid_index(server_addr));
        };
        let status: FileStatus = self.call_for_volume(&mounted, call).await?;
        Ok(FileStatus {
            revision: u16::from_be_bytes([high, low]).into(),
            ..status
        })
    }

    pub(crate) fn invalid_index(&self, server_addr: &str) -> Error {
        Error::Index {
            volume: self.volume,
            at: server_addr.to_owned(),
        }
    }
}
