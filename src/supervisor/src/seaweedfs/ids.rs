//! The highest volume id that was ever used, kept on disk: masters that all start anew have forgotten theirs (decision 0054).

use std::fs;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use quorate_api::chain;
use quorate_api::rest::RepairView;
use quorate_model::seaweedfs::{Topology, VolumeId};
use quorate_planner::seaweedfs::safe_id;
use quorate_seaweedfs::Client;
use tracing::{debug, warn};

use super::Keeper;

/// Each supervisor has its own.
#[derive(Debug)]
pub(super) struct Ids {
    file: PathBuf,
    used: VolumeId,
}

impl Ids {
    /// Without a file nothing is known yet.
    pub(super) fn load(data_dir: &Path, cluster: &str) -> Self {
        let file = data_dir.join(format!("seaweedfs-{cluster}.volume-id"));
        let used = fs::read_to_string(&file).ok().and_then(|text| text.trim().parse().ok());
        Self {
            file,
            used: used.unwrap_or_default(),
        }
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
            let file = self.file.clone();
            if let Ok(Err(error)) = tokio::task::spawn_blocking(move || save(&file, highest)).await {
                warn!(file = %self.file.display(), %error, "the highest volume id was not saved");
            }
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

fn save(file: &Path, id: VolumeId) -> io::Result<()> {
    let draft = file.with_extension("new");
    let mut written = fs::File::create(&draft)?;
    writeln!(written, "{id}")?;
    written.sync_all()?;
    fs::rename(draft, file)
}
