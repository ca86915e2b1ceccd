//! I13: Quorate ends a commit's semi-sync wait only by acknowledgement or by SIGKILL of the server.
//!
//! SIGTERM, `KILL` and disabling semi-sync all commit the unacknowledged transaction (facts M3 and M5). No run records
//! such events; an OK without a second copy is checked by I6. See docs/protocol.md.

use super::{Breach, Trace};

/// Checks every event that releases waiting commits.
///
/// # Errors
///
/// The first event that released a commit without an acknowledgement.
pub fn check(trace: &Trace) -> Result<(), Breach> {
    match trace.releases.iter().find(|release| release.waiting > 0) {
        Some(release) => Err(Breach::new(
            "I13",
            format!(
                "{} waiting commits of {} were ended by {}",
                release.waiting, release.node, release.how
            ),
        )),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::super::Release;
    use super::*;

    #[test]
    fn a_released_waiter_is_caught() {
        let trace = |waiting| Trace {
            releases: vec![Release {
                node: "m1".into(),
                waiting,
                how: "semi-sync off".to_owned(),
            }],
            ..Trace::default()
        };
        assert_eq!(check(&trace(0)), Ok(()), "no commit was waiting");
        assert!(check(&trace(3)).is_err());
    }
}
