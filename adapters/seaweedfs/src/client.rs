//! The client of a SeaweedFS cluster: its connections, the topology and the admin lock.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_model::seaweedfs::{Placement, ServerLocation, Topology, Volume, VolumeServer, WriteCounters};
use tokio::sync::Semaphore;

use crate::address::CALL_TIMEOUT;
use crate::limits::BUDGET_ENTRIES;
use crate::lock::Lock;
use crate::messages::Empty;
use crate::messages::master::{DataNodeInfo, VolumeList};
use crate::pool::Pool;
use crate::{Error, Tls};

/// A client of the leading master and the volume servers. Its clones share their connections.
#[derive(Debug, Clone)]
pub struct Client {
    /// `host:port`, or `host:port.grpcport`.
    pub(crate) masters: Vec<String>,
    pub(crate) pool: Pool,
    /// One permit for each index entry that may be in memory.
    pub(crate) index_memory_budget: Arc<Semaphore>,
}

impl Client {
    /// Creates a client for these masters: `host:port`, or `host:port.grpcport` if the gRPC port is not the HTTP port
    /// plus 10,000.
    #[must_use]
    pub fn new(masters: Vec<String>, tls: Option<Tls>) -> Self {
        quorate_dns::prefetch(&masters);
        let mut pool = Pool::default();
        pool.tls = tls.map(Arc::new);
        Self {
            masters,
            pool,
            index_memory_budget: Arc::new(Semaphore::new(BUDGET_ENTRIES)),
        }
    }

    /// The number of configured masters.
    #[must_use]
    pub const fn masters(&self) -> usize {
        self.masters.len()
    }

    /// Whether it connects with TLS.
    #[must_use]
    pub fn has_tls(&self) -> bool {
        self.pool.tls.is_some()
    }

    /// Reads the topology from the leading master.
    ///
    /// # Errors
    /// No master leads or answers.
    pub async fn poll_topology(&self) -> Result<Topology, Error> {
        let leader = self.leader().await?;
        let list: VolumeList = leader
            .unary("/master_pb.Seaweed/VolumeList", Empty {}, CALL_TIMEOUT)
            .await?;
        let mut topology = Topology {
            leader: leader.address,
            size_limit: list.size_limit_mib.saturating_mul(1 << 20),
            ..Topology::default()
        };
        for center in list.topology.into_iter().flat_map(|topology| topology.centers) {
            for rack in center.racks {
                for node in rack.nodes {
                    let place = ServerLocation {
                        center: center.id.clone(),
                        rack: rack.id.clone(),
                    };
                    topology.servers.insert(node.address().clone(), server(&node, place));
                }
            }
        }
        quorate_dns::prefetch(topology.servers.keys());
        Ok(topology)
    }

    /// Takes the admin lock, which excludes SeaweedFS's own repairs.
    ///
    /// # Errors
    /// Another client holds the lock.
    pub async fn lock(&self, client: &str) -> Result<Lock, Error> {
        Lock::take(self.leader().await?, "shell", client).await
    }
}

fn server(node: &DataNodeInfo, place: ServerLocation) -> VolumeServer {
    let disks = || node.disks.values();
    let volumes = disks().flat_map(|disk| &disk.volumes).map(|volume| {
        let copy = Volume {
            collection: volume.collection.clone(),
            placement: Placement::from_number(volume.replica_placement),
            size: volume.size,
            read_only: volume.read_only,
            counters: WriteCounters {
                objects: volume.files,
                deleted: volume.deleted,
                revision: volume.revision,
            },
            has_ttl_or_disk_type: volume.ttl != 0 || !volume.disk_type.is_empty(),
            damage: None,
        };
        (volume.id, copy)
    });
    let mut shards = BTreeMap::new();
    for own in disks().flat_map(|disk| &disk.shards) {
        *shards.entry(own.volume).or_default() |= own.bits;
    }
    VolumeServer {
        shards,
        place,
        grpc: node.grpc_port,
        free: disks()
            .map(|disk| u64::try_from(disk.free_volume_count).unwrap_or_default())
            .sum(),
        volumes: volumes.collect(),
    }
}
