//! A gzipped tar file with a size limit. It gets its name only when it is complete.

use std::io;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use flate2::Compression;
use flate2::write::GzEncoder;
use quorate_api::clock::Clock;
use quorate_output::Problem;
use tempfile::NamedTempFile;

/// At most what tar adds to a file: its header, a long name and padding.
const OVERHEAD: usize = 2048;
const OMITTED_BYTES_MAX: usize = 32 << 10;

pub(super) struct Archive {
    tar: tar::Builder<GzEncoder<NamedTempFile>>,
    path: PathBuf,
    free: usize,
}

impl Archive {
    pub(super) fn create(path: &Path, limit: usize) -> Result<Self, Problem> {
        let unusable = |problem: &str| {
            Problem::usage(
                format!("`{}` {problem}", path.display()),
                "name a new file with --output",
            )
        };
        let dir = path
            .parent()
            .filter(|_| path.symlink_metadata().is_err())
            .ok_or_else(|| unusable("already exists"))?;
        let draft = NamedTempFile::new_in(dir).map_err(|error| unusable("cannot be written").because(error))?;
        Ok(Self {
            tar: tar::Builder::new(GzEncoder::new(draft, Compression::fast())),
            path: path.to_owned(),
            free: limit.saturating_sub(OMITTED_BYTES_MAX + 2 * OVERHEAD),
        })
    }

    /// False if the file does not fit. One file gets at most half of the free space.
    pub(super) fn add(&mut self, name: &str, text: &str) -> io::Result<bool> {
        let fits = text.len() + OVERHEAD <= self.free / 2;
        if fits {
            self.append(name, text)?;
        }
        Ok(fits)
    }

    /// Adds as many of the last lines as fit into one of `shares` equal parts of the free space. False if that is none.
    pub(super) fn add_tail(&mut self, name: &str, text: &str, shares: usize) -> io::Result<bool> {
        let kept = (self.free / shares).checked_sub(OVERHEAD).map(|room| tail(text, room));
        match kept.filter(|it| !it.is_empty() || text.is_empty()) {
            Some(kept) => self.append(name, kept).map(|()| true),
            None => Ok(false),
        }
    }

    /// Returns the size of the file.
    pub(super) fn finish(mut self, omitted: &[String]) -> anyhow::Result<u64> {
        let lines = String::from_iter(omitted.iter().flat_map(|it| [it, "\n"]));
        self.append("omitted.txt", tail(&lines, OMITTED_BYTES_MAX))?;
        let draft = self.tar.into_inner()?.finish()?;
        let file = draft
            .persist_noclobber(&self.path)
            .with_context(|| format!("writing `{}`", self.path.display()))?;
        file.sync_all()?;
        Ok(file.metadata()?.len())
    }

    fn append(&mut self, name: &str, text: &str) -> io::Result<()> {
        self.free = self.free.saturating_sub(text.len() + OVERHEAD);
        let mut header = tar::Header::new_gnu();
        header.set_size(text.len() as u64);
        header.set_mode(0o600);
        header.set_mtime(Clock.unix().0 / 1000);
        self.tar
            .append_data(&mut header, format!("quorate-support/{name}"), text.as_bytes())
    }
}

fn tail(mut text: &str, bytes: usize) -> &str {
    while text.len() > bytes {
        text = text.split_once('\n').unwrap_or_default().1;
    }
    text
}
