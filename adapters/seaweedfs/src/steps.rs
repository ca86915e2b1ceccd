//! Executes repair steps on the volume servers.
//!
//! Inputs: a planned step and the topology on which it was planned. Rule: a new copy is compared with its source before
//! the step succeeds. A surplus copy is unmounted only after it was marked read-only and the others were found to have
//! all its needed objects. Quarantined files are remounted where possible, and overwritten only after the source has
//! been scrubbed. Invariant: a failed step leaves no needed copy out of use.

use std::time::Duration;

use quorate_model::seaweedfs::{
    CopyIndexes, MissingObject, ObjectId, Placement, Step, Writability, missed_deletions, missing_objects, surplus_copy,
};
use tokio::time::sleep;

use crate::Error;
use crate::address::{CALL_TIMEOUT, with_grpc};
use crate::comparison::Comparison;
use crate::messages::volume::{ConfigureVolume, CopyProgress, VolumeCopy};
use crate::messages::{Empty, ErrorReply};
use crate::replicas::Replicas;
use crate::scrub::ScrubResult;

/// `VolumeCopy` sends a progress message after this many bytes.
const PROGRESS_EVERY: u64 = 128 << 20;
/// The timeout for that message, in addition to the time that the rate limit takes.
const PROGRESS_TIMEOUT: Duration = Duration::from_secs(300);
/// The interval and minimum number of polls for the end of a `VolumeCopy` whose caller has died.
const ORPHAN_POLL_INTERVAL: Duration = Duration::from_secs(1);
const ORPHAN_POLLS_MIN: u64 = 10;

/// A volume with surplus copies: the servers that have a copy, those whose copy may be removed, and those whose objects
/// must be kept in any case.
#[derive(Debug, Clone, Copy)]
struct Surplus<'a> {
    holders: &'a [String],
    candidate_servers: &'a [String],
    protected: &'a [String],
}

impl Replicas<'_> {
    /// Executes one step, and returns whether there was anything to do. A step that left a choice of copies names the
    /// chosen one afterwards.
    ///
    /// # Errors
    /// A server refuses, or a copy lacks objects. No needed copy has then been unmounted.
    pub(crate) async fn execute(&self, step: &mut Step) -> Result<bool, Error> {
        match step {
            Step::Copy { from, to, .. } => self.copy(from, to).await?,
            Step::RaiseReplication {
                placement, holders, to, ..
            } => {
                // Configure the existing copies first. The volume then takes no writes until all copies exist, so none
                // can miss a write.
                for holder in &*holders {
                    self.configure(holder, *placement).await?;
                }
                let source = holders.first().map_or("", String::as_str);
                for target in to {
                    self.copy(source, target).await?;
                }
            }
            Step::Reconcile { holders, .. } => return self.reconcile(holders).await,
            Step::Quarantine {
                holders,
                candidate_servers,
                protected,
                ..
            } => {
                *candidate_servers = self
                    .quarantine(Surplus {
                        holders,
                        candidate_servers,
                        protected,
                    })
                    .await?;
            }
            Step::Replace {
                server_addr,
                from,
                holders,
                ..
            } => {
                let torn = std::slice::from_ref(server_addr);
                self.quarantine(Surplus {
                    holders,
                    candidate_servers: torn,
                    protected: holders,
                })
                .await?;
                self.overwrite(from, server_addr).await?;
                self.verify_new_copy(from, server_addr).await?;
                self.announce_repair().await?;
            }
            Step::Restore {
                server_addr,
                objects,
                holders,
                ..
            } => self.restore(server_addr, objects, holders).await?,
        }
        Ok(true)
    }

    /// Makes the S3 routers evict the bucket's objects from their caches.
    async fn announce_repair(&self) -> Result<(), Error> {
        match self.topology.volume(self.volume).filter(|it| !it.collection.is_empty()) {
            Some(volume) => Box::pin(self.client.mark_repaired(&volume.collection, self.volume)).await,
            None => Ok(()),
        }
    }

    async fn copy(&self, from: &str, to: &str) -> Result<(), Error> {
        if self.is_present(to).await? && !Box::pin(self.unmount_withdrawn(to)).await? {
            return Err(Error::Present {
                volume: self.volume,
                at: to.to_owned(),
            });
        }
        if !self.has_files(to).await? {
            self.transfer(from, to).await?;
        } else if !self.remount_quarantined(from, to).await? {
            self.overwrite(from, to).await?;
        }
        self.verify_new_copy(from, to).await
    }

    /// Remounts a quarantined copy unless it is unwritable or has missed a compaction, and returns whether it did. This
    /// is safer than `VolumeCopy`, which deletes the old files first although the source may die during the transfer.
    async fn remount_quarantined(&self, from: &str, quarantined_at: &str) -> Result<bool, Error> {
        let revision = self.read_copy_index(from, &[]).await?.revision;
        match self.mount(quarantined_at).await {
            Err(Error::Refused { .. }) => return Ok(false),
            mounted => mounted?,
        }
        let found = self.read_copy_index(quarantined_at, &[]).await;
        if found
            .as_ref()
            .is_ok_and(|it| it.writability == Writability::Writable && it.revision == revision)
        {
            return Ok(true);
        }
        self.unmount(quarantined_at).await.and(found).map(|_| false)
    }

    /// Replaces the quarantined files on `quarantined_at`. They may hold the last intact version of an object, so the source is
    /// scrubbed and restored first.
    async fn overwrite(&self, source: &str, quarantined_at: &str) -> Result<(), Error> {
        let ScrubResult { corrupt, unindexed } = self.scrub(source).await?;
        let objects = [corrupt, unindexed].concat();
        if !objects.is_empty() {
            let mut holders = self.topology.holders(self.volume);
            holders.retain(|holder| holder != quarantined_at);
            match Box::pin(self.restore(source, &objects, &holders)).await {
                // No copy has these objects intact, so the old files are not worth keeping. That is unknown if the
                // source is torn, since it accepts no writes and no restore was tried.
                Err(Error::Corrupt { .. })
                    if self.read_copy_index(source, &[]).await?.writability != Writability::Torn => {}
                restored => restored?,
            }
        }
        self.transfer(source, quarantined_at).await
    }

    async fn transfer(&self, from: &str, to: &str) -> Result<(), Error> {
        let copy = VolumeCopy {
            volume: self.volume,
            source: with_grpc(self.topology, from),
            bytes_per_second: i64::try_from(self.bytes_per_second).unwrap_or(i64::MAX),
        };
        let limit = PROGRESS_TIMEOUT
            + Duration::from_secs(PROGRESS_EVERY.checked_div(self.bytes_per_second).unwrap_or_default());
        let call = "/volume_server_pb.VolumeServer/VolumeCopy";
        let server = self.server(to).await?;
        // The target server deletes an incomplete copy itself.
        let copying = server.streaming(call, copy, limit, |_: CopyProgress| {});
        self.client.pool.abort_if_hung(Some(from), copying).await
    }

    /// Reconciles a new copy with its source, which may have received writes that were assigned before the transfer.
    /// The copy counts only after that.
    async fn verify_new_copy(&self, from: &str, to: &str) -> Result<(), Error> {
        match self.reconcile(&[from.to_owned(), to.to_owned()]).await {
            Ok(_) => Ok(()),
            // An incomplete copy must not serve reads. But if the source has failed, this copy may be the last one.
            Err(error) if self.status(from).await.is_ok() => self.unmount(to).await.and(Err(error)),
            Err(error) => Err(error),
        }
    }

    /// Whether a server has a non-empty index file of the volume, mounted or quarantined.
    async fn has_files(&self, server_addr: &str) -> Result<bool, Error> {
        Ok(!self.file_start(server_addr, ".idx", 1).await?.is_empty())
    }

    /// Whether a server has a mounted copy or is receiving one. `VolumeCopy` would delete the former. And a transfer
    /// continues after its caller has died, so a second one would write the same files.
    pub(crate) async fn is_present(&self, server_addr: &str) -> Result<bool, Error> {
        // An orphaned transfer ends at its next progress message. A `.note` file that lasts longer is stale.
        let polls = ORPHAN_POLLS_MIN + PROGRESS_EVERY.checked_div(self.bytes_per_second).unwrap_or_default();
        for poll in 0..polls {
            if self.file_start(server_addr, ".note", 1).await?.is_empty() {
                // The `.note` file is removed just before the copy is mounted.
                if poll > 0 {
                    return Ok(true);
                }
                break;
            }
            sleep(ORPHAN_POLL_INTERVAL).await;
        }
        Ok(self.status_if_any(server_addr).await?.is_some())
    }

    async fn configure(&self, server_addr: &str, placement: Placement) -> Result<(), Error> {
        let request = ConfigureVolume {
            volume: self.volume,
            replication: placement.to_string(),
        };
        let (server, call) = (
            self.server(server_addr).await?,
            "/volume_server_pb.VolumeServer/VolumeConfigure",
        );
        let ErrorReply { error } = server.unary(call, request, CALL_TIMEOUT).await?;
        server.check_reply(call, error)
    }

    /// Unmounts one surplus copy once the others have all its needed objects, and returns its server.
    async fn quarantine(&self, surplus: Surplus<'_>) -> Result<Vec<String>, Error> {
        // Copies are compared in pages of differing objects, newest first. The first page shows which copy was offline.
        let mut comparison = Comparison::new(surplus.holders);
        let newest = comparison.next_page(self, &|_| true).await?.unwrap_or_default();
        let newest = self
            .without_corrupt(newest, |copies| self.required_transfers(copies, surplus))
            .await?;
        let Some(server_addr) = surplus_copy(
            &newest,
            self.required_copies(),
            surplus.candidate_servers,
            surplus.protected,
        )
        .map(|it| it.server_addr.to_owned()) else {
            return Ok(Vec::new());
        };
        let (server_addr, only) = (server_addr.as_str(), std::slice::from_ref(&server_addr));
        let chosen = Surplus {
            candidate_servers: only,
            ..surplus
        };
        let mut next = Some(newest);
        while let Some(page) = next {
            self.write_missing(&page, &self.required_transfers(&page, chosen))
                .await?;
            drop(page);
            next = self.next_transfer_page(&mut comparison, chosen).await?;
        }
        let was_read_only = self.status(server_addr).await?.read_only;
        // Servers with cached locations may still write to this copy. Mark it read-only before the final comparison, so
        // that no acknowledged write is unmounted.
        let Empty {} = self
            .call_for_volume(server_addr, "/volume_server_pb.VolumeServer/VolumeMarkReadonly")
            .await?;
        let error = match self.count_pending_transfers(server_addr, chosen).await {
            Ok(0) => return self.unmount(server_addr).await.map(|()| only.to_vec()),
            Ok(objects) => Error::WrittenTo {
                volume: self.volume,
                at: server_addr.to_owned(),
                objects,
            },
            Err(error) => error,
        };
        // Keep a read-only mark that was already set, such as an operator's.
        if !was_read_only {
            let Empty {} = self
                .call_for_volume(server_addr, "/volume_server_pb.VolumeServer/VolumeMarkWritable")
                .await?;
        }
        Err(error)
    }

    /// The number of objects that the other copies still need before the copy on `server_addr` can be removed.
    async fn count_pending_transfers(&self, server_addr: &str, surplus: Surplus<'_>) -> Result<usize, Error> {
        if self.is_unlinked(server_addr).await?
            && let objects @ 1.. = self.served_only_at(server_addr, surplus.holders).await?
        {
            return Err(Error::Unlinked {
                volume: self.volume,
                at: server_addr.to_owned(),
                objects,
            });
        }
        let (mut comparison, mut count) = (Comparison::new(surplus.holders), 0);
        while let Some(page) = self.next_transfer_page(&mut comparison, surplus).await? {
            count += self.required_transfers(&page, surplus).len();
        }
        Ok(count)
    }

    /// The next page of objects that the others need before a copy can go, without corrupt ones.
    async fn next_transfer_page(
        &self,
        comparison: &mut Comparison<'_>,
        surplus: Surplus<'_>,
    ) -> Result<Option<CopyIndexes>, Error> {
        let required_copies = self.required_copies();
        let is_needed = |copies: &CopyIndexes| {
            surplus_copy(copies, required_copies, surplus.candidate_servers, surplus.protected)
                .is_some_and(|it| !it.transfers.is_empty())
        };
        let Some(page) = comparison.next_page(self, &is_needed).await? else {
            return Ok(None);
        };
        self.without_corrupt(page, |copies| self.required_transfers(copies, surplus))
            .await
            .map(Some)
    }

    fn required_transfers<'c>(&self, copies: &'c CopyIndexes, surplus: Surplus<'_>) -> Vec<MissingObject<'c>> {
        surplus_copy(
            copies,
            self.required_copies(),
            surplus.candidate_servers,
            surplus.protected,
        )
        .map_or_else(Vec::new, |spare| spare.transfers)
    }

    pub(crate) fn required_copies(&self) -> usize {
        self.topology
            .volume(self.volume)
            .map_or(1, |volume| volume.placement.copies())
    }

    /// Gives each copy the objects and the deletions that it has missed.
    pub(crate) async fn reconcile(&self, holders: &[String]) -> Result<bool, Error> {
        let differs =
            |copies: &CopyIndexes| !missing_objects(copies).is_empty() || !missed_deletions(copies).is_empty();
        let (mut comparison, mut outcome) = (Comparison::new(holders), Ok(false));
        while let Some(page) = comparison.next_page(self, &differs).await? {
            outcome = match Box::pin(self.reconcile_page(page)).await {
                Ok(changed) => outcome.map(|earlier| earlier || changed),
                // The writable copies still get the other pages.
                Err(error @ Error::ReadOnly { .. }) => Err(error),
                Err(error) => return Err(error),
            };
        }
        outcome
    }

    async fn reconcile_page(&self, page: CopyIndexes) -> Result<bool, Error> {
        let copies = self.recheck_missing(page).await?;
        let (lacking, undeleted) = (missing_objects(&copies), missed_deletions(&copies));
        match self.write_missing(&copies, &lacking).await {
            // The read-only mark is left from an interrupted repair, since any other client that sets a temporary mark
            // holds the lock meanwhile. Remounting clears it.
            Err(Error::ReadOnly { at: server_addr, .. })
                if copies
                    .get(&server_addr)
                    .is_some_and(|copy| copy.writability == Writability::ReadOnly) =>
            {
                self.reload(&server_addr).await?;
                let copies = self.recheck_missing(copies.clone()).await?;
                self.write_missing(&copies, &missing_objects(&copies)).await?;
            }
            completed => completed?,
        }
        for missed in &undeleted {
            self.delete(missed).await?;
        }
        Ok(!lacking.is_empty() || !undeleted.is_empty())
    }

    /// Restores corrupt objects from the mounted copies, and then from quarantined ones if any are still missing.
    async fn restore(&self, server_addr: &str, objects: &[ObjectId], holders: &[String]) -> Result<(), Error> {
        let mut outcome = self.restore_from(server_addr, objects, holders).await;
        for other in self.topology.servers.keys().filter(|server| !holders.contains(server)) {
            if !matches!(outcome, Err(Error::Corrupt { .. })) {
                break;
            }
            if self.has_files(other).await? && !self.is_present(other).await? {
                self.mount(other).await?;
                outcome = self
                    .restore_from(server_addr, objects, &[holders, std::slice::from_ref(other)].concat())
                    .await;
                self.unmount(other).await?;
            }
        }
        outcome
    }

    async fn restore_from(&self, server_addr: &str, objects: &[ObjectId], holders: &[String]) -> Result<(), Error> {
        let mut copies = self.look_up(holders, &objects.iter().copied().collect()).await?;
        if let Some(copy) = copies.get_mut(server_addr) {
            copy.live.retain(|object, _| !objects.contains(object));
        }
        let copies = self
            .without_corrupt(copies, |copies| restorable(copies, server_addr, objects))
            .await?;
        let found = restorable(&copies, server_addr, objects);
        self.write_missing(&copies, &found).await?;
        if !found.is_empty() {
            self.announce_repair().await?;
        }
        let is_deleted = |object: &&ObjectId| copies.values().any(|copy| copy.deleted.contains(object));
        match objects.len() - objects.iter().filter(is_deleted).count() - found.len() {
            0 => Ok(()),
            objects => Err(Error::Corrupt {
                volume: self.volume,
                objects,
            }),
        }
    }
}

/// Those of `objects` that the copy on `server_addr` lacks and another copy can supply.
fn restorable<'c>(copies: &'c CopyIndexes, server_addr: &str, objects: &[ObjectId]) -> Vec<MissingObject<'c>> {
    let mut found = missing_objects(copies);
    found.retain(|it| it.server_addr == server_addr && objects.contains(&it.object));
    found
}
