//! Repairs a cluster round by round, without the delays that precede automatic repairs.

use std::collections::BTreeSet;

use quorate_api::chain;
use quorate_model::FindingCode;
use quorate_model::redis::{HealthReport, Observations, Policy, RedisFinding, Repair, Step};

use super::session::{GOSSIP_DELAY, ROUNDS_MAX};
use super::{ErrorKind, OperationError, Session};

/// Polls in a row that may find new open slots before another tool is assumed to be at work.
const FOREIGN_POLLS_MAX: usize = 4;
/// Polls of a transient finding. Masters take up to five seconds to trust a restored majority.
const TRANSIENT_POLLS: usize = 6;
/// Polls of a failover that is left to the controller, which may wait for an agent and then for a lost master.
const FAILOVER_POLLS: usize = 10;
/// Polls after a repair, whatever is left: replicas may still be switching masters.
const POLLS_AFTER_REPAIR: usize = 2;

/// The error for a cluster that still needs changes after the last round.
#[must_use]
pub fn not_converging() -> OperationError {
    OperationError::failed(
        format!("the Redis cluster still needs repairs after {ROUNDS_MAX} rounds"),
        "look for another operator, a script or a crashing node that reverts them",
    )
}

/// Makes every possible repair. Returns the final state, and whether no repair is left.
///
/// # Errors
/// If no node answers, another tool is migrating slots, or the session is stopped.
pub async fn repair(session: &mut Session<'_>, policy: Policy) -> Result<(HealthReport, bool), OperationError> {
    let (mut rounds, mut polls) = (0, 0);
    let (mut open, mut foreign_polls) = (BTreeSet::new(), 0);
    while rounds < ROUNDS_MAX {
        // An unresponsive node must not delay repairs, unless it is the only known one or its data would be given up.
        let quick = session.examine(session.poll().await, policy).ok();
        let (observations, report) = match quick.filter(|(_, report)| !report.steps().any(Step::loses_data)) {
            Some(polled) => polled,
            None => session.check(policy).await?,
        };
        let own_repairs: Vec<&RedisFinding> = report
            .findings
            .iter()
            .filter(|it| is_repaired_here(session, it))
            .collect();
        let open_now = open_slots(&report);
        if !open_now.is_subset(&open) {
            // A running migration has other slots open at the next poll.
            (open, foreign_polls) = (open_now, foreign_polls + 1);
            if foreign_polls > FOREIGN_POLLS_MAX {
                let what = "another tool is migrating slots, perhaps `redis-cli --cluster reshard`";
                return Err(OperationError::new(
                    ErrorKind::Refused,
                    what,
                    "wait until that ends, then repeat the command",
                ));
            }
        } else if !own_repairs.is_empty() {
            (rounds, polls, foreign_polls) = (rounds + 1, 0, 0);
            for finding in own_repairs {
                execute(session, finding, &report, &observations).await?;
            }
            session.report_conflicts();
            session.seeds.extend(observations.into_keys());
        } else if polls < extra_polls(&report, rounds > 0) {
            polls += 1;
        } else {
            return Ok((report, true));
        }
        session.pause(GOSSIP_DELAY).await?;
    }
    Ok((session.check(Policy::Store).await?.1, false))
}

fn is_repaired_here(session: &Session<'_>, finding: &RedisFinding) -> bool {
    // `supervision` is set when this runs as a supervisor's job instead of in the CLI. Failovers are then left to the
    // controller, the supervisor's automatic repair loop.
    let is_left_to_controller = session.supervision.is_some() && finding.steps().iter().any(Step::is_failover);
    !finding.steps().is_empty() && !is_left_to_controller
}

async fn execute(
    session: &Session<'_>,
    finding: &RedisFinding,
    report: &HealthReport,
    observations: &Observations,
) -> Result<(), OperationError> {
    session.ensure_may_continue().await?;
    session.host.note(finding.problem.clone());
    let members = report.members.clone().unwrap_or_default();
    for step in finding.steps() {
        let text = step.describe(&members);
        match Box::pin(session.client.execute(step, observations)).await {
            Ok(()) => session.host.note(format!("  {text}")),
            // The next poll shows what has changed.
            Err(error) => session.host.warn(format!("  {text}: {}", chain(&error))),
        }
    }
    Ok(())
}

fn open_slots(report: &HealthReport) -> BTreeSet<u16> {
    let steps = report
        .findings
        .iter()
        .filter(|it| it.code == FindingCode::SlotOpen)
        .flat_map(RedisFinding::steps);
    let slot = |step: &Step| match step {
        Step::FinishMigration { slot, .. } | Step::ReturnKeys { slot, .. } | Step::SetStable { slot, .. } => {
            Some(*slot)
        }
        _ => None,
    };
    steps.filter_map(slot).collect()
}

fn extra_polls(report: &HealthReport, has_repaired: bool) -> usize {
    if report.steps().next().is_some() {
        FAILOVER_POLLS
    } else if report
        .findings
        .iter()
        .any(|it| matches!(it.repair, Repair::Wait { .. }))
    {
        TRANSIENT_POLLS
    } else if has_repaired && !report.findings.is_empty() {
        POLLS_AFTER_REPAIR
    } else {
        0
    }
}
