//! Reads the indexes of a volume's copies, within a memory budget that all repairs and scrubs of a cluster share.

use std::collections::BTreeSet;
use std::hash::RandomState;

use futures_util::future::try_join_all;
use quorate_model::seaweedfs::{Access, CopyIndex, CopyIndexes, ObjectId};
use tokio::sync::SemaphorePermit;

use crate::Error;
use crate::digest::{Digest, Selection};
use crate::index::{Decoder, Entry, State};
use crate::limits::{BUDGET_ENTRIES, KEPT_ENTRIES, OBJECT_MAX, WINDOW_ENTRIES};
use crate::messages::volume::{FileStatus, Served, Volumes};
use crate::replicas::Replicas;
use crate::window::Window;

/// The offset at which a read of a whole file stops.
const WHOLE: u64 = i64::MAX as u64;
const ENTRY_BYTES_MIN: u64 = 16;
/// A data file begins with its version, placement and TTL in four bytes, and its compaction revision in two.
const REVISION_END: u64 = 6;

/// A part of one copy's index.
#[derive(Debug)]
pub(crate) struct Index {
    pub(crate) at: String,
    /// Only its access and revision.
    pub(crate) state: CopyIndex,
    pub(crate) window: Window,
}

type Wanted<'a> = &'a (dyn Fn(ObjectId) -> bool + Sync);

impl Replicas<'_> {
    /// The highest `wanted` objects of each copy. Drop the permit with them, and before the next read.
    pub(crate) async fn indexes(
        &self,
        holders: &[String],
        capacity: usize,
        wanted: Wanted<'_>,
    ) -> Result<(Vec<Index>, Option<SemaphorePermit<'_>>), Error> {
        let statuses = try_join_all(holders.iter().map(|at| self.file_status(at))).await?;
        let permit = self.reserve(&statuses).await;
        let indexes = try_join_all(holders.iter().map(|at| self.index(at, capacity, wanted))).await?;
        Ok((indexes, permit))
    }

    /// The objects that may differ between the copies. Indexes that fit in one window are not worth a further pass.
    pub(crate) async fn selection(&self, holders: &[String]) -> Result<Selection, Error> {
        let statuses = try_join_all(holders.iter().map(|at| self.file_status(at))).await?;
        if statuses
            .iter()
            .all(|it| it.index_size / ENTRY_BYTES_MIN < WINDOW_ENTRIES as u64)
        {
            return Ok(Selection::default());
        }
        let (_permit, hasher, mut digests) = (self.reserve(&statuses).await, RandomState::new(), Vec::new());
        for (at, status) in holders.iter().zip(&statuses) {
            let (mut decoder, mut digest) = (self.decoder(at, status)?, Digest::new(&hasher));
            self.read_index(at, WHOLE, |piece| decoder.feed(piece, |entry| digest.add(entry)))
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
            .budget
            .acquire_many(entries.min(BUDGET_ENTRIES as u64) as u32)
            .await
            .ok()
    }

    fn decoder(&self, at: &str, status: &FileStatus) -> Result<Decoder, Error> {
        Decoder::new(status.info.unwrap_or_default().offset_bytes).ok_or_else(|| self.invalid_index(at))
    }

    /// The state of these objects in each copy.
    pub(crate) async fn look_up(&self, holders: &[String], objects: &BTreeSet<ObjectId>) -> Result<CopyIndexes, Error> {
        let wanted = |object| objects.contains(&object);
        let (indexes, _permit) = self.indexes(holders, 2 * (objects.len() + 1), &wanted).await?;
        let copy = |Index { at, mut state, window }| {
            window.entries.iter().for_each(|entry| entry.add_to(&mut state));
            (at, state)
        };
        Ok(indexes.into_iter().map(copy).collect())
    }

    /// The same for one copy. Without `objects`, it returns only the access and the revision.
    pub(crate) async fn copy_at(&self, at: &str, objects: &[ObjectId]) -> Result<CopyIndex, Error> {
        let mut copies = self
            .look_up(&[at.to_owned()], &objects.iter().copied().collect())
            .await?;
        Ok(copies.remove(at).unwrap_or_default())
    }

    /// Counts the objects that a copy without files still serves, and that no index has.
    pub(crate) async fn served_only_at(&self, at: &str, holders: &[String]) -> Result<usize, Error> {
        let (mut count, mut next) = (0, Some(ObjectId::MAX));
        while let Some(highest) = next {
            let (mut served, volumes) = (Window::new(KEPT_ENTRIES), vec![self.volume]);
            let add = |Served { object }| {
                if object <= highest {
                    served.push(Entry {
                        object,
                        ..Entry::default()
                    });
                }
            };
            let call = "/volume_server_pb.VolumeServer/ReadAllNeedles";
            self.server(at)
                .await?
                .streaming(call, Volumes { volumes }, OBJECT_MAX, add)
                .await?;
            let mut unique = BTreeSet::from_iter(served.entries.iter().map(|entry| entry.object));
            let (indexes, _permit) = self
                .indexes(holders, 2 * KEPT_ENTRIES, &|object| unique.contains(&object))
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

    async fn index(&self, at: &str, capacity: usize, wanted: Wanted<'_>) -> Result<Index, Error> {
        let read_only = self.unmounted != Some(at) && self.status(at).await?.read_only;
        let status = self.file_status(at).await?;
        let info = status.info.unwrap_or_default();
        let mut decoder = self.decoder(at, &status)?;
        let mut window = Window::new(capacity);
        let mut add = |entry: Entry| {
            if wanted(entry.object) {
                window.push(entry);
            }
        };
        let exists = self
            .read_index(at, WHOLE, |piece| decoder.feed(piece, &mut add))
            .await?;
        // The same test as SeaweedFS applies when it loads a copy. After a power failure the file may have its full
        // length but end in zeros.
        let is_torn = match decoder.last.filter(|_| read_only) {
            Some(last) => last.end(info.version) != status.data_size || self.is_corrupt(at, last.object).await?,
            None => !exists,
        };
        let access = match (is_torn, read_only, info.read_only) {
            (true, ..) => Access::Torn,
            (false, false, _) => Access::Writable,
            (false, true, true) => Access::MarkedReadOnly,
            (false, true, false) => Access::ReadOnly,
        };
        Ok(Index {
            at: at.to_owned(),
            state: CopyIndex {
                revision: status.revision,
                access,
                ..CopyIndex::default()
            },
            window: window.finish(),
        })
    }

    async fn file_status(&self, at: &str) -> Result<FileStatus, Error> {
        let call = "/volume_server_pb.VolumeServer/ReadVolumeFileStatus";
        if self.unmounted != Some(at) {
            return self.call_for_volume(at, call).await;
        }
        // A server reports no status for an unmounted copy. Its format is that of the mounted ones.
        let header = self.file_start(at, ".dat", REVISION_END).await?;
        let (&[_, _, _, _, high, low, ..], Some(mounted)) =
            (header.as_slice(), self.topology.holders(self.volume).pop())
        else {
            return Err(self.invalid_index(at));
        };
        let status: FileStatus = self.call_for_volume(&mounted, call).await?;
        Ok(FileStatus {
            revision: u16::from_be_bytes([high, low]).into(),
            ..status
        })
    }

    pub(crate) fn invalid_index(&self, at: &str) -> Error {
        Error::Index {
            volume: self.volume,
            at: at.to_owned(),
        }
    }
}
