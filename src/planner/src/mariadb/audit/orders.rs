//! Audits the orders, the lease and the route table: they must match the committed state.

use quorate_model::NodeId;
use quorate_model::mariadb::{Phase, Progress, Task};

use super::changes::all_replaced;
use super::defect::Defect;
use super::findings::{AuditInput, Violations};
use super::invariant::Invariant;
use super::rebuilds;

pub(super) fn check(case: &AuditInput<'_>, findings: &mut Violations) {
    for (node, order) in &case.plan.orders {
        findings.require(
            order.epoch == case.state.epoch && order.index == case.state.index,
            Invariant::I16,
            || Defect::StaleOrder(node.clone()),
        );
        let promised = case.seen.agents.get(node).map(|seen| seen.value.promised);
        findings.require(
            promised.is_none_or(|promised| promised <= order.epoch),
            Invariant::I2,
            || Defect::OrderBelowPromise(node.clone(), order.epoch),
        );
        findings.require(!order.unprotected || case.state.unprotected, Invariant::I6, || {
            Defect::UnprotectedWithoutCommit(node.clone())
        });
        task(case, node, &order.task, findings);
    }
    lease_and_routes(case, findings);
}

fn task(case: &AuditInput<'_>, node: &NodeId, task: &Task, findings: &mut Violations) {
    let state = case.state;
    let is_primary = state.primary.as_ref() == Some(node);
    match task {
        Task::Revoke => findings.require(!is_primary, Invariant::I8, || {
            Defect::PrimaryOrderedToRevoke(node.clone())
        }),
        Task::Freeze { .. } => findings.require(
            state.phase == Phase::Revoking && state.deposed.as_ref() == Some(node),
            Invariant::I13,
            || Defect::FreezeWithoutHandover(node.clone()),
        ),
        Task::Follow { source, .. } => {
            findings.require(
                !is_primary && state.primary.as_ref() == Some(source) && source != node,
                Invariant::I8,
                || Defect::FollowsUnelectedSource(node.clone(), source.clone()),
            );
            follow(case, node, findings);
        }
        Task::Promote { ack_set, required, .. } => {
            findings.require(is_primary && state.phase == Phase::Elected, Invariant::I8, || {
                Defect::PromotedWithoutElection(node.clone())
            });
            findings.require(
                ack_set.iter().all(|member| state.ack_set.contains_key(member)),
                Invariant::I3,
                || Defect::CountsForeignAcks(node.clone()),
            );
            findings.require(required == &state.required, Invariant::I14, || {
                Defect::PromotedAtWrongPosition(node.clone())
            });
        }
        Task::Serve { ack_set, routers } => {
            findings.require(is_primary && state.phase == Phase::Open, Invariant::I8, || {
                Defect::ServesUnopenedEpoch(node.clone(), state.epoch)
            });
            findings.require(
                ack_set.iter().all(|member| state.ack_set.contains_key(member)),
                Invariant::I3,
                || Defect::CountsForeignAcks(node.clone()),
            );
            findings.require(routers.is_subset_of(&state.routers), Invariant::I9, || {
                Defect::AdmitsUnknownRouter(node.clone())
            });
            findings.require(
                !ack_set.is_empty() || state.allows_unprotected() || all_replaced(case),
                Invariant::I6,
                || Defect::ServesWithEmptyAckSet(node.clone()),
            );
        }
        Task::Rebuild { operation, source, .. } => rebuilds::ordered(case, node, operation, source, findings),
    }
}

/// Following must not discard the only copy of a write. The node must have no errant transaction, and be fenced or
/// already a replica.
fn follow(case: &AuditInput<'_>, node: &NodeId, findings: &mut Violations) {
    let Some(report) = case.seen.agents.get(node).map(|seen| &seen.value) else {
        return;
    };
    let quorate_model::mariadb::ServerState::Running { facts, .. } = &report.server else {
        findings.require(false, Invariant::I12, || {
            Defect::FollowsWithUnknownPosition(node.clone())
        });
        return;
    };
    findings.require(
        case.state.timeline.errant(&facts.binlog_state).is_empty(),
        Invariant::I12,
        || Defect::FollowsWhileDiverged(node.clone()),
    );
    let is_fenced = report.fenced >= case.state.epoch || matches!(report.progress, Progress::Following { .. });
    findings.require(is_fenced, Invariant::I11, || Defect::FollowsUnfenced(node.clone()));
}

fn lease_and_routes(case: &AuditInput<'_>, findings: &mut Violations) {
    let state = case.state;
    if let Some((node, epoch)) = &case.plan.lease {
        findings.require(
            state.phase == Phase::Open && state.primary.as_ref() == Some(node) && *epoch == state.epoch,
            Invariant::I10,
            || Defect::LeaseForUnopenedEpoch(node.clone(), *epoch),
        );
    }
    if let Some(table) = &case.plan.routes {
        findings.require(
            table.epoch == state.epoch && table.index == state.index,
            Invariant::I9,
            || Defect::StaleRoutes,
        );
        for reader in &table.readable {
            findings.require(!state.maintenance.contains_key(&reader.node), Invariant::I19, || {
                Defect::ReaderInMaintenance(reader.node.clone())
            });
        }
        let named = table.writable.as_ref().map(|endpoint| &endpoint.node);
        findings.require(
            named.is_none() || (state.phase == Phase::Open && named == state.primary.as_ref()),
            Invariant::I9,
            || Defect::RoutesToUnopenedEpoch,
        );
    }
}
