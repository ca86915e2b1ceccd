//! From `master.proto`.

use std::collections::HashMap;

use prost::Message;

#[derive(Clone, PartialEq, Message)]
pub(crate) struct MasterConfiguration {
    #[prost(string, tag = "4")]
    pub(crate) replication: String,
    #[prost(string, tag = "5")]
    pub(crate) leader: String,
    /// Empty before 4.x.
    #[prost(string, tag = "8")]
    pub(crate) scripts: String,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct VolumeList {
    #[prost(message, optional, tag = "1")]
    pub(crate) topology: Option<TopologyInfo>,
    #[prost(uint64, tag = "2")]
    pub(crate) size_limit_mib: u64,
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

impl DataNodeInfo {
    /// `host:port`.
    pub(crate) const fn address(&self) -> &String {
        if self.address.is_empty() {
            &self.id
        } else {
            &self.address
        }
    }
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct DiskInfo {
    #[prost(int64, tag = "4")]
    pub(crate) free_volume_count: i64,
    #[prost(message, repeated, tag = "6")]
    pub(crate) volumes: Vec<VolumeInformation>,
    #[prost(message, repeated, tag = "7")]
    pub(crate) shards: Vec<Shards>,
}

#[derive(Clone, Copy, PartialEq, Message)]
pub(crate) struct Shards {
    #[prost(uint32, tag = "1")]
    pub(crate) volume: u32,
    #[prost(uint32, tag = "3")]
    pub(crate) bits: u32,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Grow {
    #[prost(uint32, tag = "1")]
    pub(crate) count: u32,
    #[prost(string, tag = "2")]
    pub(crate) replication: String,
    #[prost(string, tag = "3")]
    pub(crate) collection: String,
    #[prost(string, tag = "5")]
    pub(crate) center: String,
    #[prost(string, tag = "6")]
    pub(crate) rack: String,
    #[prost(string, tag = "7")]
    pub(crate) server: String,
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
pub(crate) struct LeaseResponse {
    #[prost(int64, tag = "1")]
    pub(crate) token: i64,
    #[prost(int64, tag = "2")]
    pub(crate) time: i64,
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
    /// Such as `30GB 4.18 6213daf11`.
    #[prost(string, tag = "2")]
    pub(crate) version: String,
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

#[derive(Clone, PartialEq, Message)]
pub(crate) struct LookupVolume {
    #[prost(string, repeated, tag = "1")]
    pub(crate) volumes: Vec<String>,
}

#[derive(Clone, Copy, PartialEq, Message)]
pub(crate) struct GrowthResumed {
    #[prost(bool, tag = "1")]
    pub(crate) was_frozen: bool,
}
