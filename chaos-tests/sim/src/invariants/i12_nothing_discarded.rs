//! I12: Unapplied relay log events are discarded only if the elected primary or another vouching ack set member has
//! them.
//!
//! Starting replication in GTID mode after a restart deletes the relay logs (fact M8). See docs/protocol.md.

use super::{Breach, Trace};

/// Checks the acknowledged writes among all discarded events.
///
/// # Errors
///
/// The first acknowledged write whose last copy may have been discarded.
pub fn check(trace: &Trace) -> Result<(), Breach> {
    for discard in &trace.discards {
        if let Some(row) = discard.rows.difference(&discard.covered).next() {
            return Err(Breach::new(
                "I12",
                format!(
                    "{} discarded acknowledged write {row}, for which no other node vouches",
                    discard.node
                ),
            ));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::super::Discard;
    use super::*;

    #[test]
    fn a_last_copy_thrown_away_is_caught() {
        let trace = |covered: &[u64]| Trace {
            discards: vec![Discard {
                node: "m2".into(),
                rows: [4, 5].into(),
                covered: covered.iter().copied().collect(),
            }],
            ..Trace::default()
        };
        assert_eq!(check(&trace(&[4, 5, 6])), Ok(()));
        assert!(check(&trace(&[4])).is_err());
    }
}
