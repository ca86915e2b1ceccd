//! The Redis model on the simulated network. The oracle checks every step and election here.

use quorate_model::redis::{Observation, Observations, Step};

use super::impairments::Impairments;
use super::model::{GOSSIP_MS, Model, id};
use super::moves::MoveOracle;
use super::oracle::{Actor, Oracle};
use super::{Sabotage, Tier};
use crate::kernel::clock::Micros;
use crate::tier::{MS, SECOND, host};

#[derive(Debug)]
pub(super) struct Servers {
    pub(super) model: Model,
    pub(super) oracle: Oracle,
    pub(super) moves: MoveOracle,
    pub(super) sabotage: Option<Sabotage>,
    pub(super) impairments: Impairments,
    gossip_at: Micros,
    /// When each replica holds its election.
    elections: Vec<Option<Micros>>,
}

/// The duration of a poll, which includes a timeout if any node did not respond.
pub(super) fn latency(observations: &Observations) -> Micros {
    let times_out = observations
        .values()
        .any(|observation| matches!(observation, Observation::Unresponsive | Observation::Unreachable { .. }));
    if times_out { 600 * MS } else { 2 * MS }
}

impl Servers {
    pub(super) fn new(model: Model, sabotage: Option<Sabotage>) -> Self {
        let nodes = model.nodes().len();
        Self {
            model,
            oracle: Oracle::new(nodes),
            moves: MoveOracle::new(nodes),
            sabotage,
            impairments: Impairments::default(),
            gossip_at: 0,
            elections: vec![None; nodes],
        }
    }

    /// Advances Redis's own behaviour: gossip, replication and elections.
    pub(super) fn step(&mut self, tier: &mut Tier) {
        self.model.set_time(tier.now / MS);
        for node in self.model.nodes() {
            let hidden = self
                .model
                .nodes()
                .filter(|other| !tier.network.connected(host(node), host(*other)));
            self.model.servers[node].hidden = hidden.map(|other| 1_u32 << other).sum();
            if self.sabotage == Some(Sabotage::BarsNotSet) {
                self.model.servers[node].bar = None;
            }
        }
        if tier.now >= self.gossip_at {
            self.gossip_at = tier.now + GOSSIP_MS * MS;
            self.model.gossip(|_| tier.rng.chance(900));
        }
        for node in self.model.nodes() {
            self.model.check_link(node);
            if tier
                .rng
                .chance(if self.model.servers[node].link_up { 800 } else { 100 })
            {
                self.model.replicate(node);
            }
            self.hold_election(tier, node);
        }
        self.oracle.watch(tier, &self.model);
        self.moves.watch(tier.now, &self.model, &self.impairments);
    }

    /// Runs a replica's election after a delay of 0.5 to 1 s, plus 1 s for each unbarred sibling with a higher offset.
    fn hold_election(&mut self, tier: &mut Tier, node: usize) {
        let server = &self.model.servers[node];
        let Some(from) = self.model.electable(node).filter(|_| server.has_copy()) else {
            self.elections[node] = None;
            return;
        };
        let ahead = self
            .model
            .servers
            .iter()
            .filter(|it| it.master == Some(from) && it.bar.is_none() && it.offset > server.offset);
        let delay = tier.rng.range(500 * MS, SECOND) + ahead.count() as u64 * SECOND;
        if *self.elections[node].get_or_insert(tier.now + delay) <= tier.now {
            self.model.take_over(node, from);
            self.oracle.check_step(
                tier,
                Actor::Redis,
                &Step::TakeOver {
                    node: id(node),
                    from: id(from),
                },
            );
        }
    }

    pub(super) fn poll(&self, tier: &Tier, from: usize) -> Observations {
        self.model.poll(|node| tier.network.connected(from, host(node)))
    }

    /// Executes a step from the host `from`, and returns whether it succeeded.
    pub(super) fn execute(
        &mut self,
        tier: &mut Tier,
        actor: Actor,
        from: usize,
        step: &Step,
        planned: &Observations,
    ) -> bool {
        let result = self
            .model
            .execute(step, planned, |node| tier.network.connected(from, host(node)));
        match result {
            Some(true) => self.oracle.check_step(tier, actor, step),
            Some(false) => tier.log(|| format!("{actor:?} failed: {step}")),
            None => tier.fail("unexpected-step", step.to_string()),
        }
        result == Some(true)
    }
}
