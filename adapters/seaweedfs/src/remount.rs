//! Returns a copy to service that its server has dropped after I/O errors.
//!
//! 4.18 deletes such a copy. Later releases *withdraw* it: it stays mounted read-only, and is no longer reported to the
//! masters. Any release leaves a copy unmounted that it cannot read at its start.

use quorate_model::seaweedfs::{Topology, VolumeId};

use crate::address::CALL_TIMEOUT;
use crate::messages::volume::{CopyFile, FileChunk};
use crate::replicas::{COPY_FILE, Replicas};
use crate::{Client, Error};

impl Client {
    /// The highest compaction revision among the mounted copies, as their servers report it.
    ///
    /// # Errors
    /// A server does not answer, or no longer has its copy.
    pub async fn highest_revision(&self, topology: &Topology, volume: VolumeId) -> Result<Option<u32>, Error> {
        let (replicas, mut highest) = (self.replicas(topology, volume, 0), None);
        for holder in topology.holders(volume) {
            highest = highest.max(Some(replicas.file_status(&holder).await?.revision));
        }
        Ok(highest)
    }

    /// Mounts the copy on server `server_addr`.
    ///
    /// # Errors
    /// The server does not answer, or cannot load the files.
    pub async fn mount(&self, topology: &Topology, volume: VolumeId, server_addr: &str) -> Result<(), Error> {
        self.replicas(topology, volume, 0).mount(server_addr).await
    }

    /// Reloads the copy of a volume that the masters do not list, once server `server_addr` can read its header and index.
    /// Returns whether it did.
    ///
    /// # Errors
    /// The server does not answer, has no such files, or cannot read or load them.
    pub async fn reload_unlisted(&self, volume: VolumeId, collection: &str, server_addr: &str) -> Result<bool, Error> {
        let topology = self.poll_topology().await?;
        if topology.holders(volume).iter().any(|it| it == server_addr) {
            return Ok(false);
        }
        let replicas = self.replicas(&topology, volume, 0);
        for (extension, stop) in [(".dat", 1), (".idx", i64::MAX as u64)] {
            let request = CopyFile {
                volume,
                collection: collection.to_owned(),
                extension: extension.to_owned(),
                stop,
                by_name: true,
                ..CopyFile::default()
            };
            let server = replicas.server(server_addr).await?;
            server
                .streaming(COPY_FILE, request, CALL_TIMEOUT, |_: FileChunk| {})
                .await?;
        }
        if replicas.status_if_any(server_addr).await?.is_some() {
            replicas.unmount(server_addr).await?;
        }
        replicas.mount(server_addr).await.map(|()| true)
    }

    /// Exchanges missed objects and deletions between the copy on `server_addr` and those in `topology`.
    ///
    /// # Errors
    /// A server does not answer, or a copy that lacks objects is not writable.
    pub async fn catch_up(&self, topology: &Topology, volume: VolumeId, server_addr: &str) -> Result<(), Error> {
        let replicas = self.replicas(topology, volume, 0);
        let holders = [topology.holders(volume), vec![server_addr.to_owned()]].concat();
        Box::pin(replicas.reconcile(&holders)).await.map(drop)
    }
}

impl Replicas<'_> {
    /// Unmounts the copy on `server_addr` if it is withdrawn, so that a repair can reuse its files. Returns whether it did.
    pub(crate) async fn unmount_withdrawn(&self, server_addr: &str) -> Result<bool, Error> {
        if !self.status_if_any(server_addr).await?.is_some_and(|it| it.read_only) {
            return Ok(false);
        }
        let holders = self.client.poll_topology().await?.holders(self.volume);
        if holders.is_empty() || holders.iter().any(|it| it == server_addr) || self.is_unlinked(server_addr).await? {
            return Ok(false);
        }
        self.unmount(server_addr).await.map(|()| true)
    }
}
