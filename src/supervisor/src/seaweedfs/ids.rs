//! The highest volume id that was ever used, kept on disk: masters that all start anew have forgotten theirs (docs/decisions/seaweedfs-repair.md).

use quorate_api::chain;
use quorate_api::rest::RepairView;
use quorate_model::seaweedfs::{Topology, VolumeId};
use quorate_planner::seaweedfs::safe_id;
use quorate_seaweedfs::Client;
use tracing::debug;

use super::Keeper;
use super::note::Note;

/// Each supervisor has its own.
#[derive(Debug)]
pub(super) struct Ids {
    note: Note,
    used: VolumeId,
}

impl Ids {
    pub(super) fn load(note: Note) -> Self {
        Self {
            used: note.read(),
            note,
        }
    }

    pub(super) const fn highest(&self) -> VolumeId {
        self.used
    }

    /// Notes the ids that are there, and makes the masters skip those that they do not know.
    pub(super) async fn keep(&mut self, keeper: &Keeper, client: &Client, living: &Topology) -> Option<RepairView> {
        let ids = living
            .servers
            .values()
            .flat_map(|server| server.volumes.keys().chain(server.shards.keys()));
        let highest = ids.max().copied().unwrap_or_default();
        if highest > self.used {
            self.used = highest;
            self.note.write(&highest).await;
        }
        if highest == self.used || !keeper.leads() {
            return None;
        }
        let known = client.highest_id().await;
        let known = known
            .inspect_err(|error| debug!(error = %chain(error), "volume ids are not watched"))
            .ok()?;
        let next = safe_id(self.used, known)?;
        let (at, _) = living
            .servers
            .iter()
            .max_by_key(|(_, server)| server.free)
            .filter(|(_, it)| it.free > 0)?;
        if !keeper.may_act().await {
            return None;
        }
        let problem = format!(
            "the masters knew volume ids up to {known} only, and {} was used",
            self.used
        );
        let step = format!("new volumes get ids above {next}");
        Some(keeper.record(problem, vec![step], client.skip_ids(living, at, next).await))
    }
}
