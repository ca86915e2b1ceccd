//! The client of a SeaweedFS cluster: reads the topology and checks copies.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::StreamExt as _;
use futures_util::future::ready;
use futures_util::stream;
use quorate_model::seaweedfs::{
    Access, Damage, Place, Placement, Step, Topology, Volume, VolumeId, VolumeServer, WriteCounters,
};
use tokio::sync::Semaphore;

use crate::address::CALL_TIMEOUT;
use crate::indexes::BUDGET_ENTRIES;
use crate::lock::Lock;
use crate::messages::Empty;
use crate::messages::master::{DataNodeInfo, VolumeList};
use crate::pool::Pool;
use crate::replicas::Replicas;
use crate::{Error, Tls};

/// Volumes whose copies are compared at the same time.
const COMPARED_AT_ONCE: usize = 8;

/// A client of the leading master and the volume servers. Its clones share their connections.
#[derive(Debug, Clone)]
pub struct Client {
    /// `host:port`, or `host:port.grpcport`.
    pub(crate) masters: Vec<String>,
    pub(crate) pool: Pool,
    /// One permit for each index entry that may be in memory.
    pub(crate) budget: Arc<Semaphore>,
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
            budget: Arc::new(Semaphore::new(BUDGET_ENTRIES)),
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
                    let place = Place {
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

    /// The steps whose copies differ, each with the number of missing objects. A step is skipped if one of its servers
    /// fails.
    pub async fn differing(&self, topology: &Topology, steps: Vec<Step>) -> Vec<(Step, usize)> {
        let compare = async |step: Step| {
            let holders: Vec<String> = step.servers().into_iter().map(str::to_owned).collect();
            let objects = self
                .replicas(topology, step.volume(), 0)
                .count_missing(&holders)
                .await
                .ok()?;
            (objects > 0).then_some((step, objects))
        };
        let comparing = stream::iter(steps).map(compare).buffer_unordered(COMPARED_AT_ONCE);
        comparing.filter_map(ready).collect().await
    }

    /// Whether the masters' topology agrees with the servers about the volumes of these steps. Unresponsive servers are
    /// skipped.
    pub async fn are_visible_to_masters(&self, steps: &[Step]) -> bool {
        let Ok(topology) = self.poll_topology().await else {
            return true;
        };
        for (step, at) in steps
            .iter()
            .flat_map(|step| step.servers().into_iter().map(move |at| (step, at)))
        {
            let Some(server) = topology.servers.get(at) else {
                continue;
            };
            let listed = server.volumes.get(&step.volume());
            let is_old =
                matches!((step, listed), (Step::Raise { placement, .. }, Some(it)) if it.placement != *placement);
            let status = self.replicas(&topology, step.volume(), 0).status_if_any(at).await;
            if status.is_ok_and(|it| is_old || it.is_some() != listed.is_some()) {
                return false;
            }
        }
        true
    }

    /// Checks whether the copy on server `at` is torn or has lost its files. For a read-only copy this reads the index.
    ///
    /// # Errors
    /// The server does not answer.
    pub async fn check_tail(&self, topology: &Topology, volume: VolumeId, at: &str) -> Result<Option<Damage>, Error> {
        let replicas = self.replicas(topology, volume, 0);
        let is_torn = match replicas.status_if_any(at).await? {
            Some(status) if status.read_only => replicas.copy_at(at, &[]).await?.access == Access::Torn,
            Some(_) => replicas.is_unlinked(at).await?,
            // The copy was unmounted after the topology was read.
            None => false,
        };
        Ok(is_torn.then_some(Damage::Torn))
    }

    /// Checks the copy on server `at` for corrupt objects. The server reads all of them, at up to `bytes_per_second`;
    /// 0: no limit.
    ///
    /// # Errors
    /// The server does not answer, or has no such copy.
    pub async fn check_objects(
        &self,
        topology: &Topology,
        volume: VolumeId,
        at: &str,
        bytes_per_second: u64,
    ) -> Result<Option<Damage>, Error> {
        let corrupt = self.replicas(topology, volume, bytes_per_second).corrupt(at).await?;
        Ok((!corrupt.is_empty()).then_some(Damage::Corrupt(corrupt)))
    }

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

fn server(node: &DataNodeInfo, place: Place) -> VolumeServer {
    let disks = || node.disks.values();
    let volumes = disks().flat_map(|disk| &disk.volumes).map(|volume| {
        let copy = Volume {
            collection: volume.collection.clone(),
            placement: Placement::from_number(volume.replica_placement),
            size: volume.size,
            read_only: volume.read_only,
            written: WriteCounters {
                objects: volume.files,
                deleted: volume.deleted,
                revision: volume.revision,
            },
            is_special: volume.ttl != 0 || !volume.disk_type.is_empty(),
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
