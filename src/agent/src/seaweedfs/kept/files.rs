//! The files of one copy of a volume, under the server's names or under those of their links.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::task::spawn_blocking;

use crate::seaweedfs::torn::index_matches_data;

/// The subdirectory with the links, in every data and index directory. The server ignores subdirectories.
pub(super) const KEPT: &str = "quorate-kept";
/// A data file begins with its version, placement, TTL count and TTL unit in a byte each, and its compaction revision in two.
const HEADER_BYTES: usize = 8;
/// Minutes per TTL unit: none, minute, hour, day, week, month, year.
const TTL_UNITS: [u64; 7] = [0, 1, 60, 1440, 7 * 1440, 30 * 1440, 365 * 1440];

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Files {
    pub(super) data: PathBuf,
    pub(super) index: PathBuf,
}

/// The inode of each file that exists.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Inodes {
    pub(super) data: Option<u64>,
    pub(super) index: Option<u64>,
    settings: Option<u64>,
}

impl Files {
    /// The files of the data file `data`. Its index is beside it, or in one of `index_folders`.
    pub(super) fn find(data: PathBuf, index_folders: &[PathBuf]) -> io::Result<Self> {
        let mut index = data.with_extension("idx");
        if !index.try_exists()? {
            for folder in index_folders {
                let other = folder.join(index.file_name().unwrap_or_default());
                if other.try_exists()? {
                    index = other;
                    break;
                }
            }
        }
        Ok(Self { data, index })
    }

    /// Names for links to these files: `quorate-kept/NAME.TAG.dat`. The tag separates two copies of one volume.
    pub(super) fn links(&self, tag: u32) -> Self {
        let link = |file: &Path| {
            let tagged = file.with_extension(format!("{tag:08x}.{}", file.extension().unwrap_or_default().display()));
            file.with_file_name(KEPT).join(tagged.file_name().unwrap_or_default())
        };
        Self {
            data: link(&self.data),
            index: link(&self.index),
        }
    }

    /// The server's names for these links.
    pub(super) fn originals(&self) -> Self {
        Self {
            data: original(&self.data),
            index: original(&self.index),
        }
    }

    /// Runs blocking work on the files.
    pub(super) async fn on_disk<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Self) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let files = self.clone();
        spawn_blocking(move || work(&files)).await?
    }

    fn settings(&self) -> PathBuf {
        self.data.with_extension("vif")
    }

    pub(super) fn inodes(&self) -> io::Result<Inodes> {
        Ok(Inodes {
            data: inode(&self.data)?,
            index: inode(&self.index)?,
            settings: inode(&self.settings())?,
        })
    }

    /// Links the files under other names. The data file marks a complete set of links, so it comes last.
    pub(super) fn link_as(&self, links: &Self) -> io::Result<()> {
        for link in [&links.data, &links.index] {
            fs::create_dir_all(link.parent().unwrap_or(link))?;
        }
        fs::hard_link(&self.index, &links.index)?;
        if_exists(fs::hard_link(self.settings(), links.settings()))?;
        fs::hard_link(&self.data, &links.data)?;
        links.sync_folders()
    }

    /// Gives these links the server's names again. The data file comes first: a server that finds only the others
    /// creates an empty one.
    pub(super) fn restore(&self) -> io::Result<()> {
        let originals = self.originals();
        if if_exists(fs::metadata(&originals.data))?.is_some_and(|it| it.len() == 0) {
            fs::remove_file(&originals.data)?;
        }
        for (link, original) in [(&self.data, &originals.data), (&self.index, &originals.index)] {
            if inode(original)? != Some(fs::metadata(link)?.ino()) {
                fs::hard_link(link, original)?;
            }
        }
        if !originals.settings().try_exists()? {
            if_exists(fs::hard_link(self.settings(), originals.settings()))?;
        }
        originals.sync_folders()
    }

    /// Removes these names, that of the data file last.
    pub(super) fn remove(&self) -> io::Result<()> {
        let files = [&self.settings(), &self.index, &self.data];
        files
            .into_iter()
            .try_for_each(|it| if_exists(fs::remove_file(it)).map(drop))
    }

    fn sync_folders(&self) -> io::Result<()> {
        let mut folders = [&self.data, &self.index].into_iter().filter_map(|it| it.parent());
        folders.try_for_each(|folder| File::open(folder)?.sync_all())
    }

    fn header(&self) -> io::Result<[u8; HEADER_BYTES]> {
        let mut header = [0; HEADER_BYTES];
        File::open(&self.data)?.read_exact_at(&mut header, 0)?;
        Ok(header)
    }

    /// The number of vacuums.
    pub(super) fn revision(&self) -> io::Result<u16> {
        let [.., high, low, _, _] = self.header()?;
        Ok(u16::from_be_bytes([high, low]))
    }

    /// Whether the files have no content that is needed: they are empty, or were moved to remote storage, or their TTL
    /// has passed at `now`, the time since the Unix epoch.
    pub(super) fn is_obsolete(&self, now: Duration) -> io::Result<bool> {
        let data = fs::metadata(&self.data)?;
        let settings = fs::read(self.originals().settings()).unwrap_or_default();
        let settings: serde_json::Value = serde_json::from_slice(&settings).unwrap_or_default();
        if data.len() <= HEADER_BYTES as u64 || settings.pointer("/files/0").is_some() {
            return Ok(true);
        }
        let [_, _, count, unit, ..] = self.header()?;
        let ttl_s = u64::from(count) * TTL_UNITS.get(usize::from(unit)).unwrap_or(&0) * 60;
        Ok(ttl_s > 0 && now.as_secs() > data.mtime().unsigned_abs() + ttl_s)
    }

    /// Reads what the server reads to load the copy. An error means that it cannot load it. If the end of the data is
    /// unreadable or does not match the index, it loads the copy read-only, and this returns false.
    pub(super) fn is_end_intact(&self) -> io::Result<bool> {
        let (mut bytes, data) = (self.header()?, File::open(&self.data)?);
        let end = data.metadata()?.len().saturating_sub(HEADER_BYTES as u64);
        Ok(index_matches_data(&File::open(&self.index)?, &data)? && data.read_exact_at(&mut bytes, end).is_ok())
    }
}

/// The server's name for a link.
pub(super) fn original(link: &Path) -> PathBuf {
    let untagged = link
        .with_extension("")
        .with_extension(link.extension().unwrap_or_default());
    let folder = link.parent().unwrap_or(link);
    folder.with_file_name(untagged.file_name().unwrap_or_default())
}

fn inode(file: &Path) -> io::Result<Option<u64>> {
    Ok(if_exists(fs::metadata(file))?.map(|it| it.ino()))
}

/// Separates a missing file from one that cannot be examined.
pub(super) fn if_exists<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}
