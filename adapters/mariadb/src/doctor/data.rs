//! Checks whether the node's data has diverged from the primary's, or is about to.

use quorate_model::{Finding, FindingCode, Severity};

use crate::error::SqlError;
use crate::observe::{Observation, observe};
use crate::session::{Deadline, Session};

pub(super) async fn check(session: &mut Session, deadline: Deadline) -> Result<Vec<Finding>, SqlError> {
    let observation = observe(session, deadline.left()).await?;
    Ok(apply_error_finding(&observation)
        .into_iter()
        .chain(divergence(&observation))
        .collect())
}

/// Reports a replication error that no retry can resolve.
fn apply_error_finding(observation: &Observation) -> Option<Finding> {
    let error = observation.permanent_apply_error()?;
    Some(Finding {
        code: FindingCode::ReplicationStuck,
        severity: Severity::Critical,
        problem: format!(
            "replication is permanently stuck at error {}: {}",
            error.code, error.text
        ),
        lost_guarantee: "this node cannot apply the primary's writes: it serves stale rows and cannot become primary"
            .to_owned(),
        remedy: "rebuild this node from another one; see the runbook node-diverged".to_owned(),
    })
}

/// Reports diverged data. Its finding code calls that "strayed".
fn divergence(observation: &Observation) -> Option<Finding> {
    let divergence = observation.divergence.as_ref()?;
    Some(Finding {
        code: FindingCode::DataStrayed,
        severity: Severity::Critical,
        problem: format!("this server alone {divergence}"),
        lost_guarantee:
            "its data differ from the other nodes' although its position does not: it may not become primary".to_owned(),
        remedy: "rebuild this node from another one; see the runbook node-diverged".to_owned(),
    })
}
