//! I10: A lease expires for its holder no later than for its grantor or the grantor's successor.
//!
//! The holder counts from the time of its request. The grantor waits `ttl * 1.01 / 0.99 + 50 ms`, and a new leader
//! waits as long from its election. No run records leases; the stale reads that a violation allows are checked by I9.
//! See docs/protocol.md.

use super::{Breach, Trace};

/// Checks every lease, in simulated real time.
///
/// # Errors
///
/// The first lease that expired later for its holder than for its grantor.
pub fn check(trace: &Trace) -> Result<(), Breach> {
    match trace.leases.iter().find(|lease| lease.holder_end > lease.grantor_end) {
        Some(lease) => Err(Breach::new(
            "I10",
            format!(
                "the lease of {} in epoch {} outlived its grantor's count by {:?}",
                lease.node,
                lease.epoch,
                lease.holder_end.since(lease.grantor_end)
            ),
        )),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use quorate_model::{Epoch, Moment};

    use super::super::Lease;
    use super::*;

    #[test]
    fn a_lease_that_lives_too_long_is_caught() {
        let trace = |holder_end| Trace {
            leases: vec![Lease {
                node: "m1".into(),
                epoch: Epoch(1),
                holder_end: Moment::from_micros(holder_end),
                grantor_end: Moment::from_micros(100),
            }],
            ..Trace::default()
        };
        assert_eq!(check(&trace(100)), Ok(()));
        assert!(check(&trace(101)).is_err());
    }
}
