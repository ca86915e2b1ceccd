//! I8: At most one node can acknowledge writes at any time.
//!
//! A node can if it is a writable primary, and either a replica can acknowledge it or semi-sync is disabled. A writable
//! server whose commits wait forever does not count (fact M2), and nor does one whose commits are frozen. See docs/protocol.md.

use quorate_model::NodeId;

use super::{Breach, Node, Trace};

/// Checks the current state of all nodes.
///
/// # Errors
///
/// Two nodes can acknowledge writes.
pub fn check(trace: &Trace) -> Result<(), Breach> {
    let capable: Vec<&NodeId> = trace
        .nodes
        .iter()
        .filter(|(_, node)| acknowledges(node))
        .map(|(name, _)| name)
        .collect();
    match capable.as_slice() {
        [one, two, ..] => Err(Breach::new(
            "I8",
            format!("{one} and {two} can both acknowledge writes"),
        )),
        _ => Ok(()),
    }
}

fn acknowledges(node: &Node) -> bool {
    node.primary.is_some() && node.writable && !node.is_frozen && (!node.semi_sync || !node.ackers.is_empty())
}

#[cfg(test)]
mod tests {
    use quorate_model::Epoch;

    use super::*;

    fn primary(epoch: u64, semi_sync: bool, ackers: &[&str]) -> Node {
        Node {
            primary: Some(Epoch(epoch)),
            writable: true,
            semi_sync,
            ackers: ackers.iter().map(|name| (*name).into()).collect(),
            ..Node::default()
        }
    }

    #[test]
    fn two_ack_capable_primaries_are_caught() {
        let trace = |old: Node| Trace {
            nodes: [("m1".into(), old), ("m2".into(), primary(2, true, &["m3"]))].into(),
            ..Trace::default()
        };
        assert_eq!(
            check(&trace(primary(1, true, &[]))),
            Ok(()),
            "writable, but no replica acknowledges"
        );
        assert!(check(&trace(primary(1, true, &["m3"]))).is_err());
        assert!(
            check(&trace(primary(1, false, &[]))).is_err(),
            "it waits for no acknowledgement"
        );
    }
}
