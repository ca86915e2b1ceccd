//! The content of a version: its files, each a list of chunks named by SHA-256.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use aws_lc_rs::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};

/// The size of every chunk but a file's last. Part of the storage format.
pub const CHUNK_BYTES: usize = 8 << 20;
/// The stored name of the version directory, whatever number the version gets.
pub const VERSION_DIR: &str = "1";
/// Triton's model configuration.
pub const CONFIG_FILE: &str = "config.pbtxt";
/// The sample requests of a rollout.
pub const SAMPLES_FILE: &str = "samples.json";

/// With [`CHUNKS_MAX`] and [`PATH_BYTES_MAX`], keeps a manifest within one request.
pub(crate) const FILES_MAX: usize = 10_000;
/// 256 GiB.
const CHUNKS_MAX: usize = 32_768;
const PATH_BYTES_MAX: usize = 512;
const FILE_NAME_BYTES_MAX: usize = 255;
const NAME_BYTES_MAX: usize = 128;

/// The files of a version, sorted by path.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    /// The files.
    pub files: Vec<FileEntry>,
}

/// One file of a version.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileEntry {
    /// Relative to the model directory.
    pub path: String,
    /// In bytes.
    pub size: u64,
    /// Whether the file is a program.
    #[serde(default)]
    pub executable: bool,
    /// The SHA-256 of each chunk, in order.
    pub chunks: Vec<String>,
}

/// A chunk's position in its file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Extent {
    pub(crate) digest: String,
    pub(crate) offset: u64,
    pub(crate) size: u64,
}

impl Manifest {
    /// The SHA-256 that identifies the content, independent of the JSON encoding.
    #[must_use]
    pub fn digest(&self) -> String {
        let mut text = String::new();
        for file in &self.files {
            let _ = writeln!(
                text,
                "{}\t{}\t{}\t{}",
                file.path,
                file.size,
                file.executable,
                file.chunks.join(",")
            );
        }
        sha256(text.as_bytes())
    }

    /// The total size in bytes.
    #[must_use]
    pub fn size(&self) -> u64 {
        self.files.iter().fold(0, |sum, file| sum.saturating_add(file.size))
    }

    /// The file with this path.
    #[must_use]
    pub fn file(&self, path: &str) -> Option<&FileEntry> {
        self.files.iter().find(|file| file.path == path)
    }

    /// Checks the limits, and that all files can be created inside one directory.
    pub(crate) fn check(&self) -> Result<(), String> {
        let chunks = self.files.iter().map(|file| file.chunks.len()).sum();
        for (what, count, limit) in [
            ("files", self.files.len(), FILES_MAX),
            ("chunks of 8 MiB", chunks, CHUNKS_MAX),
        ] {
            if count > limit {
                return Err(format!("it has {count} {what}; the limit is {limit}"));
            }
        }
        let mut seen = BTreeSet::new();
        for file in &self.files {
            let path = file.path.as_str();
            check_path(path)?;
            if seen.last().is_some_and(|last| *last >= path) {
                return Err(format!("path {path:?} is repeated or not in ascending order"));
            }
            if path.match_indices('/').any(|(at, _)| seen.contains(&path[..at])) {
                return Err(format!("path {path:?} uses a file as a directory"));
            }
            let expected = file.size.div_ceil(CHUNK_BYTES as u64);
            if file.chunks.len() as u64 != expected || !file.chunks.iter().all(|chunk| is_digest(chunk)) {
                return Err(format!(
                    "file {path:?} needs {expected} chunks, each a lower-case SHA-256"
                ));
            }
            seen.insert(path);
        }
        Ok(())
    }

    /// Reads the files in `dir` and compares them with their hashes. Blocks.
    ///
    /// # Errors
    /// If a file is missing, unreadable or different.
    pub fn verify(&self, dir: &Path) -> io::Result<()> {
        self.files
            .iter()
            .try_for_each(|file| file.verify(&dir.join(&file.path)))
    }
}

impl FileEntry {
    pub(crate) fn extents(&self) -> Vec<Extent> {
        let chunks = (0..self.size).step_by(CHUNK_BYTES).zip(&self.chunks);
        chunks
            .map(|(offset, digest)| Extent {
                digest: digest.clone(),
                offset,
                size: (self.size - offset).min(CHUNK_BYTES as u64),
            })
            .collect()
    }

    /// Compares the file at `path` with this entry. Blocks.
    ///
    /// # Errors
    /// If it is missing, unreadable or different.
    pub fn verify(&self, path: &Path) -> io::Result<()> {
        let file = File::open(path)?;
        let mut intact = file.metadata()?.len() == self.size;
        for extent in self.extents() {
            intact = intact && extent.read(&file)?.is_some();
        }
        if intact {
            return Ok(());
        }
        let message = format!("`{}` does not match its SHA-256", path.display());
        Err(io::Error::new(io::ErrorKind::InvalidData, message))
    }
}

impl Extent {
    /// The chunk, unless the file has other content there.
    pub(crate) fn read(&self, file: &File) -> io::Result<Option<Vec<u8>>> {
        if file.metadata()?.len() < self.offset + self.size {
            return Ok(None);
        }
        let mut bytes = vec![0; self.size as usize];
        file.read_exact_at(&mut bytes, self.offset)?;
        Ok((sha256(&bytes) == self.digest).then_some(bytes))
    }
}

/// SHA-256 in lower-case hexadecimal.
#[must_use]
pub fn sha256(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(64);
    for byte in digest(&SHA256, bytes).as_ref() {
        let _ = write!(text, "{byte:02x}");
    }
    text
}

pub(crate) fn is_digest(text: &str) -> bool {
    text.len() == 64 && text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'))
}

/// Whether Triton takes a directory of this name for a version.
pub(crate) fn is_version(name: &str) -> bool {
    !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_digit())
}

/// Checks the name of a model, pool or pod, which becomes part of URLs and paths.
///
/// # Errors
/// With the rule, if the name breaks it.
pub fn check_name(kind: &str, name: &str) -> Result<(), String> {
    if name.len() <= NAME_BYTES_MAX
        && name.starts_with(|c: char| c.is_ascii_alphanumeric())
        && name.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c))
    {
        return Ok(());
    }
    Err(format!(
        "{kind} name {name:?} is invalid: use 1 to {NAME_BYTES_MAX} ASCII letters, digits, `.`, `_` and `-`, starting with a letter or digit"
    ))
}

fn check_path(path: &str) -> Result<(), String> {
    let first = path.split('/').next().unwrap_or_default();
    if path.len() > PATH_BYTES_MAX || path.split('/').any(|name| name.len() > FILE_NAME_BYTES_MAX) {
        Err(format!(
            "path {path:?} exceeds {PATH_BYTES_MAX} bytes, or {FILE_NAME_BYTES_MAX} in one name"
        ))
    } else if path.split('/').any(|name| matches!(name, "" | "." | "..")) {
        Err(format!(
            "path {path:?} is not a relative path inside the model directory"
        ))
    } else if path.contains(|c: char| c.is_control() || c == '\\') {
        Err(format!("path {path:?} contains a backslash or a control character"))
    } else if is_version(first) && (first != VERSION_DIR || first == path) {
        Err(format!(
            "path {path:?} has a number as its name, which is reserved for the version directory"
        ))
    } else {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn manifest(paths: &[&str]) -> Manifest {
        let files = paths.iter().map(|path| FileEntry {
            path: (*path).to_owned(),
            size: 1,
            executable: false,
            chunks: vec![sha256(b"x")],
        });
        Manifest { files: files.collect() }
    }

    #[test]
    fn paths_that_escape_or_collide_are_refused() {
        manifest(&["1/2/a b", "1/é..x", "config.pbtxt"]).check().unwrap();
        for path in [
            "",
            "/a",
            "../a",
            "1/../../a",
            "1//a",
            "./a",
            "a/",
            "a\\b",
            "a\n",
            "2/a",
            "1",
            &"a".repeat(256),
        ] {
            assert!(manifest(&[path]).check().is_err(), "{path:?}");
        }
        for paths in [["a", "b", "b"], ["a", "c", "b"], ["a", "a.b", "a/b"]] {
            assert!(manifest(&paths).check().is_err(), "{paths:?}");
        }
    }

    #[test]
    fn chunks_must_cover_the_file() {
        let mut manifest = manifest(&["a"]);
        for (size, valid) in [(0, false), (8 << 20, true), ((8 << 20) + 1, false), (u64::MAX, false)] {
            manifest.files[0].size = size;
            assert_eq!(manifest.check().is_ok(), valid, "{size}");
        }
    }

    #[test]
    fn the_digest_of_stored_versions_does_not_change() {
        assert_eq!(
            manifest(&["a"]).digest(),
            "61fc0bfe3e8e61883034ba06cbc8ed43236206e23bdeb71886590bca6cc8df1f"
        );
    }

    #[test]
    fn verification_finds_changed_truncated_and_extended_files() {
        let dir = tempfile::tempdir().unwrap();
        for content in ["x", "y", "", "xx"] {
            std::fs::write(dir.path().join("a"), content).unwrap();
            assert_eq!(manifest(&["a"]).verify(dir.path()).is_ok(), content == "x");
        }
    }
}
