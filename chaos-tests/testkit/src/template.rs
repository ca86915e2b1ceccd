//! Directories that are expensive to build, cached in the target directory for all test processes.

use std::fs::{self, File};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::io;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};

use crate::profile::profile_dir;
use crate::scratch::scratch;

/// The template `name`, which `build` creates in an empty directory unless it is cached. It is rebuilt when one of the files in
/// `inputs` changes. Callers must not modify it.
pub(crate) fn template(name: &str, inputs: &[PathBuf], build: impl FnOnce(&Path) -> Result<()>) -> Result<PathBuf> {
    cached(&profile_dir()?.join("templates").join(name), inputs, build)
        .with_context(|| format!("cannot build template {name}"))
}

fn cached(home: &Path, inputs: &[PathBuf], build: impl FnOnce(&Path) -> Result<()>) -> Result<PathBuf> {
    let versions = home.join("versions");
    let template = versions.join(fingerprint(inputs)?);
    fs::create_dir_all(home)?;
    let lock = File::create(home.join("lock"))?;
    lock.lock()?;
    if !template.exists() {
        let built = scratch()?;
        build(built.path())?;
        if versions.exists() {
            fs::remove_dir_all(&versions)?;
        }
        // It appears by a rename, so a killed test leaves no partial template.
        let partial = versions.join("partial");
        copy_tree(built.path(), &partial)?;
        fs::rename(partial, &template)?;
    }
    Ok(template)
}

fn fingerprint(inputs: &[PathBuf]) -> Result<String> {
    let mut hasher = DefaultHasher::new();
    for input in inputs {
        let metadata = fs::metadata(input).with_context(|| format!("cannot read {}", input.display()))?;
        (metadata.len(), metadata.modified()?).hash(&mut hasher);
    }
    Ok(format!("{:016x}", hasher.finish()))
}

pub(crate) fn copy_tree(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let target = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            copy_tree(&entry.path(), &target)?;
        } else {
            fs::copy(entry.path(), target)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod unit {
    use super::*;

    #[test]
    fn a_template_is_built_once_per_input_and_a_failed_build_is_not_cached() {
        let dir = scratch().unwrap();
        let (home, inputs) = (dir.path().join("home"), [dir.path().join("input")]);
        let get = |text: &str| cached(&home, &inputs, |dir| Ok(fs::write(dir.join("file"), text)?)).unwrap();
        let read = |template: &Path| fs::read_to_string(template.join("file")).unwrap();
        fs::write(&inputs[0], "1").unwrap();
        assert!(cached(&home, &inputs, |_| anyhow::bail!("broken")).is_err());
        let first = get("first");
        assert_eq!(read(&get("second")), "first");
        fs::write(&inputs[0], "22").unwrap();
        assert_eq!(read(&get("third")), "third");
        assert!(!first.exists());
    }
}
