//! Audits the start of a cluster: adopted data must never be overwritten or ignored.

use std::collections::BTreeSet;

use quorate_model::mariadb::{Gtid, ServerState};
use quorate_model::{Epoch, NodeId};

use super::defect::Defect;
use super::findings::{AuditInput, Violations, report};
use super::invariant::Invariant;

pub(super) fn seed_of(input: &AuditInput<'_>, node: &NodeId) -> Option<Gtid> {
    match &report(input, node)?.server {
        ServerState::Running { facts, .. } => facts.binlog_state.only_seed(),
        ServerState::Down { .. } | ServerState::Starting => None,
    }
}

fn declared<'a>(input: &'a AuditInput<'_>) -> impl Iterator<Item = &'a NodeId> {
    input.state.spec.iter().flat_map(|spec| spec.nodes.keys())
}

fn distinct_seeds(input: &AuditInput<'_>) -> usize {
    declared(input)
        .filter_map(|node| seed_of(input, node))
        .collect::<BTreeSet<_>>()
        .len()
}

/// The first epoch needs equal data on all nodes: none, or one seed.
pub(super) fn bootstrap(input: &AuditInput<'_>, violations: &mut Violations) {
    for node in declared(input) {
        let never_promised = report(input, node).filter(|report| report.promised == Epoch::ZERO);
        let is_ready = never_promised.is_some_and(|report| match distinct_seeds(input) {
            0 => report.pristine && !input.state.seeded,
            1 => seed_of(input, node).is_some(),
            _ => false,
        });
        violations.require(is_ready, Invariant::I4, || {
            Defect::BootstrapWithUnknownData(node.clone())
        });
    }
}

/// Before the first epoch, only an empty directory is replaced.
pub(super) fn copy(input: &AuditInput<'_>, node: &NodeId, violations: &mut Violations) {
    let is_empty = report(input, node).is_some_and(|report| report.pristine);
    violations.require(is_empty && distinct_seeds(input) == 1, Invariant::I12, || {
        Defect::SeedCopyUnsafe(node.clone())
    });
}

/// Whether this is the first election, and no running node holds anything but the candidate's seed.
pub(super) fn justifies_election(input: &AuditInput<'_>, candidate: &NodeId) -> bool {
    let seed = seed_of(input, candidate);
    let mut with_data = declared(input).filter(|node| {
        report(input, node)
            .is_some_and(|report| matches!(report.server, ServerState::Running { .. }) && !report.pristine)
    });
    input.state.timeline.terms().is_empty() && seed.is_some() && with_data.all(|node| seed_of(input, node) == seed)
}
