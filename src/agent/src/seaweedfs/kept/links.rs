//! Makes the links follow the server's files, and finds the copies that it has deleted.
//!
//! All state is in the directories, so it survives a crash. Invariant: the data and index in one set of links belong
//! together, and are removed only after a vacuum or a transfer has replaced their content.

use std::collections::BTreeMap;
use std::future::pending;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use futures_util::future::join_all;
use rustix::fs::inotify::WatchFlags;
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};

use super::files::{Files, KEPT, if_exists, original};
use crate::seaweedfs::directory_watch::DirectoryWatch;

/// The interval between scans without an event, which also covers a separate index directory.
const SCAN_EVERY: Duration = Duration::from_secs(2);

/// A copy that exists only as links.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Deleted {
    pub(super) links: Files,
    /// The server has had a newer copy of the volume since.
    pub(super) is_superseded: bool,
    /// When it was deleted, as the time since the Unix epoch.
    pub(super) at: Duration,
}

/// The links of all data directories.
pub(in crate::seaweedfs) struct Links {
    index_folders: Vec<PathBuf>,
    /// The deleted copies of each data directory.
    deleted: Vec<(PathBuf, watch::Sender<Vec<Deleted>>)>,
}

impl Links {
    /// Links the existing files. Call it before the server starts.
    pub(in crate::seaweedfs) fn prepare(folders: &[PathBuf], index_folders: &[PathBuf]) -> Self {
        let first_scan = |folder: &PathBuf| (folder.clone(), watch::Sender::new(scan(folder, index_folders).0));
        Self {
            index_folders: index_folders.to_vec(),
            deleted: folders.iter().map(first_scan).collect(),
        }
    }

    pub(super) fn deleted(&self) -> Vec<Deleted> {
        self.deleted.iter().flat_map(|(_, it)| it.borrow().clone()).collect()
    }

    /// Follows all directories concurrently, so that a hung disk delays only its own.
    pub(in crate::seaweedfs) async fn follow(&self) -> ! {
        join_all(self.deleted.iter().map(|(folder, it)| self.follow_folder(folder, it))).await;
        pending().await
    }

    async fn follow_folder(&self, folder: &Path, deleted: &watch::Sender<Vec<Deleted>>) -> ! {
        let changes = WatchFlags::CREATE | WatchFlags::MOVED_TO | WatchFlags::DELETE;
        let (watch, mut has_failed) = (DirectoryWatch::new(folder, changes), false);
        loop {
            let (own, index_folders) = (folder.to_owned(), self.index_folders.clone());
            if let Ok((found, result)) = spawn_blocking(move || scan(&own, &index_folders)).await {
                if let (Err(error), false) = (&result, has_failed) {
                    tracing::warn!(
                        "cannot keep hard links to the volumes in `{}`, so a read error can delete a copy: {error}. Check that disk",
                        folder.display()
                    );
                }
                has_failed = result.is_err();
                deleted.send_replace(found);
            }
            let changed = async {
                if !matches!(&watch, Ok(watch) if watch.changes().await.is_ok()) {
                    sleep(SCAN_EVERY).await;
                }
            };
            let _elapsed = timeout(SCAN_EVERY, changed).await;
        }
    }
}

/// Removes all links of a copy that the agent itself has deleted. `data` is its data file.
pub(in crate::seaweedfs) fn release(data: &Path, index_folders: &[PathBuf]) -> io::Result<()> {
    let links = data_files(&data.with_file_name(KEPT))?;
    let mut own = links.into_iter().filter(|link| original(link) == data);
    own.try_for_each(|link| find_links(link, index_folders)?.remove())
}

fn data_files(folder: &Path) -> io::Result<Vec<PathBuf>> {
    let entries = if_exists(fs::read_dir(folder))?.into_iter().flatten();
    let mut files = entries.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>()?;
    files.retain(|file| file.extension().is_some_and(|it| it == "dat"));
    Ok(files)
}

fn find_links(data: PathBuf, index_folders: &[PathBuf]) -> io::Result<Files> {
    Files::find(data, &Vec::from_iter(index_folders.iter().map(|it| it.join(KEPT))))
}

/// Updates the links of a data directory, and returns its deleted copies. One volume's error does not stop the others.
fn scan(folder: &Path, index_folders: &[PathBuf]) -> (Vec<Deleted>, io::Result<()>) {
    let (files, links) = match (data_files(folder), data_files(&folder.join(KEPT))) {
        (Ok(files), Ok(links)) => (files, links),
        (Err(error), _) | (_, Err(error)) => return (Vec::new(), Err(error)),
    };
    let mut volumes = BTreeMap::from_iter(files.into_iter().map(|file| (file, Vec::new())));
    for link in links {
        volumes.entry(original(&link)).or_default().push(link);
    }
    let (mut deleted, mut result) = (Vec::new(), Ok(()));
    for (data, links) in volumes {
        // A file that goes meanwhile causes another scan.
        match if_exists(scan_volume(data, links, index_folders)) {
            Ok(found) => deleted.extend(found.into_iter().flatten()),
            Err(error) => result = Err(error),
        }
    }
    (deleted, result)
}

fn scan_volume(data: PathBuf, links: Vec<PathBuf>, index_folders: &[PathBuf]) -> io::Result<Vec<Deleted>> {
    let live = Files::find(data, index_folders)?;
    let (inodes, mut kept) = (live.inodes()?, Vec::new());
    for link in links {
        let links = find_links(link, index_folders)?;
        kept.push((links.inodes()?, links));
    }
    if is_being_received(&live)? {
        // A transfer overwrites the files in place, and deletes them if it fails.
        kept.retain(|(own, _)| own.data == inodes.data);
        return kept.iter().try_for_each(|(_, it)| it.remove()).map(|()| Vec::new());
    }
    let is_present = inodes.index.is_some() && if_exists(fs::metadata(&live.data))?.is_some_and(|it| it.len() > 0);
    if is_present && kept.iter().all(|(own, _)| *own != inodes) && !link(&live)? {
        return Ok(Vec::new());
    }
    let mut deleted = Vec::new();
    for (own, links) in kept.into_iter().filter(|(own, _)| !is_present || *own != inodes) {
        let data = fs::metadata(&links.data)?;
        if is_present && (own.data == inodes.data || data.len() == 0 || links.revision()? < live.revision()?) {
            links.remove()?;
        } else {
            // Removing a name updates the change time.
            let at = Duration::new(data.ctime().unsigned_abs(), data.ctime_nsec() as u32);
            let is_superseded = true;
            deleted.push(Deleted {
                links,
                is_superseded,
                at,
            });
        }
    }
    if let Some(latest) = deleted.iter_mut().max_by_key(|it| it.at) {
        latest.is_superseded = is_present;
    }
    Ok(deleted)
}

fn is_being_received(live: &Files) -> io::Result<bool> {
    live.data.with_extension("note").try_exists()
}

/// Links the files, unless they are changing. Returns whether it did.
fn link(live: &Files) -> io::Result<bool> {
    let links = live.links(rand::random());
    let linked = live.link_as(&links).and_then(|()| {
        // A vacuum renames the new data, and then the new index.
        let is_committing =
            live.index.with_extension("cpx").try_exists()? && !live.data.with_extension("cpd").try_exists()?;
        let is_pair = !is_committing || links.is_end_intact()?;
        Ok(is_pair && !is_being_received(live)? && links.inodes()? == live.inodes()?)
    });
    if !matches!(linked, Ok(true)) {
        links.remove()?;
    }
    linked
}

#[cfg(test)]
mod tests {
    use tempfile::TempDir;

    use super::*;

    /// A data directory and an index directory with one linked copy.
    struct Server([TempDir; 2]);

    impl Server {
        fn new() -> Self {
            let server = Self([(); 2].map(|()| tempfile::tempdir().unwrap()));
            server.write(["dat", "idx"], 0);
            assert_eq!(server.scan(), []);
            server
        }

        fn file(&self, extension: &str) -> PathBuf {
            let folder = &self.0[usize::from(["idx", "cpx"].contains(&extension))];
            folder.path().join(format!("a.b_7.{extension}"))
        }

        fn write(&self, [data, index]: [&str; 2], revision: u8) {
            fs::write(self.file(data), [3, 0, 0, 0, 0, revision, 0, 0, 9]).unwrap();
            fs::write(self.file(index), [revision + 1; 16]).unwrap();
        }

        fn delete(&self) {
            for extension in ["dat", "idx"] {
                fs::remove_file(self.file(extension)).unwrap();
            }
        }

        fn scan(&self) -> Vec<Deleted> {
            let (deleted, result) = scan(self.0[0].path(), &[self.0[1].path().to_owned()]);
            result.unwrap();
            deleted
        }

        /// The revision of each kept data file, and that of each kept index.
        fn kept(&self) -> [Vec<u8>; 2] {
            let bytes = |folder: &TempDir| {
                let files = fs::read_dir(folder.path().join(KEPT)).unwrap();
                files.map(|it| fs::read(it.unwrap().path()).unwrap()[5])
            };
            [
                bytes(&self.0[0]).collect(),
                bytes(&self.0[1]).map(|it| it - 1).collect(),
            ]
        }
    }

    #[test]
    fn deleted_files_return_to_their_directories() {
        let server = Server::new();
        server.delete();
        // A server creates this if it finds only a volume's other files.
        fs::write(server.file("dat"), "").unwrap();
        let deleted = server.scan().pop().unwrap();
        assert!(!deleted.is_superseded);
        deleted.links.restore().unwrap();
        assert_eq!(fs::read(server.file("idx")).unwrap(), [1; 16]);
        assert_eq!((server.scan(), server.kept()), (vec![], [vec![0], vec![0]]));
    }

    #[test]
    fn the_links_never_mix_the_files_before_and_after_a_vacuum() {
        let server = Server::new();
        server.write(["cpd", "cpx"], 1);
        for (from, to, revision) in [("cpd", "dat", 0), ("cpx", "idx", 1)] {
            fs::rename(server.file(from), server.file(to)).unwrap();
            assert_eq!(
                (server.scan(), server.kept()),
                (vec![], [vec![revision], vec![revision]])
            );
        }
    }

    #[test]
    fn a_failed_transfer_leaves_nothing_to_restore() {
        let server = Server::new();
        fs::write(server.file("note"), "").unwrap();
        server.scan();
        server.delete();
        fs::remove_file(server.file("note")).unwrap();
        assert_eq!((server.scan(), server.kept()), (vec![], [vec![], vec![]]));
    }

    #[test]
    fn a_new_copy_supersedes_the_deleted_one_and_both_are_released() {
        let server = Server::new();
        server.delete();
        server.write(["dat", "idx"], 0);
        let deleted = server.scan();
        assert!(deleted.len() == 1 && deleted[0].is_superseded);
        assert!(deleted[0].links.restore().is_err());
        server.delete();
        release(&server.file("dat"), &[server.0[1].path().to_owned()]).unwrap();
        assert_eq!(server.kept(), [[0; 0]; 2]);
    }
}
