//! Two clusters whose commits queue in one Raft log, which writes 256 KiB a second.

use quorate_model::redis::Policy;
use quorate_model::seaweedfs::Placement;
use quorate_sim::redis::{self, Fault, Redis};
use quorate_sim::seaweedfs::{self, Seaweedfs};
use quorate_sim::tier::{MS, SECOND};

use crate::script::{OPTIONS, check};

/// As one commit, their inventory would occupy the log for two seconds.
const VOLUMES: u32 = 6000;

/// The time of a failover that waits for a commit, and the size of the committed inventory at its end.
fn failover_beside(volumes: u32) -> (u64, usize) {
    let mut storage = Seaweedfs::start(OPTIONS, seaweedfs::Setup::default());
    let mut cache = Redis::start(
        OPTIONS,
        redis::Setup {
            policy: Policy::Cache,
            ..redis::Setup::default()
        },
    );
    let failed = storage.tier.now();
    cache.run_for(failed - cache.tier.now());
    cache.inject(0, Fault::Kill);
    cache.inject(3, Fault::Kill);
    // The shard is given up after five seconds.
    cache.run_for(4 * SECOND);
    storage.run_for(4 * SECOND);
    cache.tier.share_log_with(&storage.tier);
    storage
        .cluster
        .servers
        .model
        .populate(volumes, "archive", Placement::from_number(1));
    while cache.cluster.model().claimants(0).is_empty() {
        storage.run_for(20 * MS);
        cache.run_for(20 * MS);
        check(&storage, true);
        check(&cache, cache.tier.now() < failed + 10 * SECOND);
    }
    (
        cache.tier.now() - failed,
        storage.tier.record().state.volumes.keys().count(),
    )
}

#[test]
fn inventory_commits_do_not_delay_a_failover() {
    let ((alone, _), (beside, committed)) = (failover_beside(0), failover_beside(VOLUMES));
    assert!(
        (100..VOLUMES as usize).contains(&committed),
        "the inventory was not being committed: {committed}"
    );
    // One delta in the log, and the next poll.
    assert!(
        beside <= alone + 300 * MS,
        "{beside} µs beside the inventory, {alone} µs alone"
    );
}
