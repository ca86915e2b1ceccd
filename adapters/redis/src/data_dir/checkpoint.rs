//! Relates a master's AOF to its replication offset. Redis stores no offset in the AOF, but writes the same commands to both.

use std::os::unix::fs::FileExt as _;
use std::{fs, io};

use quorate_model::redis::NodeId;

use super::{AofEnd, DataDir};
use crate::peer::WritePosition;

const CHECKPOINT: &str = "quorate-checkpoint";
/// Exists during a restart from the AOF, and names the replica to promote if that fails.
const FALLBACK: &str = "quorate-fallback";
/// The record is padded to this length and overwritten in place, within one disk sector.
const RECORD_BYTES: usize = 256;
/// Allowance for what only the AOF contains: a `SELECT` per file, and timestamp annotations.
const AOF_ONLY_BYTES: u64 = 4096;

/// The latest observation of a master, kept across a crash of the agent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Checkpoint {
    /// The replication ID.
    pub replication_id: String,
    /// The last observed replication offset.
    pub observed_offset: u64,
    /// Up to here the AOF has no write later than `observed_offset`.
    end_before_observation: AofEnd,
    /// An offset, and an AOF end that includes every write up to it.
    written: (u64, AofEnd),
}

/// Derives checkpoints from successive observations of a server.
#[derive(Debug, Default)]
pub struct Checkpoints {
    replication_id: String,
    previous_end: Option<AofEnd>,
    /// Like `written`, but some of the writes were still in the server's AOF buffer.
    buffered: Option<(u64, AofEnd)>,
    written: Option<(u64, AofEnd)>,
}

impl Checkpoints {
    /// `end` must have been read after `position`. Returns none until an observed offset has reached the file.
    pub fn observe(&mut self, position: WritePosition, end: AofEnd) -> Option<Checkpoint> {
        if position.replication_id != self.replication_id {
            *self = Self {
                replication_id: position.replication_id,
                ..Self::default()
            };
        }
        if position.buffered_bytes == 0 || self.buffered.is_none() {
            let bytes = end.bytes.saturating_add(position.buffered_bytes);
            self.buffered = Some((position.offset, AofEnd { bytes, ..end }));
        }
        self.written = self.buffered.take_if(|(_, needed)| *needed <= end).or(self.written);
        Some(Checkpoint {
            replication_id: self.replication_id.clone(),
            observed_offset: position.offset,
            end_before_observation: self.previous_end.replace(end).unwrap_or_default(),
            written: self.written?,
        })
    }
}

impl DataDir {
    /// Stores a checkpoint. It is not synced, because readers check it against the AOF.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn save_checkpoint(&self, checkpoint: &Checkpoint) -> io::Result<()> {
        let Checkpoint {
            replication_id,
            observed_offset,
            end_before_observation,
            written: (offset, end),
        } = checkpoint;
        let numbers = [
            *observed_offset,
            end_before_observation.sequence,
            end_before_observation.bytes,
            *offset,
            end.sequence,
            end.bytes,
        ];
        let record = format!("{replication_id} {}", numbers.map(|it| it.to_string()).join(" "));
        let file = fs::File::options()
            .write(true)
            .create(true)
            .truncate(false)
            .open(self.dir.join(CHECKPOINT))?;
        file.write_all_at(format!("{record:RECORD_BYTES$}").as_bytes(), 0)
    }

    /// The stored checkpoint, if it is readable.
    #[must_use]
    pub fn checkpoint(&self) -> Option<Checkpoint> {
        let text = fs::read_to_string(self.dir.join(CHECKPOINT)).ok()?;
        let mut words = text.split_ascii_whitespace();
        let replication_id = words.next()?.to_owned();
        let mut number = || words.next()?.parse::<u64>().ok();
        let end = |sequence, bytes| AofEnd { sequence, bytes };
        Some(Checkpoint {
            replication_id,
            observed_offset: number()?,
            end_before_observation: end(number()?, number()?),
            written: (number()?, end(number()?, number()?)),
        })
    }

    /// A replication offset up to which the AOF has every write; none if it is shorter than it once was.
    #[must_use]
    pub fn covered_offset(&self, checkpoint: &Checkpoint) -> Option<u64> {
        let (offset, from) = checkpoint.written;
        if self.aof_end()? < from || self.is_aof_truncated() {
            return None;
        }
        let later = self.increment_ends().filter(|end| *end > from);
        let appended: u64 = later
            .map(|end| end.bytes - if end.sequence == from.sequence { from.bytes } else { 0 })
            .sum();
        Some(offset.saturating_add(appended.saturating_sub(AOF_ONLY_BYTES)))
    }

    /// The approximate offset at which the AOF ends, if a power failure has cut it short of the checkpoint.
    #[must_use]
    pub fn truncated_offset(&self, checkpoint: &Checkpoint) -> Option<u64> {
        let (offset, from) = checkpoint.written;
        let end = self
            .aof_end()
            .filter(|end| end.sequence == from.sequence && *end < from)?;
        Some(offset.saturating_sub(from.bytes - end.bytes))
    }

    /// A position in the AOF's last file before which every write has a replication offset of at most `offset`, if one is known.
    #[must_use]
    pub fn replicated_bytes(&self, checkpoint: &Checkpoint, offset: u64) -> Option<u64> {
        let AofEnd { sequence, bytes } = checkpoint.end_before_observation;
        // The factor allows for a timestamp annotation before each command.
        let lost = checkpoint.observed_offset.saturating_sub(offset).saturating_mul(2);
        let position = bytes.checked_sub(lost)?.saturating_sub(AOF_ONLY_BYTES);
        (self.aof_end()?.sequence == sequence).then_some(position)
    }

    /// Whether the AOF may have writes beyond the checkpoint's last observed offset.
    #[must_use]
    pub fn has_unobserved_writes(&self, checkpoint: &Checkpoint) -> bool {
        self.aof_end() > Some(checkpoint.end_before_observation)
    }

    /// Records that a restart from the AOF begins, and which replica takes over if it fails.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn save_fallback(&self, replica: &NodeId) -> io::Result<()> {
        self.replace(FALLBACK, replica.as_str())
    }

    /// The replica that was recorded for an unfinished restart.
    #[must_use]
    pub fn fallback(&self) -> Option<NodeId> {
        fs::read_to_string(self.dir.join(FALLBACK)).ok().map(NodeId::new)
    }

    /// Removes that record.
    pub fn clear_fallback(&self) {
        let _usually_absent = fs::remove_file(self.dir.join(FALLBACK));
    }
}

#[cfg(test)]
mod tests {
    use super::super::aof::tests::{data_dir, write_aof};
    use super::*;

    #[test]
    fn only_writes_that_reached_the_file_are_covered() {
        let dir = tempfile::tempdir().unwrap();
        let (home, mut checkpoints) = (data_dir(&dir, "yes"), Checkpoints::default());
        let mut observe = |offset, buffered_bytes, file_bytes| {
            write_aof(&dir, 1, file_bytes);
            let position = WritePosition {
                replication_id: "h".to_owned(),
                offset,
                buffered_bytes,
            };
            home.save_checkpoint(&checkpoints.observe(position, home.aof_end()?)?)
                .unwrap();
            home.covered_offset(&home.checkpoint()?)
        };
        assert_eq!(observe(1000, 100, 0), None);
        assert_eq!(observe(1000, 0, 100), Some(1000));
        assert_eq!(observe(1500, 500, 100), Some(1000));
        assert_eq!(observe(1600, 100, 600), Some(1500));
        let checkpoint = home.checkpoint().unwrap();
        let grown = Some(11_500 - AOF_ONLY_BYTES);
        for (sequence, bytes, covered) in [
            (1, 599, None),
            (1, 10_600, grown),
            (2, 0, Some(1500)),
            (2, 10_000, grown),
        ] {
            write_aof(&dir, sequence, bytes);
            assert_eq!(home.covered_offset(&checkpoint), covered);
        }
    }
}
