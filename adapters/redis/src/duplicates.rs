//! Keys that were on their way when their sender died. Its replica has them and so has the receiver, whose copy would be served after a
//! deletion.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_model::redis::{NodeId, Sights, Winner};
use redis::Cmd;

use crate::client::ANSWER_MAX;
use crate::line::Line;
use crate::mover::UNCOPIED_MAX;
use crate::{Client, StepError};

/// Keys of one slot that are compared. The takeover waits for it.
const LISTED_MAX: usize = 10_000;
/// Slots that are compared. A mover is at one slot at a time.
const SLOTS_MAX: usize = 4;
/// For how long a new master may stand still for the receiver, which has just answered.
const PATIENCE_MAX: Duration = Duration::from_millis(500);

impl Client {
    /// The commands with which `replica`, once it leads, sends again what both it and the receivers of its `open` slots have.
    ///
    /// They move keys and delete none, so they do no harm however late they come.
    pub(crate) async fn resends(
        &self,
        replica: &mut Line,
        open: &BTreeMap<u16, NodeId>,
        sights: &Sights,
    ) -> Result<Vec<Cmd>, StepError> {
        let mut commands = Vec::new();
        for to in open.values().collect::<BTreeSet<_>>() {
            let slots = open.iter().filter_map(|(slot, other)| (other == to).then_some(*slot));
            let left: Vec<u16> = replica.filled(&slots.collect::<Vec<_>>()).await?.iter().collect();
            let mut receiver = self.line(to, sights, ANSWER_MAX).await?;
            for slot in receiver.filled(&left).await?.iter().take(SLOTS_MAX) {
                let arrived: BTreeSet<Vec<u8>> = receiver.keys(slot, LISTED_MAX).await?.into_iter().collect();
                let mut both = replica.keys(slot, LISTED_MAX).await?;
                both.retain(|key| arrived.contains(key));
                both.truncate(UNCOPIED_MAX);
                if !both.is_empty() {
                    let patience = replica.patience().await.min(PATIENCE_MAX);
                    commands.push(self.migrate(receiver.address(), (0, &both), Winner::Sender, patience));
                }
            }
        }
        Ok(commands)
    }
}
