//! Reads, writes and deletes individual objects in the copies of one volume.

use std::time::Duration;

use quorate_model::seaweedfs::{
    CopyIndexes, MissingObject, ObjectId, ObjectLocation, Topology, VolumeId, Writability, missing_objects,
};
use tokio::time::sleep;

use crate::address::CALL_TIMEOUT;
use crate::call::Server;
use crate::index;
use crate::limits::OBJECT_TIMEOUT;
use crate::messages::Empty;
use crate::messages::volume::{
    CopyFile, Delete, FileChunk, NeedleRequest, ObjectMeta, ReadObject, ReadObjectResponse, VolumeRequest,
    VolumeStatus, WriteObject,
};
use crate::refusal::ServerErrorKind;
use crate::{Client, Error};

/// A write in progress has reached all copies within this time, or never will.
const WRITE_SETTLE_TIME: Duration = Duration::from_secs(1);
pub(crate) const COPY_FILE: &str = "/volume_server_pb.VolumeServer/CopyFile";

/// The result of reading an object on its server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ReadResult {
    Intact,
    /// The object is deleted, has expired, or never existed.
    Gone,
    Corrupt,
    /// The record has this other id: a bit has flipped in the index or in the data file.
    WrongId(ObjectId),
}

/// A handle for the copies of one volume.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Replicas<'a> {
    pub(crate) client: &'a Client,
    pub(crate) topology: &'a Topology,
    pub(crate) volume: VolumeId,
    /// The rate limit of reads and copies; 0: no limit.
    pub(crate) bytes_per_second: u64,
    /// A server whose copy is not mounted, and can only be compared.
    pub(crate) unmounted: Option<&'a str>,
}

impl Client {
    pub(crate) const fn replicas<'a>(
        &'a self,
        topology: &'a Topology,
        volume: VolumeId,
        bytes_per_second: u64,
    ) -> Replicas<'a> {
        Replicas {
            client: self,
            topology,
            volume,
            bytes_per_second,
            unmounted: None,
        }
    }
}

impl Replicas<'_> {
    pub(crate) async fn server(&self, server_addr: &str) -> Result<Server, Error> {
        Ok(Server::connect_listed(&self.client.pool, self.topology, server_addr)
            .await?
            .with_topology_name(server_addr))
    }

    /// A call whose request is only the volume id.
    pub(crate) async fn call_for_volume<A: prost::Message + Default + 'static>(
        &self,
        server_addr: &str,
        call: &'static str,
    ) -> Result<A, Error> {
        let volume = self.volume;
        self.server(server_addr)
            .await?
            .unary(call, VolumeRequest { volume }, CALL_TIMEOUT)
            .await
    }

    pub(crate) async fn status(&self, server_addr: &str) -> Result<VolumeStatus, Error> {
        self.call_for_volume(server_addr, "/volume_server_pb.VolumeServer/VolumeStatus")
            .await
    }

    /// The status of a copy; none if the server has no mounted one.
    pub(crate) async fn status_if_any(&self, server_addr: &str) -> Result<Option<VolumeStatus>, Error> {
        match self.status(server_addr).await {
            Err(error) if ServerErrorKind::VolumeNotMounted.matches(&error) => Ok(None),
            status => status.map(Some),
        }
    }

    /// Up to `stop` bytes of the file with this extension, whether or not the copy is mounted. Empty if there is no such file.
    pub(crate) async fn file_start(&self, server_addr: &str, extension: &str, stop: u64) -> Result<Vec<u8>, Error> {
        let request = CopyFile {
            by_name: true,
            may_lack: true,
            ..self.file_request(extension, stop)
        };
        let mut content = Vec::new();
        let add = |piece: FileChunk| content.extend(piece.content);
        self.server(server_addr)
            .await?
            .streaming(COPY_FILE, request, CALL_TIMEOUT, add)
            .await?;
        Ok(content)
    }

    /// Streams up to `stop` bytes of a copy's index, and returns whether the file exists. It can be missing: if the
    /// caller of `VolumeCopy` disconnects, the server mounts the copy and then deletes its files
    /// (docs/decisions/seaweedfs-repair.md).
    pub(crate) async fn read_index(
        &self,
        server_addr: &str,
        stop: u64,
        mut each: impl FnMut(&[u8]),
    ) -> Result<bool, Error> {
        let request = CopyFile {
            by_name: self.unmounted == Some(server_addr),
            ..self.file_request(".idx", stop)
        };
        let add = |piece: FileChunk| each(&piece.content);
        match self
            .server(server_addr)
            .await?
            .streaming(COPY_FILE, request, CALL_TIMEOUT, add)
            .await
        {
            Err(error) if ServerErrorKind::NoSuchFile.matches(&error) => Ok(false),
            read => read.map(|()| true),
        }
    }

    /// Whether a mounted copy has lost its files.
    pub(crate) async fn is_unlinked(&self, server_addr: &str) -> Result<bool, Error> {
        Ok(!self.read_index(server_addr, 1, |_| {}).await?)
    }

    fn file_request(&self, extension: &str, stop: u64) -> CopyFile {
        let volume = self.topology.volume(self.volume);
        CopyFile {
            volume: self.volume,
            extension: extension.to_owned(),
            revision: u32::MAX,
            stop,
            collection: volume.map(|volume| volume.collection.clone()).unwrap_or_default(),
            ..CopyFile::default()
        }
    }

    /// Reads a *page*, the state of some objects in every copy, again if objects are missing, because a write may have
    /// been on its way to the other copies.
    pub(crate) async fn recheck_missing(&self, page: CopyIndexes) -> Result<CopyIndexes, Error> {
        if missing_objects(&page).is_empty() {
            return Ok(page);
        }
        let objects = page.values().flat_map(|copy| copy.live.keys().copied()).collect();
        let holders = Vec::from_iter(page.into_keys());
        sleep(WRITE_SETTLE_TIME).await;
        self.without_corrupt(self.look_up(&holders, &objects).await?, missing_objects)
            .await
    }

    /// Removes from `copies` the objects that `select_transfers` would read from a copy in which they are unreadable. They then
    /// count as missing there.
    pub(crate) async fn without_corrupt<F>(
        &self,
        mut copies: CopyIndexes,
        select_transfers: F,
    ) -> Result<CopyIndexes, Error>
    where
        F: for<'c> Fn(&'c CopyIndexes) -> Vec<MissingObject<'c>>,
    {
        // Each round rules out one source of an object.
        for _ in 0..copies.len() {
            let sources: Vec<_> = select_transfers(&copies)
                .iter()
                .map(|it| (it.from.to_owned(), it.object))
                .collect();
            let mut any = false;
            for (from, object) in sources {
                if self.read(&from, object).await? != ReadResult::Intact {
                    any |= copies
                        .get_mut(&from)
                        .and_then(|copy| copy.live.remove(&object))
                        .is_some();
                }
            }
            if !any {
                break;
            }
        }
        Ok(copies)
    }

    /// Writes the missing objects to their copies. An unwritable copy gets none, and is reported as an error after the
    /// others are complete.
    pub(crate) async fn write_missing(&self, copies: &CopyIndexes, missing: &[MissingObject<'_>]) -> Result<(), Error> {
        let is_writable = |it: &&MissingObject<'_>| {
            copies
                .get(it.server_addr)
                .is_some_and(|copy| copy.writability == Writability::Writable)
        };
        let (writable, others): (Vec<_>, Vec<_>) = missing.iter().partition(is_writable);
        for it in writable {
            self.reload_if_unindexed(it).await?;
            let bytes = self.copy_object(it).await?;
            self.throttle(bytes as u64).await;
        }
        others.first().map_or(Ok(()), |it| {
            Err(Error::ReadOnly {
                volume: self.volume,
                at: it.server_addr.to_owned(),
            })
        })
    }

    /// Reloads a copy whose server still has an object in memory that the index file has lost. The server would skip
    /// the write as a duplicate.
    async fn reload_if_unindexed(
        &self,
        &MissingObject {
            object, server_addr, ..
        }: &MissingObject<'_>,
    ) -> Result<(), Error> {
        if self.read(server_addr, object).await? == ReadResult::Intact
            && !self
                .read_copy_index(server_addr, &[object])
                .await?
                .live
                .contains_key(&object)
        {
            self.reload(server_addr).await?;
        }
        Ok(())
    }

    /// Remounts a copy, so that the server discards its in-memory state and reads the files again.
    pub(crate) async fn reload(&self, server_addr: &str) -> Result<(), Error> {
        self.unmount(server_addr).await?;
        self.mount(server_addr).await
    }

    pub(crate) async fn mount(&self, server_addr: &str) -> Result<(), Error> {
        let call = "/volume_server_pb.VolumeServer/VolumeMount";
        self.call_for_volume(server_addr, call).await.map(|Empty {}| ())
    }

    pub(crate) async fn unmount(&self, server_addr: &str) -> Result<(), Error> {
        let call = "/volume_server_pb.VolumeServer/VolumeUnmount";
        self.call_for_volume(server_addr, call).await.map(|Empty {}| ())
    }

    /// The raw record at a location in a copy's data file, including its header.
    pub(crate) async fn read_record(&self, server_addr: &str, location: ObjectLocation) -> Result<Vec<u8>, Error> {
        let read = ReadObject {
            volume: self.volume,
            offset: i64::try_from(location.offset).unwrap_or(i64::MAX),
            size: location.size,
        };
        let call = "/volume_server_pb.VolumeServer/ReadNeedleBlob";
        let ReadObjectResponse { content } = self
            .server(server_addr)
            .await?
            .unary(call, read, OBJECT_TIMEOUT)
            .await?;
        Ok(content)
    }

    /// Copies one object to the copy that lacks it, and returns its size in bytes.
    async fn copy_object(&self, missing: &MissingObject<'_>) -> Result<usize, Error> {
        let MissingObject {
            object,
            server_addr,
            from,
            location,
        } = *missing;
        let (volume, size) = (self.volume, location.size);
        let content = self.read_record(from, location).await?;
        // After a compaction, a different object is at that offset.
        if index::object_of(&content) != Some(object) {
            return Err(self.invalid_index(from));
        }
        let bytes = content.len();
        let call = "/volume_server_pb.VolumeServer/WriteNeedleBlob";
        let write = WriteObject {
            volume,
            object,
            size,
            content,
        };
        self.server(server_addr)
            .await?
            .unary::<_, Empty>(call, write, OBJECT_TIMEOUT)
            .await?;
        Ok(bytes)
    }

    /// Repeats a deletion on a copy that has missed it. The server compares the cookie, so a different object with the
    /// same id is kept.
    pub(crate) async fn delete(&self, missed: &MissingObject<'_>) -> Result<(), Error> {
        let MissingObject {
            object,
            server_addr,
            from,
            location,
        } = *missed;
        let volume = self.volume;
        let deleted_record = NeedleRequest {
            volume,
            object,
            offset: i64::try_from(location.offset).unwrap_or(i64::MAX),
            size: location.size,
        };
        let call = "/volume_server_pb.VolumeServer/ReadNeedleMeta";
        let cookie = match self.server(from).await?.unary(call, deleted_record, CALL_TIMEOUT).await {
            Ok(ObjectMeta { cookie }) => cookie,
            // The source was compacted meanwhile. The leftover object only wastes space.
            Err(Error::Refused { .. }) => return Ok(()),
            Err(error) => return Err(error),
        };
        let file_ids = vec![format!("{volume},{object:02x}{cookie:08x}")];
        let call = "/volume_server_pb.VolumeServer/BatchDelete";
        self.server(server_addr)
            .await?
            .unary(call, Delete { file_ids }, OBJECT_TIMEOUT)
            .await
            .map(|Empty {}| ())
    }

    pub(crate) async fn throttle(&self, bytes: u64) {
        if self.bytes_per_second > 0 {
            sleep(Duration::from_secs_f64(bytes as f64 / self.bytes_per_second as f64)).await;
        }
    }
}
