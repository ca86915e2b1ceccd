//! Triton's model repository on the pod's volume. Every method blocks.
//!
//! ```text
//! .quorate/state.json                       the saved orders
//! .quorate/versions/MODEL/7/files/          a version as it was pushed
//! .quorate/versions/MODEL/7/manifest.json   written when the download is complete
//! MODEL/config.pbtxt                        generated; selects one version
//! MODEL/7, MODEL/labels.txt                 hard links to files/
//! ```

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use quorate_fs::{Options, replace};
use tracing::warn;

use super::links::{PYTHON_CACHE, mirror, names, optional, remove};
use super::state::{ModelVersion, Saved, State};
use crate::layout::implied_backend;
use crate::manifest::{CONFIG_FILE, Manifest, SAMPLES_FILE, VERSION_DIR, is_version};
use crate::pbtxt;
use crate::samples::{self, Sample};

const VERSIONS: &str = ".quorate/versions";
const STATE: &str = ".quorate/state.json";
const LOCK: &str = ".quorate/lock";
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
        let mut config = pin_config(&self.config(version)?, name, version.version).map_err(io::Error::other)?;
        // Triton would infer the backend from the first version directory, which may be the old one.
        if let Some(backend) = implied_backend(&config, &names(&files.join(VERSION_DIR))?) {
            config = format!("{config}backend: \"{backend}\"\n");
        }
        let entries = names(&files)?;
        fs::create_dir_all(&directory)?;
        mirror(&files.join(VERSION_DIR), &directory.join(version.version.to_string()))?;
        for entry in entries.union(&names(&directory)?) {
            if is_version(entry) || [CONFIG_FILE, PYTHON_CACHE].contains(&entry.as_str()) {
                continue;
            } else if entries.contains(entry) {
                mirror(&files.join(entry), &directory.join(entry))?;
            } else {
                remove(&directory.join(entry))?;
            }
        }
        let path = directory.join(CONFIG_FILE);
        if fs::read_to_string(&path).is_ok_and(|staged| staged == config) {
            return Ok(());
        }
        replace(&path, config.as_bytes(), Options::DEFAULT.unsynced())
    }

    /// Writes a Python model of the syncer's own.
    pub(super) fn stage_program(&self, name: &str, config: &str, program: &str) -> io::Result<()> {
        let directory = self.root.join(name);
        fs::create_dir_all(directory.join(VERSION_DIR))?;
        fs::write(directory.join(VERSION_DIR).join("model.py"), program)?;
        fs::write(directory.join(CONFIG_FILE), config)
    }

    /// Makes the next load start the version's instances again. Triton skips a version whose directory has not changed.
    pub(super) fn touch(&self, version: &ModelVersion) -> io::Result<()> {
        tempfile::NamedTempFile::new_in(self.root.join(&version.model).join(version.version.to_string()))?.close()
    }

    pub(super) fn config(&self, version: &ModelVersion) -> io::Result<String> {
        fs::read_to_string(self.path(version).join(FILES).join(CONFIG_FILE))
    }

    pub(super) fn unstage(&self, name: &str) -> io::Result<()> {
        optional(fs::remove_dir_all(self.root.join(name))).map(drop)
    }

    /// Deletes all other versions, including partial downloads.
    pub(super) fn prune(&self, kept: &BTreeSet<ModelVersion>) -> io::Result<()> {
        for version in self.versions()?.difference(kept) {
            remove(&self.root.join(&version.model).join(version.version.to_string()))?;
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
        self.root
            .join(VERSIONS)
            .join(&version.model)
            .join(version.version.to_string())
    }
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
            " input {name: 'i'}  # end\nname: \"m\"\nversion_policy { specific { versions: 8 } }\nbackend: \"python\"\n"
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
    fn no_staged_path_leaves_the_models_directory_even_where_an_earlier_release_had_links() {
        let root = tempfile::tempdir().unwrap();
        let repository = Repository::open(root.path()).unwrap();
        let (version, model) = (
            store(&repository, 7, "1/vocabulary"),
            root.path().canonicalize().unwrap().join("m"),
        );
        fs::create_dir(&model).unwrap();
        for (target, link) in [("1", "7"), ("labels.txt", "labels.txt")] {
            std::os::unix::fs::symlink(format!("../.quorate/versions/m/7/files/{target}"), model.join(link)).unwrap();
        }
        repository.stage("m", &version).unwrap();
        for path in ["labels.txt", "7/model.py", "7/vocabulary"].map(|path| model.join(path)) {
            assert_eq!(path.canonicalize().unwrap(), path);
            assert_eq!(fs::read_to_string(path).unwrap(), "7");
        }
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
