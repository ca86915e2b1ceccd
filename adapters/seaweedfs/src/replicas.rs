//! The copies of one volume, object by object.

use std::time::Duration;

use futures_util::future::try_join_all;
use quorate_model::seaweedfs::{Access, Copies, Missing, ObjectId, Objects, Stored, Topology, VolumeId, missing};
use tokio::time::sleep;

use crate::address::LIMIT;
use crate::call::Server;
use crate::index::{self, Index};
use crate::messages::Nothing;
use crate::messages::volume::{
    CopyFile, Delete, FilePiece, FileStatus, ObjectMeta, ObjectRead, OneObject, OneVolume, ReadObject, Served,
    VolumeStatus, Volumes, WriteObject,
};
use crate::scrub::Reading;
use crate::{Client, Error};

/// For one object to be read or written.
pub(crate) const OBJECT_MAX: Duration = Duration::from_secs(60);
/// An object that is being written is in all copies after this, or never.
const UNDER_WAY: Duration = Duration::from_secs(1);
/// Bytes of an offset in an index, where its server does not tell.
const OFFSET_BYTES: u32 = 4;

/// One volume at its servers.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Replicas<'a> {
    pub(crate) client: &'a Client,
    pub(crate) seen: &'a Topology,
    pub(crate) volume: VolumeId,
    /// Most that is read or copied; 0: no limit.
    pub(crate) bytes_per_second: u64,
}

impl Replicas<'_> {
    pub(crate) async fn server(&self, at: &str) -> Result<Server, Error> {
        Ok(self.client.pool.volume_server(self.seen, at).await?.named(at))
    }

    /// A call that names the volume and nothing else.
    pub(crate) async fn ask<A: prost::Message + Default + 'static>(
        &self,
        at: &str,
        call: &'static str,
    ) -> Result<A, Error> {
        let volume = self.volume;
        self.server(at).await?.ask(call, OneVolume { volume }, LIMIT).await
    }

    pub(crate) async fn status(&self, at: &str) -> Result<VolumeStatus, Error> {
        self.ask(at, "/volume_server_pb.VolumeServer/VolumeStatus").await
    }

    /// None if the server has no copy in use.
    pub(crate) async fn status_if_any(&self, at: &str) -> Result<Option<VolumeStatus>, Error> {
        match self.status(at).await {
            Err(Error::Refused { reason, .. }) if reason.contains("not found") => Ok(None),
            status => status.map(Some),
        }
    }

    /// Up to `stop` bytes of the file with this extension. `by_name`: also of a copy that is not in use, and nothing if there is none.
    pub(crate) async fn file(&self, at: &str, extension: &str, stop: u64, by_name: bool) -> Result<FilePiece, Error> {
        let volume = self.seen.volume(self.volume);
        let file = CopyFile {
            volume: self.volume,
            extension: extension.to_owned(),
            revision: u32::MAX,
            stop,
            collection: volume.map(|volume| volume.collection.clone()).unwrap_or_default(),
            by_name,
            may_lack: by_name,
        };
        let mut whole = FilePiece::default();
        let add = |piece: FilePiece| {
            whole.content.extend(piece.content);
        };
        let call = "/volume_server_pb.VolumeServer/CopyFile";
        self.server(at).await?.follow(call, file, LIMIT, add).await?;
        Ok(whole)
    }

    /// What one copy has, and whether it can be given more.
    pub(crate) async fn objects(&self, at: &str) -> Result<Objects, Error> {
        Ok(self.index(at).await?.objects)
    }

    pub(crate) async fn index(&self, at: &str) -> Result<Index, Error> {
        let read_only = self.status(at).await?.read_only;
        let call = "/volume_server_pb.VolumeServer/ReadVolumeFileStatus";
        let FileStatus {
            data_size,
            revision,
            info,
        } = self.ask(at, call).await?;
        let info = info.unwrap_or_default();
        let Some(log) = self.index_file(at, i64::MAX as u64).await? else {
            let objects = Objects {
                revision,
                access: Access::Torn,
                ..Objects::default()
            };
            return Ok(Index {
                objects,
                ..Index::default()
            });
        };
        let offset_bytes = Some(info.offset_bytes)
            .filter(|bytes| *bytes > 0)
            .unwrap_or(OFFSET_BYTES);
        let mut index = index::parse(&log, offset_bytes as usize).ok_or_else(|| Error::Index {
            volume: self.volume,
            at: at.to_owned(),
        })?;
        let access = if !read_only {
            Access::Writable
        } else if self.is_torn(at, &index, (data_size, info.version)).await? {
            Access::Torn
        } else if info.read_only {
            Access::Marked
        } else {
            Access::ReadOnly
        };
        (index.objects.access, index.objects.revision) = (access, revision);
        Ok(index)
    }

    /// Up to `stop` bytes of the index of a copy that is in use; none if its files are gone. A server whose caller has left during a copy
    /// takes that copy into use, and then deletes its files (docs/decisions/seaweedfs-repair.md).
    pub(crate) async fn index_file(&self, at: &str, stop: u64) -> Result<Option<Vec<u8>>, Error> {
        match self.file(at, ".idx", stop, false).await {
            Err(Error::Refused { reason, .. }) if reason.ends_with("no such file or directory") => Ok(None),
            piece => Ok(Some(piece?.content)),
        }
    }

    /// Has the server read all objects that it serves, without the index file.
    pub(crate) async fn served(&self, at: &str) -> Result<Vec<ObjectId>, Error> {
        let (mut objects, volumes) = (Vec::new(), vec![self.volume]);
        let call = "/volume_server_pb.VolumeServer/ReadAllNeedles";
        let add = |Served { object }| objects.push(object);
        self.server(at)
            .await?
            .follow(call, Volumes { volumes }, OBJECT_MAX, add)
            .await?;
        Ok(objects)
    }

    /// As SeaweedFS judges it when it loads a copy. After a power cut the file may have its length, and zeros at its end.
    async fn is_torn(&self, at: &str, index: &Index, (data_size, version): (u64, u32)) -> Result<bool, Error> {
        let Some((last, _)) = index.last else { return Ok(false) };
        Ok(index.data_size(version) != Some(data_size) || self.is_corrupt(at, last).await?)
    }

    pub(crate) async fn copies(&self, holders: &[String]) -> Result<Copies, Error> {
        let copy = async |holder: &String| Ok((holder.clone(), self.objects(holder).await?));
        Ok(try_join_all(holders.iter().map(copy)).await?.into_iter().collect())
    }

    /// What the copies have. If they differ, without whatever was written a moment ago: it may be on its way to the others.
    pub(crate) async fn settled(&self, holders: &[String]) -> Result<Copies, Error> {
        let before = self.copies(holders).await?;
        if missing(&before).is_empty() {
            return Ok(before);
        }
        sleep(UNDER_WAY).await;
        let mut now = self.copies(holders).await?;
        for copy in now.values_mut() {
            copy.live
                .retain(|object, _| before.values().any(|before| before.live.contains_key(object)));
        }
        self.without_corrupt(now, missing).await
    }

    /// Leaves out the objects that `wanted` would read from a copy that cannot read them. They then count as missing there.
    pub(crate) async fn without_corrupt<F>(&self, mut copies: Copies, wanted: F) -> Result<Copies, Error>
    where
        F: for<'c> Fn(&'c Copies) -> Vec<Missing<'c>>,
    {
        // Each round rules out one source of an object.
        for _ in 0..copies.len() {
            let sources: Vec<_> = wanted(&copies)
                .iter()
                .map(|it| (it.from.to_owned(), it.object))
                .collect();
            let mut any = false;
            for (from, object) in sources {
                if self.read(&from, object).await? != Reading::Sound {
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

    /// Gives copies what they lack. One that takes no writes gets nothing, and is told of after the others have theirs.
    pub(crate) async fn complete(&self, copies: &Copies, missing: &[Missing<'_>]) -> Result<(), Error> {
        let is_writable = |it: &&Missing<'_>| copies.get(it.at).is_some_and(|copy| copy.access == Access::Writable);
        let (writable, others): (Vec<_>, Vec<_>) = missing.iter().partition(is_writable);
        for it in writable {
            self.forget_unindexed(it).await?;
            let bytes = self.bring(it).await?;
            self.pace(bytes as u64).await;
        }
        others.first().map_or(Ok(()), |it| {
            Err(Error::ReadOnly {
                volume: self.volume,
                at: it.at.to_owned(),
            })
        })
    }

    /// A server that still knows an object which its index file has lost would take a write for a repetition. So it reads that file anew.
    async fn forget_unindexed(&self, &Missing { object, at, .. }: &Missing<'_>) -> Result<(), Error> {
        if self.read(at, object).await? == Reading::Sound && !self.objects(at).await?.live.contains_key(&object) {
            self.reload(at).await?;
        }
        Ok(())
    }

    /// The server reads the copy's files anew, and forgets all else.
    pub(crate) async fn reload(&self, at: &str) -> Result<(), Error> {
        self.unmount(at).await?;
        self.mount(at).await
    }

    pub(crate) async fn mount(&self, at: &str) -> Result<(), Error> {
        let call = "/volume_server_pb.VolumeServer/VolumeMount";
        self.ask(at, call).await.map(|Nothing {}| ())
    }

    pub(crate) async fn unmount(&self, at: &str) -> Result<(), Error> {
        let call = "/volume_server_pb.VolumeServer/VolumeUnmount";
        self.ask(at, call).await.map(|Nothing {}| ())
    }

    /// What stands at a place of a copy's data file, with its header.
    pub(crate) async fn record(&self, at: &str, stored: Stored) -> Result<Vec<u8>, Error> {
        let read = ReadObject {
            volume: self.volume,
            offset: i64::try_from(stored.offset).unwrap_or(i64::MAX),
            size: stored.size,
        };
        let call = "/volume_server_pb.VolumeServer/ReadNeedleBlob";
        let ObjectRead { content } = self.server(at).await?.ask(call, read, OBJECT_MAX).await?;
        Ok(content)
    }

    /// Its size in bytes.
    async fn bring(&self, missing: &Missing<'_>) -> Result<usize, Error> {
        let Missing {
            object,
            at,
            from,
            stored,
        } = *missing;
        let (volume, size) = (self.volume, stored.size);
        let content = self.record(from, stored).await?;
        // After a compaction another object stands at that place.
        if index::object_of(&content) != Some(object) {
            return Err(Error::Index {
                volume,
                at: from.to_owned(),
            });
        }
        let bytes = content.len();
        let call = "/volume_server_pb.VolumeServer/WriteNeedleBlob";
        let write = WriteObject {
            volume,
            object,
            size,
            content,
        };
        self.server(at)
            .await?
            .ask::<_, Nothing>(call, write, OBJECT_MAX)
            .await?;
        Ok(bytes)
    }

    /// Repeats a deletion at a copy that has missed it. The server compares the cookie, so another object under the same number stays.
    pub(crate) async fn delete(&self, missed: &Missing<'_>) -> Result<(), Error> {
        let Missing {
            object,
            at,
            from,
            stored,
        } = *missed;
        let volume = self.volume;
        let remains = OneObject {
            volume,
            object,
            offset: i64::try_from(stored.offset).unwrap_or(i64::MAX),
            size: stored.size,
        };
        let call = "/volume_server_pb.VolumeServer/ReadNeedleMeta";
        let cookie = match self.server(from).await?.ask(call, remains, LIMIT).await {
            Ok(ObjectMeta { cookie }) => cookie,
            // Compacted meanwhile. What is left over only takes space.
            Err(Error::Refused { .. }) => return Ok(()),
            Err(error) => return Err(error),
        };
        let file_ids = vec![format!("{volume},{object:02x}{cookie:08x}")];
        let call = "/volume_server_pb.VolumeServer/BatchDelete";
        self.server(at)
            .await?
            .ask(call, Delete { file_ids }, OBJECT_MAX)
            .await
            .map(|Nothing {}| ())
    }

    pub(crate) async fn pace(&self, bytes: u64) {
        if self.bytes_per_second > 0 {
            sleep(Duration::from_secs_f64(bytes as f64 / self.bytes_per_second as f64)).await;
        }
    }
}
