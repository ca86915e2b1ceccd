//! I11: A server starts behind the boot gate: read-only, without replication or primary-side semi-sync, and with the
//! agent's proxy port closed.
//!
//! It stays so until an order gives it a role. Otherwise a restarted old primary could serve clients (fact M6), or a
//! replica could delete its relay logs (fact M8). See docs/protocol.md.

use super::{Breach, Trace};

/// Checks every server start.
///
/// # Errors
///
/// The first start outside the boot gate.
pub fn check(trace: &Trace) -> Result<(), Breach> {
    let ungated = trace
        .boots
        .iter()
        .find(|boot| !boot.read_only || boot.replicating || boot.armed || !boot.proxy_closed);
    match ungated {
        Some(boot) => Err(Breach::new("I11", format!("ungated start: {boot:?}"))),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::super::Boot;
    use super::*;

    #[test]
    fn a_start_past_the_gate_is_caught() {
        let gated = Boot {
            node: "m1".into(),
            read_only: true,
            replicating: false,
            armed: false,
            proxy_closed: true,
        };
        let trace = |boot: Boot| Trace {
            boots: vec![boot],
            ..Trace::default()
        };
        assert_eq!(check(&trace(gated.clone())), Ok(()));
        for planted in [
            Boot {
                read_only: false,
                ..gated.clone()
            },
            Boot {
                replicating: true,
                ..gated.clone()
            },
            Boot {
                armed: true,
                ..gated.clone()
            },
            Boot {
                proxy_closed: false,
                ..gated
            },
        ] {
            assert!(check(&trace(planted)).is_err());
        }
    }
}
