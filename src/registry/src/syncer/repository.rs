//! Triton's model repository on the pod's volume. Every method blocks.
//!
//! ```text
//! .quorate/state.json                       the saved orders
//! .quorate/versions/MODEL/7/files/          a version as it was pushed
//! .quorate/versions/MODEL/7/manifest.json   written when the download is complete
//! MODEL/config.pbtxt                        generated; selects one version
//! MODEL/7, MODEL/labels.txt                 links into files/
//! ```
//!
//! Links are relative, so Triton can mount the volume at another path.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use quorate_fs::{Options, replace};
use tracing::warn;

use super::state::{ModelVersion, Saved, State};
use crate::manifest::{CONFIG_FILE, Manifest, SAMPLES_FILE, VERSION_DIR, is_version};
use crate::pbtxt;
use crate::samples::{self, Sample};

const VERSIONS: &str = ".quorate/versions";
const STATE: &str = ".quorate/state.json";
const LOCK: &str = ".quorate/lock";
const NEW_LINK: &str = ".quorate/link.new";
const FILES: &str = "files";
const MANIFEST: &str = "manifest.json";

/// The directory, locked against a second syncer.
#[derive(Debug)]
pub(super) struct Repository {
    root: PathBuf,
    _lock: File,
}

impl Repository {
    /// Refuses a directory with other content, because the syncer overwrites and deletes models in it.
    pub(super) fn open(root: &Path) -> io::Result<Self> {
        fs::create_dir_all(root)?;
        if !root.join(VERSIONS).exists()
            && let Some(name) = names(root)?
                .iter()
                .find(|name| !name.starts_with('.') && *name != "lost+found")
        {
            return Err(io::Error::other(format!(
                "it contains {name:?}, which the syncer did not create"
            )));
        }
        fs::create_dir_all(root.join(VERSIONS))?;
        let lock = File::create(root.join(LOCK))?;
        lock.try_lock().map_err(|error| match error {
            fs::TryLockError::WouldBlock => io::Error::other("another syncer is using it"),
            fs::TryLockError::Error(error) => error,
        })?;
        Ok(Self {
            root: root.to_owned(),
            _lock: lock,
        })
    }

    pub(super) fn restore(&self) -> io::Result<State> {
        let saved = optional(fs::read(self.root.join(STATE)))?.and_then(|bytes| {
            let saved = serde_json::from_slice::<Saved>(&bytes);
            saved
                .inspect_err(|error| warn!(%error, "{STATE} is corrupt; waiting for the registry's orders"))
                .ok()
        });
        let mut stored = self.versions()?;
        stored.retain(|version| self.path(version).join(MANIFEST).exists());
        Ok(State::new(saved.unwrap_or_default(), stored))
    }

    pub(super) fn save(&self, saved: &Saved) -> io::Result<()> {
        replace(&self.root.join(STATE), &serde_json::to_vec(saved)?, Options::DEFAULT)
    }

    /// Returns the directory to download into. A partial download stays there and is resumed.
    pub(super) fn begin_download(&self, version: &ModelVersion, manifest: &Manifest) -> io::Result<PathBuf> {
        if self.manifest(version).is_ok_and(|stored| stored != *manifest) {
            fs::remove_dir_all(self.path(version))?;
        }
        let files = self.path(version).join(FILES);
        fs::create_dir_all(&files)?;
        Ok(files)
    }

    pub(super) fn finish_download(&self, version: &ModelVersion, manifest: &Manifest) -> io::Result<()> {
        replace(
            &self.path(version).join(MANIFEST),
            &serde_json::to_vec(manifest)?,
            Options::DEFAULT,
        )
    }

    pub(super) fn verify(&self, version: &ModelVersion) -> io::Result<()> {
        self.manifest(version)?.verify(&self.path(version).join(FILES))
    }

    pub(super) fn samples(&self, version: &ModelVersion) -> io::Result<Vec<Sample>> {
        match optional(fs::read(self.path(version).join(FILES).join(SAMPLES_FILE)))? {
            Some(bytes) => samples::parse(&bytes).map_err(io::Error::other),
            None => Ok(Vec::new()),
        }
    }

    /// Makes the next load of `name` load `version`. The directory of the version in service stays in place.
    pub(super) fn stage(&self, name: &str, version: &ModelVersion) -> io::Result<()> {
        let (directory, files) = (self.root.join(name), self.path(version).join(FILES));
        let config = fs::read_to_string(files.join(CONFIG_FILE))?;
        let config = pin_config(&config, name, version.version).map_err(io::Error::other)?;
        let entries = names(&files)?;
        fs::create_dir_all(&directory)?;
        // Python creates `__pycache__` beside the links.
        for entry in entries
            .iter()
            .filter(|entry| ![CONFIG_FILE, "__pycache__"].contains(&entry.as_str()))
        {
            let link = if entry == VERSION_DIR {
                version.version.to_string()
            } else {
                entry.clone()
            };
            let (target, new) = (
                Path::new("..").join(relative(version)).join(FILES).join(entry),
                self.root.join(NEW_LINK),
            );
            optional(fs::remove_file(&new))?;
            symlink(target, &new)?;
            fs::rename(new, directory.join(link))?;
        }
        for entry in names(&directory)? {
            let path = directory.join(&entry);
            let is_needed = path.exists() && (is_version(&entry) || entries.contains(&entry));
            if path.is_symlink() && !is_needed {
                fs::remove_file(path)?;
            }
        }
        replace(
            &directory.join(CONFIG_FILE),
            config.as_bytes(),
            Options::DEFAULT.unsynced(),
        )
    }

    pub(super) fn unstage(&self, name: &str) -> io::Result<()> {
        optional(fs::remove_dir_all(self.root.join(name))).map(drop)
    }

    /// Deletes all other versions, including partial downloads.
    pub(super) fn prune(&self, kept: &BTreeSet<ModelVersion>) -> io::Result<()> {
        for version in self.versions()?.difference(kept) {
            optional(fs::remove_file(
                self.root.join(&version.model).join(version.version.to_string()),
            ))?;
            fs::remove_dir_all(self.path(version))?;
        }
        Ok(())
    }

    fn versions(&self) -> io::Result<BTreeSet<ModelVersion>> {
        let (directory, mut versions) = (self.root.join(VERSIONS), BTreeSet::new());
        for model in names(&directory)? {
            let numbers = names(&directory.join(&model))?
                .into_iter()
                .filter_map(|name| name.parse().ok());
            versions.extend(numbers.map(|number| ModelVersion::new(&model, number)));
        }
        Ok(versions)
    }

    fn manifest(&self, version: &ModelVersion) -> io::Result<Manifest> {
        Ok(serde_json::from_slice(&fs::read(self.path(version).join(MANIFEST))?)?)
    }

    fn path(&self, version: &ModelVersion) -> PathBuf {
        self.root.join(relative(version))
    }
}

fn relative(version: &ModelVersion) -> PathBuf {
    Path::new(VERSIONS)
        .join(&version.model)
        .join(version.version.to_string())
}

/// Replaces the `name` and `version_policy` of a model configuration.
fn pin_config(config: &str, name: &str, version: u64) -> Result<String, String> {
    let mut rest = config.to_owned();
    for field in pbtxt::fields(config)?.into_iter().rev() {
        if matches!(field.name, "name" | "version_policy") {
            rest.replace_range(field.span, "");
        }
    }
    Ok(format!(
        "{rest}\nname: \"{name}\"\nversion_policy {{ specific {{ versions: {version} }} }}\n"
    ))
}

fn names(directory: &Path) -> io::Result<BTreeSet<String>> {
    fs::read_dir(directory)?
        .map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()))
        .collect()
}

/// Turns "not found" into `None`.
fn optional<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        other => other.map(Some),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn store(repository: &Repository, number: u64, extra: &str) -> ModelVersion {
        let (version, manifest) = (ModelVersion::new("m", number), Manifest::default());
        let files = repository.begin_download(&version, &manifest).unwrap();
        fs::create_dir(files.join(VERSION_DIR)).unwrap();
        fs::write(
            files.join(CONFIG_FILE),
            "name: 'x', input {name: 'i'} version_policy {all {}} # end",
        )
        .unwrap();
        for path in ["1/model.py", "labels.txt", extra] {
            fs::write(files.join(path), number.to_string()).unwrap();
        }
        repository.finish_download(&version, &manifest).unwrap();
        version
    }

    #[test]
    fn staging_selects_one_version_and_keeps_the_served_one_until_it_is_pruned() {
        let root = tempfile::tempdir().unwrap();
        let repository = Repository::open(root.path()).unwrap();
        let (old, new) = (store(&repository, 7, "old.txt"), store(&repository, 8, "new.txt"));
        repository.stage("m", &old).unwrap();
        repository.stage("m", &new).unwrap();
        let read = |path: &str| fs::read_to_string(root.path().join("m").join(path)).unwrap();
        assert_eq!(["7/model.py", "8/model.py", "labels.txt"].map(read), ["7", "8", "8"]);
        assert_eq!(
            read(CONFIG_FILE),
            " input {name: 'i'}  # end\nname: \"m\"\nversion_policy { specific { versions: 8 } }\n"
        );

        let kept = BTreeSet::from([new]);
        repository.prune(&kept).unwrap();
        assert_eq!(
            Vec::from_iter(names(&root.path().join("m")).unwrap()),
            ["8", CONFIG_FILE, "labels.txt", "new.txt"]
        );
        repository.begin_download(&old, &Manifest::default()).unwrap();
        repository.unstage("m").unwrap();
        fs::write(root.path().join(STATE), "{").unwrap();
        assert_eq!(repository.restore().unwrap().stored, kept);
    }

    #[test]
    fn an_existing_model_repository_and_a_second_syncer_are_refused() {
        let root = tempfile::tempdir().unwrap();
        let _first = Repository::open(&root.path().join("resnet")).unwrap();
        let error = |path: &str| Repository::open(&root.path().join(path)).unwrap_err().to_string();
        assert!(error("resnet").contains("another syncer"));
        assert!(error(".").contains("it contains \"resnet\""));
    }
}
