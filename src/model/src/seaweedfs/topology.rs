//! What the masters' leader knows.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{ObjectId, Place, Placement, VolumeMap};

/// Number of a volume.
pub type VolumeId = u32;

/// One copy of a volume, as its server reports it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Volume {
    /// The bucket, or empty.
    pub collection: String,
    /// Where copies belong.
    pub placement: Placement,
    /// Of its file, in bytes.
    pub size: u64,
    /// Whether its server takes no writes for it.
    pub read_only: bool,
    /// How much was written.
    pub written: Written,
    /// Whether it has a time to live or a disk type. Only data that asks for the same goes there.
    pub is_special: bool,
    /// What was found wrong with its files. The masters do not know that.
    pub damage: Option<Damage>,
}

/// What is wrong with the files of a copy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Damage {
    /// Its data does not end where its index does: the server died during a write. SeaweedFS reads such a copy, and never writes to it again.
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

/// How much was written to a copy. Copies of the same volume that agree in this and their size have the same objects.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Written {
    /// Objects, deleted ones included.
    pub objects: u64,
    /// Those that were deleted.
    pub deleted: u64,
    /// How often it was compacted.
    pub revision: u32,
}

/// Where a volume was. The masters forget one of which they hear no more.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastSeen {
    /// The bucket, or empty.
    pub collection: String,
    /// `host:port` of the servers that had it last.
    pub holders: BTreeSet<String>,
    /// Earlier holders, for as long as the volume lacks copies.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub absent: BTreeSet<String>,
    /// Another one had deleted it, as when its bucket is deleted.
    pub is_dwindling: bool,
    /// All of these went away, and none has brought it back.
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

    /// The space for copies. A further 1 % is left for what clients write meanwhile.
    #[must_use]
    pub const fn usable(&self) -> u64 {
        self.free.saturating_sub(self.reserve).saturating_sub(self.total / 100)
    }
}

/// A volume server.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct VolumeServer {
    /// Where it stands.
    pub place: Place,
    /// Port for gRPC.
    pub grpc: u32,
    /// Further volumes that it could take.
    pub free: u64,
    /// Its copies.
    pub volumes: VolumeMap<Volume>,
    /// Its shards of erasure-coded volumes, one bit for each.
    pub shards: BTreeMap<VolumeId, u32>,
}

/// All volume servers that the masters hear, by `host:port`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Topology {
    /// The master that says so. A new one hears of the servers one after the other.
    pub leader: String,
    /// A volume of so many bytes is full; 0 if that is not known.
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

    /// Any copy of a volume, for what all of them have in common.
    #[must_use]
    pub fn volume(&self, id: VolumeId) -> Option<&Volume> {
        self.copies(id).next().map(|(_, _, volume)| volume)
    }

    /// Whether the masters give out places in a volume for ordinary data: it has exactly its copies, and none is read-only or full.
    #[must_use]
    pub fn takes_writes(&self, id: VolumeId) -> bool {
        let count = self.copies(id).count();
        let is_open = |copy: &Volume| {
            let is_full = self.size_limit > 0 && copy.size >= self.size_limit;
            copy.placement.copies() == count && !copy.read_only && !copy.is_special && !is_full
        };
        count > 0 && self.copies(id).all(|(_, _, copy)| is_open(copy))
    }
}
