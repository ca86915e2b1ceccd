//! I6: A client receives OK only for a write that another node has, unless unprotected commits are allowed at that
//! time.
//!
//! MariaDB can also return OK when a semi-sync wait is interrupted (facts M3 and M5). See docs/protocol.md.

use super::{Breach, Trace};

/// Checks every acknowledged write.
///
/// # Errors
///
/// The first write that only its primary had.
pub fn check(trace: &Trace) -> Result<(), Breach> {
    let alone = trace
        .writes
        .iter()
        .find(|write| !write.unprotected && write.held_by.iter().all(|holder| *holder == write.node));
    match alone {
        Some(write) => Err(Breach::new(
            "I6",
            format!(
                "write {} was acknowledged by {} in epoch {} while no other node had it",
                write.row, write.node, write.epoch
            ),
        )),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use quorate_model::{Epoch, Moment};

    use super::super::Write;
    use super::*;

    #[test]
    fn an_ack_without_a_replica_copy_is_caught() {
        let trace = |held_by: &[&str], unprotected| Trace {
            writes: vec![Write {
                row: 7,
                epoch: Epoch(1),
                node: "m1".into(),
                at: Moment::ZERO,
                held_by: held_by.iter().map(|name| (*name).into()).collect(),
                unprotected,
            }],
            ..Trace::default()
        };
        assert_eq!(check(&trace(&["m3"], false)), Ok(()));
        assert_eq!(check(&trace(&[], true)), Ok(()), "by declared policy");
        assert!(check(&trace(&[], false)).is_err());
        assert!(check(&trace(&["m1"], false)).is_err());
    }
}
