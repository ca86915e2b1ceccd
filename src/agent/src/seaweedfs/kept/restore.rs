//! Returns a deleted copy to its server.

use std::io;

use quorate_api::chain;
use quorate_model::seaweedfs::{Topology, VolumeId};
use quorate_seaweedfs::{Client, Error, Lock};
use tokio::time::sleep;
use tracing::{info, warn};

use super::files::Files;
use super::verdict::{Others, Verdict};
use crate::seaweedfs::unmounted;

/// The volume of a deleted copy.
pub(super) struct Volume<'a> {
    pub(super) client: &'a Client,
    pub(super) id: VolumeId,
    /// This agent's server.
    pub(super) address: &'a str,
    /// It has only the copies on other servers.
    pub(super) topology: Topology,
}

impl Volume<'_> {
    pub(super) async fn others(&self) -> Result<Option<Others>, Error> {
        let revision = self.client.highest_revision(&self.topology, self.id).await?;
        Ok(self
            .topology
            .volume(self.id)
            .zip(revision)
            .map(|(copy, revision)| Others {
                are_enough: self.topology.copies(self.id).count() >= copy.placement.copies(),
                revision,
            }))
    }

    /// While another copy exists, a repair could overwrite the files, so this takes the admin lock.
    pub(super) async fn restore(&self, links: &Files, verdict: Verdict) -> io::Result<()> {
        if !self.topology.servers.contains_key(self.address) {
            let problem = format!("the masters list no server `{}`; check its `-ip`", self.address);
            return Err(io::Error::other(problem));
        }
        if self.topology.volume(self.id).is_none() {
            return self.mount(links).await;
        }
        let owner = format!("quorate agent {}", self.address);
        let mut lock = self.client.lock(&owner).await.map_err(io::Error::other)?;
        let work = async {
            if verdict == Verdict::Mount {
                self.mount(links).await?;
                self.catch_up().await;
                return Ok(());
            }
            links
                .on_disk(|it| it.restore().and_then(|()| unmounted::expedite(&it.originals().data)))
                .await?;
            info!(
                volume = self.id,
                "a deleted copy stays unmounted until the other copies are verified"
            );
            Ok(())
        };
        let renewals = async {
            loop {
                sleep(Lock::RENEW_EVERY).await;
                if let Err(error) = lock.renew().await {
                    return error;
                }
            }
        };
        let result = tokio::select! {
            result = Box::pin(work) => result,
            error = Box::pin(renewals) => Err(io::Error::other(error)),
        };
        lock.release().await;
        result
    }

    async fn mount(&self, links: &Files) -> io::Result<()> {
        links.on_disk(Files::restore).await?;
        if let Err(error) = self.client.mount(&self.topology, self.id, self.address).await {
            // The copy counts as deleted again, so the restore is retried.
            links.on_disk(|it| it.originals().remove()).await?;
            return Err(io::Error::other(error));
        }
        warn!(
            volume = self.id,
            "restored a copy that the server had deleted while it was needed. If no operator did that, check the disk"
        );
        Ok(())
    }

    /// A server reports success for a replicated write to a volume that it lacks, so the copy may have missed some.
    async fn catch_up(&self) {
        if let Err(error) = self.client.catch_up(&self.topology, self.id, self.address).await {
            warn!(
                volume = self.id,
                "cannot compare the restored copy; the supervisors will: {}",
                chain(&error)
            );
        }
    }
}
