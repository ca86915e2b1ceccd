//! Chooses between the root of a Kubernetes volume and a subdirectory of it.
//!
//! The agent owns only the subdirectory, so only there do new files inherit the synchronous attribute. The disk's content
//! decides, whichever of the two `-dir` names, so regenerated manifests hide no volume.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use quorate_seaweedfs::VOLUMES_SUBDIRECTORY;

use super::command_line::CommandLine;

/// The id that a volume server writes at its first start, and the files by which it finds volumes and shards.
const SERVER_EXTENSIONS: [&str; 5] = ["uuid", "dat", "idx", "vif", "ecx"];

/// The command with the directories that have the volumes.
pub(super) fn resolve(mut command: Vec<String>) -> io::Result<Vec<String>> {
    let named = CommandLine(&command).values("dir");
    if CommandLine(&command).has_subcommand(&["volume"]) {
        let found = named.iter().map(|it| Ok(locate(Path::new(it))?.display().to_string()));
        let found = found.collect::<io::Result<Vec<_>>>()?;
        // Of the same flag twice, the last one counts.
        command.extend((found != named).then(|| format!("-dir={}", found.join(","))));
    }
    Ok(command)
}

fn locate(named: &Path) -> io::Result<PathBuf> {
    let parent = named.parent().filter(|_| named.ends_with(VOLUMES_SUBDIRECTORY));
    let root = parent.map_or(named, |it| if it.as_os_str().is_empty() { Path::new(".") } else { it });
    let subdirectory = root.join(VOLUMES_SUBDIRECTORY);
    let exists = subdirectory.try_exists()?;
    if parent.is_none() && !exists {
        return Ok(named.to_owned());
    }
    let is_servers = |file: &PathBuf| SERVER_EXTENSIONS.iter().any(|it| has_extension(file, it));
    if entries(root)?.iter().any(is_servers) {
        if exists {
            merge(&subdirectory, root)?;
        }
        return Ok(root.to_owned());
    }
    fs::create_dir_all(&subdirectory)?;
    File::open(root)?.sync_all()?;
    Ok(subdirectory)
}

/// Moves the volumes to the root, which a release without the subdirectory has used meanwhile. A volume that is in both
/// stays. Data files move last, so that an interrupted merge continues.
fn merge(subdirectory: &Path, root: &Path) -> io::Result<()> {
    let mut files = entries(subdirectory)?;
    files.sort_by_key(|file| has_extension(file, "dat"));
    for file in files {
        let target = root.join(file.file_name().unwrap_or_default());
        if !target.try_exists()? && !target.with_extension("dat").try_exists()? {
            fs::rename(file, target)?;
        } else if has_extension(&file, "dat") {
            tracing::warn!(
                "`{}` is not used, because the server has `{}`",
                file.display(),
                target.display()
            );
        }
    }
    File::open(root)?.sync_all()
}

fn has_extension(file: &Path, extension: &str) -> bool {
    file.extension().is_some_and(|it| it == extension)
}

fn entries(folder: &Path) -> io::Result<Vec<PathBuf>> {
    fs::read_dir(folder)?.map(|entry| Ok(entry?.path())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn volumes_in_both_places_are_merged_without_mixing_copies() {
        let root = tempfile::tempdir().unwrap();
        let (root, subdirectory) = (root.path(), locate(&root.path().join(VOLUMES_SUBDIRECTORY)).unwrap());
        for name in ["b_1.dat", "b_1.idx", "b_2.dat", "b_2.idx", "b_2.vif"] {
            fs::write(subdirectory.join(name), "old").unwrap();
        }
        assert_eq!(locate(root).unwrap(), subdirectory);
        for name in ["b_2.dat", "b_2.idx"] {
            fs::write(root.join(name), "new").unwrap();
        }
        assert_eq!(locate(&subdirectory).unwrap(), root);
        let contents = ["b_1.dat", "b_1.idx", "b_2.dat", "b_2.idx", "b_2.vif"];
        let contents = contents.map(|it| fs::read_to_string(root.join(it)).unwrap_or_default());
        assert_eq!(contents, ["old", "old", "new", "new", ""]);
    }
}
