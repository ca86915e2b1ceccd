//! Assembles a SeaweedFS run.

use std::collections::BTreeSet;

use quorate_model::seaweedfs::{Placement, Spec};
use quorate_supervisor::seaweedfs::SeaweedfsController;

use super::executor::Executor;
use super::model::{Model, address};
use super::observer::Observer;
use super::oracle::Oracle;
use super::servers::{BUCKETS, Servers};
use super::{Sabotage, Tier};
use crate::Outcome;
use crate::kernel::Rng;
use crate::tier::{CLIENT, Cluster, Options, SECOND, VOTERS, World};

/// The shape of a cluster. It has the default policy, and volumes 1 to 4.
#[derive(Debug, Clone, Copy)]
pub struct Setup {
    /// The number of volume servers.
    pub servers: usize,
    /// SeaweedFS's configured replication: 1 for `001`.
    pub replication: u32,
    /// The speed of a volume copy, in MiB/s.
    pub rate_mib: u32,
    /// A planted bug.
    pub sabotage: Option<Sabotage>,
}

impl Default for Setup {
    fn default() -> Self {
        Self {
            servers: 4,
            replication: 1,
            rate_mib: 200,
            sabotage: None,
        }
    }
}

/// A SeaweedFS cluster with its agents and a client.
#[derive(Debug)]
pub struct Seaweedfs {
    /// The true state of the servers.
    pub servers: Servers,
    observers: [Observer; VOTERS],
    executor: Executor,
    oracle: Oracle,
}

/// Runs the random faults of a seed.
#[must_use]
pub fn run(seed: u64, sabotage: Option<Sabotage>, trace: bool) -> Outcome {
    let mut rng = Rng::new(!seed);
    let setup = Setup {
        servers: 3 + rng.index(3),
        replication: if rng.chance(350) { 2 } else { 1 },
        rate_mib: if rng.chance(300) { 8 } else { 200 },
        sabotage,
    };
    Seaweedfs::start(
        Options {
            seed,
            trace,
            rollback_window: false,
        },
        setup,
    )
    .run_random(seed)
}

impl Seaweedfs {
    /// Starts a healthy cluster, and runs it under supervision for four seconds.
    #[must_use]
    pub fn start(options: Options, setup: Setup) -> World<Self> {
        let (mut model, placement) = (Model::new(setup.servers), Placement::from_number(setup.replication));
        for bucket in BUCKETS {
            model.populate(2, bucket, placement);
        }
        let spec = Spec {
            grace_s: 2,
            rate_mib: setup.rate_mib,
            default_policy: true,
            min_free_percent: 1,
            ..Spec::default()
        };
        let mut tier = Tier::new(options, setup.servers, &spec, SeaweedfsController::default);
        tier.defect = setup.sabotage.and_then(Sabotage::defect);
        tier.log(|| format!("{setup:?}"));
        let cluster = Self {
            servers: Servers::new(model, placement, setup.sabotage),
            observers: Default::default(),
            executor: Executor::default(),
            oracle: Oracle::default(),
        };
        let mut world = World { tier, cluster };
        world.run_for(4 * SECOND);
        world
    }

    /// The supervisor that is copying a volume.
    #[must_use]
    pub fn copying(&self) -> Option<usize> {
        self.executor.copying()
    }
}

impl Cluster for Seaweedfs {
    type Controller = SeaweedfsController;
    const RECOVERY: u64 = 180 * SECOND;

    fn step(&mut self, tier: &mut Tier) {
        self.servers.step(tier);
        self.oracle.watch(tier, &mut self.servers);
        self.executor.step(tier, &mut self.servers, &mut self.oracle);
        for (at, observer) in self.observers.iter_mut().enumerate() {
            observer.step(tier, &self.servers, at);
        }
    }

    fn disturb(world: &mut World<Self>) {
        world.random_fault();
    }

    fn restore(&mut self, tier: &mut Tier) {
        tier.log(|| "all servers are restored".to_owned());
        for machine in &mut self.servers.machines {
            (machine.is_frozen, machine.is_agent_frozen, machine.has_slow_disk) = (false, false, false);
            (machine.loses_packets, machine.has_broken_link) = (false, false);
            machine.start_at = Some(tier.now + tier.rng.below(SECOND));
        }
    }

    fn unhealthy(&self, tier: &Tier) -> Option<String> {
        let (Servers { model, filer, .. }, state) = (&self.servers, &tier.record().state);
        if let Some(at) = (0..model.servers.len()).find(|at| !self.servers.answers(tier, CLIENT, *at)) {
            return Some(format!("{} does not answer", address(at)));
        }
        if filer.file.clone().unwrap_or_default() != *state.policies || !state.pending_edits.is_empty() {
            return Some("the policy file differs from the record".to_owned());
        }
        let target = |bucket: &str| {
            state
                .policies
                .buckets
                .get(bucket)
                .map_or_else(|| filer.base_replication.copies(), |it| it.copies)
        };
        model.confirmed.keys().find_map(|id| {
            let mut copies = model.servers.iter().filter_map(|server| server.mounted(*id));
            let is_below = copies.any(|copy| copy.placement.copies() < target(&copy.collection));
            let defect = model
                .defect(*id)
                .or_else(|| is_below.then_some("has fewer copies than its policy"))?;
            Some(format!("volume {id} on {:?} {defect}", model.holders(*id)))
        })
    }

    fn repairs(&self) -> u64 {
        self.executor.completed
    }

    fn acknowledged(&self) -> usize {
        self.servers.model.confirmed.values().map(BTreeSet::len).sum()
    }
}
