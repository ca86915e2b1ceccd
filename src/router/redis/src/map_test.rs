//! Tests which node's report wins when the slot map is merged.

use std::ops::RangeInclusive;

use quorate_model::redis::{FailureFlag, SlotSet};

use super::*;

pub(crate) fn line(id: &str, epoch: u64, slots: RangeInclusive<u16>) -> NodeLine {
    let mut set = SlotSet::default();
    set.insert(slots);
    NodeLine {
        id: NodeId::new(id),
        address: Some(format!("{id}:6379")),
        host: None,
        bus_port: 16379,
        myself: false,
        role: Role::Master,
        failing: FailureFlag::No,
        handshake: false,
        pinged_unix_ms: 0,
        pong_unix_ms: 0,
        config_epoch: epoch,
        connected: true,
        slots: set,
        migrating: BTreeMap::new(),
        importing: BTreeMap::new(),
    }
}

pub(super) fn report_from(nth: usize, run: &str, nodes: &BTreeMap<NodeId, NodeLine>) -> NodeReport {
    let own = NodeId::new(format!("node{nth}"));
    let mut nodes = nodes.clone();
    nodes.get_mut(&own).unwrap().myself = true;
    NodeReport {
        address: format!("node{nth}:6379"),
        run_id: run.to_owned(),
        nodes,
    }
}

fn of(lines: &[NodeLine]) -> BTreeMap<NodeId, NodeLine> {
    lines.iter().map(|line| (line.id.clone(), line.clone())).collect()
}

#[test]
fn a_restarted_master_counts_as_replaced() {
    let (before, after) = (example(&["one", "two"]), example(&["one", "again"]));
    let is_master = |nth: usize| after.is_uninterrupted_master(&before.masters()[nth]);
    assert!(is_master(0) && !is_master(1));
}

#[test]
fn every_slot_has_the_owner_with_the_latest_claim() {
    let map = example(&["a", "b", "c"]);
    assert_eq!((map.covered(), map.masters().len()), (usize::from(SLOTS), 3));
    let taken = of(&[
        line("node0", 1, 0..=5460),
        line("new", 9, 0..=5460),
        line("node1", 2, 5461..=16383),
    ]);
    let next = map.merge(&[report_from(1, "b", &taken)]);
    assert_eq!(next.owner(0).unwrap().id, NodeId::new("new"));
    assert!(!next.has_master(map.owner(0).unwrap()));
    assert!(next.is_uninterrupted_master(map.owner(6000).unwrap()));
    let back = of(&[line("node0", 10, 0..=5460), line("node1", 2, 5461..=16383)]);
    let back = next.merge(&[report_from(1, "b", &back)]);
    assert!(back.has_master(map.owner(0).unwrap()) && !back.is_uninterrupted_master(map.owner(0).unwrap()));
}

#[test]
fn masters_keep_their_order_when_one_is_replaced() {
    let taken = of(&[
        line("zz", 9, 0..=5460),
        line("node1", 2, 5461..=10920),
        line("node2", 3, 10921..=16383),
    ]);
    let map = example(&["a", "b", "c"]).merge(&[report_from(1, "b", &taken)]);
    let order: Vec<&str> = map.masters().iter().map(|master| master.id.as_str()).collect();
    assert_eq!(order, ["zz", "node1", "node2"]);
}

#[test]
fn a_node_that_times_out_keeps_its_identity() {
    let before = example(&["a", "b", "c"]);
    let nodes: Vec<NodeLine> = [(0, 0..=5460), (1, 5461..=10921), (2, 10922..=16383)]
        .into_iter()
        .map(|(nth, slots)| line(&format!("node{nth}"), nth + 1, slots))
        .collect();
    let after = before.merge(&[report_from(1, "b", &of(&nodes)), report_from(2, "c", &of(&nodes))]);
    assert_eq!(after.masters()[0].run_id, "a");
}

#[test]
fn a_node_of_another_cluster_is_never_trusted() {
    let foreign = NodeReport {
        address: "foreign:6379".to_owned(),
        run_id: "f".to_owned(),
        nodes: of(&[NodeLine {
            myself: true,
            ..line("foreign", 99, 0..=16383)
        }]),
    };
    let ours = of(&[line("node0", 1, 0..=8000), line("node1", 2, 8001..=16383)]);
    let owners = |map: &SlotMap| -> Vec<String> { map.masters().iter().map(|it| it.id.to_string()).collect() };
    let first = SlotMap::default().merge(&[foreign.clone(), report_from(0, "a", &ours), report_from(1, "b", &ours)]);
    assert_eq!(owners(&first), ["node0", "node1"]);
    let next = first.merge(&[foreign.clone(), report_from(1, "b", &ours)]);
    assert!(next.is_equivalent(&first), "{next:?}");
    assert!(
        next.merge(std::slice::from_ref(&foreign)).is_equivalent(&first),
        "it alone answers"
    );
    // A cluster that was recreated at the same addresses.
    let second = NodeReport {
        run_id: "g".to_owned(),
        ..foreign.clone()
    };
    assert_eq!(owners(&next.merge(&[foreign, second])), ["foreign"]);
}

#[test]
fn a_stale_node_is_not_trusted_alone() {
    let before = example(&["a", "b", "c"]);
    let taken = of(&[
        line("new", 9, 0..=5460),
        line("node1", 2, 5461..=10920),
        line("node2", 3, 10921..=16383),
    ]);
    let map = before.merge(&[report_from(1, "b", &taken), report_from(2, "c", &taken)]);
    let stale = of(&[
        line("node0", 1, 0..=5460),
        line("node1", 2, 5461..=10920),
        line("node2", 3, 10921..=16383),
    ]);
    let after = map.merge(&[report_from(0, "a", &stale)]);
    assert_eq!(after.owner(0).unwrap().id, NodeId::new("new"));
    assert_eq!(after.covered(), usize::from(SLOTS));
}

#[test]
fn a_late_answer_only_signals_a_restart() {
    let (before, claim) = (example(&["a", "b"]), of(&[line("node1", 9, 0..=16383)]));
    assert!(before.after_restart(&report_from(1, "b", &claim)).is_none());
    let after = before.after_restart(&report_from(1, "again", &claim)).unwrap();
    assert!(after.is_equivalent(&example(&["a", "again"])));
}

#[test]
fn commands_for_all_masters_do_not_wait_for_a_torn_slot() {
    let map = example(&["a", "b"]).with_torn([0, 1].into());
    assert_eq!(map.one_slot_per_master(), [2, 8192]);
}

fn three() -> BTreeMap<NodeId, NodeLine> {
    of(&[
        line("node0", 1, 0..=5460),
        line("node1", 2, 5461..=10921),
        line("node2", 3, 10922..=16383),
    ])
}

fn through_balancer(run: &str) -> NodeReport {
    NodeReport {
        address: "balancer:6379".to_owned(),
        ..report_from(0, run, &three())
    }
}

#[test]
fn a_node_that_answers_at_a_second_address_has_not_moved() {
    let before = example(&["a", "b", "c"]);
    assert!(before.merge(&[through_balancer("a")]).is_equivalent(&before));
    let restarted = before.merge(&[through_balancer("again"), report_from(0, "again", &three())]);
    assert_eq!(restarted.owner(0).unwrap().address, "node0:6379");
}

#[test]
fn a_node_that_answers_twice_is_no_majority() {
    let mut taken = three();
    taken.extend(of(&[line("node1", 9, 0..=10921)]));
    let before = example(&["a", "b", "c"]).merge(&[report_from(1, "b", &taken)]);
    let after = before.merge(&[through_balancer("a"), report_from(0, "a", &three())]);
    assert_eq!(after.owner(0).unwrap().id, NodeId::new("node1"));
}

#[test]
fn each_slot_is_found_in_its_range() {
    let owners = [None, Some(0), Some(0), Some(1), None, Some(1), Some(0), None];
    let mut map = example(&["a", "b"]);
    map.owners = ranges(owners.into_iter());
    assert_eq!((map.owners.len(), map.covered()), (4, 5));
    for (slot, owner) in (0..).zip(owners) {
        assert_eq!(map.owner(slot), owner.map(|nth| &map.masters[usize::from(nth)]));
    }
    assert_eq!(map.with_torn([1, 3].into()).one_slot_per_master(), [2, 5]);
}
