//! I17: From any prefix of the log, any leader reaches a stable open epoch or reports what it waits for.
//!
//! A change of Raft leader therefore never abandons a failover. See docs/protocol.md.

use quorate_model::mariadb::Phase;

use super::{Breach, Trace};

/// Checks the end of a run, after a period without faults.
///
/// # Errors
///
/// The epoch keeps changing, or it is not open and no reason is reported.
pub fn check(trace: &Trace) -> Result<(), Breach> {
    let Some(ending) = &trace.ending else {
        return Ok(());
    };
    if ending.late_epoch_changes > 0 {
        return Err(Breach::new(
            "I17",
            format!(
                "the epoch changed {} times although nothing happened any more",
                ending.late_epoch_changes
            ),
        ));
    }
    if ending.phase != Phase::Open && ending.held_back.is_empty() {
        return Err(Breach::new("I17", format!("{:?} without a reason", ending.phase)));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::super::Ending;
    use super::*;

    fn trace(phase: Phase, late_epoch_changes: u64, held_back: &[&str]) -> Trace {
        Trace {
            ending: Some(Ending {
                fault_free_for: Duration::from_secs(10),
                bound: Duration::from_secs(5),
                all_available: false,
                phase,
                late_epoch_changes,
                held_back: held_back.iter().map(|words| (*words).to_owned()).collect(),
            }),
            ..Trace::default()
        }
    }

    #[test]
    fn unexplained_stalls_and_continued_changes_are_caught() {
        assert_eq!(check(&trace(Phase::Open, 0, &[])), Ok(()));
        assert_eq!(check(&trace(Phase::Revoking, 0, &["election: m3 is silent"])), Ok(()));
        assert!(check(&trace(Phase::Revoking, 0, &[])).is_err());
        assert!(check(&trace(Phase::Open, 2, &[])).is_err());
    }
}
