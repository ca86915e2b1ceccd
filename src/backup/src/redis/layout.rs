//! The slot map during a snapshot. A slot that moves between two shards' RDBs would be in neither or in both.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_model::redis::{NodeId, NodeLine, Observation, Observations, SLOTS, SlotSet, View};
use quorate_redis::Client;

use crate::{Context as _, Error, Result};

const REPLY_MAX: Duration = Duration::from_secs(10);

/// A cluster in which every slot has exactly one reachable owner and none is migrating.
pub(super) struct Layout {
    pub(super) masters: BTreeMap<NodeId, Master>,
    sights: Observations,
}

/// What must be equal before and after a snapshot.
#[derive(PartialEq, Eq)]
pub(super) struct Master {
    pub(super) slots: SlotSet,
    /// The run ID, which changes with a restart.
    run: String,
    config_epoch: u64,
    /// Reveals a migration that was started and rolled back in between.
    migrations: u64,
}

impl Layout {
    pub(super) async fn observe(client: &Client, seeds: &[String]) -> Result<Self> {
        let mut layout = Self {
            masters: BTreeMap::new(),
            sights: Box::pin(client.poll_with_retries(seeds)).await,
        };
        let lines: Vec<&NodeLine> = layout
            .nodes()
            .into_iter()
            .filter_map(|(_, view)| view.own_line())
            .collect();
        if let Err(error) = check(&lines) {
            let down = layout
                .sights
                .iter()
                .find(|(_, sight)| !matches!(sight, Observation::Reachable(_)));
            let cause = down
                .map(|(address, sight)| format!(" ({address}: {sight})"))
                .unwrap_or_default();
            return Err(Error::failed(format!("{error}{cause}")));
        }
        let mut masters = BTreeMap::new();
        for (address, view) in layout.nodes() {
            let Some(own) = view.own_line().filter(|own| !own.slots.is_empty()) else {
                continue;
            };
            let mut node = client.keyspace(address, REPLY_MAX).await.context(address)?;
            let migrations = node.migrations().await.context(address)?;
            masters.insert(
                view.id.clone(),
                Master {
                    slots: own.slots.clone(),
                    run: view.run_id.clone(),
                    config_epoch: own.config_epoch,
                    migrations,
                },
            );
        }
        layout.masters = masters;
        Ok(layout)
    }

    /// The reachable nodes and their addresses.
    pub(super) fn nodes(&self) -> Vec<(&str, &View)> {
        self.sights
            .iter()
            .filter_map(|(address, sight)| match sight {
                Observation::Reachable(view) => Some((address.as_str(), view.as_ref())),
                _ => None,
            })
            .collect()
    }
}

/// Checks what each node reports about itself.
fn check(nodes: &[&NodeLine]) -> Result<()> {
    if let Some(slot) = nodes
        .iter()
        .flat_map(|node| node.migrating.keys().chain(node.importing.keys()))
        .next()
    {
        return Err(Error::failed(format!("slot {slot} is migrating")));
    }
    check_coverage(nodes.iter().map(|node| &node.slots).collect())
}

/// Requires each slot to be in exactly one set.
pub(super) fn check_coverage(shards: Vec<&SlotSet>) -> Result<()> {
    let mut owners = vec![0_usize; SLOTS.into()];
    for slot in shards.into_iter().flat_map(SlotSet::iter) {
        owners[usize::from(slot)] += 1;
    }
    match owners.iter().position(|count| *count != 1) {
        Some(slot) => Err(Error::failed(format!(
            "slot {slot} is in {} available shards instead of 1",
            owners[slot]
        ))),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_and_duplicate_slots_are_refused() {
        let split = |end: u16, start: u16| {
            let shards: [SlotSet; 2] = [(0..end).collect(), (start..SLOTS).collect()];
            check_coverage(shards.iter().collect()).map_err(|error| error.to_string())
        };
        assert_eq!(split(100, 100), Ok(()));
        assert!(split(100, 101).unwrap_err().starts_with("slot 100 is in 0"));
        assert!(split(101, 100).unwrap_err().starts_with("slot 100 is in 2"));
    }
}
