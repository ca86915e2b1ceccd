//! I2: An agent's promised epoch never decreases, even across restarts, and it executes no order of a lower epoch.
//!
//! Otherwise a delayed order from a deposed leader could attach a revoked replica to the old primary again. See
//! docs/protocol.md.

use std::collections::BTreeMap;

use quorate_model::{Epoch, NodeId};

use super::{Breach, Trace};

/// Checks the persisted promises and the executed orders.
///
/// # Errors
///
/// The first promise that decreased, or order that was executed below the promise.
pub fn check(trace: &Trace) -> Result<(), Breach> {
    let mut highest: BTreeMap<&NodeId, Epoch> = BTreeMap::new();
    for (node, promised) in &trace.promises {
        let before = highest.insert(node, *promised).unwrap_or_default();
        if *promised < before {
            return Err(Breach::new("I2", format!("{node} promised {promised} after {before}")));
        }
    }
    match trace
        .processed_orders
        .iter()
        .find(|act| act.changed && act.order.epoch < act.promised)
    {
        Some(act) => Err(Breach::new(
            "I2",
            format!(
                "{} executed an order of epoch {} after promising {}",
                act.node, act.order.epoch, act.promised
            ),
        )),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use quorate_model::mariadb::{Order, Task};

    use super::super::ProcessedOrder;
    use super::*;

    #[test]
    fn a_forgotten_promise_is_caught() {
        let promises = |list: &[u64]| Trace {
            promises: list.iter().map(|epoch| ("m1".into(), Epoch(*epoch))).collect(),
            ..Trace::default()
        };
        assert_eq!(check(&promises(&[1, 2, 2, 5])), Ok(()));
        assert!(check(&promises(&[1, 2, 1])).is_err());
    }

    #[test]
    fn an_order_below_the_promise_is_caught() {
        let act = |changed| ProcessedOrder {
            node: "m1".into(),
            order: Order {
                epoch: Epoch(3),
                index: 9,
                unprotected: false,
                keep_binlog_until: None,
                task: Task::Revoke,
            },
            promised: Epoch(4),
            already_satisfied: false,
            changed,
        };
        let trace = |changed| Trace {
            processed_orders: vec![act(changed)],
            ..Trace::default()
        };
        assert_eq!(check(&trace(false)), Ok(()), "refused");
        assert!(check(&trace(true)).is_err());
    }
}
