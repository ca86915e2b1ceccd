//! Whether the objects of a copy can be read as its index describes them.

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use quorate_model::seaweedfs::ObjectId;

use crate::Error;
use crate::index::{self, Entry, State};
use crate::indexes::KEPT_ENTRIES;
use crate::messages::volume::{ObjectStatus, OneObject};
use crate::replicas::{OBJECT_MAX, Replicas};

/// Objects that a server reads at a time, if there is no limit on the rate.
const READ_AT_ONCE: usize = 8;
/// What reading an object costs a disk at least, in bytes.
const SEEK: u64 = 64 << 10;
/// Corrupt objects at which a check ends. The next one finds more.
const CORRUPT_MAX: usize = 1000;
/// How a server says that it cannot read an object as its index describes it.
const CORRUPT: [&str; 6] = [
    "CRC",
    "EOF",
    "size mismatch",
    "entry not found",
    "out of range",
    "input/output error",
];
/// How it says that an object was deleted or has expired. 4.48 says `needle not found 7`.
const GONE: [&str; 3] = ["not found", "needle not found", "already deleted"];

/// What a server finds when it reads an object.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reading {
    Sound,
    /// Deleted, expired, or never there.
    Gone,
    Corrupt,
    /// Another object stands at its place: a bit has flipped in one of the two numbers.
    Other(ObjectId),
}

/// What is wrong in a copy.
#[derive(Debug, Default)]
pub(crate) struct Findings {
    /// Objects that cannot be read, now or after the server's next start.
    pub(crate) corrupt: Vec<ObjectId>,
    /// Numbers that the data file has and the index has not. Which of the two is right only another copy can tell.
    pub(crate) unindexed: Vec<ObjectId>,
}

impl Findings {
    pub(crate) const fn count(&self) -> usize {
        self.corrupt.len() + self.unindexed.len()
    }
}

impl Replicas<'_> {
    pub(crate) async fn is_corrupt(&self, at: &str, object: ObjectId) -> Result<bool, Error> {
        Ok(matches!(
            self.read(at, object).await?,
            Reading::Corrupt | Reading::Other(_)
        ))
    }

    /// The server reads the object and compares its checksum.
    pub(crate) async fn read(&self, at: &str, object: ObjectId) -> Result<Reading, Error> {
        let asked = OneObject {
            volume: self.volume,
            object,
            ..OneObject::default()
        };
        let call = "/volume_server_pb.VolumeServer/VolumeNeedleStatus";
        match self.server(at).await?.ask(call, asked, OBJECT_MAX).await {
            Ok(ObjectStatus { object: found }) if found == object => Ok(Reading::Sound),
            Ok(ObjectStatus { object: found }) => Ok(Reading::Other(found)),
            Err(Error::Refused { reason, .. }) if GONE.contains(&without_number(&reason)) => Ok(Reading::Gone),
            Err(Error::Refused { reason, .. }) if CORRUPT.iter().any(|word| reason.contains(word)) => {
                Ok(Reading::Corrupt)
            }
            Err(error) => Err(error),
        }
    }

    /// The objects of a copy that must be written again.
    pub(crate) async fn corrupt(&self, at: &str) -> Result<Vec<ObjectId>, Error> {
        let Findings { mut corrupt, unindexed } = self.scrub(at).await?;
        for object in unindexed {
            corrupt.extend(self.is_elsewhere(at, object).await?.then_some(object));
        }
        Ok(corrupt)
    }

    /// Has every object of a copy read. SeaweedFS's own `ScrubVolume` knows no limit, and holds up writes until it is through.
    pub(crate) async fn scrub(&self, at: &str) -> Result<Findings, Error> {
        let (mut found, mut next) = (Findings::default(), Some(ObjectId::MAX));
        while let Some(highest) = next.take().filter(|_| found.count() < CORRUPT_MAX) {
            let (indexes, _) = self
                .indexes(&[at.to_owned()], KEPT_ENTRIES, &|object| object <= highest)
                .await?;
            for index in indexes {
                next = index.window.lowest.checked_sub(1);
                self.scrub_entries(at, index.window.entries, &mut found).await?;
            }
        }
        found.corrupt.truncate(CORRUPT_MAX);
        found.unindexed.truncate(CORRUPT_MAX);
        Ok(found)
    }

    async fn scrub_entries(&self, at: &str, mut entries: Vec<Entry>, found: &mut Findings) -> Result<(), Error> {
        found.corrupt.extend(
            entries
                .iter()
                .filter(|it| it.state == State::Invalid)
                .map(|it| it.object),
        );
        entries.retain(|entry| entry.state == State::Live);
        entries.sort_unstable_by_key(|entry| entry.offset);
        let read = |entry: Entry| async move {
            self.pace(u64::try_from(entry.size).unwrap_or_default().max(SEEK)).await;
            Ok::<_, Error>((entry, self.read(at, entry.object).await?))
        };
        let at_once = if self.bytes_per_second == 0 { READ_AT_ONCE } else { 1 };
        let mut readings = stream::iter(entries).map(read).buffered(at_once);
        // These count only if the index does not have them.
        let mut suspects = Findings::default();
        while found.count() < CORRUPT_MAX
            && let Some((entry, reading)) = readings.try_next().await?
        {
            match reading {
                Reading::Sound => {}
                Reading::Corrupt => found.corrupt.push(entry.object),
                Reading::Other(other) => suspects.unindexed.push(other),
                // A server reads its index once. A number may have flipped there since, and then it still knows the right one.
                Reading::Gone => {
                    let record = self.record(at, entry.stored()).await.unwrap_or_default();
                    if let Some(other) = index::object_of(&record).filter(|other| *other != entry.object)
                        && self.read(at, other).await? == Reading::Sound
                    {
                        suspects.corrupt.push(other);
                    }
                }
            }
        }
        if suspects.count() > 0 {
            let copy = self
                .copy_at(at, &[&suspects.corrupt[..], &suspects.unindexed].concat())
                .await?;
            let is_unindexed = |object: &ObjectId| !copy.live.contains_key(object) && !copy.deleted.contains(object);
            found.corrupt.extend(suspects.corrupt.into_iter().filter(is_unindexed));
            found
                .unindexed
                .extend(suspects.unindexed.into_iter().filter(is_unindexed));
        }
        Ok(())
    }

    /// If another copy has the number that the data file names, the index is what is wrong, and the object cannot be read here.
    async fn is_elsewhere(&self, at: &str, object: ObjectId) -> Result<bool, Error> {
        for other in self.seen.holders(self.volume).iter().filter(|other| *other != at) {
            if self.read(other, object).await? == Reading::Sound {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

fn without_number(reason: &str) -> &str {
    reason.trim_end_matches(|last: char| last.is_ascii_digit()).trim_end()
}
