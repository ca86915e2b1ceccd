//! What mends a volume, at its servers.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::try_join_all;
use quorate_model::seaweedfs::{Copies, Missing, Objects, Placement, Step, Topology, VolumeId, missing, spare};
use tokio::time::sleep;

use crate::Error;
use crate::address::{LIMIT, volume_server, with_grpc};
use crate::call::Server;
use crate::index;
use crate::messages::{
    ConfigureVolume, Copied, CopyFile, Created, FilePiece, FileStatus, Nothing, ObjectRead, OneVolume, ReadObject,
    VolumeCopy, VolumeInfo, VolumeStatus, WriteObject,
};

/// For a sign of progress of a copy; it comes every 128 MiB.
const PROGRESS_MAX: Duration = Duration::from_secs(300);
/// For one object to be read or written.
const OBJECT_MAX: Duration = Duration::from_secs(60);
/// An object that is being written is in all copies after this, or never.
const UNDER_WAY: Duration = Duration::from_secs(1);
/// Bytes of an offset in an index, where its server does not tell.
const OFFSET_BYTES: u32 = 4;

/// Carries out one step, and says whether there was anything to do. A copy takes at most so many bytes a second; 0: as fast as it can.
///
/// # Errors
/// A server refuses, or a copy lacks something. Then nothing was taken out of use that is needed.
pub(crate) async fn carry_out(step: &Step, seen: &Topology, bytes_per_second: u64) -> Result<bool, Error> {
    match step {
        Step::Copy { volume, from, to, .. } => copy(seen, *volume, from, to, bytes_per_second).await?,
        Step::Raise {
            volume,
            placement,
            holders,
            to,
            ..
        } => {
            // First where it is: from here on it takes no writes until it has all copies, so that none can lack any.
            for holder in holders {
                configure(&volume_server(seen, holder).await?, *volume, *placement).await?;
            }
            let source = holders.first().map_or("", String::as_str);
            for target in to {
                copy(seen, *volume, source, target, bytes_per_second).await?;
            }
        }
        Step::Reconcile { volume, holders } => return reconcile(seen, *volume, holders, bytes_per_second).await,
        Step::PutAside { .. } => put_aside(step, seen, bytes_per_second).await?,
    }
    Ok(true)
}

async fn copy(seen: &Topology, volume: VolumeId, from: &str, to: &str, bytes_per_second: u64) -> Result<(), Error> {
    let (target, source) = (volume_server(seen, to).await?, with_grpc(seen, from));
    let copy = VolumeCopy {
        volume,
        source,
        bytes_per_second: i64::try_from(bytes_per_second).unwrap_or(i64::MAX),
    };
    let call = "/volume_server_pb.VolumeServer/VolumeCopy";
    target.follow(call, copy, PROGRESS_MAX, |_: Copied| {}).await?;
    // Places that were given out before may still be written to.
    let whole = reconcile(seen, volume, &[from.to_owned(), to.to_owned()], bytes_per_second).await;
    if whole.is_err() {
        // Half a copy must not be read from.
        tell(&target, "/volume_server_pb.VolumeServer/VolumeUnmount", volume).await?;
    }
    whole.map(drop)
}

async fn configure(server: &Server, volume: VolumeId, placement: Placement) -> Result<(), Error> {
    let asked = ConfigureVolume {
        volume,
        replication: placement.to_string(),
    };
    let call = "/volume_server_pb.VolumeServer/VolumeConfigure";
    let done: Created = server.ask(call, asked, LIMIT).await?;
    if done.error.is_empty() {
        return Ok(());
    }
    Err(Error::Refused {
        address: server.address.clone(),
        call: "VolumeConfigure",
        reason: done.error,
    })
}

/// Takes one of too many copies out of use, once the others have everything.
async fn put_aside(step: &Step, seen: &Topology, bytes_per_second: u64) -> Result<(), Error> {
    let Step::PutAside {
        volume,
        holders,
        any_of,
        valued,
    } = step
    else {
        return Ok(());
    };
    let placement = seen.copies(*volume).next().map(|(_, _, volume)| volume.placement);
    let wanted = placement.map_or(1, Placement::copies);
    let found = copies(seen, *volume, holders).await?;
    let Some(chosen) = spare(&found, wanted, any_of, valued) else {
        return Ok(());
    };
    complete(seen, *volume, &chosen.first, bytes_per_second).await?;
    let server = volume_server(seen, chosen.at).await?;
    let call = "/volume_server_pb.VolumeServer/VolumeStatus";
    let before: VolumeStatus = server.ask(call, OneVolume { volume: *volume }, LIMIT).await?;
    // Servers that remember old places may still write to it. Nothing that they confirm may go out of use.
    tell(&server, "/volume_server_pb.VolumeServer/VolumeMarkReadonly", *volume).await?;
    let found = copies(seen, *volume, holders).await;
    let only = [chosen.at.to_owned()];
    let lacks = found.map(|found| spare(&found, wanted, &only, valued).map_or(0, |spare| spare.first.len()));
    let whole = match lacks {
        Ok(0) => return tell(&server, "/volume_server_pb.VolumeServer/VolumeUnmount", *volume).await,
        Ok(objects) => Error::WrittenTo {
            volume: *volume,
            at: chosen.at.to_owned(),
            objects,
        },
        Err(error) => error,
    };
    // An operator's own mark stays.
    if !before.read_only {
        tell(&server, "/volume_server_pb.VolumeServer/VolumeMarkWritable", *volume).await?;
    }
    Err(whole)
}

/// Gives each copy what it lacks of the others. Nothing is taken away.
async fn reconcile(
    seen: &Topology,
    volume: VolumeId,
    holders: &[String],
    bytes_per_second: u64,
) -> Result<bool, Error> {
    let copies = settled(seen, volume, holders).await?;
    let missing = missing(&copies);
    complete(seen, volume, &missing, bytes_per_second).await?;
    Ok(!missing.is_empty())
}

async fn complete(
    seen: &Topology,
    volume: VolumeId,
    missing: &[Missing<'_>],
    bytes_per_second: u64,
) -> Result<(), Error> {
    let mut servers = BTreeMap::new();
    for holder in missing.iter().flat_map(|it| [it.at, it.from]).collect::<BTreeSet<_>>() {
        servers.insert(holder, volume_server(seen, holder).await?);
    }
    for it in missing {
        if let (Some(from), Some(to)) = (servers.get(it.from), servers.get(it.at)) {
            let bytes = bring(volume, it, from, to).await?;
            if bytes_per_second > 0 {
                sleep(Duration::from_secs_f64(bytes as f64 / bytes_per_second as f64)).await;
            }
        }
    }
    Ok(())
}

/// Its size in bytes.
async fn bring(volume: VolumeId, missing: &Missing<'_>, from: &Server, to: &Server) -> Result<usize, Error> {
    let read = ReadObject {
        volume,
        offset: i64::try_from(missing.stored.offset).unwrap_or(i64::MAX),
        size: missing.stored.size,
    };
    let call = "/volume_server_pb.VolumeServer/ReadNeedleBlob";
    let ObjectRead { content } = from.ask(call, read, OBJECT_MAX).await?;
    let bytes = content.len();
    let write = WriteObject {
        volume,
        object: missing.object,
        size: missing.stored.size,
        content,
    };
    let call = "/volume_server_pb.VolumeServer/WriteNeedleBlob";
    to.ask::<_, Nothing>(call, write, OBJECT_MAX).await?;
    Ok(bytes)
}

/// A call that names a volume and nothing else.
async fn tell(server: &Server, call: &'static str, volume: VolumeId) -> Result<(), Error> {
    server
        .ask::<_, Nothing>(call, OneVolume { volume }, LIMIT)
        .await
        .map(drop)
}

/// What the copies have. If they differ, without whatever was written a moment ago: it may be on its way to the others.
pub(crate) async fn settled(seen: &Topology, volume: VolumeId, holders: &[String]) -> Result<Copies, Error> {
    let before = copies(seen, volume, holders).await?;
    if missing(&before).is_empty() {
        return Ok(before);
    }
    sleep(UNDER_WAY).await;
    let mut now = copies(seen, volume, holders).await?;
    for copy in now.values_mut() {
        copy.live
            .retain(|object, _| before.values().any(|before| before.live.contains_key(object)));
    }
    Ok(now)
}

async fn copies(seen: &Topology, volume: VolumeId, holders: &[String]) -> Result<Copies, Error> {
    let copy = async |holder: &String| Ok((holder.clone(), objects(seen, volume, holder).await?));
    Ok(try_join_all(holders.iter().map(copy)).await?.into_iter().collect())
}

async fn objects(seen: &Topology, volume: VolumeId, at: &str) -> Result<Objects, Error> {
    let server = volume_server(seen, at).await?;
    let call = "/volume_server_pb.VolumeServer/ReadVolumeFileStatus";
    let status: FileStatus = server.ask(call, OneVolume { volume }, LIMIT).await?;
    let collection = seen.servers.get(at).and_then(|server| server.volumes.get(&volume));
    let copied = seen.copies(volume).next().map(|(_, _, volume)| volume);
    let file = CopyFile {
        volume,
        extension: ".idx".to_owned(),
        revision: u32::MAX,
        stop: i64::MAX as u64,
        collection: collection
            .or(copied)
            .map(|volume| volume.collection.clone())
            .unwrap_or_default(),
    };
    let mut log = Vec::new();
    let call = "/volume_server_pb.VolumeServer/CopyFile";
    server
        .follow(call, file, LIMIT, |piece: FilePiece| log.extend(piece.content))
        .await?;
    let told = status
        .info
        .map(|info: VolumeInfo| info.offset_bytes)
        .filter(|bytes| *bytes > 0);
    let offset_bytes = usize::try_from(told.unwrap_or(OFFSET_BYTES)).unwrap_or_default();
    index::objects(&log, offset_bytes).ok_or_else(|| Error::Index {
        volume,
        at: at.to_owned(),
    })
}
