//! Checks the copies of volumes against each other, against the topology, and for damage.

use futures_util::StreamExt as _;
use futures_util::future::ready;
use futures_util::stream;
use quorate_model::seaweedfs::{Damage, Step, Topology, VolumeId, Writability, missing_objects};

use crate::comparison::Comparison;
use crate::replicas::Replicas;
use crate::{Client, Error};

/// Volumes whose copies are compared at the same time.
const COMPARED_AT_ONCE: usize = 8;

impl Client {
    /// The repair steps whose volume's copies differ, each with the number of missing objects. A step is skipped if one
    /// of its servers fails.
    pub async fn differing_copies(&self, topology: &Topology, steps: Vec<Step>) -> Vec<(Step, usize)> {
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
        for (step, server_addr) in steps
            .iter()
            .flat_map(|step| step.servers().into_iter().map(move |server_addr| (step, server_addr)))
        {
            let Some(server) = topology.servers.get(server_addr) else {
                continue;
            };
            let listed = server.volumes.get(&step.volume());
            let is_old = matches!((step, listed), (Step::RaiseReplication { placement, .. }, Some(it)) if it.placement != *placement);
            let status = self
                .replicas(&topology, step.volume(), 0)
                .status_if_any(server_addr)
                .await;
            if status.is_ok_and(|it| is_old || it.is_some() != listed.is_some()) {
                return false;
            }
        }
        true
    }

    /// Checks whether the copy on server `server_addr` is torn or has lost its files. For a read-only copy this reads the index.
    ///
    /// # Errors
    /// The server does not answer.
    pub async fn check_for_torn_copy(
        &self,
        topology: &Topology,
        volume: VolumeId,
        server_addr: &str,
    ) -> Result<Option<Damage>, Error> {
        let replicas = self.replicas(topology, volume, 0);
        let is_torn = match replicas.status_if_any(server_addr).await? {
            Some(status) if status.read_only => {
                replicas.read_copy_index(server_addr, &[]).await?.writability == Writability::Torn
            }
            Some(_) => replicas.is_unlinked(server_addr).await?,
            // The copy was unmounted after the topology was read.
            None => false,
        };
        Ok(is_torn.then_some(Damage::Torn))
    }

    /// Checks the copy on server `server_addr` for corrupt objects. The server reads all of them, at up to `bytes_per_second`;
    /// 0: no limit.
    ///
    /// # Errors
    /// The server does not answer, or has no such copy.
    pub async fn check_objects(
        &self,
        topology: &Topology,
        volume: VolumeId,
        server_addr: &str,
        bytes_per_second: u64,
    ) -> Result<Option<Damage>, Error> {
        let corrupt = self
            .replicas(topology, volume, bytes_per_second)
            .corrupt(server_addr)
            .await?;
        Ok((!corrupt.is_empty()).then_some(Damage::Corrupt(corrupt)))
    }
}

impl Replicas<'_> {
    /// The number of objects that individual copies lack.
    pub(crate) async fn count_missing(&self, holders: &[String]) -> Result<usize, Error> {
        let (mut comparison, mut count) = (Comparison::new(holders), 0);
        while let Some(page) = comparison
            .next_page(self, &|copies| !missing_objects(copies).is_empty())
            .await?
        {
            count += missing_objects(&self.recheck_missing(page).await?).len();
        }
        Ok(count)
    }
}
