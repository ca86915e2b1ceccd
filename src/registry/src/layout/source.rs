//! Reads a local model directory into a manifest.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use tempfile::NamedTempFile;

use super::mlflow;
use super::rules::{LAYOUT_HINT, check_content, check_manifest};
use crate::manifest::{
    CHUNK_BYTES, CONFIG_FILE, FILES_MAX, FileEntry, Manifest, SAMPLES_FILE, VERSION_DIR, is_version, sha256,
};
use crate::{Error, Result};

/// Written by tools, and no part of a model.
const IGNORED: [&str; 4] = [".git", "__pycache__", ".ipynb_checkpoints", ".DS_Store"];
const LFS_POINTER: &[u8] = b"version https://git-lfs.github.com/spec/";

/// The files to push.
#[derive(Debug, Clone, Copy)]
pub struct Selection<'a> {
    /// The model directory.
    pub dir: &'a Path,
    /// Which version directory to take, if there are several.
    pub version: Option<u64>,
    /// Replaces the directory's `samples.json`.
    pub samples: Option<&'a Path>,
}

/// A checked and hashed model on the local disk.
#[derive(Debug)]
pub struct Source {
    pub(crate) model: String,
    pub(crate) manifest: Manifest,
    /// Where each file of the manifest is, in the same order.
    pub(crate) paths: Vec<PathBuf>,
    /// The configuration of an MLflow model that has none. It is deleted with this.
    _generated: Option<NamedTempFile>,
}

impl Source {
    /// Hashes and checks a model. Blocks, and calls `progress` with the bytes read and their total.
    ///
    /// # Errors
    /// If a file is unreadable or the layout is not Triton's.
    pub fn read(model: &str, selection: Selection<'_>, progress: &dyn Fn(u64, u64)) -> Result<Self> {
        let mut paths = collect(selection)?;
        let is_mlflow = selection.dir.join(mlflow::DESCRIPTOR).exists();
        let generated = (is_mlflow && !paths.contains_key(CONFIG_FILE)).then(|| {
            let file = NamedTempFile::new()?;
            fs::write(&file, mlflow::CONFIG).map(|()| file)
        });
        let generated = generated
            .transpose()
            .map_err(|error| Error::io("write", &std::env::temp_dir(), &error))?;
        paths.extend(
            generated
                .iter()
                .map(|file| (CONFIG_FILE.to_owned(), file.path().to_owned())),
        );
        let total: u64 = paths
            .values()
            .map(|path| path.metadata().map_or(0, |it| it.len()))
            .sum();
        let (mut manifest, mut done) = (Manifest::default(), 0);
        for (name, path) in &paths {
            let file = hash(name, path, &|bytes| progress(done + bytes, total))?;
            done += file.size;
            manifest.files.push(file);
        }
        check_manifest(model, &manifest)?;
        let read = |name: &str| {
            paths
                .get(name)
                .map(|path| fs::read(path).map_err(unreadable(path)))
                .transpose()
        };
        check_content(
            model,
            &manifest,
            &read(CONFIG_FILE)?.unwrap_or_default(),
            read(SAMPLES_FILE)?.as_deref(),
        )?;
        Ok(Self {
            model: model.to_owned(),
            manifest,
            paths: paths.into_values().collect(),
            _generated: generated,
        })
    }

    /// The total size in bytes.
    #[must_use]
    pub fn size(&self) -> u64 {
        self.manifest.size()
    }
}

pub(super) fn unreadable(path: &Path) -> impl Fn(io::Error) -> Error {
    move |error| {
        refused(
            path,
            &format!("cannot be read: {error}"),
            "check the path and its permissions",
        )
    }
}

pub(super) fn refused(path: &Path, problem: &str, hint: &str) -> Error {
    Error::invalid(format!("`{}` {problem}", path.display()), hint)
}

/// The local path of each file, by its path in the manifest.
fn collect(selection: Selection<'_>) -> Result<BTreeMap<String, PathBuf>> {
    let root = selection.dir.canonicalize().map_err(unreadable(selection.dir))?;
    let (versions, mut pending): (Vec<_>, Vec<_>) = entries(&root)?
        .into_iter()
        .partition(|(name, path)| is_version(name) && path.is_dir());
    if versions.is_empty() && root.join(mlflow::DESCRIPTOR).exists() {
        pending = mlflow::arrange(&root, pending)?;
    } else if root.join(CONFIG_FILE).exists() {
        pending.push((VERSION_DIR.to_owned(), version_directory(selection, &versions)?));
    } else {
        let is_repository = pending.iter().any(|(_, path)| path.join(CONFIG_FILE).exists());
        let hint = if is_repository {
            "this is a model repository: push each of its model directories separately"
        } else {
            LAYOUT_HINT
        };
        return Err(refused(selection.dir, "has no config.pbtxt", hint));
    }
    let mut files = BTreeMap::new();
    while let Some((name, path)) = pending.pop() {
        let target = path.canonicalize().map_err(unreadable(&path))?;
        if !target.starts_with(&root) || (path.is_symlink() && target.is_dir()) {
            let problem = "is a symbolic link to a directory, or to a file outside the model directory";
            return Err(refused(
                &path,
                problem,
                "if its target belongs to the model, push a copy made with `cp -rL`",
            ));
        }
        if target.is_dir() {
            pending.extend(
                entries(&path)?
                    .into_iter()
                    .map(|(child, path)| (format!("{name}/{child}"), path)),
            );
        } else {
            files.insert(name, target);
        }
        if files.len() > FILES_MAX {
            let problem = format!("has more than {FILES_MAX} files");
            return Err(refused(
                selection.dir,
                &problem,
                "pack a Python environment into one archive",
            ));
        }
    }
    files.extend(selection.samples.map(|path| (SAMPLES_FILE.to_owned(), path.to_owned())));
    Ok(files)
}

fn entries(dir: &Path) -> Result<Vec<(String, PathBuf)>> {
    let mut found = Vec::new();
    for entry in fs::read_dir(dir).map_err(unreadable(dir))? {
        let entry = entry.map_err(unreadable(dir))?;
        let name = entry.file_name().into_string();
        let name = name.map_err(|_| refused(&entry.path(), "has a name that is not UTF-8", "rename it"))?;
        if !IGNORED.contains(&name.as_str()) {
            found.push((name, entry.path()));
        }
    }
    found.sort();
    Ok(found)
}

fn version_directory(selection: Selection<'_>, versions: &[(String, PathBuf)]) -> Result<PathBuf> {
    let chosen = match (selection.version, versions) {
        (_, []) => return Err(refused(selection.dir, "has no version directory", LAYOUT_HINT)),
        (Some(wanted), _) => versions.iter().find(|(name, _)| *name == wanted.to_string()),
        (None, [only]) => Some(only),
        (None, _) => None,
    };
    chosen.map(|(_, path)| path.clone()).ok_or_else(|| {
        let names: Vec<&str> = versions.iter().map(|(name, _)| name.as_str()).collect();
        let problem = format!("has the version directories {}", names.join(", "));
        refused(selection.dir, &problem, "choose one of them with --from-version")
    })
}

fn hash(name: &str, path: &Path, progress: &dyn Fn(u64)) -> Result<FileEntry> {
    // Opening a named pipe would block.
    let metadata = path.metadata().map_err(unreadable(path))?;
    if !metadata.is_file() {
        return Err(refused(
            path,
            "is not a regular file",
            "remove it, or replace it with a file",
        ));
    }
    let file = File::open(path).map_err(unreadable(path))?;
    let mut entry = FileEntry {
        path: name.to_owned(),
        size: metadata.len(),
        executable: metadata.permissions().mode() & 0o100 != 0,
        chunks: Vec::new(),
    };
    let mut chunk = Vec::new();
    for offset in (0..entry.size).step_by(CHUNK_BYTES) {
        chunk.resize((entry.size - offset).min(CHUNK_BYTES as u64) as usize, 0);
        (&file).read_exact(&mut chunk).map_err(unreadable(path))?;
        if offset == 0 && chunk.starts_with(LFS_POINTER) {
            return Err(refused(
                path,
                "is a Git LFS pointer instead of the file's content",
                "run `git lfs pull`",
            ));
        }
        entry.chunks.push(sha256(&chunk));
        progress(offset + chunk.len() as u64);
    }
    let after = file.metadata().map_err(unreadable(path))?;
    if after.len() != entry.size || after.modified().ok() != metadata.modified().ok() {
        return Err(refused(
            path,
            "changed during the push",
            "push again when the file is complete",
        ));
    }
    Ok(entry)
}
