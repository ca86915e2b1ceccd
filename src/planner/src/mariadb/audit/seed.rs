//! Audits the start of a cluster: adopted data must never be overwritten or ignored.

use std::collections::BTreeSet;

use quorate_model::mariadb::{Gtid, ServerState};
use quorate_model::{Epoch, NodeId};

use super::defect::Defect;
use super::findings::{AuditInput, Violations, report};
use super::invariant::Invariant;

pub(super) fn held_by(case: &AuditInput<'_>, node: &NodeId) -> Option<Gtid> {
    match &report(case, node)?.server {
        ServerState::Running { facts, .. } => facts.binlog_state.only_seed(),
        ServerState::Down { .. } | ServerState::Starting => None,
    }
}

fn declared<'a>(case: &'a AuditInput<'_>) -> impl Iterator<Item = &'a NodeId> {
    case.state.spec.iter().flat_map(|spec| spec.nodes.keys())
}

fn count(case: &AuditInput<'_>) -> usize {
    declared(case)
        .filter_map(|node| held_by(case, node))
        .collect::<BTreeSet<_>>()
        .len()
}

/// The first epoch needs equal data on all nodes: none, or one seed.
pub(super) fn bootstrap(case: &AuditInput<'_>, findings: &mut Violations) {
    for node in declared(case) {
        let unused = report(case, node).filter(|report| report.promised == Epoch::ZERO);
        let is_ready = unused.is_some_and(|report| match count(case) {
            0 => report.pristine && !case.state.seeded,
            1 => held_by(case, node).is_some(),
            _ => false,
        });
        findings.require(is_ready, Invariant::I4, || {
            Defect::BootstrapWithUnknownData(node.clone())
        });
    }
}

/// Before the first epoch, only an empty directory is replaced.
pub(super) fn copy(case: &AuditInput<'_>, node: &NodeId, findings: &mut Violations) {
    let is_empty = report(case, node).is_some_and(|report| report.pristine);
    findings.require(is_empty && count(case) == 1, Invariant::I12, || {
        Defect::SeedCopyUnsafe(node.clone())
    });
}

/// Whether this is the first election, and no running node holds anything but the candidate's seed.
pub(super) fn justifies_election(case: &AuditInput<'_>, candidate: &NodeId) -> bool {
    let seed = held_by(case, candidate);
    let mut with_data = declared(case).filter(|node| {
        report(case, node)
            .is_some_and(|report| matches!(report.server, ServerState::Running { .. }) && !report.pristine)
    });
    case.state.timeline.terms().is_empty() && seed.is_some() && with_data.all(|node| held_by(case, node) == seed)
}
