//! Checks that only eligible servers are chosen, load is spread, sessions stay on their server, and a fallback has a
//! reason.

use proptest::prelude::*;
use quorate_model::Epoch;
use quorate_model::mariadb::{Endpoint, RouteTable};

use super::*;
use crate::fleet::positions::Fleet;

const NOW: Moment = Moment::from_micros(60_000_000);

fn fleet(primary: Option<&str>, replicas: &[&str]) -> Arc<Fleet> {
    let endpoint = |node: &str| Endpoint {
        node: node.into(),
        door: format!("{node}:1"),
    };
    let fleet = Fleet::new();
    fleet.apply_route_table(&RouteTable {
        cluster: "lab".into(),
        epoch: Epoch(1),
        index: 1,
        revision: 0,
        writable: primary.map(endpoint),
        elected: None,
        standby: Vec::new(),
        lazy_confirmation: false,
        readable: replicas.iter().map(|node| endpoint(node)).collect(),
    });
    fleet
}

fn server(fleet: &Fleet, node: &str) -> Arc<Server> {
    fleet.view().server(&node.into()).unwrap().clone()
}

/// Gives every server a small lag and a latency of 300 us.
fn healthy(fleet: &Fleet) {
    for server in fleet.view().servers() {
        server.set_lag(Some(Duration::from_millis(20)), NOW);
        server.load.record_latency(Duration::from_micros(300));
    }
}

fn read_request(round_robin: usize) -> ReadRequest<'static> {
    ReadRequest {
        now: NOW,
        min_sequence: 0,
        max_lag: Duration::from_secs(1),
        poll_interval: Duration::from_millis(100),
        primary: ReadPrimary::Fallback,
        attached: None,
        last_switch: None,
        round_robin,
    }
}

fn chosen(fleet: &Fleet, read_request: &ReadRequest<'_>) -> String {
    match choose(&fleet.view(), read_request) {
        Choice::Replica { server, caught_up } => {
            format!("{}{}", server.node(), if caught_up { "" } else { " after a wait" })
        }
        Choice::Primary(because) => because.text().to_owned(),
        Choice::Unavailable => "unavailable".to_owned(),
    }
}

#[test]
fn equal_replicas_take_turns_and_busy_ones_are_avoided() {
    let fleet = fleet(Some("m1"), &["m2", "m3"]);
    healthy(&fleet);
    let turns: Vec<_> = (0..4).map(|turn| chosen(&fleet, &read_request(turn))).collect();
    assert_eq!(turns, ["m2", "m3", "m2", "m3"]);
    let _busy = server(&fleet, "m2").load.begin();
    assert_eq!(chosen(&fleet, &read_request(0)), "m3");
}

#[test]
fn a_slow_server_gets_less_and_a_session_does_not_switch_for_a_small_gain() {
    let fleet = fleet(Some("m1"), &["m2", "m3"]);
    healthy(&fleet);
    for _ in 0..50 {
        server(&fleet, "m2").load.record_latency(Duration::from_micros(550));
    }
    let m2 = "m2".into();
    let attached = ReadRequest {
        attached: Some(&m2),
        ..read_request(0)
    };
    assert_eq!(chosen(&fleet, &read_request(0)), "m3");
    assert_eq!(chosen(&fleet, &attached), "m2", "not twice the cost");
    let _busy = server(&fleet, "m2").load.begin();
    assert_eq!(chosen(&fleet, &attached), "m3");
}

#[test]
fn a_session_that_has_just_moved_leaves_only_an_ineligible_replica() {
    let fleet = fleet(Some("m1"), &["m2", "m3"]);
    healthy(&fleet);
    let _busy = [0; 5].map(|_| server(&fleet, "m2").load.begin());
    let m2 = "m2".into();
    let moved = |ago: Duration| ReadRequest {
        attached: Some(&m2),
        last_switch: Some(Moment::from_micros(
            NOW.as_micros() - u64::try_from(ago.as_micros()).unwrap(),
        )),
        ..read_request(0)
    };
    assert_eq!(chosen(&fleet, &moved(SWITCH_COOLDOWN / 2)), "m2");
    assert_eq!(chosen(&fleet, &moved(SWITCH_COOLDOWN)), "m3");
    server(&fleet, "m2").load.failed(NOW);
    assert_eq!(chosen(&fleet, &moved(SWITCH_COOLDOWN / 2)), "m3");
}

#[test]
fn a_replica_that_covers_the_token_is_preferred_but_not_overloaded() {
    let fleet = fleet(Some("m1"), &["m2", "m3"]);
    healthy(&fleet);
    server(&fleet, "m3").advance_applied(9);
    let after_write = ReadRequest {
        min_sequence: 9,
        ..read_request(0)
    };
    assert_eq!(chosen(&fleet, &after_write), "m3");
    let _busy = [0; 2].map(|_| server(&fleet, "m3").load.begin());
    assert_eq!(chosen(&fleet, &after_write), "m2 after a wait");
}

#[test]
fn a_fallback_has_a_reason_and_obeys_the_setting() {
    let cluster = fleet(Some("m1"), &["m2", "m3"]);
    assert_eq!(chosen(&cluster, &read_request(0)), "no replica is within the lag bound");
    healthy(&cluster);
    server(&cluster, "m2").set_lag(Some(Duration::from_secs(3600)), NOW);
    assert_eq!(
        chosen(&cluster, &read_request(0)),
        "m3",
        "a replica that is an hour behind moves no read to the primary"
    );
    server(&cluster, "m3").load.failed(NOW);
    assert_eq!(chosen(&cluster, &read_request(0)), "no replica is within the lag bound");
    server(&cluster, "m2").load.failed(NOW);
    assert_eq!(chosen(&cluster, &read_request(0)), "every replica has just failed");
    let never = ReadRequest {
        primary: ReadPrimary::Never,
        ..read_request(0)
    };
    assert_eq!(chosen(&cluster, &never), "unavailable");
    assert_eq!(
        chosen(&fleet(Some("m1"), &[]), &never),
        "the route table names no replica"
    );
    assert_eq!(chosen(&fleet(None, &[]), &read_request(0)), "unavailable");
}

#[test]
fn a_sharing_primary_is_one_of_the_readers() {
    let fleet = fleet(Some("m1"), &["m2"]);
    healthy(&fleet);
    let share = |turn| ReadRequest {
        primary: ReadPrimary::Share,
        ..read_request(turn)
    };
    let turns: Vec<_> = (0..2).map(|turn| chosen(&fleet, &share(turn))).collect();
    assert_eq!(turns, ["m2", "the primary shares the reads"]);
}

#[test]
fn explanations_name_every_replica_and_its_reason() {
    let fleet = fleet(Some("m1"), &["m2", "m3", "m4"]);
    healthy(&fleet);
    server(&fleet, "m3").set_lag(Some(Duration::from_millis(2500)), NOW);
    server(&fleet, "m4").set_lag(None, NOW);
    let explanations: Vec<_> = evaluate_replicas(&fleet.view(), &read_request(0))
        .iter()
        .map(ToString::to_string)
        .collect();
    assert_eq!(
        explanations,
        [
            "m2 is fit: cost 300 (0 running, 300 us to answer)",
            "m3 is not read: 2500 ms behind, more than 1000 ms",
            "m4 is not read: its lag was not measured recently",
        ]
    );
}

proptest! {
    #[test]
    fn the_chosen_server_is_eligible(
        replicas in proptest::collection::vec(
            (proptest::option::of(0..3000_u64), 0..1500_u64, any::<bool>(), 0..4_usize, 0..5000_u64, 0..20_u64), 0..6),
        min_sequence in 0..20_u64,
        turn in any::<usize>(),
        primary in prop_oneof![Just(ReadPrimary::Never), Just(ReadPrimary::Fallback), Just(ReadPrimary::Share)],
        open in any::<bool>(),
    ) {
        let names: Vec<String> = (0..replicas.len()).map(|n| format!("r{n}")).collect();
        let names: Vec<&str> = names.iter().map(String::as_str).collect();
        let fleet = fleet(open.then_some("m1"), &names);
        let mut busy = Vec::new();
        for (name, (lag_ms, age_ms, failed, outstanding, latency_us, applied)) in names.iter().zip(&replicas) {
            let server = server(&fleet, name);
            let at = Moment::from_micros(NOW.as_micros() - age_ms * 1000);
            server.set_lag(lag_ms.map(Duration::from_millis), at);
            server.advance_applied(*applied);
            server.load.record_latency(Duration::from_micros(*latency_us));
            if *failed {
                server.load.failed(NOW);
            }
            busy.extend((0..*outstanding).map(|_| server.load.begin()));
        }
        let read_request = ReadRequest { min_sequence, primary, ..read_request(turn) };
        let fit: Vec<_> = replicas
            .iter()
            .map(|(lag, age, failed, ..)| lag.is_some_and(|lag| lag <= 1000) && *age <= 500 && !failed)
            .collect();
        match choose(&fleet.view(), &read_request) {
            Choice::Replica { server, caught_up } => {
                let at = names.iter().position(|name| server.node().as_str() == *name).unwrap();
                prop_assert!(fit[at]);
                prop_assert_eq!(caught_up, replicas[at].5 >= min_sequence);
            }
            Choice::Primary(PrimaryReason::Shared) => prop_assert!(open && primary == ReadPrimary::Share),
            Choice::Primary(_) => {
                prop_assert!(open && !fit.contains(&true));
                prop_assert!(primary != ReadPrimary::Never || names.is_empty());
            }
            Choice::Unavailable => prop_assert!(!fit.contains(&true) && (!open || primary == ReadPrimary::Never)),
        }
    }
}
