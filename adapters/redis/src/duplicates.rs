//! Keys that were on their way when their sender or their receiver died. Both shards have them, and the receiver's copy would be served
//! after a deletion.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_model::redis::{NodeId, Sights, Winner};
use redis::{Cmd, cmd};
use tokio::time::{Instant, timeout_at};

use crate::line::Line;
use crate::mover::UNCOPIED_MAX;
use crate::{Client, StepError};

/// Keys of one slot that are compared. The takeover waits for it.
const LISTED_MAX: usize = 10_000;
/// Slots that are compared. A mover is at one slot at a time.
const SLOTS_MAX: usize = 4;
/// For how long a new master may stand still for the receiver, which has just answered.
const PATIENCE_MAX: Duration = Duration::from_millis(500);
/// For the comparison of values. The takeover waits for it too.
const COMPARISON_MAX: Duration = Duration::from_secs(2);
/// For an answer of the other side of a move, during a takeover. Without it keys seem to be gone, so it is worth some delay.
pub(crate) const PARTNER_MAX: Duration = Duration::from_secs(2);

impl Client {
    /// The senders of the `arriving` slots send again what `receiver`, which has just taken over, has too.
    pub(crate) async fn resend_to(
        &self,
        receiver: &NodeId,
        arriving: &BTreeMap<u16, NodeId>,
        sights: &Sights,
    ) -> Result<(), StepError> {
        for from in arriving.values().collect::<BTreeSet<_>>() {
            let slots = arriving.iter().filter(|(_, other)| *other == from);
            let open = slots.map(|(slot, _)| (*slot, receiver.clone())).collect();
            let mut sender = self.line(from, sights, PARTNER_MAX).await?;
            for resend in self.resends(&mut sender, &open, sights).await? {
                sender.tell(&resend, "MIGRATE").await?;
            }
        }
        Ok(())
    }

    /// The commands with which `sender`, once it leads, sends again what both it and the receivers of its `open` slots have.
    ///
    /// They move keys and delete none, so they do no harm however late they come. What they would overwrite is kept now, if it differs.
    pub(crate) async fn resends(
        &self,
        sender: &mut Line,
        open: &BTreeMap<u16, NodeId>,
        sights: &Sights,
    ) -> Result<Vec<Cmd>, StepError> {
        let (mut commands, deadline) = (Vec::new(), Instant::now() + COMPARISON_MAX);
        for to in open.values().collect::<BTreeSet<_>>() {
            let slots = open.iter().filter_map(|(slot, other)| (other == to).then_some(*slot));
            let left: Vec<u16> = sender.filled(&slots.collect::<Vec<_>>()).await?.iter().collect();
            let mut receiver = self.line(to, sights, PARTNER_MAX).await?;
            for slot in receiver.filled(&left).await?.iter().take(SLOTS_MAX) {
                let arrived: BTreeSet<Vec<u8>> = receiver.keys(slot, LISTED_MAX).await?.into_iter().collect();
                let mut both = sender.keys(slot, LISTED_MAX).await?;
                both.retain(|key| arrived.contains(key));
                both.truncate(UNCOPIED_MAX);
                both.truncate(self.keep_conflicts([sender, &mut receiver], &both, deadline).await);
                if !both.is_empty() {
                    let patience = sender.patience().await.min(PATIENCE_MAX);
                    commands.push(self.migrate(receiver.address(), (0, &both), Winner::Sender, patience));
                }
            }
        }
        Ok(commands)
    }

    /// Keeps the receiver's value of each of `keys` where the sender has another one. Says for how many of the first it is done; the rest
    /// is compared when the move is finished.
    async fn keep_conflicts(&self, [sender, receiver]: [&mut Line; 2], keys: &[Vec<u8>], deadline: Instant) -> usize {
        if !keys.is_empty() {
            let _only_a_replica_needs_it = sender.tell(&cmd("READONLY"), "READONLY").await;
        }
        for (done, key) in keys.iter().enumerate() {
            let kept = self.keep_conflict([sender, receiver], key, Winner::Sender);
            if !matches!(timeout_at(deadline, kept).await, Ok(Ok(()))) {
                return done;
            }
        }
        keys.len()
    }
}
