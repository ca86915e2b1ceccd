//! I16: Orders are idempotent: one that the node already satisfies changes nothing, and one of a stale epoch is
//! refused.
//!
//! Messages can be delayed or repeated. No run records executed orders; the oracle checks each step's epoch under I2.
//! See docs/protocol.md.

use super::{Breach, Trace};

/// Checks every order that an agent processed.
///
/// # Errors
///
/// The first repeated or stale order that changed something.
pub fn check(trace: &Trace) -> Result<(), Breach> {
    let broken = trace
        .processed_orders
        .iter()
        .find(|act| act.changed && (act.already_satisfied || act.order.epoch < act.promised));
    match broken {
        Some(act) => Err(Breach::new(
            "I16",
            format!(
                "{} changed by an order of epoch {} (promised {}, fulfilled before: {})",
                act.node, act.order.epoch, act.promised, act.already_satisfied
            ),
        )),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use quorate_model::Epoch;
    use quorate_model::mariadb::{Order, Task};

    use super::super::ProcessedOrder;
    use super::*;

    fn trace(promised: u64, already_satisfied: bool, changed: bool) -> Trace {
        Trace {
            processed_orders: vec![ProcessedOrder {
                node: "m1".into(),
                order: Order {
                    epoch: Epoch(2),
                    index: 7,
                    unprotected: false,
                    keep_binlog_until: None,
                    task: Task::Revoke,
                },
                promised: Epoch(promised),
                already_satisfied,
                changed,
            }],
            ..Trace::default()
        }
    }

    #[test]
    fn a_repetition_with_an_effect_is_caught() {
        assert_eq!(check(&trace(1, false, true)), Ok(()));
        assert_eq!(check(&trace(2, true, false)), Ok(()));
        assert!(check(&trace(2, true, true)).is_err());
        assert!(check(&trace(3, false, true)).is_err());
    }
}
