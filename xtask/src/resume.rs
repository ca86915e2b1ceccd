//! Which stages of `make verify` have passed on this source tree.

use std::fs;
use std::io::ErrorKind;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, ensure};
use sha2::{Digest as _, Sha256};

/// One file per passed stage, which holds the digest of the tree that it passed on.
#[derive(Debug)]
pub(crate) struct Progress {
    root: PathBuf,
    folder: PathBuf,
    tree: String,
}

impl Progress {
    pub(crate) fn open(root: &Path, folder: PathBuf) -> anyhow::Result<Self> {
        fs::create_dir_all(&folder)?;
        Ok(Self {
            root: root.to_owned(),
            folder,
            tree: digest(root)?,
        })
    }

    pub(crate) fn has_passed(&self, stage: &str) -> bool {
        fs::read_to_string(self.folder.join(stage)).is_ok_and(|tree| tree == self.tree)
    }

    /// A pass counts only if the tree has not been edited since this run began.
    pub(crate) fn record(&self, stage: &str, passed: bool) -> anyhow::Result<()> {
        let counts = passed && digest(&self.root)? == self.tree;
        let path = self.folder.join(stage);
        fs::write(&path, if counts { &self.tree } else { "" }).with_context(|| format!("writing {}", path.display()))
    }
}

/// Names and contents of all files that git does not ignore, committed or not.
fn digest(root: &Path) -> anyhow::Result<String> {
    let listed = Command::new("git")
        .args(["ls-files", "-z", "--cached", "--others", "--exclude-standard"])
        .current_dir(root)
        .output()
        .context("running git")?;
    ensure!(
        listed.status.success(),
        "`make verify` needs a git checkout: {}",
        String::from_utf8_lossy(&listed.stderr)
    );
    let mut names: Vec<&[u8]> = listed.stdout.split(|byte| *byte == 0).collect();
    names.retain(|name| !name.is_empty());
    names.sort_unstable();
    let mut tree = Sha256::new();
    for name in names {
        let path = root.join(std::ffi::OsStr::from_bytes(name));
        let content = match fs::read(&path) {
            Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::IsADirectory) => continue,
            other => other.with_context(|| format!("reading {}", path.display()))?,
        };
        tree.update(Sha256::digest(name));
        tree.update(Sha256::digest(content));
    }
    Ok(hex::encode(tree.finalize()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pass_holds_for_one_tree_only() {
        let root = tempfile::tempdir().unwrap();
        let init = Command::new("git").args(["init", "-q"]).arg(root.path()).status();
        assert!(init.unwrap().success());
        let write = |name: &str, text: &str| fs::write(root.path().join(name), text).unwrap();
        let open = || Progress::open(root.path(), root.path().join("target")).unwrap();
        write(".gitignore", "target\n");
        write("a.rs", "one");

        open().record("redis", true).unwrap();
        assert!(open().has_passed("redis") && !open().has_passed("mariadb"));
        write("a.rs", "two");
        assert!(!open().has_passed("redis"));
        write("a.rs", "one");
        assert!(open().has_passed("redis"));
        open().record("redis", false).unwrap();
        assert!(!open().has_passed("redis"));

        let running = open();
        write("a.rs", "edited during the run");
        running.record("redis", true).unwrap();
        write("a.rs", "one");
        assert!(!open().has_passed("redis"));
    }
}
