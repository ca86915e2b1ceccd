//! Verifies that the files of an unmounted copy are redundant, without mounting it.

use quorate_model::seaweedfs::{CopyIndexes, Topology, VolumeId, Writability, surplus_copy};

use crate::comparison::Comparison;
use crate::replicas::Replicas;
use crate::{Client, Error};

impl Client {
    /// Whether the servers confirm that the volume has all its copies, and that none is mounted on server `server_addr`.
    ///
    /// # Errors
    /// A server does not answer, or no longer has its copy.
    pub async fn is_mounted_elsewhere(
        &self,
        topology: &Topology,
        volume: VolumeId,
        server_addr: &str,
    ) -> Result<bool, Error> {
        let (replicas, holders) = (self.replicas(topology, volume, 0), topology.holders(volume));
        for holder in &holders {
            replicas.status(holder).await?;
        }
        Ok(holders.len() >= replicas.required_copies() && !replicas.is_present(server_addr).await?)
    }

    /// Whether the volume has all its copies, and each has every object of the unmounted copy `server_addr` that has not been deleted since.
    /// It compares only indexes; [`Client::check_objects`] reads the objects.
    ///
    /// # Errors
    /// A server does not answer, or has no such copy.
    pub async fn is_redundant(&self, topology: &Topology, volume: VolumeId, server_addr: &str) -> Result<bool, Error> {
        let replicas = Replicas {
            unmounted: Some(server_addr),
            ..self.replicas(topology, volume, 0)
        };
        let (mut holders, candidates, required_copies) = (
            topology.holders(volume),
            [server_addr.to_owned()],
            replicas.required_copies(),
        );
        if !self.is_mounted_elsewhere(topology, volume, server_addr).await? {
            return Ok(false);
        }
        holders.push(server_addr.to_owned());
        let is_needed = |copies: &CopyIndexes| {
            // Objects that the unmounted copy lacks are ignored: they may be writes in progress to the mounted ones.
            copies.get(server_addr).is_some_and(|copy| !copy.live.is_empty())
                && surplus_copy(copies, required_copies, &candidates, &[]).is_none_or(|it| !it.transfers.is_empty())
        };
        // The first page of a comparison lists the newest needed objects, so an empty one means that there are none.
        let needed = Comparison::new(&holders).next_page(&replicas, &is_needed).await?;
        Ok(needed.is_some_and(|page| {
            page.values()
                .all(|copy| copy.live.is_empty() && copy.writability != Writability::Torn)
        }))
    }
}
