//! When a primary is considered failed.

use std::time::Duration;

use quorate_model::{Cause, Change, Command};

use super::rig::{Rig, proposed};
use crate::mariadb::machine::{Effect, Event};

fn begun<'a>(commands: &[&'a Command]) -> Option<&'a Cause> {
    commands.iter().find_map(|command| match &command.change {
        Change::Begin { cause, .. } => Some(cause),
        _ => None,
    })
}

#[test]
fn a_healthy_cluster_is_left_alone() {
    let mut rig = Rig::leading();
    assert!(proposed(&rig.run(Duration::from_secs(5), &["m1", "m2", "m3"])).is_empty());
}

#[test]
fn a_reported_death_begins_an_epoch_within_the_same_call() {
    let mut rig = Rig::leading();
    let dead = rig.dead("m1");
    let effects = rig.report(dead);
    assert_eq!(begun(&proposed(&effects)), Some(&Cause::PrimaryDown));
}

#[test]
fn silence_at_one_supervisor_is_not_a_failure() {
    let mut rig = Rig::leading();
    let cut = |since: Duration, report: &mut quorate_model::mariadb::AgentReport| report.source_silence = Some(since);
    for _ in 0..50 {
        assert!(proposed(&rig.run_with(Duration::from_millis(100), &["m2", "m3"], cut)).is_empty());
        // It still reports to the other supervisors.
        rig.view("s2", Duration::from_millis(50));
        rig.view("s3", Duration::from_millis(50));
    }
}

#[test]
fn silence_is_a_failure_once_a_second_voter_and_the_replicas_confirm_it() {
    let mut rig = Rig::leading();
    let mut silent = Duration::ZERO;
    let mut cause = None;
    while cause.is_none() && silent < Duration::from_secs(5) {
        silent += Duration::from_millis(100);
        let gone = silent;
        let mut effects = rig.run_with(Duration::from_millis(100), &["m2", "m3"], |_, report| {
            report.source_silence = Some(gone);
        });
        effects.extend(rig.view("s2", silent));
        cause = begun(&proposed(&effects)).cloned();
    }
    assert_eq!(cause, Some(Cause::PrimarySilent));
    assert!(silent <= Duration::from_millis(900), "{silent:?}");
}

#[test]
fn a_primary_that_streams_to_its_replicas_is_alive() {
    let mut rig = Rig::leading();
    for step in 1..50 {
        assert!(proposed(&rig.run(Duration::from_millis(100), &["m2", "m3"])).is_empty());
        rig.view("s2", Duration::from_millis(100 * step));
    }
}

#[test]
fn an_unsteady_agent_is_given_more_time() {
    let mut rig = Rig::leading();
    let floor = rig.machine.observations().silence_thresholds[&"m1".into()];
    for _ in 0..20 {
        rig.run(Duration::from_millis(800), &["m2", "m3"]);
        rig.run(Duration::from_millis(100), &["m1", "m2", "m3"]);
    }
    assert!(rig.machine.observations().silence_thresholds[&"m1".into()] > floor);
}

#[test]
fn a_follower_reports_its_view_and_at_once_when_a_link_breaks() {
    let mut rig = Rig::following();
    let views = |effects: &[Effect]| {
        effects
            .iter()
            .filter(|effect| matches!(effect, Effect::View(_)))
            .count()
    };
    assert_eq!(views(&rig.run(Duration::from_secs(2), &["m1", "m2", "m3"])), 5);
    // Before a silence could count.
    rig.run(Duration::from_millis(300), &["m1"]);
    assert_eq!(views(&rig.run(Duration::from_secs(1), &["m1"])), 10);
    let effects = rig.feed(Event::AgentDisconnected {
        node: "m1".into(),
        reset: true,
    });
    match effects.as_slice() {
        [Effect::View(view)] => assert_eq!(view.disconnected, ["m1".into()]),
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_restarted_follower_lists_nodes_that_never_reported() {
    let mut rig = Rig::restarted();
    let effects = rig.run(Duration::from_secs(3), &["m2", "m3"]);
    let last = effects.iter().rev().find_map(|effect| match effect {
        Effect::View(view) => Some(view),
        _ => None,
    });
    let view = last.unwrap();
    assert!(!view.silence.contains_key(&"m1".into()));
    assert!(
        view.never_reported[&"m1".into()] >= Duration::from_millis(2_800),
        "{view:?}"
    );
    assert_eq!(view.never_reported.len(), 1, "{view:?}");
}

#[test]
fn a_report_from_an_unknown_node_is_ignored() {
    let mut rig = Rig::leading();
    let mut unknown_node = rig.healthy("m1");
    unknown_node.node = "m9".into();
    rig.report(unknown_node);
    assert!(rig.machine.observations().report(&"m9".into()).is_none());
}

#[test]
fn suspicions_are_counted_and_forgotten() {
    let mut rig = Rig::leading();
    let change = Change::Begin {
        epoch: quorate_model::Epoch(2),
        cause: Cause::PrimarySilent,
        evidence: Vec::new(),
    };
    let command = Command {
        cluster: "lab".into(),
        key: "x".into(),
        at: quorate_model::UnixMillis(1),
        by: "planner".to_owned(),
        change,
    };
    rig.commit(&command);
    rig.run(Duration::from_millis(100), &[]);
    assert_eq!(rig.machine.observations().recent_unproven_failovers, 1);
    rig.wait(Duration::from_secs(601));
    rig.run(Duration::from_millis(100), &[]);
    assert_eq!(rig.machine.observations().recent_unproven_failovers, 0);
}

#[test]
fn a_supervisor_that_misses_a_live_agent_is_named() {
    let mut rig = Rig::leading();
    rig.run(Duration::from_secs(6), &["m1", "m2", "m3"]);
    rig.view("s2", Duration::from_secs(6));
    assert_eq!(rig.machine.partitions(rig.now), [(&"s2".into(), &"m1".into())]);
    rig.wait(Duration::from_secs(6));
    rig.view("s2", Duration::from_secs(12));
    assert!(
        rig.machine
            .partitions(rig.now)
            .iter()
            .all(|(_, node)| node.as_str() != "m1"),
        "no supervisor receives its reports"
    );
}

/// `status` must still report it after a minute.
#[test]
fn the_silence_of_the_last_router_is_remembered() {
    let mut rig = Rig::following();
    rig.feed(Event::RouterReport(quorate_model::mariadb::RouterReport {
        router: "r1".into(),
        confirmed: rig.state.epoch,
        index: 0,
        connections: 0,
        held_connections: 0,
        unreachable: [].into(),
        disk_fault: None,
        login_fault: None,
        reachable_alternatives: None,
    }));
    rig.wait(Duration::from_secs(600));
    rig.run(Duration::from_secs(1), &["m1", "m2", "m3"]);
    assert!(rig.machine.observed.routers.is_empty());
    assert!(rig.machine.routers_silence(rig.now) > Some(Duration::from_secs(600)));
}

/// The primary still serves other routers, so only this finding shows that this router's applications cannot write.
#[test]
fn the_proxy_of_a_silent_primary_counts_while_it_feeds_a_replica() {
    for (source_silence, expected_count) in [(Some(Duration::ZERO), 1), (None, 0)] {
        let mut rig = Rig::following();
        rig.run_with(Duration::from_secs(10), &["m2", "m3"], |_, report| {
            report.source_silence = source_silence;
        });
        rig.feed(Event::RouterReport(quorate_model::mariadb::RouterReport {
            router: "r1".into(),
            confirmed: rig.state.epoch,
            index: 0,
            connections: 0,
            held_connections: 0,
            unreachable: [("m1".into(), "timed out".to_owned())].into(),
            disk_fault: None,
            login_fault: None,
            reachable_alternatives: None,
        }));
        assert_eq!(rig.machine.unreachable_proxies(rig.now).len(), expected_count);
    }
}

#[test]
fn routers_with_a_full_disk_are_named_while_they_report_it() {
    let mut rig = Rig::following();
    for (router, fault) in [("r1", None), ("r2", Some("full")), ("r3", Some("full"))] {
        rig.feed(Event::RouterReport(quorate_model::mariadb::RouterReport {
            router: router.into(),
            confirmed: rig.state.epoch,
            index: 0,
            connections: 0,
            held_connections: 0,
            unreachable: [].into(),
            disk_fault: fault.map(str::to_owned),
            login_fault: None,
            reachable_alternatives: None,
        }));
    }
    let message = rig.machine.router_disk_faults(rig.now).unwrap();
    assert_eq!(message, "router r2 and 1 more cannot write the state file: full");
    rig.wait(Duration::from_secs(6));
    assert_eq!(rig.machine.router_disk_faults(rig.now), None);
}

#[test]
fn a_router_is_missed_only_while_it_reports_to_a_peer() {
    let mut rig = Rig::leading();
    rig.feed(Event::RouterReport(quorate_model::mariadb::RouterReport {
        router: "r1".into(),
        confirmed: rig.state.epoch,
        index: 0,
        connections: 0,
        held_connections: 0,
        unreachable: [].into(),
        disk_fault: None,
        login_fault: None,
        reachable_alternatives: None,
    }));
    let mut missed_after = |seconds, at_peer| {
        rig.wait(Duration::from_secs(seconds));
        rig.view("s2", Duration::ZERO);
        let view = rig.machine.observed.voters.get_mut(&"s2".into()).unwrap();
        view.value.recent_routers = at_peer;
        Vec::from_iter(rig.machine.missed_routers(rig.now).into_iter().map(ToString::to_string))
    };
    assert!(missed_after(3, 1).is_empty(), "it may report every three seconds");
    assert_eq!(missed_after(1, 1), ["r1"]);
    assert!(missed_after(0, 0).is_empty(), "it has ended");
}

#[test]
fn the_routers_of_a_supervisor_that_is_gone_do_not_count() {
    let (mut rig, s2) = (Rig::leading(), "s2".into());
    rig.view("s2", Duration::ZERO);
    rig.machine.observed.voters.get_mut(&s2).unwrap().value.routers = Some(100);
    assert!(rig.machine.compare_routers(&s2, rig.now).is_lt());
    rig.wait(Duration::from_secs(2));
    assert!(rig.machine.compare_routers(&s2, rig.now).is_eq());
}

/// A follower's metrics must not mark nodes unhealthy that still report to the leader.
#[test]
fn a_follower_knows_that_only_it_misses_an_agent() {
    let mut rig = Rig::following();
    let is_cut = |rig: &Rig| rig.machine.is_partitioned_from(&"m1".into(), rig.now);
    rig.run(Duration::from_secs(3), &["m2", "m3"]);
    rig.view("s2", Duration::from_secs(3));
    assert!(!is_cut(&rig), "no supervisor receives its reports");
    rig.view("s2", Duration::ZERO);
    assert!(is_cut(&rig));
    rig.run(Duration::from_millis(200), &["m1", "m2", "m3"]);
    assert!(!is_cut(&rig));
}
