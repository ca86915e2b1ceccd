//! I14: An elected node has the position that the previous election required, even if crash recovery truncated its
//! binlog.
//!
//! Truncation can remove a transaction that a replica has acknowledged (fact M7). See docs/protocol.md.

use super::{Breach, Trace};

/// Checks every election.
///
/// # Errors
///
/// The first election of a node that was behind the required position.
pub fn check(trace: &Trace) -> Result<(), Breach> {
    match trace
        .elections
        .iter()
        .find(|election| !election.position.covers(&election.required_before))
    {
        Some(election) => Err(Breach::new(
            "I14",
            format!(
                "{} was elected for epoch {} at {}, behind the required {}",
                election.node, election.epoch, election.position, election.required_before
            ),
        )),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use quorate_model::Epoch;

    use super::super::Election;
    use super::*;

    #[test]
    fn an_election_behind_the_required_position_is_caught() {
        let trace = |position: &str| Trace {
            elections: vec![Election {
                epoch: Epoch(3),
                node: "m1".into(),
                required_before: "0-2-20".parse().unwrap(),
                position: position.parse().unwrap(),
                holds: [].into(),
                acknowledged: [].into(),
            }],
            ..Trace::default()
        };
        assert_eq!(check(&trace("0-2-20")), Ok(()));
        assert!(check(&trace("0-1-19")).is_err());
    }
}
