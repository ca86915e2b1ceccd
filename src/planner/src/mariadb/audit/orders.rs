//! Audits the orders, the lease and the route table: they must match the committed state.

use quorate_model::NodeId;
use quorate_model::mariadb::{Phase, Progress, Task};

use super::changes::all_replaced;
use super::findings::{AuditInput, Violations};
use super::rebuilds;

pub(super) fn check(case: &AuditInput<'_>, findings: &mut Violations) {
    for (node, order) in &case.plan.orders {
        findings.require(
            order.epoch == case.state.epoch && order.index == case.state.index,
            "I16",
            || format!("the order for {node} is not of the agreed epoch and index"),
        );
        let promised = case.seen.agents.get(node).map(|seen| seen.value.promised);
        findings.require(promised.is_none_or(|promised| promised <= order.epoch), "I2", || {
            format!("{node} has promised more than epoch {}", order.epoch)
        });
        findings.require(!order.unprotected || case.state.unprotected, "I6", || {
            format!("{node} would commit without acknowledgements, which was not agreed")
        });
        task(case, node, &order.task, findings);
    }
    lease_and_routes(case, findings);
}

fn task(case: &AuditInput<'_>, node: &NodeId, task: &Task, findings: &mut Violations) {
    let state = case.state;
    let is_primary = state.primary.as_ref() == Some(node);
    match task {
        Task::Revoke => findings.require(!is_primary, "I8", || {
            format!("{node} is the primary and is ordered to revoke")
        }),
        Task::Freeze { .. } => findings.require(
            state.phase == Phase::Revoking && state.deposed.as_ref() == Some(node),
            "I13",
            || format!("{node} is ordered to freeze, but no handover from it is under way"),
        ),
        Task::Follow { source, .. } => {
            findings.require(
                !is_primary && state.primary.as_ref() == Some(source) && source != node,
                "I8",
                || format!("{node} is ordered to follow {source}, which is not elected"),
            );
            follow(case, node, findings);
        }
        Task::Promote { ack_set, required, .. } => {
            findings.require(is_primary && state.phase == Phase::Elected, "I8", || {
                format!("{node} is ordered to take a role that it was not elected for")
            });
            findings.require(
                ack_set.iter().all(|member| state.ack_set.contains_key(member)),
                "I3",
                || format!("{node} would count acknowledgements from outside the agreed ack set"),
            );
            findings.require(required == &state.required, "I14", || {
                format!("{node} would not be asked for the agreed position")
            });
        }
        Task::Serve { ack_set, routers } => {
            findings.require(is_primary && state.phase == Phase::Open, "I8", || {
                format!(
                    "{node} is ordered to serve, but epoch {} is not open on it",
                    state.epoch
                )
            });
            findings.require(
                ack_set.iter().all(|member| state.ack_set.contains_key(member)),
                "I3",
                || format!("{node} would count acknowledgements from outside the agreed ack set"),
            );
            findings.require(routers.is_subset_of(&state.routers), "I9", || {
                format!("{node} would admit a router that need not confirm epochs")
            });
            findings.require(
                !ack_set.is_empty() || state.allows_unprotected() || all_replaced(case),
                "I6",
                || format!("{node} would serve with no replica to acknowledge"),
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
        findings.require(false, "I12", || {
            format!("{node} is ordered to follow without a check of its received position")
        });
        return;
    };
    findings.require(
        case.state.timeline.errant(&facts.binlog_state).is_empty(),
        "I12",
        || format!("{node} has diverged and is ordered to follow"),
    );
    let is_fenced = report.fenced >= case.state.epoch || matches!(report.progress, Progress::Following { .. });
    findings.require(is_fenced, "I11", || {
        format!("{node} may still be a primary of a lower epoch and is ordered to follow without the gate")
    });
}

fn lease_and_routes(case: &AuditInput<'_>, findings: &mut Violations) {
    let state = case.state;
    if let Some((node, epoch)) = &case.plan.lease {
        findings.require(
            state.phase == Phase::Open && state.primary.as_ref() == Some(node) && *epoch == state.epoch,
            "I10",
            || format!("a lease for {node} of epoch {epoch}, which is not open on it"),
        );
    }
    if let Some(table) = &case.plan.routes {
        findings.require(table.epoch == state.epoch && table.index == state.index, "I9", || {
            "the route table is not of the agreed epoch and index".to_owned()
        });
        for reader in &table.readable {
            findings.require(!state.maintenance.contains_key(&reader.node), "I19", || {
                format!("{} would serve reads in maintenance", reader.node)
            });
        }
        let named = table.writable.as_ref().map(|endpoint| &endpoint.node);
        findings.require(
            named.is_none() || (state.phase == Phase::Open && named == state.primary.as_ref()),
            "I9",
            || "the route table names a primary of an epoch that is not open".to_owned(),
        );
    }
}
