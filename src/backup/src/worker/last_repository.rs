//! Records which repository the tier uses, so that a restarted worker does not initialise an empty mount point.

use std::path::Path;

use crate::repository::{Repository, RepositoryConfig};
use crate::{Error, ErrorKind, Result};

/// In the work directory. Holds the lineage and the location.
const RECORD: &str = "last-repository";

/// Opens the repository for writing. Initialises it only if this lineage has not used the location before.
pub(super) async fn open(config: &RepositoryConfig, work_dir: &Path, lineage: &str) -> Result<Repository> {
    let (path, record) = (work_dir.join(RECORD), format!("{lineage}\n{}\n", config.location));
    let is_known = std::fs::read_to_string(&path).is_ok_and(|saved| saved == record);
    if is_known && let Err(error) = Box::pin(Repository::open(config)).await {
        return Err(if error.kind() == ErrorKind::Missing {
            Error::missing(format!(
                "{error}. This tier has used it before; to start an empty repository there, delete {} on the backup worker",
                path.display()
            ))
        } else {
            error
        });
    }
    let repository = Box::pin(Repository::create(config)).await?;
    if !is_known && let Err(error) = quorate_fs::replace(&path, record.as_bytes(), quorate_fs::Options::PRIVATE) {
        tracing::warn!(%error, path = %path.display(), "cannot record the repository's location");
    }
    Ok(repository)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[tokio::test]
    async fn an_unmounted_repository_is_not_initialised_again() {
        let directory = tempfile::tempdir().unwrap();
        let work = directory.path();
        let (folder, moved) = (work.join("mount"), work.join("moved"));
        let config = RepositoryConfig::folder(&folder);
        open(&config, work, "1").await.unwrap();
        fs::rename(&folder, &moved).unwrap();
        fs::create_dir(&folder).unwrap();
        let error = open(&config, work, "1").await.unwrap_err().to_string();
        assert!(error.contains("mounted") && error.contains(RECORD), "{error}");
        assert_eq!(fs::read_dir(&folder).unwrap().count(), 0);
        fs::rename(&moved, &folder).unwrap();
        open(&config, work, "1").await.unwrap();

        // Deleting the record, a new tier and a new location each allow an empty repository.
        fs::remove_dir_all(&folder).unwrap();
        fs::remove_file(work.join(RECORD)).unwrap();
        open(&config, work, "1").await.unwrap();
        fs::remove_dir_all(&folder).unwrap();
        open(&config, work, "2").await.unwrap();
        open(&RepositoryConfig::folder(&moved), work, "2").await.unwrap();
    }
}
