//! Orders and route tables: sent when they change, repeated while they are not carried out.

use std::time::Duration;

use quorate_model::Change;
use quorate_model::mariadb::{Endpoint, Progress, RouteTable, Task};

use super::rig::{Rig, proposed};
use crate::mariadb::machine::{Effect, Event};

fn sent(effects: &[Effect], to: &str) -> Vec<Task> {
    let tasks = effects.iter().filter_map(|effect| match effect {
        Effect::Send { node, order } if node.as_str() == to => Some(order.task.clone()),
        _ => None,
    });
    tasks.collect()
}

fn tables(effects: &[Effect]) -> Vec<&RouteTable> {
    let tables = effects.iter().filter_map(|effect| match effect {
        Effect::Routes(table) => Some(table),
        _ => None,
    });
    tables.collect()
}

#[test]
fn an_order_that_is_carried_out_is_not_repeated() {
    let mut rig = Rig::leading();
    let effects = rig.run(Duration::from_secs(3), &["m1", "m2", "m3"]);
    assert!(
        sent(&effects, "m1").is_empty() && sent(&effects, "m2").is_empty(),
        "{effects:?}"
    );
}

#[test]
fn an_order_that_is_not_carried_out_is_repeated_with_backoff() {
    let mut rig = Rig::leading();
    let busy = |_: Duration, report: &mut quorate_model::mariadb::AgentReport| {
        if report.node.as_str() == "m2" {
            report.progress = Progress::Busy {
                epoch: quorate_model::Epoch(1),
                activity: "salvage".to_owned(),
            };
        }
    };
    let effects = rig.run_with(Duration::from_secs(5), &["m1", "m2", "m3"], busy);
    let count = sent(&effects, "m2").len();
    assert!((4..=9).contains(&count), "{count}");
    assert!(matches!(sent(&effects, "m2")[0], Task::Follow { .. }));
}

#[test]
fn a_new_link_gets_its_order_and_a_broken_one_none() {
    let mut rig = Rig::leading();
    rig.feed(Event::AgentDisconnected {
        node: "m2".into(),
        reset: false,
    });
    let effects = rig.run(Duration::from_secs(1), &["m1", "m3"]);
    assert!(sent(&effects, "m2").is_empty());
    let effects = rig.feed(Event::AgentConnected { node: "m2".into() });
    assert_eq!(sent(&effects, "m2").len(), 1);
}

#[test]
fn a_replica_that_is_being_removed_is_not_readmitted() {
    let mut rig = Rig::leading();
    let ack_set = rig
        .state
        .ack_set
        .clone()
        .into_iter()
        .filter(|(node, _)| node.as_str() == "m3")
        .collect();
    let removal = Change::AckSetChanged {
        epoch: rig.state.epoch,
        ack_set,
        evidence: Vec::new(),
    };
    rig.machine.propose(rig.now, "planner", removal, None, &mut Vec::new());
    // A reconnect makes the leader resend the primary's order.
    let effects = rig.feed(Event::AgentConnected { node: "m1".into() });
    match sent(&effects, "m1").as_slice() {
        [Task::Serve { ack_set, .. }] => assert_eq!(ack_set, &["m3".into()].into()),
        other => panic!("{other:?}"),
    }
}

#[test]
fn tables_of_a_later_leader_come_later() {
    let mut rig = Rig::following();
    rig.feed(Event::Leadership { leading: true, term: 5 });
    let effects = rig.quorum();
    let first = tables(&effects)[0].clone();
    assert!(first.writable.is_some());
    let effects = rig.run(Duration::from_secs(2), &["m1", "m2", "m3"]);
    assert!(tables(&effects).is_empty(), "nothing changed: {effects:?}");
    rig.feed(Event::Leadership { leading: true, term: 6 });
    let effects = rig.quorum();
    assert!(tables(&effects)[0].cmp_version(&first).is_gt());
}

fn publish(rig: &mut Rig, table: RouteTable) -> Option<RouteTable> {
    let mut effects = Vec::new();
    rig.machine.publish(rig.now, table, &mut effects);
    tables(&effects).first().map(|&table| table.clone())
}

fn reading_from(node: &str, table: &RouteTable) -> RouteTable {
    let readable = vec![Endpoint {
        node: node.into(),
        door: format!("{node}:1"),
    }];
    RouteTable {
        readable,
        ..table.clone()
    }
}

#[test]
fn a_changed_table_has_a_higher_revision() {
    let mut rig = Rig::leading();
    let first = rig.machine.routes().unwrap().clone();
    assert_eq!(publish(&mut rig, first.clone()), None, "the same again");
    let later = RouteTable {
        index: first.index + 1,
        ..first.clone()
    };
    assert_eq!(publish(&mut rig, later), None, "it has the same addresses");
    let second = publish(&mut rig, reading_from("m9", &first)).unwrap();
    assert!(second.cmp_version(&first).is_gt());
}

/// A failover changes the table several times, and sending each version to ten thousand routers would delay it.
#[test]
fn for_very_many_routers_only_a_new_primary_is_urgent() {
    let mut rig = Rig::leading();
    let mut many = rig.machine.routes().unwrap().clone();
    many.lazy_confirmation = true;
    let first = publish(&mut rig, many).unwrap();
    let (one, other) = (reading_from("m8", &first), reading_from("m9", &first));
    rig.wait(Duration::from_millis(100));
    assert_eq!(publish(&mut rig, one), None, "it would hold up the one before");
    let closed = RouteTable {
        writable: None,
        ..other.clone()
    };
    assert_eq!(
        publish(&mut rig, closed.clone()),
        None,
        "the next primary may be there in a moment"
    );
    rig.wait(Duration::from_millis(250));
    assert!(publish(&mut rig, closed).is_some());
    let open = publish(&mut rig, first).unwrap();
    rig.wait(Duration::from_millis(500));
    assert!(publish(&mut rig, other).unwrap().cmp_version(&open).is_gt());
}

/// The order that admits a replica may still be in flight when its removal is committed (simulation seed 20811).
#[test]
fn no_node_leaves_the_ack_set_while_an_order_may_still_admit_it() {
    let mut rig = Rig::leading();
    let index = rig.state.index;
    let without_m2 = |taken: u64| {
        move |_: Duration, report: &mut quorate_model::mariadb::AgentReport| {
            if report.node.as_str() == "m1" {
                report.accepts_acks_from = ["m3".into()].into();
                report.order_index = taken;
            }
        }
    };
    let removes = |effects: &[Effect]| {
        effects.iter().any(|effect| {
            matches!(effect, Effect::Propose(command) if matches!(command.change, Change::AckSetChanged { .. }))
        })
    };
    let effects = rig.run_with(Duration::from_secs(3), &["m1", "m3"], without_m2(index - 1));
    assert!(!removes(&effects), "m1 has not accepted the order that excludes m2");
    let effects = rig.run_with(Duration::from_secs(1), &["m1", "m3"], without_m2(index));
    assert!(removes(&effects));
}

#[test]
fn routers_that_are_gone_are_forgotten() {
    let mut rig = Rig::following();
    for nth in 0..1000 {
        rig.feed(Event::RouterReport(quorate_model::mariadb::RouterReport {
            router: format!("pod-{nth}").as_str().into(),
            confirmed: rig.state.epoch,
            index: 0,
            connections: 0,
            held_connections: 0,
            unreachable: [].into(),
            disk_fault: None,
            login_fault: None,
            reachable_alternatives: None,
        }));
    }
    assert_eq!(rig.machine.observations().routers.len(), 1000);
    rig.wait(rig.machine.policy().router_patience);
    rig.run(Duration::from_millis(300), &["m1", "m2", "m3"]);
    assert!(rig.machine.observations().routers.is_empty());
}

#[test]
fn any_number_of_status_requests_cost_one_plan_per_tick() {
    let mut rig = Rig::following();
    let first = rig.machine.cached_plan(rig.now);
    assert!(std::sync::Arc::ptr_eq(&first, &rig.machine.cached_plan(rig.now)));
    rig.wait(Duration::from_millis(50));
    assert!(!std::sync::Arc::ptr_eq(&first, &rig.machine.cached_plan(rig.now)));
}

/// If it stayed excluded while `status` showed it acknowledging, the other replica's failure would stop all writes when
/// there is no quorum.
#[test]
fn a_member_whose_removal_is_cancelled_acknowledges_again() {
    let lets_in = |effects: &[Effect]| match sent(effects, "m1").pop() {
        Some(Task::Serve { ack_set, .. }) => ack_set.contains(&"m2".into()),
        other => panic!("{other:?}"),
    };
    let mut rig = Rig::leading();
    assert!(!lets_in(&rig.run(Duration::from_secs(2), &["m1", "m3"])));
    let effects = rig.run(Duration::from_secs(2), &["m1", "m2", "m3"]);
    assert!(!lets_in(&effects), "never under the same index");
    assert!(lets_in(&rig.commit(proposed(&effects)[0])));
    assert!(proposed(&rig.run(Duration::from_secs(2), &["m1", "m2", "m3"])).is_empty());
}
