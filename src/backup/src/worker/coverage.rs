//! What this tier's lineage can restore, as reported to the supervisors.

use std::collections::BTreeMap;

use quorate_model::backup::{Archive, ClusterBackups, Window};
use quorate_model::cluster::EngineKind;
use quorate_model::{Finding, UnixMillis};
use quorate_planner::backup::{scratch_space, unreadable_objects};

use crate::mariadb::archive::ArchiveState;
use crate::repository::{Kind, Lineage};
use crate::scratch_space::SERVER_BYTES;
use crate::{Result, seaweedfs};

/// A summary of the lineage's manifests.
#[derive(Debug)]
pub(super) struct Catalog {
    /// Oldest first.
    snapshots: BTreeMap<(Kind, String), Vec<Snapshot>>,
    /// Only other lineages have data. A scheduled backup of this tier would take their place as the default for a restore.
    pub(super) awaiting_restore: bool,
    /// The space that a drill has while no other job runs.
    pub(super) scratch_bytes: Option<u64>,
}

#[derive(Debug)]
struct Snapshot {
    time: UnixMillis,
    bytes: u64,
    unreadable_objects: u64,
}

impl Catalog {
    pub(super) async fn load(lineage: &Lineage) -> Result<Self> {
        let mut catalog = Self {
            snapshots: snapshots(lineage).await?,
            awaiting_restore: false,
            scratch_bytes: None,
        };
        if catalog.is_empty() {
            for other in lineage.repository().lineages().await? {
                catalog.awaiting_restore |= other.id() != lineage.id() && !snapshots(&other).await?.is_empty();
            }
        }
        Ok(catalog)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.snapshots.is_empty()
    }

    /// A warning if the cluster's newest snapshot lacks objects, or is about to outgrow the scratch space.
    pub(super) fn finding(&self, kind: Kind, cluster: &str) -> Option<Finding> {
        let newest = self.snapshots.get(&(kind, cluster.to_owned()))?.last()?;
        if kind == Kind::Mariadb {
            return scratch_space(cluster, newest.bytes + SERVER_BYTES, self.scratch_bytes?);
        }
        (newest.unreadable_objects > 0).then(|| unreadable_objects(cluster, newest.unreadable_objects))
    }

    pub(super) fn coverage(&self, kind: Kind, cluster: &str) -> ClusterBackups {
        let times = self
            .snapshots
            .get(&(kind, cluster.to_owned()))
            .map(Vec::as_slice)
            .unwrap_or_default();
        let (oldest, newest) = (times.first().map(|it| it.time), times.last().map(|it| it.time));
        // Without binlogs, nothing between two base backups is restorable.
        let from = if kind == Kind::Mariadb { newest } else { oldest };
        ClusterBackups {
            engine: match kind {
                Kind::Mariadb => EngineKind::Mariadb,
                Kind::Redis => EngineKind::Redis,
                Kind::Seaweedfs => EngineKind::Seaweedfs,
                Kind::Config => EngineKind::Backup,
            },
            cluster: cluster.to_owned(),
            backups: times.len() as u64,
            last_backup: newest,
            window: from.zip(newest).map(|(from, to)| Window { from, to }),
            archive: None,
        }
    }
}

async fn snapshots(lineage: &Lineage) -> Result<BTreeMap<(Kind, String), Vec<Snapshot>>> {
    let mut times = BTreeMap::<_, Vec<_>>::new();
    for manifest in lineage.all_manifests().await? {
        if manifest.kind != Kind::Config {
            times
                .entry((manifest.kind, manifest.cluster.clone()))
                .or_default()
                .push(Snapshot {
                    time: manifest.time,
                    bytes: manifest.bytes(),
                    unreadable_objects: seaweedfs::unreadable_objects(&manifest),
                });
        }
    }
    Ok(times)
}

/// Replaces the window with the one that the archive proves.
pub(super) fn add_archive(coverage: &mut ClusterBackups, state: ArchiveState, started: UnixMillis, now: UnixMillis) {
    coverage.window = state.windows.last().map(|it| Window {
        from: it.from.time,
        to: it.to.time,
    });
    let complete_at = state.head.map_or(started, |head| head.time);
    coverage.archive = Some(Archive {
        position: state.head.map(|head| head.gtid),
        // Archiving begins with the first base backup.
        lag_ms: if coverage.backups == 0 {
            0
        } else {
            now.0.saturating_sub(complete_at.0)
        },
        needs_base: state.needs_base,
        error: state.error,
    });
}
