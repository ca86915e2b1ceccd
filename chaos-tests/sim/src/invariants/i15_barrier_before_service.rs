//! I15: A primary serves clients only in an epoch that was opened on it, with its epoch row acknowledged and a valid
//! lease.
//!
//! Otherwise a restarted primary could expose transactions that were never acknowledged (fact M6). See
//! docs/protocol.md.

use quorate_model::mariadb::ProxyState;

use super::{Breach, Trace};

/// Checks every proxy port that is currently open to clients.
///
/// # Errors
///
/// The first node that serves without an acknowledged epoch row or a lease.
pub fn check(trace: &Trace) -> Result<(), Breach> {
    for (name, node) in &trace.nodes {
        let ProxyState::Open { epoch } = node.proxy else {
            continue;
        };
        let barrier = trace
            .openings
            .iter()
            .any(|opening| opening.epoch == epoch && opening.node == *name && opening.row_acknowledged);
        if !barrier {
            return Err(Breach::new(
                "I15",
                format!("{name} serves epoch {epoch}, which was not opened on it"),
            ));
        }
        if !node.leased {
            return Err(Breach::new(
                "I15",
                format!("{name} serves epoch {epoch} without a lease"),
            ));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use quorate_model::{Epoch, Moment};

    use super::super::{Node, Opening};
    use super::*;

    fn trace(leased: bool, row_acknowledged: bool) -> Trace {
        let node = Node {
            proxy: ProxyState::Open { epoch: Epoch(2) },
            leased,
            ..Node::default()
        };
        Trace {
            nodes: [("m2".into(), node)].into(),
            openings: vec![Opening {
                epoch: Epoch(2),
                node: "m2".into(),
                at: Moment::ZERO,
                row_acknowledged,
                holds: [].into(),
            }],
            ..Trace::default()
        }
    }

    #[test]
    fn service_without_a_barrier_or_a_lease_is_caught() {
        assert_eq!(check(&trace(true, true)), Ok(()));
        assert!(check(&trace(false, true)).is_err());
        assert!(check(&trace(true, false)).is_err());
        let mut never = trace(true, true);
        never.openings.clear();
        assert!(check(&never).is_err());
    }
}
