//! Rolls back an open slot migration while clients are served (docs/decisions/redis-slot-migration.md).
//!
//! A source refuses keys of a slot that it is migrating, and without that flag it reports migrated keys as missing. So the target becomes
//! the owner, and an ordinary migration in the opposite direction returns the keys and the slot.

use std::mem::swap;

use quorate_model::redis::{ConflictWinner, NodeId, NodeTable};
use tokio::time::sleep;

use super::SlotMigrator;
use crate::StepError;
use crate::node_connection::NodeConnection;
use crate::timeouts::{POLL_EVERY, POLLS_MAX, STEP_TIMEOUT};

impl SlotMigrator<'_> {
    /// Returns open slots and their keys to the source, and reports the number of keys. The migrator must not be used
    /// for more slots.
    ///
    /// # Errors
    /// [`StepError::Irreversible`] or [`StepError::SourceFull`] if nothing was changed. After any other error the usual repairs close the slots.
    pub async fn roll_back(&mut self, slots: &[u16]) -> Result<usize, StepError> {
        self.check_reversible(slots).await?;
        let replica = self.connect_source_replica().await?;
        self.await_epoch_propagation().await?;
        self.exchange_roles(slots).await?;
        self.reverse(replica);
        self.await_epoch_propagation().await?;
        // If both have a key, clients have been using the original source's copy.
        self.transfer(slots, ConflictWinner::Target).await
    }

    /// Rolls back after [`StepError::Irreversible`]. Migrated keys read as missing until they are back.
    ///
    /// # Errors
    /// A node refuses a command or is unreachable. The repair of `slot.stranded` returns the remaining keys.
    pub async fn roll_back_offline(&mut self, slots: &[u16]) -> Result<(), StepError> {
        let replica = self.connect_source_replica().await?;
        self.reverse(replica);
        for slot in slots {
            let stable = ["SETSLOT", &slot.to_string(), "STABLE"];
            self.target.cluster(&stable).await?;
            self.keys(*slot, ConflictWinner::Target).await?;
            self.await_replication().await?;
            self.source.cluster(&stable).await?;
        }
        Ok(())
    }

    async fn connect_source_replica(&self) -> Result<Option<NodeConnection>, StepError> {
        let Some(address) = &self.source_replica else {
            return Ok(None);
        };
        self.client.connection_to(address, STEP_TIMEOUT).await.map(Some)
    }

    fn reverse(&mut self, replica: Option<NodeConnection>) {
        swap(&mut self.source, &mut self.target);
        swap(&mut self.from, &mut self.to);
        self.replica = replica;
    }

    async fn check_reversible(&mut self, slots: &[u16]) -> Result<(), StepError> {
        let nodes = self.source.nodes().await?;
        let own = nodes.get(self.from);
        let Some(own) = own.filter(|own| slots.iter().all(|slot| own.migrating.get(slot) == Some(self.to))) else {
            return Err(StepError::Changed(format!(
                "{} no longer migrates these slots",
                self.from
            )));
        };
        self.databases.extend(self.target.databases().await?);
        if let Some(memory) = self.source.memory().await?.filter(|it| !it.evicts) {
            let needed = self.target.footprint(slots, &self.databases).await?.bytes;
            if memory.used.saturating_add(needed) > memory.limit {
                return Err(StepError::SourceFull {
                    address: self.source.address().to_owned(),
                    needed,
                    used: memory.used,
                    limit: memory.limit,
                });
            }
        }
        if self.has_valkey {
            return Err(StepError::Irreversible("Valkey cannot reverse a migration atomically"));
        }
        // A master that loses its last slot becomes a replica and drops its keys.
        if own.slots.len() <= slots.len() {
            return Err(StepError::Irreversible("these are the source's last slots"));
        }
        Ok(())
    }

    /// Between the two changes each master redirects clients to the other, so neither reports a key as missing.
    async fn exchange_roles(&mut self, slots: &[u16]) -> Result<(), StepError> {
        let mut release = redis::pipe();
        // `SETSLOT NODE` refuses to give away an owned slot that has keys.
        release.atomic().cmd("CLUSTER").arg("DELSLOTS").arg(slots);
        for slot in slots {
            for state in [
                &["STABLE"][..],
                &["NODE", self.to.as_str()],
                &["IMPORTING", self.to.as_str()],
            ] {
                release.cmd("CLUSTER").arg("SETSLOT").arg(slot).arg(state);
            }
        }
        self.source.execute_pipeline(&release, "CLUSTER SETSLOT").await?;
        for slot in slots {
            // A server above `maxmemory` refuses transactions. It runs commands that arrive in one packet without interruption.
            let mut claim = redis::pipe();
            for state in [["NODE", self.to.as_str()], ["MIGRATING", self.from.as_str()]] {
                claim.cmd("CLUSTER").arg("SETSLOT").arg(slot).arg(&state);
            }
            self.target.execute_pipeline(&claim, "CLUSTER SETSLOT").await?;
        }
        Ok(())
    }

    /// Waits until the target knows the source's config epoch. Otherwise its claim could lose against a delayed ping,
    /// which deletes its keys.
    async fn await_epoch_propagation(&mut self) -> Result<(), StepError> {
        let epoch = |nodes: NodeTable, node: &NodeId| nodes.get(node).map(|line| line.config_epoch);
        let current = epoch(self.source.nodes().await?, self.from);
        for _ in 0..POLLS_MAX {
            if epoch(self.target.nodes().await?, self.from) >= current {
                return Ok(());
            }
            sleep(POLL_EVERY).await;
        }
        Err(StepError::Changed(format!(
            "{} has not learned the epoch of {}",
            self.to, self.from
        )))
    }
}
