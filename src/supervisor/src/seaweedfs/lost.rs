//! Volumes without any copy. Nobody else knows that they existed, so each supervisor keeps the list of volumes on its disk.

use std::collections::BTreeMap;

use quorate_model::Moment;
use quorate_model::seaweedfs::{LastSeen, Topology, Trouble, VolumeId};
use quorate_planner::seaweedfs::Memory;
use quorate_seaweedfs::Client;

use super::note::Note;

/// Who had which volume, also before a restart.
#[derive(Debug)]
pub(super) struct Lost {
    memory: Memory,
    note: Note,
    saved: BTreeMap<VolumeId, LastSeen>,
}

impl Lost {
    pub(super) fn load(note: Note, now: Moment) -> Self {
        let saved = note.read();
        Self {
            memory: Memory::restore(&saved, now),
            note,
            saved,
        }
    }

    /// Volumes without any copy, except those of buckets that were deleted.
    pub(super) async fn find(&mut self, client: &Client, all: &Topology, now: Moment) -> Option<Trouble> {
        let found = self.memory.note(all, now);
        for collection in self.memory.maybe_deleted() {
            match client.has_folder(&collection).await {
                Ok(true) => {}
                Ok(false) => self.memory.forget(&collection),
                // Filers that fail are reported by themselves.
                Err(_) => break,
            }
        }
        let snapshot = self.memory.snapshot();
        if snapshot != self.saved {
            self.note.write(&snapshot).await;
            self.saved = snapshot;
        }
        found.and_then(|_| self.memory.trouble(all))
    }
}
