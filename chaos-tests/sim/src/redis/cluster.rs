//! Assembles a Redis run.

use std::time::Duration;

use quorate_model::redis::{Grace, Policy, Spec};
use quorate_supervisor::redis::RedisController;

use super::agent::Agent;
use super::driver::Driver;
use super::model::{Model, PIECES, ProcessState, SHARDS, id};
use super::router::Router;
use super::servers::Servers;
use super::{Episode, Sabotage, Tier};
use crate::Outcome;
use crate::kernel::Rng;
use crate::tier::{Cluster, Options, SECOND, World};

/// The shape of a cluster.
#[derive(Debug, Clone, Copy)]
pub struct Setup {
    /// Replicas of each master.
    pub replicas: usize,
    /// The policy for a lost shard.
    pub policy: Policy,
    /// `cluster-node-timeout`.
    pub node_timeout_ms: u64,
    /// A planted bug.
    pub sabotage: Option<Sabotage>,
}

impl Default for Setup {
    fn default() -> Self {
        Self {
            replicas: 1,
            policy: Policy::Store,
            node_timeout_ms: 5000,
            sabotage: None,
        }
    }
}

/// A Redis Cluster with its agents and a client.
#[derive(Debug)]
pub struct Redis {
    pub(super) servers: Servers,
    pub(super) agents: Vec<Agent>,
    /// A copy was destroyed or keys are migrating, so a further server fault would be outside the guarantee.
    pub(super) is_exposed: bool,
    driver: Driver,
    router: Router,
}

/// Runs the random faults of a seed.
#[must_use]
pub fn run(seed: u64, sabotage: Option<Sabotage>, trace: bool) -> Outcome {
    let mut rng = Rng::new(!seed);
    let episode = rng.chance(250).then(|| Episode::ALL[rng.index(Episode::ALL.len())]);
    let setup = Setup {
        replicas: if rng.chance(250) || episode == Some(Episode::BrokenLink) {
            2
        } else {
            1
        },
        policy: if rng.chance(200) { Policy::Cache } else { Policy::Store },
        node_timeout_ms: [2000, 5000, 15_000][rng.index(3)],
        sabotage,
    };
    let mut world = Redis::start(
        Options {
            seed,
            trace,
            rollback_window: false,
        },
        setup,
    );
    for node in world.cluster.model().nodes() {
        if rng.chance(150) {
            world.shift_clock(node, [-3_600_250, -5000, 5000, 3_600_250][rng.index(4)]);
        }
    }
    if let Some(episode) = episode {
        world.run_episode(episode, rng.index(SHARDS));
    }
    world.run_random(seed)
}

impl Redis {
    /// Starts a healthy cluster, and runs it under supervision for two seconds.
    #[must_use]
    pub fn start(options: Options, setup: Setup) -> World<Self> {
        let mut model = Model::new(setup.replicas);
        model.timeout_ms = setup.node_timeout_ms;
        let grace = Grace {
            open_slot: Duration::from_secs(3),
            unassigned: Duration::from_secs(5),
            harmless: Duration::from_secs(15),
        };
        let spec = Spec {
            automatic: true,
            policy: setup.policy,
            grace,
            nodes: model.nodes().len(),
        };
        let mut tier = Tier::new(options, spec.nodes, &spec, RedisController::default);
        tier.defect = setup.sabotage.and_then(Sabotage::defect);
        tier.log(|| format!("{setup:?}"));
        let cluster = Self {
            agents: model.nodes().map(Agent::new).collect(),
            servers: Servers::new(model, setup.sabotage),
            is_exposed: false,
            driver: Driver::default(),
            router: Router::default(),
        };
        let mut world = World { tier, cluster };
        world.run_for(2 * SECOND);
        world
    }

    /// The true state of the servers.
    #[must_use]
    pub const fn model(&self) -> &Model {
        &self.servers.model
    }

    /// Whether a supervisor is executing an automatic repair.
    #[must_use]
    pub fn is_repairing(&self) -> bool {
        self.driver.is_repairing()
    }
}

impl Cluster for Redis {
    type Controller = RedisController;
    const RECOVERY: u64 = 40 * SECOND;

    fn step(&mut self, tier: &mut Tier) {
        self.servers.step(tier);
        for agent in &mut self.agents {
            agent.step(tier, &mut self.servers);
        }
        self.driver.step(tier, &mut self.servers);
        self.router.step(tier, &mut self.servers);
    }

    fn disturb(world: &mut World<Self>) {
        if !world.cluster.is_exposed && world.tier.rng.chance(120) {
            world.random_impairment();
        }
        world.random_fault();
    }

    fn restore(&mut self, tier: &mut Tier) {
        tier.log(|| "all servers are restored".to_owned());
        self.model().nodes().for_each(|node| self.restore_node(node));
    }

    fn unhealthy(&self, tier: &Tier) -> Option<String> {
        let model = self.model();
        for (node, server) in model.servers.iter().enumerate() {
            let fault = match server.master {
                _ if server.process_state != ProcessState::Up => "is not running",
                _ if server.owners != model.servers[0].owners => "disagrees about the owners of slots",
                Some(of) if !server.link_up || !model.connected(node, of) || model.lag_ms(node, of) > Some(500) => {
                    "does not replicate"
                }
                Some(_) if server.bar.is_some() => "is barred",
                _ if tier.record().state.lagging.contains(&id(node)) => "is recorded as lagging",
                _ => continue,
            };
            return Some(format!("{} {fault}", id(node)));
        }
        for (piece, slots) in PIECES.iter().enumerate() {
            let fault = match model.claimants(piece)[..] {
                [owner] if model.missing(piece, &[owner]).is_some() => "lack a replicated write",
                [owner] if model.servers.iter().all(|it| it.master != Some(owner)) => "have no replica",
                [_] => continue,
                _ => "do not have exactly one owner",
            };
            return Some(format!("slots {slots:?} {fault}"));
        }
        model.is_migrating().then(|| "a slot is open".to_owned())
    }

    fn repairs(&self) -> u64 {
        self.servers.oracle.promotions
    }

    fn acknowledged(&self) -> usize {
        self.router.acknowledged
    }
}
