//! Backup and restore of configuration files and secrets, as one tar archive.

use std::collections::BTreeMap;
use std::fs::{self, DirBuilder};
use std::io::{self, Read as _};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Component, Path, PathBuf};

use crate::repository::{Kind, Lineage, Manifest};
use crate::{Context as _, Error, Progress, Result};

/// The cluster name of these snapshots.
pub const CLUSTER: &str = "tier";
const ARCHIVE: &str = "files.tar";
/// The archive is built in memory.
const BYTES_MAX: u64 = 16 << 20;
/// Counted for each entry, which also ends a loop of symbolic links.
const ENTRY_BYTES: u64 = 1024;

/// The result of [`backup`].
#[derive(Debug, Clone)]
pub struct Saved {
    /// The committed snapshot.
    pub manifest: Manifest,
    /// The secrets that were left out because the repository is not encrypted.
    pub skipped: Vec<PathBuf>,
}

/// Saves files and folders, each under its last path component. Secrets are saved only if they will be encrypted.
pub async fn backup(lineage: &Lineage, configs: &[PathBuf], secrets: &[PathBuf], progress: &Progress) -> Result<Saved> {
    progress.step("saving configuration files");
    let (configs, secrets, encrypted) = (configs.to_vec(), secrets.to_vec(), lineage.repository().encrypted());
    let packing = tokio::task::spawn_blocking(move || pack(&configs, &secrets, encrypted));
    let (archive, skipped) = packing.await.context("cannot read the configuration files")??;
    let mut manifest = lineage.draft(Kind::Config, CLUSTER);
    lineage
        .put(&mut manifest, ARCHIVE, archive.as_slice(), progress)
        .await?;
    lineage.commit(&manifest).await?;
    Ok(Saved { manifest, skipped })
}

/// Writes the saved files below `into`, readable only by their owner, and returns their paths.
///
/// If one exists with other content, nothing is written unless `overwrite` is set.
pub async fn restore(lineage: &Lineage, manifest: &Manifest, into: &Path, overwrite: bool) -> Result<Vec<PathBuf>> {
    let archive = lineage.read_bytes(manifest.file(ARCHIVE)?).await?;
    let files = unpack(&archive, into).with_context(|| format!("cannot unpack backup {}", manifest.id))?;
    let differs = |path: &Path, content: &[u8]| path.exists() && !fs::read(path).is_ok_and(|old| old == content);
    if !overwrite && let Some((path, _)) = files.iter().find(|(path, content)| differs(path, content)) {
        return Err(Error::exists(format!(
            "{} exists and differs from the backup. Use another directory, or --overwrite",
            path.display()
        )));
    }
    for (path, content) in &files {
        DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(path.parent().unwrap_or(into))
            .and_then(|()| quorate_fs::replace(path, content, quorate_fs::Options::PRIVATE))
            .with_context(|| format!("cannot write {}", path.display()))?;
    }
    Ok(files.into_keys().collect())
}

#[derive(Default)]
struct Collector {
    /// The canonical paths of the secrets, if they must be left out. They may be inside a folder of configuration files.
    excluded: Option<Vec<PathBuf>>,
    files: BTreeMap<PathBuf, Vec<u8>>,
    skipped: Vec<PathBuf>,
    bytes: u64,
}

impl Collector {
    /// Follows symbolic links and skips names that start with `..`, as Kubernetes volumes require.
    fn add(&mut self, path: &Path, name: &Path) -> Result<()> {
        let operation = format!("cannot back up {}", path.display());
        let real = path.canonicalize().context(&operation)?;
        if self.excluded.iter().flatten().any(|secret| real.starts_with(secret)) {
            self.skipped.push(path.to_owned());
            return Ok(());
        }
        let metadata = real.metadata().context(&operation)?;
        self.bytes += ENTRY_BYTES + metadata.len();
        if self.bytes > BYTES_MAX {
            return Err(Error::invalid(format!(
                "{operation}: the files exceed {BYTES_MAX} bytes in total. List only configuration files and secrets"
            )));
        }
        if metadata.is_dir() {
            for entry in fs::read_dir(path).context(&operation)? {
                let child = entry.context(&operation)?.file_name();
                if !child.as_encoded_bytes().starts_with(b"..") {
                    self.add(&path.join(&child), &name.join(&child))?;
                }
            }
        } else if metadata.is_file() {
            let content = fs::read(path).context(&operation)?;
            if self.excluded.is_some() && String::from_utf8_lossy(&content).contains("PRIVATE KEY-----") {
                self.skipped.push(path.to_owned());
            } else if self
                .files
                .insert(name.to_owned(), content.clone())
                .is_some_and(|other| other != content)
            {
                return Err(Error::invalid(format!(
                    "{operation}: another file is also saved as {}. List their parent folders instead",
                    name.display()
                )));
            }
        }
        Ok(())
    }
}

/// Returns the archive and the secrets that it omits.
fn pack(configs: &[PathBuf], secrets: &[PathBuf], encrypted: bool) -> Result<(Vec<u8>, Vec<PathBuf>)> {
    let mut collector = Collector {
        excluded: (!encrypted).then(|| secrets.iter().filter_map(|path| path.canonicalize().ok()).collect()),
        ..Collector::default()
    };
    for path in configs.iter().chain(secrets) {
        collector.add(path, Path::new(path.file_name().unwrap_or_default()))?;
    }
    let mut archive = tar::Builder::new(Vec::new());
    for (name, content) in &collector.files {
        let mut header = tar::Header::new_gnu();
        header.set_size(content.len() as u64);
        header.set_mode(0o600);
        archive
            .append_data(&mut header, name, content.as_slice())
            .with_context(|| format!("cannot archive {}", name.display()))?;
    }
    collector.skipped.sort();
    collector.skipped.dedup();
    Ok((
        archive.into_inner().context("cannot archive the configuration files")?,
        collector.skipped,
    ))
}

fn unpack(archive: &[u8], into: &Path) -> io::Result<BTreeMap<PathBuf, Vec<u8>>> {
    let mut files = BTreeMap::new();
    for entry in tar::Archive::new(archive).entries()? {
        let mut entry = entry?;
        let name = entry.path()?.into_owned();
        if !entry.header().entry_type().is_file() || !name.components().all(|part| matches!(part, Component::Normal(_)))
        {
            return Err(io::Error::other(format!(
                "{name:?} is not a file below the target directory"
            )));
        }
        let mut content = Vec::new();
        entry.read_to_end(&mut content)?;
        files.insert(into.join(name), content);
    }
    Ok(files)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ErrorKind;
    use crate::repository::tests::Fixture;

    #[tokio::test]
    async fn a_secret_in_a_config_folder_is_saved_only_encrypted() {
        for encrypted in [false, true] {
            let Fixture { dir, lineage, .. } = Fixture::new(encrypted).await;
            let (etc, out) = (dir.path().join("etc"), dir.path().join("out"));
            fs::create_dir_all(etc.join("..data")).unwrap();
            for name in ["a.yaml", "root"] {
                fs::write(etc.join("..data").join(name), name).unwrap();
                std::os::unix::fs::symlink(Path::new("..data").join(name), etc.join(name)).unwrap();
            }
            let secrets = [etc.join("root")];
            let saved = backup(&lineage, &[etc], &secrets, &Progress::default()).await.unwrap();
            assert_eq!(saved.skipped.is_empty(), encrypted);
            let expected = ["etc/a.yaml", "etc/root", "root"].map(|name| out.join(name));
            for _ in 0..2 {
                let written = restore(&lineage, &saved.manifest, &out, false).await.unwrap();
                assert_eq!(written, expected[..if encrypted { 3 } else { 1 }]);
            }

            fs::write(&expected[0], "edited").unwrap();
            let refused = restore(&lineage, &saved.manifest, &out, false).await.unwrap_err();
            assert_eq!(refused.kind(), ErrorKind::Exists);
            restore(&lineage, &saved.manifest, &out, true).await.unwrap();
            assert_eq!(fs::read(&expected[0]).unwrap(), b"a.yaml");
        }
    }
}
