//! Selects and checks the backups from which a lost tier is rebuilt.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use quorate_model::UnixMillis;

use crate::mariadb::archive::{self, Target};
use crate::repository::{Kind, Lineage, Repository};
use crate::{Error, Progress, Result, files, rfc3339, seaweedfs};

/// The named lineage, or else the one that was being written at `time`.
///
/// A rehearsal leaves a newer lineage while the original tier continues. Only the operator knows which of the two is wanted.
pub async fn source(repository: &Repository, id: Option<&str>, time: Option<UnixMillis>) -> Result<Lineage> {
    repository.require_key()?;
    let chosen = repository.select_lineage(id, time).await?;
    if id.is_some() {
        return Ok(chosen);
    }
    let mut earlier = repository.lineages().await?;
    earlier.retain(|it| it.created() < chosen.created());
    for other in &earlier {
        if last_write(other).await? > chosen.created() {
            return Err(Error::invalid(format!(
                "two tiers have written to this repository at the same time: lineage {} continued after {} began at {}. See \
                 `quorate backup list`, and select one with --lineage",
                other.id(),
                chosen.id(),
                rfc3339(chosen.created())
            )));
        }
        refuse_incomplete(&chosen, other).await?;
    }
    Ok(chosen)
}

/// A restored tier can be lost during its first backup, which then lacks some clusters.
async fn refuse_incomplete(chosen: &Lineage, earlier: &Lineage) -> Result<()> {
    for kind in [Kind::Mariadb, Kind::Redis, Kind::Seaweedfs] {
        let (saved, before) = (chosen.clusters(kind).await?, earlier.clusters(kind).await?);
        if let Some(cluster) = before.iter().find(|it| !saved.contains(it)) {
            return Err(Error::invalid(format!(
                "the newest lineage, {}, has no backup of {kind}/{cluster}, but lineage {} has. See `quorate backup list`, and \
                 select one with --lineage",
                chosen.id(),
                earlier.id()
            )));
        }
    }
    Ok(())
}

async fn last_write(lineage: &Lineage) -> Result<UnixMillis> {
    let manifests = lineage.all_manifests().await?;
    let mut last = manifests.iter().map(|it| it.time).max();
    for cluster in lineage.clusters(Kind::Mariadb).await? {
        let segments = lineage.segment_ranges(&cluster).await?;
        last = last.max(segments.iter().map(|it| it.to).max());
    }
    Ok(last.unwrap_or_default())
}

/// Returns the lineage's clusters, after checking that each has an intact backup at or before `time`.
///
/// Binlogs are checked when they are replayed.
pub async fn check(lineage: &Lineage, time: Option<UnixMillis>) -> Result<BTreeSet<(Kind, String)>> {
    let (mut clusters, progress) = (BTreeSet::new(), Progress::default());
    for kind in [Kind::Mariadb, Kind::Redis, Kind::Seaweedfs, Kind::Config] {
        for cluster in lineage.clusters(kind).await? {
            let manifest = lineage.latest(kind, &cluster, time).await?;
            for file in manifest.files.values() {
                let checked = lineage.check(file, &progress).await;
                if checked.is_err() && kind == Kind::Mariadb && has_fallback(lineage, &cluster, time).await {
                    break;
                }
                checked?;
            }
            if kind == Kind::Seaweedfs {
                seaweedfs::drill(lineage, &manifest, &progress).await?;
            }
            clusters.insert((kind, cluster));
        }
    }
    Ok(clusters)
}

/// Whether a MariaDB restore reaches `time` from an older, intact base backup.
async fn has_fallback(lineage: &Lineage, cluster: &str, time: Option<UnixMillis>) -> bool {
    let (target, spool) = (time.map_or(Target::Latest, Target::Time), std::env::temp_dir());
    let planned = Box::pin(archive::plan(lineage, cluster, target, &spool, &Progress::default())).await;
    planned.is_ok_and(|plan| !plan.skipped.is_empty())
}

/// Writes the saved configuration files and secrets into a directory, and returns their paths.
pub async fn files(lineage: &Lineage, time: Option<UnixMillis>, into: &Path, overwrite: bool) -> Result<Vec<PathBuf>> {
    let manifest = lineage.latest(Kind::Config, files::CLUSTER, time).await?;
    files::restore(lineage, &manifest, into, overwrite).await
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::repository::RepositoryConfig;

    async fn snapshot(lineage: &Lineage, cluster: &str, time: UnixMillis) {
        let mut manifest = lineage.draft(Kind::Redis, cluster);
        manifest.time = time;
        lineage
            .put(&mut manifest, "shard", &b"keys"[..], &Progress::default())
            .await
            .unwrap();
        lineage.commit(&manifest).await.unwrap();
    }

    #[tokio::test]
    async fn a_partial_backup_or_a_rehearsal_is_never_the_default_source() {
        let folder = tempfile::tempdir().unwrap();
        let repository = Repository::create(&RepositoryConfig::folder(folder.path()))
            .await
            .unwrap();
        let original = repository.begin_lineage("1", "main").await.unwrap();
        snapshot(&original, "cache", original.created()).await;
        tokio::time::sleep(std::time::Duration::from_millis(2)).await;
        let restored = repository.begin_lineage("2", "main").await.unwrap();
        assert_eq!(source(&repository, None, None).await.unwrap().id(), "1");
        snapshot(&restored, "another", restored.created()).await;
        let error = source(&repository, None, None).await.unwrap_err();
        assert!(error.to_string().contains("redis/cache"), "{error}");
        snapshot(&restored, "cache", restored.created()).await;
        assert_eq!(source(&repository, None, None).await.unwrap().id(), "2");

        snapshot(&original, "cache", UnixMillis(restored.created().0 + 1)).await;
        let error = source(&repository, None, None).await.unwrap_err();
        assert!(error.to_string().contains("--lineage"), "{error}");
        assert_eq!(source(&repository, Some("1"), None).await.unwrap().id(), "1");
        assert_eq!(
            source(&repository, None, Some(original.created())).await.unwrap().id(),
            "1"
        );
    }
}
