//! Removes duplicates of keys that were being migrated when their source or target died. Both shards have such a key,
//! and the target's copy would reappear after a deletion.
//!
//! If the two values differ, the source's wins, and the target's is first saved on the target under another name.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_model::redis::{ConflictWinner, NodeId, Observations};
use redis::{Cmd, cmd};
use tokio::time::{Instant, timeout_at};

use crate::mover::UNREPLICATED_KEYS_MAX;
use crate::node_connection::NodeConnection;
use crate::{Client, StepError};

/// The most keys of one slot that are compared. The takeover waits for the comparison.
const LISTED_MAX: usize = 10_000;
/// The most slots that are compared. A migration moves the keys of one slot at a time.
const SLOTS_MAX: usize = 4;
/// The longest that a new master may block in `MIGRATE` on a target that has just replied.
const RESEND_TIMEOUT_MAX: Duration = Duration::from_millis(500);
/// The time limit for comparing values, which also delays the takeover.
const COMPARISON_MAX: Duration = Duration::from_secs(2);
/// The reply timeout for the other side of a migration during a takeover. Without its reply keys would appear to be
/// missing, which justifies some delay.
pub(crate) const MIGRATION_PEER_TIMEOUT: Duration = Duration::from_secs(2);

impl Client {
    /// Makes the sources of the `importing` slots resend the keys that `receiver`, which has just taken over, also has.
    pub(crate) async fn resend_to(
        &self,
        receiver: &NodeId,
        importing: &BTreeMap<u16, NodeId>,
        observations: &Observations,
    ) -> Result<(), StepError> {
        for from in importing.values().collect::<BTreeSet<_>>() {
            let slots = importing.iter().filter(|(_, other)| *other == from);
            let migrating = slots.map(|(slot, _)| (*slot, receiver.clone())).collect();
            let mut sender = self.connection(from, observations, MIGRATION_PEER_TIMEOUT).await?;
            for resend in self.resend_commands(&mut sender, &migrating, observations).await? {
                sender.execute(&resend, "MIGRATE").await?;
            }
        }
        Ok(())
    }

    /// The `MIGRATE` commands with which `sender`, once it is the master, resends the keys that both it and the targets
    /// of its `migrating` slots have.
    ///
    /// They move keys and delete none, so they are safe however late they run. A different value that they would
    /// overwrite is saved now.
    pub(crate) async fn resend_commands(
        &self,
        sender: &mut NodeConnection,
        migrating: &BTreeMap<u16, NodeId>,
        observations: &Observations,
    ) -> Result<Vec<Cmd>, StepError> {
        let (mut commands, deadline) = (Vec::new(), Instant::now() + COMPARISON_MAX);
        for to in migrating.values().collect::<BTreeSet<_>>() {
            let slots = migrating
                .iter()
                .filter_map(|(slot, other)| (other == to).then_some(*slot));
            let left: Vec<u16> = sender
                .non_empty_slots(&slots.collect::<Vec<_>>())
                .await?
                .iter()
                .collect();
            let mut receiver = self.connection(to, observations, MIGRATION_PEER_TIMEOUT).await?;
            for slot in receiver.non_empty_slots(&left).await?.iter().take(SLOTS_MAX) {
                let arrived: BTreeSet<Vec<u8>> = receiver.keys(slot, LISTED_MAX).await?.into_iter().collect();
                let mut both = sender.keys(slot, LISTED_MAX).await?;
                both.retain(|key| arrived.contains(key));
                both.truncate(UNREPLICATED_KEYS_MAX);
                both.truncate(self.save_losing_values([sender, &mut receiver], &both, deadline).await);
                if !both.is_empty() {
                    let migrate_timeout = sender.migrate_timeout().await.min(RESEND_TIMEOUT_MAX);
                    commands.push(self.migrate(
                        receiver.address(),
                        (0, &both),
                        ConflictWinner::Source,
                        migrate_timeout,
                    ));
                }
            }
        }
        Ok(commands)
    }

    /// Saves the target's value of each of `keys` that differs from the source's. Returns how many leading keys were
    /// processed; the rest are compared when the migration is finished.
    async fn save_losing_values(
        &self,
        [sender, receiver]: [&mut NodeConnection; 2],
        keys: &[Vec<u8>],
        deadline: Instant,
    ) -> usize {
        if !keys.is_empty() {
            let _only_a_replica_needs_it = sender.execute(&cmd("READONLY"), "READONLY").await;
        }
        for (done, key) in keys.iter().enumerate() {
            let kept = self.save_losing_value([sender, receiver], key, ConflictWinner::Source);
            if !matches!(timeout_at(deadline, kept).await, Ok(Ok(()))) {
                return done;
            }
        }
        keys.len()
    }
}
