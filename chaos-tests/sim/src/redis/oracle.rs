//! Checks the Redis invariants `lost-write`, `stale-promotion`, `one-owner`, `pause` and `maintenance` of
//! docs/protocol.md.
//!
//! The checks read the servers and the committed record, never a supervisor's or agent's memory. A supervisor that
//! starts empty must therefore respect everything that its predecessor knew.

use quorate_model::redis::{Policy, Step};

use super::Tier;
use super::model::{Model, PIECES, ProcessState, id, node};
use crate::kernel::clock::{Micros, Stopwatch};
use crate::tier::{SECOND, host};

/// The documented 3 s of lag, plus two polls that each wait for an unresponsive node.
const STALE_AFTER: Micros = 5 * SECOND;
/// The time for a commit to take effect on a reachable node.
const PROPAGATION: Micros = 3 * SECOND / 2;
/// Gossip settles competing claims within this time.
const CONFLICT_MAX: Micros = 3 * SECOND;

/// The component that changed a server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Actor {
    Supervisor,
    Agent(usize),
    /// A job, or the handover before a requested stop.
    Operator,
    Redis,
}

#[derive(Debug, Clone, Default)]
struct Node {
    /// Runs while one leader can observe that it lags. Lag that no quorum can observe is outside the guarantee.
    lagging: Stopwatch,
    is_stale: bool,
    /// Runs while it is up and one leader reaches it.
    supervised: Stopwatch,
    /// Its agent has had time to learn of the current pause.
    knows_halt: bool,
    maintenance: Stopwatch,
}

#[derive(Debug, Default)]
pub(super) struct Oracle {
    pub(super) promotions: u64,
    nodes: Vec<Node>,
    halted: Stopwatch,
    conflict: Stopwatch,
    check_at: Micros,
}

impl Oracle {
    pub(super) fn new(nodes: usize) -> Self {
        Self {
            nodes: vec![Node::default(); nodes],
            ..Self::default()
        }
    }

    /// Updates the timers at each step, and checks the data once a second.
    pub(super) fn watch(&mut self, tier: &mut Tier, model: &Model) {
        let (now, record) = (tier.now, tier.record());
        let is_halted = tier.is_paused() || !record.spec.automatic;
        self.halted.run_if(now, is_halted);
        let terms: Vec<_> = model
            .nodes()
            .map(|at| {
                tier.term_at(host(at))
                    .filter(|_| model.process_state(at) == ProcessState::Up)
            })
            .collect();
        let sees_enough = terms.iter().flatten().count() * 2 >= terms.len();
        for (at, node) in self.nodes.iter_mut().enumerate() {
            let ahead = model.servers[at]
                .master
                .filter(|master| model.lag_ms(at, *master) > Some(0));
            node.lagging.run_in(
                now,
                ahead
                    .filter(|it| sees_enough && model.is_running_master(*it))
                    .and_then(|master| terms[master]),
            );
            node.is_stale = ahead.is_some() && (node.is_stale || node.lagging.elapsed() > STALE_AFTER);
            node.supervised.run_in(now, terms[at]);
            node.knows_halt =
                is_halted && (node.knows_halt || node.supervised.elapsed().min(self.halted.elapsed()) > PROPAGATION);
            node.maintenance
                .run_if(now, record.maintenance.contains_key(id(at).as_str()));
        }
        if now >= self.check_at {
            self.check_at = now + SECOND;
            self.check_data(tier, model);
        }
    }

    fn check_data(&mut self, tier: &mut Tier, model: &Model) {
        let disputed =
            (0..PIECES.len()).find(|piece| matches!(model.claimants(*piece)[..], [a, b, ..] if model.connected(a, b)));
        self.conflict.run_in(tier.now, disputed.map(|piece| piece as u64));
        if let Some(piece) = disputed.filter(|_| self.conflict.elapsed() > CONFLICT_MAX) {
            tier.fail(
                "one-owner",
                format!("nodes {:?} all claim slots {:?}", model.claimants(piece), PIECES[piece]),
            );
        }
        let all = Vec::from_iter(model.nodes());
        for (piece, slots) in PIECES.iter().enumerate() {
            if let Some(write) = model.missing(piece, &all) {
                tier.fail(
                    "lost-write",
                    format!("no server has the replicated write {write} to slots {slots:?}"),
                );
            }
        }
    }

    /// Checks a step that has just taken effect.
    pub(super) fn check_step(&mut self, tier: &mut Tier, actor: Actor, step: &Step) {
        tier.log(|| format!("{actor:?}: {step}"));
        let is_halted = match actor {
            Actor::Supervisor => self.halted.elapsed() > PROPAGATION,
            Actor::Agent(at) => self.nodes[at].knows_halt,
            Actor::Operator | Actor::Redis => false,
        };
        let is_requested =
            matches!(step, Step::HandOver { from, .. } if tier.record().maintenance.contains_key(from.as_str()));
        if is_halted && !is_requested && !matches!(step, Step::SetBarred { .. }) {
            tier.fail("pause", format!("{actor:?} acts although automation is off: {step}"));
        }
        let Some(promoted) = step.promoted().map(|id| &self.nodes[node(id)]) else {
            return;
        };
        self.promotions += 1;
        if actor == Actor::Supervisor && promoted.maintenance.elapsed() > PROPAGATION {
            tier.fail("maintenance", format!("a node in maintenance is promoted: {step}"));
        }
        // Redis can elect a replica that no supervisor has had the chance to bar.
        let was_preventable = actor != Actor::Redis || promoted.supervised.elapsed() > PROPAGATION;
        let is_stale = promoted.is_stale && was_preventable && matches!(step, Step::TakeOver { .. });
        if tier.record().spec.policy == Policy::Store && (is_stale || step.loses_data()) {
            tier.fail(
                "stale-promotion",
                format!("{actor:?} discards data under `store`: {step}"),
            );
        }
    }
}
