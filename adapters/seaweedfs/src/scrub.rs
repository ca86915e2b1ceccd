//! Verifies that the objects of a copy can be read as its index describes them.

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use quorate_model::seaweedfs::ObjectId;

use crate::Error;
use crate::index::{self, Entry, State};
use crate::limits::{OBJECT_TIMEOUT, SMALL_WINDOW_ENTRIES};
use crate::messages::volume::{NeedleRequest, ObjectStatus};
use crate::refusal::ServerErrorKind;
use crate::replicas::{ReadResult, Replicas};

/// The number of concurrent reads when there is no rate limit.
const READ_AT_ONCE: usize = 8;
/// The minimum cost of reading an object from disk, in bytes.
const MIN_READ_COST: u64 = 64 << 10;
/// A check stops at this many corrupt objects. The next one finds more.
const CORRUPT_MAX: usize = 1000;

/// The damage that a scrub found in a copy.
#[derive(Debug, Default)]
pub(crate) struct ScrubResult {
    /// Objects that cannot be read, now or after the server's next start.
    pub(crate) corrupt: Vec<ObjectId>,
    /// Ids that are in the data file but not in the index. Only another copy can show which of the two is right.
    pub(crate) unindexed: Vec<ObjectId>,
}

impl ScrubResult {
    pub(crate) const fn count(&self) -> usize {
        self.corrupt.len() + self.unindexed.len()
    }
}

impl Replicas<'_> {
    pub(crate) async fn is_corrupt(&self, server_addr: &str, object: ObjectId) -> Result<bool, Error> {
        Ok(matches!(
            self.read(server_addr, object).await?,
            ReadResult::Corrupt | ReadResult::WrongId(_)
        ))
    }

    /// Makes the server read an object and verify its checksum.
    pub(crate) async fn read(&self, server_addr: &str, object: ObjectId) -> Result<ReadResult, Error> {
        let request = NeedleRequest {
            volume: self.volume,
            object,
            ..NeedleRequest::default()
        };
        let call = "/volume_server_pb.VolumeServer/VolumeNeedleStatus";
        match self
            .server(server_addr)
            .await?
            .unary(call, request, OBJECT_TIMEOUT)
            .await
        {
            Ok(ObjectStatus { object: found }) if found == object => Ok(ReadResult::Intact),
            Ok(ObjectStatus { object: found }) => Ok(ReadResult::WrongId(found)),
            Err(error) if ServerErrorKind::ObjectGone.matches(&error) => Ok(ReadResult::Gone),
            Err(error) if ServerErrorKind::ObjectCorrupt.matches(&error) => Ok(ReadResult::Corrupt),
            Err(error) => Err(error),
        }
    }

    /// The objects of a copy that must be written again.
    pub(crate) async fn corrupt(&self, server_addr: &str) -> Result<Vec<ObjectId>, Error> {
        let ScrubResult { mut corrupt, unindexed } = self.scrub(server_addr).await?;
        for object in unindexed {
            corrupt.extend(self.is_in_other_copy(server_addr, object).await?.then_some(object));
        }
        Ok(corrupt)
    }

    /// Reads every object of a copy. SeaweedFS's own `ScrubVolume` has no rate limit, and blocks writes until it
    /// finishes.
    pub(crate) async fn scrub(&self, server_addr: &str) -> Result<ScrubResult, Error> {
        let (mut found, mut next) = (ScrubResult::default(), Some(ObjectId::MAX));
        while let Some(highest) = next.take().filter(|_| found.count() < CORRUPT_MAX) {
            let (indexes, _) = self
                .indexes(&[server_addr.to_owned()], SMALL_WINDOW_ENTRIES, &|object| {
                    object <= highest
                })
                .await?;
            for index in indexes {
                // The window is the part of the index that was read: the entries from `lowest` to `highest`.
                next = index.window.lowest.checked_sub(1);
                self.scrub_entries(server_addr, index.window.entries, &mut found)
                    .await?;
            }
        }
        found.corrupt.truncate(CORRUPT_MAX);
        found.unindexed.truncate(CORRUPT_MAX);
        Ok(found)
    }

    async fn scrub_entries(
        &self,
        server_addr: &str,
        mut entries: Vec<Entry>,
        found: &mut ScrubResult,
    ) -> Result<(), Error> {
        found.corrupt.extend(
            entries
                .iter()
                .filter(|it| it.state == State::Invalid)
                .map(|it| it.object),
        );
        entries.retain(|entry| entry.state == State::Live);
        entries.sort_unstable_by_key(|entry| entry.offset);
        let read = |entry: Entry| async move {
            self.throttle(u64::try_from(entry.size).unwrap_or_default().max(MIN_READ_COST))
                .await;
            Ok::<_, Error>((entry, self.read(server_addr, entry.object).await?))
        };
        let at_once = if self.bytes_per_second == 0 { READ_AT_ONCE } else { 1 };
        let mut readings = stream::iter(entries).map(read).buffered(at_once);
        // These count only if the index does not have them.
        let mut suspects = ScrubResult::default();
        while found.count() < CORRUPT_MAX
            && let Some((entry, reading)) = readings.try_next().await?
        {
            match reading {
                ReadResult::Intact => {}
                ReadResult::Corrupt => found.corrupt.push(entry.object),
                ReadResult::WrongId(other) => suspects.unindexed.push(other),
                // A server loads its index once. If an id has flipped in the file since, the server still knows the
                // object by its correct id.
                ReadResult::Gone => {
                    let record = self
                        .read_record(server_addr, entry.location())
                        .await
                        .unwrap_or_default();
                    if let Some(other) = index::object_of(&record).filter(|other| *other != entry.object)
                        && self.read(server_addr, other).await? == ReadResult::Intact
                    {
                        suspects.corrupt.push(other);
                    }
                }
            }
        }
        if suspects.count() > 0 {
            let copy = self
                .read_copy_index(server_addr, &[&suspects.corrupt[..], &suspects.unindexed].concat())
                .await?;
            let is_unindexed = |object: &ObjectId| !copy.live.contains_key(object) && !copy.deleted.contains(object);
            found.corrupt.extend(suspects.corrupt.into_iter().filter(is_unindexed));
            found
                .unindexed
                .extend(suspects.unindexed.into_iter().filter(is_unindexed));
        }
        Ok(())
    }

    /// Whether another copy has the id that this data file contains. If so, the index here is wrong and the object is
    /// unreadable in this copy.
    async fn is_in_other_copy(&self, server_addr: &str, object: ObjectId) -> Result<bool, Error> {
        for other in self
            .topology
            .holders(self.volume)
            .iter()
            .filter(|other| *other != server_addr)
        {
            if self.read(other, object).await? == ReadResult::Intact {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
