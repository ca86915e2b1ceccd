//! Verifies that the files of an unmounted copy are redundant, without mounting it.

use quorate_model::seaweedfs::{Access, CopyIndexes, Topology, VolumeId, surplus_copy};

use crate::comparison::Comparison;
use crate::replicas::Replicas;
use crate::{Client, Error};

impl Client {
    /// Whether the servers confirm that the volume has all its copies, and that none is mounted on server `at`.
    ///
    /// # Errors
    /// A server does not answer, or no longer has its copy.
    pub async fn is_mounted_elsewhere(&self, topology: &Topology, volume: VolumeId, at: &str) -> Result<bool, Error> {
        let (replicas, holders) = (self.replicas(topology, volume, 0), topology.holders(volume));
        for holder in &holders {
            replicas.status(holder).await?;
        }
        Ok(holders.len() >= replicas.wanted() && !replicas.is_present(at).await?)
    }

    /// Whether the volume has all its copies, and each has every object of the unmounted copy `at` that has not been deleted since.
    /// It compares only indexes; [`Client::check_objects`] reads the objects.
    ///
    /// # Errors
    /// A server does not answer, or has no such copy.
    pub async fn is_redundant(&self, topology: &Topology, volume: VolumeId, at: &str) -> Result<bool, Error> {
        let replicas = Replicas {
            unmounted: Some(at),
            ..self.replicas(topology, volume, 0)
        };
        let (mut holders, own, wanted) = (topology.holders(volume), [at.to_owned()], replicas.wanted());
        if !self.is_mounted_elsewhere(topology, volume, at).await? {
            return Ok(false);
        }
        holders.push(at.to_owned());
        let is_needed = |copies: &CopyIndexes| {
            // Objects that the unmounted copy lacks are ignored: they may be writes in progress to the mounted ones.
            copies.get(at).is_some_and(|copy| !copy.live.is_empty())
                && surplus_copy(copies, wanted, &own, &[]).is_none_or(|it| !it.transfers.is_empty())
        };
        let needed = Comparison::new(&holders).next_page(&replicas, &is_needed).await?;
        Ok(needed.is_some_and(|page| {
            page.values()
                .all(|copy| copy.live.is_empty() && copy.access != Access::Torn)
        }))
    }
}
