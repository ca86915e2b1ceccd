//! The registry of the masters' replication monitors. It has each master's replication barrier, and whether new writes
//! may be sent to it.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use super::barrier::{ReplicationBarrier, ReplicationBarriers};
use super::rule::Blocker;
use crate::lock::locked;
use crate::metrics::RedisMetrics;

/// Whether replicated writes may be sent to a master.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Admission {
    /// It is not known to be a master.
    Unknown,
    Open,
    Blocked(Blocker),
}

/// The running monitors, by the master's address.
#[derive(Debug, Default)]
pub(crate) struct ReplicationMonitors(Mutex<BTreeMap<String, (Arc<ReplicationBarrier>, Admission)>>);

impl ReplicationMonitors {
    /// The replication barriers of the masters to which writes may be sent, for the next slot map.
    pub(crate) fn open_replication_barriers(&self) -> ReplicationBarriers {
        let all = locked(&self.0);
        let open = all.iter().filter(|(_, (_, admission))| *admission == Admission::Open);
        open.map(|(address, (barrier, _))| (address.clone(), barrier.clone()))
            .collect()
    }

    /// Wakes the monitor of `address`. If it has none, registers a new barrier, for which the caller must start one.
    pub(crate) fn wake_or_register(
        &self,
        address: &str,
        metrics: &Arc<RedisMetrics>,
    ) -> Option<Arc<ReplicationBarrier>> {
        let mut all = locked(&self.0);
        if let Some((barrier, _)) = all.get(address) {
            barrier.wake.notify_one();
            return None;
        }
        let barrier = Arc::new(ReplicationBarrier::new(address.to_owned(), metrics.clone()));
        all.insert(address.to_owned(), (barrier.clone(), Admission::Unknown));
        Some(barrier)
    }

    /// Removes a monitor that has ended.
    pub(super) fn remove(&self, address: &str) {
        locked(&self.0).remove(address);
    }

    /// The error for a write that could not be sent in time.
    pub(crate) fn refusal(&self, address: &str) -> String {
        match locked(&self.0).get(address) {
            Some((_, Admission::Blocked(blocker))) => format!(
                "NOREPLICAS master {address} cannot take writes with `durability: replicated`: {blocker}. See `quorate status`"
            ),
            _ => format!(
                "CLUSTERDOWN master {address} did not report its replicas within `redis.wait_ms`. See `quorate status`"
            ),
        }
    }

    /// Records a master's admission state. Returns whether it changed.
    pub(super) fn set(&self, address: &str, admission: Admission) -> bool {
        let mut all = locked(&self.0);
        all.get_mut(address)
            .is_some_and(|(_, current)| std::mem::replace(current, admission) != admission)
    }
}
