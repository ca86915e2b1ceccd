//! I3: Every replica that can acknowledge a primary is in that epoch's committed ack set, at every instant.
//!
//! The set may have additional members. Revoking all of it therefore stops every acknowledgement (facts M1 and M15).
//! See docs/protocol.md.

use super::{Breach, Trace};

/// Checks every node that currently has the primary role, including deposed ones.
///
/// # Errors
///
/// The first replica that can acknowledge from outside the ack set.
pub fn check(trace: &Trace) -> Result<(), Breach> {
    for (name, node) in &trace.nodes {
        let Some(epoch) = node.primary else {
            continue;
        };
        let ack_set = trace.ack_sets.get(&epoch);
        let non_member = node
            .ackers
            .iter()
            .find(|acker| ack_set.is_none_or(|ack_set| !ack_set.contains(*acker)));
        if let Some(acker) = non_member {
            return Err(Breach::new(
                "I3",
                format!("{acker} can acknowledge {name} in epoch {epoch}; the ack set is {ack_set:?}"),
            ));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use quorate_model::Epoch;

    use super::super::Node;
    use super::*;

    #[test]
    fn an_acker_from_outside_is_caught() {
        let mut trace = Trace::default();
        trace.ack_sets.insert(Epoch(1), ["m2".into()].into());
        let node = |ackers: &[&str]| Node {
            primary: Some(Epoch(1)),
            ackers: ackers.iter().map(|name| (*name).into()).collect(),
            ..Node::default()
        };
        trace.nodes.insert("m1".into(), node(&["m2"]));
        assert_eq!(check(&trace), Ok(()));
        trace.nodes.insert("m1".into(), node(&["m2", "m3"]));
        assert!(check(&trace).is_err());
        trace.ack_sets.clear();
        trace.nodes.insert("m1".into(), node(&["m2"]));
        assert!(check(&trace).is_err(), "an epoch without a committed ack set");
    }
}
