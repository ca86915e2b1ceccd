//! The volume servers and volumes that the leading master knows.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{ObjectId, Placement, ServerLocation, VolumeId, VolumeMap};

/// One copy of a volume, as its server reports it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Volume {
    /// The bucket, or empty.
    pub collection: String,
    /// The volume's replication.
    pub placement: Placement,
    /// The size of its data file in bytes.
    pub size: u64,
    /// Whether its server refuses writes to it.
    pub read_only: bool,
    /// Its object counts and compaction revision.
    pub counters: WriteCounters,
    /// Whether it has a TTL or a disk type. Only data with the same attributes is written to it.
    pub has_ttl_or_disk_type: bool,
    /// Damage that Quorate has found in its files. The masters do not track this.
    pub damage: Option<Damage>,
}

/// Damage in the files of a copy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Damage {
    /// The data file does not end where the index does, because the server died during a write. SeaweedFS serves reads
    /// from such a copy, and never writes to it again.
    Torn,
    /// These objects do not match their checksums.
    Corrupt(Vec<ObjectId>),
}

impl Volume {
    /// Whether it is known to be [`Damage::Torn`].
    #[must_use]
    pub const fn is_torn(&self) -> bool {
        matches!(self.damage, Some(Damage::Torn))
    }
}

/// The write counters of a copy. Copies of a volume with equal counters and equal size have the same objects.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct WriteCounters {
    /// The number of objects, including deleted ones.
    pub objects: u64,
    /// The number of deleted objects.
    pub deleted: u64,
    /// The number of compactions.
    pub revision: u32,
}

/// The last known location of a volume. The masters forget a volume as soon as no server reports it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastSeen {
    /// The bucket, or empty.
    pub collection: String,
    /// `host:port` of the servers that had it last.
    pub holders: BTreeSet<String>,
    /// Earlier holders, for as long as the volume lacks copies.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    #[serde(rename = "absent")]
    pub former_holders: BTreeSet<String>,
    /// A running server has dropped its copy, as happens when the bucket is deleted.
    #[serde(rename = "is_dwindling")]
    pub is_partly_deleted: bool,
    /// All holders went down, and none has returned with the volume.
    pub is_lost: bool,
}

/// The fullest disk of a volume server, in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Disk {
    /// Free space.
    pub free: u64,
    /// Capacity.
    pub total: u64,
    /// With less free space the server makes all its volumes read-only.
    pub reserve: u64,
}

impl Disk {
    /// A disk of a server with this `-minFreeSpacePercent`.
    #[must_use]
    pub const fn new(free: u64, total: u64, min_free_percent: u8) -> Self {
        Self {
            free,
            total,
            reserve: (total / 100).saturating_mul(min_free_percent as u64),
        }
    }

    /// The space available for new copies. A further 1 % is left for concurrent client writes.
    #[must_use]
    pub const fn usable(&self) -> u64 {
        self.free.saturating_sub(self.reserve).saturating_sub(self.total / 100)
    }
}

/// A volume server.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct VolumeServer {
    /// Its data centre and rack.
    pub place: ServerLocation,
    /// Port for gRPC.
    pub grpc: u32,
    /// Its free volume slots.
    pub free: u64,
    /// Its copies.
    pub volumes: VolumeMap<Volume>,
    /// Its shards of erasure-coded volumes, one bit for each.
    pub shards: BTreeMap<VolumeId, u32>,
}

/// All volume servers that are registered with the masters, by `host:port`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Topology {
    /// The master that reported this topology. After an election, the servers register with the new leader one by one.
    pub leader: String,
    /// The size in bytes at which a volume is full; 0 if unknown.
    pub size_limit: u64,
    /// The servers.
    pub servers: BTreeMap<String, VolumeServer>,
}

impl Topology {
    /// All volumes.
    #[must_use]
    pub fn volumes(&self) -> BTreeSet<VolumeId> {
        self.servers
            .values()
            .flat_map(|server| server.volumes.keys().copied())
            .collect()
    }

    /// All collections that have a volume.
    #[must_use]
    pub fn collections(&self) -> BTreeSet<&str> {
        let mut collections = BTreeSet::new();
        for server in self.servers.values() {
            collections.extend(server.volumes.values().map(|copy| copy.collection.as_str()));
        }
        collections
    }

    /// The copies of a volume, with their servers' addresses.
    pub fn copies(&self, id: VolumeId) -> impl Iterator<Item = (&String, &VolumeServer, &Volume)> {
        let all = self.servers.iter();
        all.filter_map(move |(address, server)| Some((address, server, server.volumes.get(&id)?)))
    }

    /// `host:port` of the servers that have a volume.
    #[must_use]
    pub fn holders(&self, id: VolumeId) -> Vec<String> {
        self.copies(id).map(|(address, _, _)| address.clone()).collect()
    }

    /// Any copy of a volume, for the attributes that all copies share.
    #[must_use]
    pub fn volume(&self, id: VolumeId) -> Option<&Volume> {
        self.copies(id).next().map(|(_, _, volume)| volume)
    }

    /// Whether the masters assign ordinary writes to a volume: it has exactly its required copies, and none is
    /// read-only or full.
    #[must_use]
    pub fn takes_writes(&self, id: VolumeId) -> bool {
        let count = self.copies(id).count();
        let is_writable = |copy: &Volume| {
            let is_full = self.size_limit > 0 && copy.size >= self.size_limit;
            copy.placement.copies() == count && !copy.read_only && !copy.has_ttl_or_disk_type && !is_full
        };
        count > 0 && self.copies(id).all(|(_, _, copy)| is_writable(copy))
    }
}
