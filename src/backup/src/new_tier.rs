//! Selects and checks the backups from which a lost tier is rebuilt.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use quorate_model::UnixMillis;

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
    for other in repository.lineages().await? {
        if other.created() < chosen.created() && last_write(&other).await? > chosen.created() {
            return Err(Error::invalid(format!(
                "two tiers have written to this repository at the same time: lineage {} continued after {} began at {}. See \
                 `quorate backup list`, and select one with --lineage",
                other.id(),
                chosen.id(),
                rfc3339(chosen.created())
            )));
        }
    }
    Ok(chosen)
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
                lineage.check(file, &progress).await?;
            }
            if kind == Kind::Seaweedfs {
                seaweedfs::drill(lineage, &manifest, &progress).await?;
            }
            clusters.insert((kind, cluster));
        }
    }
    Ok(clusters)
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

    async fn snapshot(lineage: &Lineage, time: UnixMillis) {
        let mut manifest = lineage.draft(Kind::Redis, "cache");
        manifest.time = time;
        lineage
            .put(&mut manifest, "shard", &b"keys"[..], &Progress::default())
            .await
            .unwrap();
        lineage.commit(&manifest).await.unwrap();
    }

    #[tokio::test]
    async fn a_rehearsal_does_not_become_the_source_of_a_real_restore() {
        let folder = tempfile::tempdir().unwrap();
        let repository = Repository::create(&RepositoryConfig::folder(folder.path()))
            .await
            .unwrap();
        let original = repository.begin_lineage("1", "main").await.unwrap();
        snapshot(&original, original.created()).await;
        tokio::time::sleep(std::time::Duration::from_millis(2)).await;
        let restored = repository.begin_lineage("2", "main").await.unwrap();
        assert_eq!(source(&repository, None, None).await.unwrap().id(), "1");
        snapshot(&restored, restored.created()).await;
        assert_eq!(source(&repository, None, None).await.unwrap().id(), "2");

        snapshot(&original, UnixMillis(restored.created().0 + 1)).await;
        let error = source(&repository, None, None).await.unwrap_err();
        assert!(error.to_string().contains("--lineage"), "{error}");
        assert_eq!(source(&repository, Some("1"), None).await.unwrap().id(), "1");
        assert_eq!(
            source(&repository, None, Some(original.created())).await.unwrap().id(),
            "1"
        );
    }
}
