//! The last order from the supervisors. It is stored, so that it also binds an agent that restarts while they are down.

use std::path::Path;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::state_file::{self, StateFile};

const FILE: &str = "quorate-order.json";

/// An engine's order.
pub(crate) trait Order:
    Clone + Default + PartialEq + Serialize + DeserializeOwned + Send + Sync + 'static
{
    /// Its log index.
    fn index(&self) -> u64;

    /// An order that allows no automatic action.
    fn manual() -> Self;
}

/// The content of [`FILE`].
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct Stored<O> {
    tier: String,
    cluster: String,
    pub(super) order: Option<O>,
}

/// The order of one agent.
pub(super) struct Orders<O> {
    pub(super) file: StateFile<Stored<O>>,
    /// In force until there is an order.
    initial: O,
}

impl<O: Order> Orders<O> {
    /// Never fails, because the server must start in any case.
    pub(super) fn load(directory: &Path, tier: &str, cluster: &str) -> Self {
        let (path, mut initial) = (directory.join(FILE), O::default());
        let order = match state_file::read::<Stored<O>>(&path) {
            Ok(Some(stored)) if stored.tier == tier && stored.cluster == cluster => stored.order,
            Ok(Some(Stored { tier, cluster, .. })) => {
                tracing::warn!(
                    "ignoring `{}`, which is for cluster `{cluster}` of `{tier}`",
                    path.display()
                );
                None
            }
            Ok(None) => None,
            Err(error) => {
                tracing::error!(
                    "cannot read `{}`: {error}. It may have held a pause, so the agent acts as under `repair: manual` until a \
                     supervisor sends an order",
                    path.display()
                );
                initial = O::manual();
                None
            }
        };
        let stored = Stored {
            tier: tier.to_owned(),
            cluster: cluster.to_owned(),
            order,
        };
        Self {
            file: StateFile::new(path, stored),
            initial,
        }
    }

    pub(super) fn current(&self) -> O {
        self.file.get().order.unwrap_or_else(|| self.initial.clone())
    }

    /// Refuses an order with a lower index than the current one, and returns that index.
    pub(super) fn accept(&self, order: O) -> Result<(), u64> {
        let current = self.current().index();
        if order.index() < current {
            return Err(current);
        }
        self.file.set(Stored {
            order: Some(order),
            ..self.file.get()
        });
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use quorate_model::redis::AgentOrder;

    use super::*;

    fn order(index: u64, manual: bool) -> AgentOrder {
        AgentOrder {
            index,
            manual,
            ..AgentOrder::default()
        }
    }

    #[tokio::test]
    async fn a_stale_order_is_refused_after_a_restart() {
        let directory = tempfile::tempdir().unwrap();
        let load = |cluster| Orders::<AgentOrder>::load(directory.path(), "main", cluster);
        let first = load("cache");
        first.accept(order(7, true)).unwrap();
        let mut saved = first.file.saved();
        tokio::select! {
            never = first.file.keep_saved() => never,
            changed = saved.changed() => changed.unwrap(),
        }
        let second = load("cache");
        assert_eq!(second.accept(order(6, false)), Err(7));
        assert_eq!(second.current(), order(7, true));
        assert_eq!(second.accept(order(7, false)), Ok(()));
        assert_eq!(load("other").current(), AgentOrder::default());
    }

    #[test]
    fn a_damaged_file_allows_no_automatic_action_until_the_next_order() {
        let directory = tempfile::tempdir().unwrap();
        std::fs::write(directory.path().join(FILE), "{\"tier\":").unwrap();
        let orders = Orders::<AgentOrder>::load(directory.path(), "main", "cache");
        assert!(orders.current().manual);
        orders.accept(order(0, false)).unwrap();
        assert!(!orders.current().manual);
    }
}
