//! I18: With a supervisor quorum, the whole ack set and a candidate available for long enough, an epoch opens.
//!
//! This is the liveness invariant. See docs/protocol.md.

use quorate_model::mariadb::Phase;

use super::{Breach, Trace};

/// Checks the end of a run that lost nothing that the protocol needs.
///
/// # Errors
///
/// No epoch opened in time.
pub fn check(trace: &Trace) -> Result<(), Breach> {
    match &trace.ending {
        Some(ending)
            if ending.all_available && ending.fault_free_for >= ending.bound && ending.phase != Phase::Open =>
        {
            Err(Breach::new(
                "I18",
                format!(
                    "still {:?} after {:?} with all nodes available; deferred: {}",
                    ending.phase,
                    ending.fault_free_for,
                    ending.held_back.join("; ")
                ),
            ))
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::super::Ending;
    use super::*;

    #[test]
    fn a_run_that_never_opens_is_caught() {
        let trace = |all_available, phase| Trace {
            ending: Some(Ending {
                fault_free_for: Duration::from_secs(10),
                bound: Duration::from_secs(5),
                all_available,
                phase,
                late_epoch_changes: 0,
                held_back: vec!["waiting".to_owned()],
            }),
            ..Trace::default()
        };
        assert_eq!(check(&trace(true, Phase::Open)), Ok(()));
        assert_eq!(
            check(&trace(false, Phase::Revoking)),
            Ok(()),
            "something is permanently lost"
        );
        assert!(check(&trace(true, Phase::Revoking)).is_err());
    }
}
