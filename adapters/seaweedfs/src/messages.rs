//! The messages, from `master.proto`, `volume_server.proto` and `filer.proto`. Fields that are not needed are left out; the numbers are SeaweedFS's.

use std::collections::HashMap;

use prost::Message;

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Nothing {}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct MasterConfiguration {
    #[prost(string, tag = "5")]
    pub(crate) leader: String,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct VolumeList {
    #[prost(message, optional, tag = "1")]
    pub(crate) topology: Option<TopologyInfo>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct TopologyInfo {
    #[prost(message, repeated, tag = "2")]
    pub(crate) centers: Vec<DataCenterInfo>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct DataCenterInfo {
    #[prost(string, tag = "1")]
    pub(crate) id: String,
    #[prost(message, repeated, tag = "2")]
    pub(crate) racks: Vec<RackInfo>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct RackInfo {
    #[prost(string, tag = "1")]
    pub(crate) id: String,
    #[prost(message, repeated, tag = "2")]
    pub(crate) nodes: Vec<DataNodeInfo>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct DataNodeInfo {
    #[prost(string, tag = "1")]
    pub(crate) id: String,
    #[prost(map = "string, message", tag = "2")]
    pub(crate) disks: HashMap<String, DiskInfo>,
    #[prost(uint32, tag = "3")]
    pub(crate) grpc_port: u32,
    /// Empty before 4.02: then the id is the address.
    #[prost(string, tag = "4")]
    pub(crate) address: String,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct DiskInfo {
    #[prost(int64, tag = "4")]
    pub(crate) free_volume_count: i64,
    #[prost(message, repeated, tag = "6")]
    pub(crate) volumes: Vec<VolumeInformation>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct VolumeInformation {
    #[prost(uint32, tag = "1")]
    pub(crate) id: u32,
    #[prost(uint64, tag = "2")]
    pub(crate) size: u64,
    #[prost(string, tag = "3")]
    pub(crate) collection: String,
    #[prost(uint64, tag = "4")]
    pub(crate) files: u64,
    #[prost(uint64, tag = "5")]
    pub(crate) deleted: u64,
    #[prost(bool, tag = "7")]
    pub(crate) read_only: bool,
    #[prost(uint32, tag = "8")]
    pub(crate) replica_placement: u32,
    #[prost(uint32, tag = "9")]
    pub(crate) version: u32,
    #[prost(uint32, tag = "10")]
    pub(crate) ttl: u32,
    #[prost(uint32, tag = "11")]
    pub(crate) revision: u32,
    #[prost(string, tag = "15")]
    pub(crate) disk_type: String,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct LeaseToken {
    #[prost(int64, tag = "1")]
    pub(crate) previous_token: i64,
    #[prost(int64, tag = "2")]
    pub(crate) previous_time: i64,
    #[prost(string, tag = "3")]
    pub(crate) lock: String,
    #[prost(string, tag = "4")]
    pub(crate) client: String,
}

#[derive(Clone, Copy, PartialEq, Message)]
pub(crate) struct Leased {
    #[prost(int64, tag = "1")]
    pub(crate) token: i64,
    #[prost(int64, tag = "2")]
    pub(crate) time: i64,
}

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
pub(crate) struct Copied {
    #[prost(int64, tag = "2")]
    pub(crate) bytes: i64,
}

/// `VolumeUnmount` and `ReadVolumeFileStatus`.
#[derive(Clone, Copy, PartialEq, Message)]
pub(crate) struct OneVolume {
    #[prost(uint32, tag = "1")]
    pub(crate) volume: u32,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct FileStatus {
    #[prost(message, optional, tag = "10")]
    pub(crate) info: Option<VolumeInfo>,
}

#[derive(Clone, Copy, PartialEq, Message)]
pub(crate) struct VolumeInfo {
    #[prost(uint32, tag = "4")]
    pub(crate) offset_bytes: u32,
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
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct FilePiece {
    #[prost(bytes = "vec", tag = "1")]
    pub(crate) content: Vec<u8>,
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
pub(crate) struct ObjectRead {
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

/// `VolumeConfigure` and `CreateEntry` answer with an error in words, or without one.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Created {
    #[prost(string, tag = "1")]
    pub(crate) error: String,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct ListNodes {
    #[prost(string, tag = "1")]
    pub(crate) kind: String,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct ClusterNodes {
    #[prost(message, repeated, tag = "1")]
    pub(crate) nodes: Vec<ClusterNode>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct ClusterNode {
    #[prost(string, tag = "1")]
    pub(crate) address: String,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct FilerConfiguration {
    /// The folder with all buckets.
    #[prost(string, tag = "5")]
    pub(crate) buckets: String,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Lookup {
    #[prost(string, tag = "1")]
    pub(crate) folder: String,
    #[prost(string, tag = "2")]
    pub(crate) name: String,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct LookedUp {
    #[prost(message, optional, tag = "1")]
    pub(crate) entry: Option<Entry>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Entry {
    #[prost(string, tag = "1")]
    pub(crate) name: String,
    #[prost(message, optional, tag = "4")]
    pub(crate) attributes: Option<Attributes>,
    /// Of small files; others are in volumes.
    #[prost(bytes = "vec", tag = "9")]
    pub(crate) content: Vec<u8>,
}

#[derive(Clone, Copy, PartialEq, Message)]
pub(crate) struct Attributes {
    #[prost(uint64, tag = "1")]
    pub(crate) size: u64,
    #[prost(int64, tag = "2")]
    pub(crate) modified: i64,
    #[prost(uint32, tag = "3")]
    pub(crate) mode: u32,
    #[prost(int64, tag = "6")]
    pub(crate) created: i64,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct CreateEntry {
    #[prost(string, tag = "1")]
    pub(crate) folder: String,
    #[prost(message, optional, tag = "2")]
    pub(crate) entry: Option<Entry>,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Assign {
    #[prost(int32, tag = "1")]
    pub(crate) count: i32,
    #[prost(string, tag = "6")]
    pub(crate) path: String,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Assigned {
    #[prost(string, tag = "7")]
    pub(crate) replication: String,
    #[prost(string, tag = "8")]
    pub(crate) error: String,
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

/// Without a target whoever is asked answers for itself.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Ping {
    #[prost(string, tag = "1")]
    pub(crate) target: String,
    #[prost(string, tag = "2")]
    pub(crate) kind: String,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct MarkReadOnly {
    #[prost(string, tag = "1")]
    pub(crate) ip: String,
    #[prost(uint32, tag = "2")]
    pub(crate) port: u32,
    #[prost(uint32, tag = "4")]
    pub(crate) volume: u32,
    #[prost(string, tag = "5")]
    pub(crate) collection: String,
    #[prost(uint32, tag = "6")]
    pub(crate) replica_placement: u32,
    #[prost(uint32, tag = "7")]
    pub(crate) version: u32,
    #[prost(uint32, tag = "8")]
    pub(crate) ttl: u32,
    #[prost(string, tag = "9")]
    pub(crate) disk_type: String,
    #[prost(bool, tag = "10")]
    pub(crate) read_only: bool,
}

#[derive(Clone, Copy, PartialEq, Message)]
pub(crate) struct VolumeStatus {
    #[prost(bool, tag = "1")]
    pub(crate) read_only: bool,
}
