//! Checks the invariants `useful-handover` and `move-interval` of docs/protocol.md.

use quorate_model::FindingCode;
use quorate_model::redis::Step;

use super::Tier;
use super::impairments::Impairments;
use super::model::{Model, node};
use crate::kernel::clock::{Micros, Stopwatch};
use crate::tier::{SECOND, VOTERS};

/// The supervisors know of a fault within this time.
const NOTICED_WITHIN: Micros = 6 * SECOND;
/// They know of its end within this time.
const FORGOTTEN_WITHIN: Micros = 8 * SECOND;
/// The time from a host's first proposed move in which it may be executed.
const MOVE_DURATION: Micros = 30 * SECOND;
const MOVE_INTERVAL: Micros = 300 * SECOND;

#[derive(Debug, Clone, Default)]
struct Node {
    /// When it last had a fault that justifies a move.
    impaired_at: Option<Micros>,
    serves_badly: Stopwatch,
    lossy: Stopwatch,
    /// When a master last left it, and the supervisors' processes then. The limit is in their memory.
    left: Option<(Micros, [Option<u64>; VOTERS])>,
}

#[derive(Debug)]
pub(super) struct MoveOracle {
    nodes: Vec<Node>,
}

impl MoveOracle {
    pub(super) fn new(nodes: usize) -> Self {
        Self {
            nodes: vec![Node::default(); nodes],
        }
    }

    pub(super) fn watch(&mut self, now: Micros, model: &Model, impairments: &Impairments) {
        for (at, node) in self.nodes.iter_mut().enumerate() {
            let (serves_badly, is_lossy) = (impairments.serves_badly(at), impairments.lossy.contains(&at));
            node.serves_badly.run_if(now, serves_badly);
            node.lossy.run_if(now, is_lossy);
            if serves_badly || is_lossy || model.nodes().any(|peer| model.is_cut_off(at, peer)) {
                node.impaired_at = Some(now);
            }
        }
    }

    /// Checks a step that has just repaired a finding with this code.
    pub(super) fn check_step(&mut self, tier: &mut Tier, code: &FindingCode, step: &Step) {
        let is_link = *code == FindingCode::MasterLink;
        let is_move = is_link || matches!(code, FindingCode::MasterUnrouted | FindingCode::DiskStalled);
        let (Step::HandOver { node: to, from }, true) = (step, is_move) else {
            return;
        };
        let (now, processes) = (tier.now, std::array::from_fn(|at| tier.process_id(at)));
        let (source, target) = (&self.nodes[node(from)], &self.nodes[node(to)]);
        let is_needless = source.impaired_at.is_none_or(|at| now - at > FORGOTTEN_WITHIN);
        let is_no_better =
            target.serves_badly.elapsed() > NOTICED_WITHIN || (is_link && target.lossy.elapsed() > NOTICED_WITHIN);
        if is_needless || is_no_better {
            tier.fail("useful-handover", format!("it helps no client: {step}"));
        }
        let was_left = |node: &Node, earliest: Micros| {
            let remembered = node.left.filter(|(_, then)| *then == processes);
            remembered.is_some_and(|(at, _)| (earliest..MOVE_INTERVAL - MOVE_DURATION).contains(&(now - at)))
        };
        if was_left(source, MOVE_DURATION) || was_left(target, 0) {
            tier.fail("move-interval", format!("a second move within five minutes: {step}"));
        }
        self.nodes[node(from)].left = Some((now, processes));
    }
}
