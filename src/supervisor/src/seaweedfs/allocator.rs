//! Makes volumes for buckets that a fence leaves without any (docs/decisions/seaweedfs-hangs.md).

use std::sync::{Mutex, MutexGuard, PoisonError};

use quorate_api::rest::RepairView;
use quorate_model::seaweedfs::{Allocation, Policies, Topology, VolumeId, label};
use quorate_planner::seaweedfs::spare_id;
use quorate_seaweedfs::{Client, Error};

use super::Keeper;
use super::repairs::REPAIRS_MAX;

/// It works for the guard, since a look may wait for the server that hangs.
#[derive(Debug, Default)]
pub(super) struct Allocator(Mutex<Shared>);

#[derive(Debug, Default)]
struct Shared {
    policies: Policies,
    /// The highest volume id that this supervisor has seen or used.
    highest: VolumeId,
    /// What was done since the last look.
    events: Vec<RepairView>,
}

impl Allocator {
    /// Takes in the results of a look. Returns what was done since the one before.
    pub(super) fn looked(&self, policies: &Policies, highest: VolumeId) -> Vec<RepairView> {
        let mut shared = self.shared();
        shared.policies.clone_from(policies);
        shared.highest = shared.highest.max(highest);
        std::mem::take(&mut shared.events)
    }

    pub(super) fn policies(&self) -> Policies {
        self.shared().policies.clone()
    }

    /// One after the other, and none after a failure: pings wait meanwhile.
    pub(super) async fn make(&self, keeper: &Keeper, client: &Client, topology: &Topology, due: &[Allocation]) {
        for allocation in due {
            let outcome = self.allocate(client, topology, allocation).await;
            let bucket = label(&allocation.collection);
            let problem = format!("a volume server hung, and no other volume of `{bucket}` took writes");
            let event = keeper.record(problem, vec![allocation.to_string()], outcome);
            let (has_failed, events) = (event.failed.is_some(), &mut self.shared().events);
            events.truncate(REPAIRS_MAX - 1);
            events.push(event);
            if has_failed {
                return;
            }
        }
    }

    async fn allocate(&self, client: &Client, topology: &Topology, allocation: &Allocation) -> Result<(), Error> {
        let known = client.highest_id().await?;
        let id = {
            let highest = &mut self.shared().highest;
            *highest = spare_id(known.max(*highest), rand::random()).ok_or(Error::NoVolumeId)?;
            *highest
        };
        client.allocate(allocation, id, topology).await
    }

    fn shared(&self) -> MutexGuard<'_, Shared> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
