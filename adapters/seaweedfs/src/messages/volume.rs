//! From `volume_server.proto`.
//!
//! An *object* is a needle, and `revision` is a volume's compaction revision.

use prost::Message;

#[derive(Clone, PartialEq, Message)]
pub(crate) struct VolumeCopy {
    #[prost(uint32, tag = "1")]
    pub(crate) volume: u32,
    #[prost(string, tag = "5")]
    pub(crate) source: String,
    #[prost(int64, tag = "7")]
    pub(crate) bytes_per_second: i64,
}

#[derive(Clone, Copy, PartialEq, Message)]
pub(crate) struct CopyProgress {
    #[prost(int64, tag = "2")]
    pub(crate) bytes: i64,
}

/// `VolumeUnmount` and `ReadVolumeFileStatus`.
#[derive(Clone, Copy, PartialEq, Message)]
pub(crate) struct VolumeRequest {
    #[prost(uint32, tag = "1")]
    pub(crate) volume: u32,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct FileStatus {
    /// In bytes.
    #[prost(uint64, tag = "3")]
    pub(crate) index_size: u64,
    /// In bytes.
    #[prost(uint64, tag = "5")]
    pub(crate) data_size: u64,
    #[prost(uint32, tag = "7")]
    pub(crate) revision: u32,
    #[prost(message, optional, tag = "10")]
    pub(crate) info: Option<VolumeInfo>,
}

#[derive(Clone, Copy, PartialEq, Message)]
pub(crate) struct VolumeInfo {
    #[prost(uint32, tag = "2")]
    pub(crate) version: u32,
    #[prost(uint32, tag = "4")]
    pub(crate) offset_bytes: u32,
    /// Whether the copy is permanently marked read-only.
    #[prost(bool, tag = "7")]
    pub(crate) read_only: bool,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct CopyFile {
    #[prost(uint32, tag = "1")]
    pub(crate) volume: u32,
    #[prost(string, tag = "2")]
    pub(crate) extension: String,
    /// `u32::MAX`: any.
    #[prost(uint32, tag = "3")]
    pub(crate) revision: u32,
    #[prost(uint64, tag = "4")]
    pub(crate) stop: u64,
    #[prost(string, tag = "5")]
    pub(crate) collection: String,
    /// Intended for erasure-coded shards: the file is found by name, so the volume need not be mounted.
    #[prost(bool, tag = "6")]
    pub(crate) by_name: bool,
    #[prost(bool, tag = "7")]
    pub(crate) may_lack: bool,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct FileChunk {
    #[prost(bytes = "vec", tag = "1")]
    pub(crate) content: Vec<u8>,
}

/// The request of `ReadNeedleMeta` and `VolumeNeedleStatus`. The latter needs no offset or size.
#[derive(Clone, Copy, PartialEq, Message)]
pub(crate) struct NeedleRequest {
    #[prost(uint32, tag = "1")]
    pub(crate) volume: u32,
    #[prost(uint64, tag = "2")]
    pub(crate) object: u64,
    #[prost(int64, tag = "3")]
    pub(crate) offset: i64,
    #[prost(int32, tag = "4")]
    pub(crate) size: i32,
}

#[derive(Clone, Copy, PartialEq, Message)]
pub(crate) struct ObjectStatus {
    /// The id in the data file, which may differ from that in the index.
    #[prost(uint64, tag = "1")]
    pub(crate) object: u64,
}

#[derive(Clone, Copy, PartialEq, Message)]
pub(crate) struct ObjectMeta {
    /// The random part of its file id.
    #[prost(uint32, tag = "1")]
    pub(crate) cookie: u32,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Delete {
    #[prost(string, repeated, tag = "1")]
    pub(crate) file_ids: Vec<String>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct AllocateVolume {
    #[prost(uint32, tag = "1")]
    pub(crate) volume: u32,
    #[prost(string, tag = "2")]
    pub(crate) collection: String,
    #[prost(string, tag = "4")]
    pub(crate) replication: String,
    #[prost(uint32, tag = "8")]
    pub(crate) version: u32,
}

#[derive(Clone, Copy, PartialEq, Message)]
pub(crate) struct DeleteVolume {
    #[prost(uint32, tag = "1")]
    pub(crate) volume: u32,
    #[prost(bool, tag = "2")]
    pub(crate) only_empty: bool,
}

#[derive(Clone, Copy, PartialEq, Message)]
pub(crate) struct ReadObject {
    #[prost(uint32, tag = "1")]
    pub(crate) volume: u32,
    /// In bytes.
    #[prost(int64, tag = "3")]
    pub(crate) offset: i64,
    #[prost(int32, tag = "4")]
    pub(crate) size: i32,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct ReadObjectResponse {
    #[prost(bytes = "vec", tag = "1")]
    pub(crate) content: Vec<u8>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct WriteObject {
    #[prost(uint32, tag = "1")]
    pub(crate) volume: u32,
    #[prost(uint64, tag = "2")]
    pub(crate) object: u64,
    #[prost(int32, tag = "3")]
    pub(crate) size: i32,
    #[prost(bytes = "vec", tag = "4")]
    pub(crate) content: Vec<u8>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct ConfigureVolume {
    #[prost(uint32, tag = "1")]
    pub(crate) volume: u32,
    #[prost(string, tag = "2")]
    pub(crate) replication: String,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct VolumeServerStatus {
    #[prost(message, repeated, tag = "1")]
    pub(crate) disks: Vec<DiskStatus>,
}

/// In bytes.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct DiskStatus {
    #[prost(uint64, tag = "2")]
    pub(crate) all: u64,
    #[prost(uint64, tag = "4")]
    pub(crate) free: u64,
}

#[derive(Clone, Copy, PartialEq, Message)]
pub(crate) struct VolumeStatus {
    #[prost(bool, tag = "1")]
    pub(crate) read_only: bool,
}

/// `ReadAllNeedles`.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct ReadAllNeedlesRequest {
    #[prost(uint32, repeated, tag = "1")]
    pub(crate) volumes: Vec<u32>,
}

/// One reply of `ReadAllNeedles`, without its content.
#[derive(Clone, Copy, PartialEq, Message)]
pub(crate) struct ReadAllNeedlesResponse {
    #[prost(uint64, tag = "2")]
    pub(crate) object: u64,
}
