//! Audits the orders, the lease and the route table: they must match the committed state.

use quorate_model::NodeId;
use quorate_model::mariadb::{Phase, Progress, Task};

use super::changes::all_replaced;
use super::defect::Defect;
use super::findings::{AuditInput, Violations};
use super::invariant::Invariant;
use super::rebuilds;

pub(super) fn check(input: &AuditInput<'_>, violations: &mut Violations) {
    for (node, order) in &input.plan.orders {
        violations.require(
            order.epoch == input.state.epoch && order.index == input.state.index,
            Invariant::I16,
            || Defect::StaleOrder(node.clone()),
        );
        let promised = input.observed.agents.get(node).map(|observed| observed.value.promised);
        violations.require(
            promised.is_none_or(|promised| promised <= order.epoch),
            Invariant::I2,
            || Defect::OrderBelowPromise(node.clone(), order.epoch),
        );
        violations.require(!order.unprotected || input.state.unprotected, Invariant::I6, || {
            Defect::UnprotectedWithoutCommit(node.clone())
        });
        task(input, node, &order.task, violations);
    }
    lease_and_routes(input, violations);
}

fn task(input: &AuditInput<'_>, node: &NodeId, task: &Task, violations: &mut Violations) {
    let state = input.state;
    let is_primary = state.primary.as_ref() == Some(node);
    match task {
        Task::Revoke => violations.require(!is_primary, Invariant::I8, || {
            Defect::PrimaryOrderedToRevoke(node.clone())
        }),
        Task::Freeze { .. } => violations.require(
            state.phase == Phase::Revoking && state.deposed.as_ref() == Some(node),
            Invariant::I13,
            || Defect::FreezeWithoutHandover(node.clone()),
        ),
        Task::Follow { source, .. } => {
            violations.require(
                !is_primary && state.primary.as_ref() == Some(source) && source != node,
                Invariant::I8,
                || Defect::FollowsUnelectedSource(node.clone(), source.clone()),
            );
            follow(input, node, violations);
        }
        Task::Promote { ack_set, required, .. } => {
            violations.require(is_primary && state.phase == Phase::Elected, Invariant::I8, || {
                Defect::PromotedWithoutElection(node.clone())
            });
            violations.require(
                ack_set.iter().all(|member| state.ack_set.contains_key(member)),
                Invariant::I3,
                || Defect::CountsForeignAcks(node.clone()),
            );
            violations.require(required == &state.required, Invariant::I14, || {
                Defect::PromotedAtWrongPosition(node.clone())
            });
        }
        Task::Serve { ack_set, routers } => {
            violations.require(is_primary && state.phase == Phase::Open, Invariant::I8, || {
                Defect::ServesUnopenedEpoch(node.clone(), state.epoch)
            });
            violations.require(
                ack_set.iter().all(|member| state.ack_set.contains_key(member)),
                Invariant::I3,
                || Defect::CountsForeignAcks(node.clone()),
            );
            violations.require(routers.is_subset_of(&state.routers), Invariant::I9, || {
                Defect::AdmitsUnknownRouter(node.clone())
            });
            violations.require(
                !ack_set.is_empty() || state.allows_unprotected() || all_replaced(input),
                Invariant::I6,
                || Defect::ServesWithEmptyAckSet(node.clone()),
            );
        }
        Task::Rebuild { operation, source, .. } => rebuilds::check_order(input, node, operation, source, violations),
    }
}

/// Following must not discard the only copy of a write. The node must have no errant transaction, and be fenced or
/// already a replica.
fn follow(input: &AuditInput<'_>, node: &NodeId, violations: &mut Violations) {
    let Some(report) = input.observed.agents.get(node).map(|observed| &observed.value) else {
        return;
    };
    let quorate_model::mariadb::ServerState::Running { facts, .. } = &report.server else {
        violations.require(false, Invariant::I12, || {
            Defect::FollowsWithUnknownPosition(node.clone())
        });
        return;
    };
    violations.require(
        input.state.timeline.errant(&facts.binlog_state).is_empty(),
        Invariant::I12,
        || Defect::FollowsWhileDiverged(node.clone()),
    );
    let is_fenced = report.fenced >= input.state.epoch || matches!(report.progress, Progress::Following { .. });
    violations.require(is_fenced, Invariant::I11, || Defect::FollowsUnfenced(node.clone()));
}

fn lease_and_routes(input: &AuditInput<'_>, violations: &mut Violations) {
    let state = input.state;
    if let Some((node, epoch)) = &input.plan.lease {
        violations.require(
            state.phase == Phase::Open && state.primary.as_ref() == Some(node) && *epoch == state.epoch,
            Invariant::I10,
            || Defect::LeaseForUnopenedEpoch(node.clone(), *epoch),
        );
    }
    if let Some(table) = &input.plan.routes {
        violations.require(
            table.epoch == state.epoch && table.index == state.index,
            Invariant::I9,
            || Defect::StaleRoutes,
        );
        for reader in &table.readable {
            violations.require(!state.maintenance.contains_key(&reader.node), Invariant::I19, || {
                Defect::ReaderInMaintenance(reader.node.clone())
            });
        }
        let named = table.writable.as_ref().map(|endpoint| &endpoint.node);
        violations.require(
            named.is_none() || (state.phase == Phase::Open && named == state.primary.as_ref()),
            Invariant::I9,
            || Defect::RoutesToUnopenedEpoch,
        );
    }
}
