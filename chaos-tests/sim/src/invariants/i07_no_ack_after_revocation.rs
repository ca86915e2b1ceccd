//! I7: Once its whole ack set is revoked for a higher epoch, a primary acknowledges no further write.
//!
//! Its commits then wait indefinitely (fact M2). The planner's property tests use this check. The full simulation uses
//! its oracle instead, which allows for a harmless acknowledgement that was already in transit. See docs/protocol.md.

use std::collections::BTreeMap;

use quorate_model::{Epoch, Moment, NodeId};

use super::{Breach, Trace};

/// Compares the time of each acknowledged write with the revocation of the last member of its epoch's ack set.
///
/// # Errors
///
/// The first write that was acknowledged after that revocation.
pub fn check(trace: &Trace) -> Result<(), Breach> {
    let fully_revoked_at: BTreeMap<Epoch, Moment> = trace
        .ack_sets
        .iter()
        .filter(|(_, members)| !members.is_empty())
        .filter_map(|(epoch, members)| {
            let revocations: Option<Vec<Moment>> =
                members.iter().map(|member| revoked_at(trace, member, *epoch)).collect();
            Some((*epoch, revocations?.into_iter().max()?))
        })
        .collect();
    let late = trace
        .writes
        .iter()
        .find(|write| !write.unprotected && fully_revoked_at.get(&write.epoch).is_some_and(|end| write.at > *end));
    match late {
        Some(write) => Err(Breach::new(
            "I7",
            format!(
                "{} acknowledged write {} of epoch {} after all were revoked",
                write.node, write.row, write.epoch
            ),
        )),
        None => Ok(()),
    }
}

/// When `member` was first revoked for an epoch higher than `epoch`.
fn revoked_at(trace: &Trace, member: &NodeId, epoch: Epoch) -> Option<Moment> {
    trace
        .revocations
        .iter()
        .filter(|revocation| revocation.node == *member && revocation.epoch > epoch)
        .map(|revocation| revocation.at)
        .min()
}

#[cfg(test)]
mod tests {
    use super::super::{Revocation, Write};
    use super::*;

    fn trace(at: u64) -> Trace {
        let revocation = |name: &str, at| Revocation {
            node: name.into(),
            epoch: Epoch(2),
            at: Moment::from_micros(at),
        };
        Trace {
            ack_sets: [(Epoch(1), ["m2".into(), "m3".into()].into())].into(),
            revocations: vec![revocation("m2", 10), revocation("m3", 20)],
            writes: vec![Write {
                row: 7,
                epoch: Epoch(1),
                node: "m1".into(),
                at: Moment::from_micros(at),
                held_by: ["m3".into()].into(),
                unprotected: false,
            }],
            ..Trace::default()
        }
    }

    #[test]
    fn a_late_acknowledgement_is_caught() {
        assert_eq!(check(&trace(15)), Ok(()), "m3 could still acknowledge");
        assert!(check(&trace(21)).is_err());
    }
}
