//! A volume server's agent deletes the files of copies that have been unmounted for a day, once it has verified the mounted ones.
//!
//! The server deletes only mounted volumes, and mounting a stale copy would expose it to clients.
//!
//! Nothing is deleted while there is an `automation_blocker`: a pause, `repair: manual` or maintenance mode. `repair: manual`
//! does not protect an *expedited* copy, which the server had already deleted, as for an operator's `volume.move`.

use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};
use std::{fs, io};

use quorate_api::chain;
use quorate_api::clock::Clock;
use quorate_model::agent::AutomationBlocker;
use quorate_model::seaweedfs::{AgentReport, Topology, VolumeId};
use quorate_seaweedfs::{Client, Error, Lock};
use tokio::task::spawn_blocking;
use tokio::time::sleep;
use tracing::{info, warn};

use super::kept;
use crate::host::node::Node;

const POLL_EVERY: Duration = Duration::from_secs(30);
/// How long the files are kept for a repair to reuse. A copy that could not be deleted is checked again after the same
/// time.
const RETENTION: Duration = Duration::from_hours(24);
/// The extension of an empty file whose modification time records since when a copy has been unmounted.
const TIMESTAMP_EXTENSION: &str = "quorate-unmounted";
/// The extensions of the files that `-dir.idx` moves to another directory.
const INDEXES: [&str; 2] = ["idx", "sdx"];
const BYTES_PER_SECOND: u64 = 16 << 20;

pub(super) async fn run(
    client: &Client,
    node: &Node<AgentReport>,
    folders: &[PathBuf],
    index_folders: &[PathBuf],
) -> ! {
    let mut has_deleted = false;
    loop {
        if !std::mem::take(&mut has_deleted) {
            sleep(POLL_EVERY).await;
        }
        let Ok(topology) = client.poll_topology().await else {
            continue;
        };
        let (address, folders) = (node.status().address, folders.to_vec());
        let (own, blocker) = (address.clone(), node.automation_blocker());
        let found = spawn_blocking(move || {
            folders
                .iter()
                .flat_map(|it| data_files(it))
                .filter_map(|it| due(it, &topology, &own))
                .find(|(.., is_expedited)| may_delete(blocker, *is_expedited))
        });
        let Ok(Some((volume, file, is_expedited))) = found.await else {
            continue;
        };
        let copy = Unmounted {
            client,
            node,
            address,
            volume,
            file,
            is_expedited,
        };
        let why = match Box::pin(copy.delete_if_redundant(index_folders)).await {
            Ok(true) => {
                info!(volume, "deleted a redundant unmounted copy");
                has_deleted = true;
                continue;
            }
            Ok(false) => "the mounted copies are too few, damaged, or lack some of its objects".to_owned(),
            Err(error) => chain(&error),
        };
        warn!(volume, "the unmounted copy {} stays: {why}", copy.file.display());
        let _ = spawn_blocking(move || fs::File::create(copy.file.with_extension(TIMESTAMP_EXTENSION))).await;
    }
}

const fn may_delete(blocker: Option<AutomationBlocker>, is_expedited: bool) -> bool {
    matches!(
        (blocker, is_expedited),
        (None, _) | (Some(AutomationBlocker::Manual), true)
    )
}

fn data_files(folder: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    let files = fs::read_dir(folder).into_iter().flatten().flatten().map(|it| it.path());
    files.filter(|file| file.extension().is_some_and(|it| it == "dat"))
}

/// The collection and the id in the name of a data file.
pub(super) fn volume_of(file: &Path) -> Option<(&str, VolumeId)> {
    let stem = file.file_stem()?.to_str()?;
    let (collection, volume) = stem.rsplit_once('_').unwrap_or(("", stem));
    Some((collection, volume.parse().ok()?))
}

/// Makes the check of the unmounted copy with this data file due.
pub(super) fn expedite(data: &Path) -> io::Result<()> {
    fs::File::create(data.with_extension(TIMESTAMP_EXTENSION))?.set_modified(UNIX_EPOCH)
}

/// Updates a copy's timestamp file, and returns the copy if it has been unmounted for long enough, with whether it
/// was expedited.
fn due(file: PathBuf, topology: &Topology, address: &str) -> Option<(VolumeId, PathBuf, bool)> {
    let ((collection, volume), timestamp_file) = (volume_of(&file)?, file.with_extension(TIMESTAMP_EXTENSION));
    let server = topology.servers.get(address)?;
    if server.volumes.contains_key(&volume) || server.shards.contains_key(&volume) {
        let _usually_absent = fs::remove_file(timestamp_file);
        return None;
    }
    // Two buckets can have the same volume id.
    if topology
        .copies(volume)
        .any(|(_, _, copy)| copy.collection != collection)
    {
        return None;
    }
    let _usually_present = fs::File::create_new(&timestamp_file);
    let since = timestamp_file.metadata().ok()?.modified().ok()?;
    (since + RETENTION < UNIX_EPOCH + Duration::from_millis(Clock.unix().0)).then_some((
        volume,
        file,
        since == UNIX_EPOCH,
    ))
}

/// Deletes the copy whose data file is `data`. A server finds a volume by its settings file or its index, so those go
/// first, and an interrupted deletion leaves nothing that it would load.
fn delete_files(data: &Path, index_folders: &[PathBuf]) -> io::Result<()> {
    let name = data.file_name().unwrap_or_default();
    let base_paths = std::iter::once(data.to_owned()).chain(index_folders.iter().map(|folder| folder.join(name)));
    let indexes = base_paths.flat_map(|base| INDEXES.map(|extension| base.with_extension(extension)));
    let [settings, timestamp_file] = ["vif", TIMESTAMP_EXTENSION].map(|extension| data.with_extension(extension));
    let mut files = [settings]
        .into_iter()
        .chain(indexes)
        .chain([data.to_owned(), timestamp_file]);
    files.try_for_each(|file| match fs::remove_file(file) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        result => result,
    })?;
    kept::release(data, index_folders)
}

struct Unmounted<'a> {
    client: &'a Client,
    node: &'a Node<AgentReport>,
    address: String,
    volume: VolumeId,
    file: PathBuf,
    is_expedited: bool,
}

impl Unmounted<'_> {
    async fn delete_if_redundant(&self, index_folders: &[PathBuf]) -> io::Result<bool> {
        let Some(lock) = self.verify().await.map_err(io::Error::other)? else {
            return Ok(false);
        };
        let (file, index_folders) = (self.file.clone(), index_folders.to_vec());
        let removed = spawn_blocking(move || delete_files(&file, &index_folders)).await;
        lock.release().await;
        removed?.map(|()| true)
    }

    /// If the copy is redundant, returns the admin lock, without which no repair mounts it.
    async fn verify(&self) -> Result<Option<Lock>, Error> {
        let (client, volume) = (self.client, self.volume);
        let topology = client.poll_topology().await?;
        for holder in topology.holders(volume) {
            if client
                .check_objects(&topology, volume, &holder, BYTES_PER_SECOND)
                .await?
                .is_some()
            {
                return Ok(None);
            }
        }
        if !client.is_redundant(&topology, volume, &self.address).await?
            || !may_delete(self.node.automation_blocker(), self.is_expedited)
        {
            return Ok(None);
        }
        let lock = client.lock(&format!("quorate agent {}", self.address)).await?;
        let unchanged = client.is_mounted_elsewhere(&topology, volume, &self.address).await;
        if matches!(unchanged, Ok(true)) {
            return Ok(Some(lock));
        }
        lock.release().await;
        unchanged.map(|_| None)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_index_in_a_separate_directory_is_deleted_with_its_copy() {
        let [data, index] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let own = ["a.b_7.dat", "a.b_7.vif", "a.b_7.quorate-unmounted"].map(|name| data.path().join(name));
        let indexes = ["a.b_7.idx", "a.b_7.sdx"].map(|name| index.path().join(name));
        let others = [data.path().join("a.b_8.dat"), index.path().join("a.b_8.idx")];
        let all = [&own[..], &indexes, &others].concat();
        all.iter().for_each(|file| fs::write(file, "").unwrap());
        delete_files(&own[0], &[index.path().to_owned()]).unwrap();
        assert_eq!(Vec::from_iter(all.into_iter().filter(|file| file.exists())), others);
    }
}
