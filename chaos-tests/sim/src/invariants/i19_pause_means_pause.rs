//! I19: During a pause, the planner begins no epoch and changes no ack set. Leases still apply, and an epoch that an
//! operator began is completed, since stopping halfway would be an outage.
//!
//! There is one exception. A primary that crashed and restarted is reopened, if it has the same data directory and
//! everything that the ack set received, and no operator stopped it. That needs a new epoch, in which no other node may
//! be elected while the pause lasts. See docs/protocol.md.

use quorate_model::mariadb::PLANNER;
use quorate_model::{Cause, Change, NodeId};

use super::{Breach, Trace};

/// Checks the committed decisions in log order.
///
/// # Errors
///
/// The first forbidden decision that the planner made during a pause.
pub fn check(trace: &Trace) -> Result<(), Breach> {
    let mut last: Option<&NodeId> = None;
    let mut is_reopening = false;
    for decision in &trace.decisions {
        let planned = decision.paused && decision.by == PLANNER;
        let allowed = match &decision.change {
            Change::Begin { cause, .. } => {
                is_reopening = planned;
                !planned || matches!(cause, Cause::PrimaryDown | Cause::CandidateLost)
            }
            Change::Elect { candidate, .. } => {
                let same = last == Some(candidate);
                last = Some(candidate);
                !(planned && is_reopening) || same
            }
            Change::AckSetChanged { .. } | Change::Protection { .. } => !planned,
            _ => true,
        };
        if !allowed {
            return Err(Breach::new(
                "I19",
                format!(
                    "log entry {} was decided in a pause: {:?}",
                    decision.index, decision.change
                ),
            ));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use quorate_model::Epoch;
    use quorate_model::mariadb::GtidSet;

    use super::super::Decision;
    use super::*;

    fn decision(by: &str, paused: bool, change: Change) -> Decision {
        Decision {
            index: 9,
            by: by.to_owned(),
            paused,
            change,
        }
    }

    fn begin(cause: Cause) -> Change {
        Change::Begin {
            epoch: Epoch(2),
            cause,
            evidence: Vec::new(),
        }
    }

    fn elect(node: &str) -> Change {
        Change::Elect {
            epoch: Epoch(2),
            candidate: node.into(),
            required: GtidSet::new(),
            ack_set: BTreeMap::new(),
            positions: BTreeMap::new(),
            evidence: Vec::new(),
        }
    }

    fn checked(decisions: Vec<Decision>) -> Result<(), Breach> {
        check(&Trace {
            decisions,
            ..Trace::default()
        })
    }

    #[test]
    fn an_epoch_begun_in_a_pause_is_caught() {
        let silent = || begin(Cause::PrimarySilent);
        assert_eq!(checked(vec![decision(PLANNER, false, silent())]), Ok(()));
        assert_eq!(
            checked(vec![decision("ann", true, silent())]),
            Ok(()),
            "an operator requested it"
        );
        assert!(checked(vec![decision(PLANNER, true, silent())]).is_err());
    }

    #[test]
    fn in_a_pause_only_the_old_primary_may_be_elected() {
        let run = |next: &str, paused| {
            checked(vec![
                decision(PLANNER, false, elect("m1")),
                decision(PLANNER, true, begin(Cause::PrimaryDown)),
                decision(PLANNER, paused, elect(next)),
            ])
        };
        assert_eq!(run("m1", true), Ok(()));
        assert!(run("m2", true).is_err());
        assert_eq!(run("m2", false), Ok(()), "the pause is over");
    }
}
