//! I5: When an epoch opens, its primary has every write that was acknowledged to a client in an earlier epoch.
//!
//! This is the durability guarantee that the other safety invariants support. See docs/protocol.md.

use super::{Breach, Trace};

/// Checks every opening. A write of an earlier epoch counts even if it was acknowledged after the opening.
///
/// # Errors
///
/// The first acknowledged write that was lost.
pub fn check(trace: &Trace) -> Result<(), Breach> {
    for opening in &trace.openings {
        let lost = trace
            .writes
            .iter()
            .find(|write| write.epoch < opening.epoch && !opening.holds.contains(&write.row));
        if let Some(write) = lost {
            return Err(Breach::new(
                "I5",
                format!(
                    "write {} was acknowledged by {} in epoch {} and is not on {}, open in epoch {}",
                    write.row, write.node, write.epoch, opening.node, opening.epoch
                ),
            ));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use quorate_model::{Epoch, Moment};

    use super::super::{Opening, Write};
    use super::*;

    #[test]
    fn a_lost_write_is_caught() {
        let trace = |holds: &[u64]| Trace {
            writes: vec![Write {
                row: 7,
                epoch: Epoch(1),
                node: "m1".into(),
                at: Moment::ZERO,
                held_by: ["m2".into()].into(),
                unprotected: false,
            }],
            openings: vec![Opening {
                epoch: Epoch(2),
                node: "m2".into(),
                at: Moment::ZERO,
                row_acknowledged: true,
                holds: holds.iter().copied().collect(),
            }],
            ..Trace::default()
        };
        assert_eq!(check(&trace(&[6, 7])), Ok(()));
        assert!(check(&trace(&[6, 8])).is_err());
    }
}
