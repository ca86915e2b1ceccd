//! How a SeaweedFS planning round scales from 10,000 to 100,000 volumes, and what an inventory commit costs.
//!
//! There are twenty servers, of which one has just died, and a bucket per hundred volumes. Every tenth bucket has its own policy.

#![expect(
    clippy::print_stdout,
    clippy::disallowed_methods,
    clippy::unwrap_used,
    reason = "a benchmark times and prints"
)]

use std::collections::{BTreeMap, BTreeSet};
use std::hint::black_box;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use quorate_model::cluster::Engine as _;
use quorate_model::seaweedfs::{
    Change, Disk, FailureDomain, FilerConfig, InventoryDelta, Placement, Policy, PolicyFile, Seaweedfs, State,
    Topology, Volume,
};
use quorate_model::{Moment, UnixMillis};
use quorate_planner::seaweedfs::{
    HangDetector, PlanInput, PlannerState, RepairLimits, Restrictions, RuleAdjustment, VolumeFacts, audit, compliance,
    deltas, effective_policies, mark_full_disks, plan, rule_changes,
};

const SERVERS: u32 = 20;
const ROUNDS: usize = 9;
const RATIO_MAX: f64 = 12.0;

#[derive(Default)]
struct Cluster {
    topology: Topology,
    file: PolicyFile,
    history: PlannerState,
    silence: HangDetector,
    state: State,
    largest_commit: usize,
    slowest_apply: Duration,
}

impl Cluster {
    fn degraded(volumes: u32) -> Self {
        let mut cluster = Self::default();
        let policy = Policy {
            copies: 3,
            minimum: 2,
            failure_domain: FailureDomain::Servers,
            grace_s: None,
            rate_mib: None,
        };
        cluster.file.buckets = (0..volumes / 100)
            .step_by(10)
            .map(|nth| (format!("bucket-{nth}"), policy))
            .collect();
        for id in 1..=volumes {
            let collection = format!("bucket-{}", id % (volumes / 100));
            let volume = Volume {
                collection,
                placement: Placement::from_number(2),
                size: 1 << 20,
                ..Volume::default()
            };
            for nth in [id, id + 1 + id % 7, id + 8 + id % 11] {
                let server = cluster
                    .topology
                    .servers
                    .entry(format!("volume-{}.seaweedfs.svc:8080", nth % SERVERS))
                    .or_default();
                server.free = volumes.into();
                server.volumes.insert(id, volume.clone());
            }
        }
        cluster.round();
        cluster.topology.servers.pop_first();
        cluster.round();
        while cluster.commit() {}
        cluster
    }

    fn deltas(&self) -> Vec<InventoryDelta> {
        let (fences, volumes) = (
            &self.silence.fences(Moment::ZERO, UnixMillis(0)),
            self.history.inventory.volumes(),
        );
        deltas(
            &self.state,
            &VolumeFacts {
                highest_id: 0,
                fences,
                corrupt: &BTreeSet::new(),
                volumes,
            },
        )
    }

    /// Applies deltas as the state machine does, to a clone. Returns whether there were any.
    fn commit(&mut self) -> bool {
        let changes: Vec<Change> = self.deltas().into_iter().map(Change::Inventory).collect();
        for change in &changes {
            self.largest_commit = self.largest_commit.max(serde_json::to_vec(change).unwrap().len());
            let (started, mut next) = (Instant::now(), self.state.clone());
            Seaweedfs::apply(&mut next, 1, UnixMillis(0), change).unwrap();
            self.state = next;
            self.slowest_apply = self.slowest_apply.max(started.elapsed());
        }
        !changes.is_empty()
    }

    fn round(&mut self) -> Duration {
        let (started, now, mut topology) = (Instant::now(), Moment::ZERO, self.topology.clone());
        let config = FilerConfig {
            base_replication: Placement::from_number(2),
            ..FilerConfig::default()
        };
        let room = topology
            .servers
            .keys()
            .map(|server| (server.clone(), Disk::new(1 << 40, 1 << 41, 1)))
            .collect();
        black_box(mark_full_disks(&mut topology, &room));
        self.silence.observe(&topology, now);
        self.history.inventory.record(&topology, now);
        let policies = effective_policies(&self.file, true, Some(&config), &topology);
        let situation = PlanInput {
            topology: &topology,
            disks: &room,
            policies: &policies,
            limits: RepairLimits::new(0, 0),
            restrictions: &Restrictions::default(),
            running: &BTreeMap::new(),
            unverified: &BTreeSet::new(),
            is_stable: true,
            is_forced: false,
            now,
        };
        let plan = plan(&mut self.history, &situation);
        assert!(audit(&situation, &plan.due).is_empty());
        assert_eq!(plan.due.len(), plan.report.volumes - plan.report.fully_replicated);
        plan.due
            .iter()
            .for_each(|(step, _)| self.silence.step_attempted(step, now));
        black_box((
            self.silence.volumes_to_fence(&topology, now),
            compliance(&topology, &policies, &config),
            self.deltas(),
        ));
        black_box(rule_changes(
            &topology,
            &policies,
            &config,
            &BTreeSet::new(),
            RuleAdjustment::AllowRaising,
        ));
        started.elapsed()
    }
}

fn main() -> ExitCode {
    let mut clusters = [10_000, 100_000].map(Cluster::degraded);
    let rounds: Vec<[Duration; 2]> = (0..ROUNDS).map(|_| clusters.each_mut().map(Cluster::round)).collect();
    let [small, large] = [0, 1].map(|nth| {
        let mut times: Vec<Duration> = rounds.iter().map(|round| round[nth]).collect();
        times.sort_unstable();
        times[ROUNDS / 2]
    });
    let ratio = large.div_duration_f64(small);
    println!("planning round, median of {ROUNDS}: {small:.1?} for 10,000 volumes, {large:.1?} for 100,000");
    println!("ratio: {ratio:.1} (limit {RATIO_MAX})");
    println!(
        "largest inventory commit: {} bytes; slowest apply: {:.1?}",
        clusters[1].largest_commit, clusters[1].slowest_apply
    );
    ExitCode::from(u8::from(ratio > RATIO_MAX))
}
