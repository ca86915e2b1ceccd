//! Executes automatic repairs. A quorum confirms the leadership before each step.
//!
//! The repair of a torn slot is not interrupted, because afterwards nothing would show which side has the newer keys.

use std::collections::BTreeSet;

use quorate_api::chain;
use quorate_model::redis::{Observations, RedisFinding, Step};
use quorate_redis::Client;
use tracing::{info, warn};

use super::protocol::{is_uninterruptible, moves_keys};
use super::{Failure, RedisController, Repaired};
use crate::runner::Execution;

/// Repairs the findings in order, until the action is cancelled.
pub(super) async fn repair(
    cluster: &str,
    client: &Client,
    findings: &[RedisFinding],
    observations: &Observations,
    execution: &Execution<RedisController>,
) -> Vec<Repaired> {
    let mut results = Vec::new();
    for finding in findings.iter().take_while(|_| !execution.cancel.is_cancelled()) {
        let mut result = Repaired::default();
        let mut forgot = BTreeSet::new();
        for step in finding.next_steps() {
            // A node that has forgotten another must meet it again, even if a step in between failed.
            let must_meet_again = matches!(step, Step::Meet { on, node, .. } if forgot.contains(&(on, node)));
            if result.failed.is_some() && !must_meet_again {
                continue;
            }
            let executed = if must_meet_again || execution.confirm_leadership().await {
                execute(client, finding, step, observations, execution).await
            } else {
                Err(Failure::NoQuorum)
            };
            if let Err(why) = executed {
                warn!(cluster, code = finding.code.as_str(), %step, %why, "a step of a repair failed");
                result.failed.get_or_insert_with(|| (step.clone(), why));
                continue;
            }
            if let Step::Forget { on, node } = step {
                forgot.insert((on, node));
            }
            info!(cluster, code = finding.code.as_str(), %step, "repaired a Redis Cluster");
            result.done.push(step.clone());
        }
        result.conflicts = client.take_conflicts().map(|conflicts| {
            warn!(cluster, %conflicts, "a repair had to choose between values");
            conflicts.to_string()
        });
        results.push(result);
    }
    results
}

async fn execute(
    client: &Client,
    finding: &RedisFinding,
    step: &Step,
    observations: &Observations,
    execution: &Execution<RedisController>,
) -> Result<(), Failure> {
    // Dropping the step closes its connections, which releases the migration lock.
    tokio::select! {
        biased;
        () = execution.cancel.cancelled(), if moves_keys(step) && !is_uninterruptible(finding) => Err(Failure::Interrupted),
        done = Box::pin(client.execute(step, observations)) => done.map_err(|error| Failure::Server(chain(&error))),
    }
}
