//! The status and advice that operators get while writes are blocked.

use std::time::Duration;

use quorate_model::mariadb::{
    AgentReport, EmptyAckSet, Link, NodeRole, NodeState, Phase, Progress, ReplicationError, ServerState, State,
};
use quorate_model::{Change, Incarnation};
use quorate_planner::mariadb::{plan_if_log_behind, unknown_without_quorum};
use quorate_planner::rebuild_precheck;

use super::scene::{Ask as _, Scene, node, revoked, serving, set, spec};

/// An open epoch whose ack set `m3` has left.
fn without_m3() -> Scene {
    let mut scene = Scene::open();
    scene.pass(1_200);
    scene.refresh_except(&["m3"]);
    scene.receive(serving("m1", 1, "0-1-100", &["m2"]));
    assert_eq!(scene.step().ack_set(), Some(vec!["m2"]));
    scene
}

/// The link of a node's agent stands from now on.
fn connects(scene: &mut Scene, name: &str) {
    let link = Link {
        connected: true,
        since: scene.now,
        reset: false,
    };
    scene.seen.links.insert(node(name), link);
}

fn hangs(scene: &mut Scene, millis: u64) {
    scene.again("m1", |report| {
        report.probes.commit_stuck = Duration::from_millis(millis);
    });
}

#[test]
fn a_healthy_tier_is_not_blocked() {
    let mut scene = Scene::open();
    assert_eq!(scene.plan().blocked, None);
    scene.crash("m3");
    assert_eq!(scene.plan().blocked, None, "m2 acknowledges");
}

/// With two of three nodes gone the phase was `open` and there was no alarm, while every write hung.
#[test]
fn two_lost_replicas_are_named_and_the_writes_wait() {
    let mut scene = Scene::open();
    scene.crash("m2");
    scene.pass(12_000);
    scene.refresh_except(&["m3"]);
    hangs(&mut scene, 11_500);
    let blocked = scene.plan().blocked.unwrap();
    for words in ["m1 is the primary", "m2 (killed by signal 9)", "m3 (no report for"] {
        assert!(blocked.why.contains(words), "{words}: {blocked:?}");
    }
    assert!(blocked.remedy.unwrap().contains("its machine, its agent"));
    scene.policy(|policy| policy.empty_ack_set = EmptyAckSet::Degrade);
    hangs(&mut scene, 0);
    assert_eq!(scene.plan().blocked, None, "commits go on unprotected, as declared");
}

/// The advice led to running without protection, while a sound directory waited for a copy that could not be finished.
#[test]
fn a_rebuild_that_an_operator_began_can_be_called_off_to_end_an_outage() {
    let mut scene = Scene::open();
    scene.commit(Change::RebuildBegan {
        node: "m3".into(),
        incarnation: scene.state.nodes[&"m3".into()].incarnation.clone(),
        source: None,
        unprotected: false,
        accept_loss: false,
        why: "a drill".to_owned(),
    });
    scene.crash("m3");
    scene.pass(12_000);
    scene.refresh_except(&["m2"]);
    hangs(&mut scene, 11_500);
    let remedy = scene.plan().blocked.unwrap().remedy.unwrap();
    assert!(remedy.contains("`quorate rebuild m3 --cancel`"), "{remedy}");
}

/// The minority side must not report blocked writes: the other side may have a new primary.
#[test]
fn the_small_side_of_a_cut_does_not_know() {
    let mut scene = Scene::open();
    let doubts = |scene: &Scene| unknown_without_quorum(&scene.plan(), &scene.state, &scene.seen, scene.now);
    scene.pass(12_000);
    scene.refresh_except(&["m2", "m3"]);
    hangs(&mut scene, 11_500);
    assert!(doubts(&scene).unwrap().unknown);
    scene.crash("m1");
    assert!(doubts(&scene).unwrap().why.contains("has no report from m2 and m3"));
    scene.refresh_except(&["m3"]);
    assert!(scene.plan().blocked.is_some());
    assert_eq!(doubts(&scene), None, "one node serves nobody");
}

/// It called a sound cluster blocked, and advised restoring Raft logs and `--accept-loss`.
#[test]
fn a_supervisor_that_missed_a_failover_repeats_the_agents_and_advises_nothing() {
    let declared = spec(&["m1", "m2", "m3"]);
    let (before, during, mut after) = (Scene::open(), Scene::elected(), Scene::elected());
    after.state.phase = Phase::Open;
    let mut seen = after.seen.clone();
    let primary = after.state.primary.clone().unwrap();
    let epoch = after.state.epoch;
    seen.agents.get_mut(&primary).unwrap().value.progress = Progress::Serving { epoch };
    assert_eq!(plan_if_log_behind(&after.state, &declared, &seen, after.now), None);
    assert_eq!(
        plan_if_log_behind(&during.state, &declared, &during.seen, during.now),
        None
    );
    for missed in [&State::default(), &before.state, &during.state] {
        let plan = plan_if_log_behind(missed, &declared, &seen, after.now).unwrap();
        let blocked = plan.blocked.unwrap();
        assert!(blocked.unknown && blocked.remedy.unwrap().starts_with("ask another"));
        assert!(plan.held_back.is_empty() && plan.forecast.successor.is_none());
        let judged = &plan.nodes[&primary];
        assert_eq!((judged.role, judged.state), (NodeRole::Primary, NodeState::Unknown));
    }
}

#[test]
fn a_lost_primary_without_a_successor_blocks() {
    let mut scene = Scene::open();
    scene.pass(5_000);
    scene.refresh_except(&["m1", "m3"]);
    scene.streams_end(&["m2"]);
    assert!(scene.plan().blocked.unwrap().why.contains("the primary m1 is silent"));
}

#[test]
fn a_primary_that_is_down_in_a_pause_blocks() {
    let mut scene = Scene::open();
    scene.commit(Change::Paused {
        why: "maintenance".to_owned(),
        until: None,
    });
    scene.crash("m1");
    assert!(scene.plan().blocked.unwrap().why.contains("killed by signal 9"));
}

#[test]
fn commits_that_hang_although_replicas_are_there_point_at_the_primary() {
    let mut scene = Scene::open();
    hangs(&mut scene, 2_000);
    assert!(scene.plan().blocked.unwrap().remedy.unwrap().contains("PROCESSLIST"));
}

#[test]
fn a_change_of_primary_is_blocked_only_when_it_takes_long() {
    let mut scene = Scene::failed_over();
    assert_eq!(scene.plan().blocked, None);
    scene.pass(5_100);
    assert!(scene.plan().blocked.unwrap().why.contains("no open primary"));
}

/// The advice was to let one of them lead alone, which could not apply what it had received.
#[test]
fn replicas_that_stop_at_a_transaction_may_pass_over_it_once_the_primary_is_lost() {
    let mut scene = Scene::open();
    let stop = |scene: &mut Scene, node: &str| {
        scene.facts(node, |facts| {
            facts.received = set("0-1-120");
            facts.applied = set("0-1-110");
            facts.applier_running = false;
            facts.apply_failure = Some(ReplicationError::new(1032, "Can't find record in 't'"));
        });
    };
    stop(&mut scene, "m2");
    stop(&mut scene, "m3");
    scene.pass(5_000);
    scene.refresh_except(&["m1"]);
    scene.streams_end(&["m2", "m3"]);
    let remedy = scene.plan().blocked.unwrap().remedy.unwrap();
    for words in ["agent of m1", "m2 has received everything", "sql_slave_skip_counter"] {
        assert!(remedy.contains(words), "{words}: {remedy}");
    }
    assert!(!remedy.contains("--unprotected"), "{remedy}");
}

/// The alarm must not claim that every replica is missing.
#[test]
fn a_primary_that_hangs_is_blamed_and_not_its_replicas() {
    let mut scene = Scene::open();
    scene.pass(9_000);
    scene.refresh();
    scene.streams_end(&["m2", "m3"]);
    hangs(&mut scene, 9_000);
    scene.again("m1", |report| {
        if let ServerState::Running { age, .. } = &mut report.server {
            *age = Duration::from_secs(9);
        }
    });
    let plan = scene.plan();
    assert_eq!(plan.nodes[&"m2".into()].note, "waits for a primary");
    assert!(
        plan.blocked
            .unwrap()
            .why
            .contains("m1 is stuck (its server has not answered")
    );
}

/// The advice was to start their machines, or a rebuild that is refused for want of room.
#[test]
fn replicas_with_full_disks_need_room() {
    let mut scene = Scene::open();
    scene.pass(12_000);
    scene.refresh();
    scene.streams_end(&["m2", "m3"]);
    hangs(&mut scene, 12_000);
    for name in ["m2", "m3"] {
        scene.again(name, |report| report.probes.disk_stalled = Duration::from_secs(12));
    }
    let remedy = scene.plan().blocked.unwrap().remedy.unwrap();
    assert!(remedy.contains("free space") && !remedy.contains("rebuild"), "{remedy}");
}

/// The quorum was lost in the middle of a removal, and the alarm blamed a lock.
#[test]
fn a_member_that_is_shut_out_is_named() {
    let mut scene = Scene::open();
    scene.pass(5_000);
    scene.refresh();
    scene.streams_end(&["m3"]);
    hangs(&mut scene, 3_000);
    scene.again("m1", |report| report.accepts_acks_from = ["m3".into()].into());
    assert!(scene.plan().blocked.unwrap().why.contains("only m2 receives"));
}

#[test]
fn without_any_agent_it_is_unknown_whether_writes_go_on() {
    let mut scene = Scene::open();
    scene.pass(5_000);
    assert!(scene.plan().blocked.unwrap().unknown);
}

/// The primary was deposed at the moment when both had room again.
#[test]
fn replicas_whose_disks_were_full_get_time_to_receive_again() {
    let mut scene = Scene::open();
    let mut later = |millis, full_for| {
        scene.pass(millis);
        scene.refresh();
        hangs(&mut scene, 4_000);
        for replica in ["m2", "m3"] {
            scene.again(replica, |report| {
                report.source_silence = Some(Duration::from_secs(4));
                report.probes.disk_stalled = Duration::from_secs(full_for);
            });
        }
        scene.plan().begins().is_some()
    };
    assert_eq!(
        [later(0, 4), later(500, 4), later(500, 0), later(6_000, 0)],
        [false, false, false, true]
    );
}

/// Writes went on at the other site, while `status` called them blocked and offered to give that site up.
#[test]
fn a_silent_primary_with_a_silent_member_may_still_acknowledge() {
    let mut scene = Scene::open();
    scene.pass(15_000);
    scene.refresh_except(&["m1", "m2"]);
    scene.streams_end(&["m3"]);
    scene.router("r1", 1);
    let blocked = scene.plan().blocked.unwrap();
    assert!(blocked.unknown, "{blocked:?}");
    let remedy = blocked.remedy.unwrap();
    assert!(
        remedy.starts_with("check the network") && remedy.contains("servers of m2 running"),
        "{remedy}"
    );
    for router in scene.seen.routers.values_mut() {
        router.value.unreachable.insert("m1".into(), "refused".to_owned());
    }
    assert!(!scene.plan().blocked.unwrap().unknown, "no application reaches it");
}

/// The advice named the primary alone, and `--accept-loss`.
#[test]
fn members_that_hang_are_named_and_nothing_is_to_be_given_up() {
    let mut scene = Scene::open();
    scene.pass(15_000);
    scene.refresh_except(&["m1"]);
    for member in ["m2", "m3"] {
        scene.again(member, |report| {
            if let ServerState::Running { age, .. } = &mut report.server {
                *age = Duration::from_secs(15);
            }
        });
    }
    let remedy = scene.plan().blocked.unwrap().remedy.unwrap();
    assert!(
        remedy.contains("servers of m2 and m3") && !remedy.contains("accept-loss"),
        "{remedy}"
    );
}

/// A node with a full disk must not count as a replica that will acknowledge.
#[test]
fn an_operator_is_asked_for_disk_space_when_only_one_could_lead() {
    let mut scene = Scene::open();
    scene.pass(15_000);
    scene.refresh_except(&["m1"]);
    scene.streams_end(&["m2", "m3"]);
    scene.again("m3", |report| report.probes.disk_stalled = Duration::from_secs(15));
    let remedy = scene.plan().blocked.unwrap().remedy.unwrap();
    assert!(remedy.contains("free space on the disk of m3"), "{remedy}");
}

/// Freeing space is not enough if the only other server hangs or has no data, because it cannot acknowledge.
#[test]
fn disk_space_is_not_enough_if_another_server_hangs_or_is_empty() {
    for is_empty in [false, true] {
        let mut scene = without_m3();
        scene.pass(15_000);
        scene.refresh_except(&["m1"]);
        scene.streams_end(&["m2", "m3"]);
        scene.again("m2", |report| report.probes.disk_stalled = Duration::from_secs(15));
        scene.again("m3", |report| match &mut report.server {
            ServerState::Running { age, .. } if !is_empty => *age = Duration::from_secs(15),
            _ => report.incarnation = Incarnation::new("new"),
        });
        let remedy = scene.plan().blocked.unwrap().remedy.unwrap();
        assert!(remedy.contains("then get the server of another node"), "{remedy}");
        assert_eq!(remedy.contains("m3 is not eligible"), is_empty, "{remedy}");
    }
}

/// The advice must not claim that m2 lacks writes that are on m2.
#[test]
fn a_hung_server_is_not_reported_as_lacking_data_that_it_has() {
    let mut scene = Scene::open();
    scene.pass(15_000);
    scene.refresh_except(&["m1", "m3"]);
    scene.again("m2", |report| {
        if let ServerState::Running { age, .. } = &mut report.server {
            *age = Duration::from_secs(15);
        }
    });
    let remedy = scene.plan().blocked.unwrap().remedy.unwrap();
    assert!(remedy.contains("that m2 lacks may be on m1 and m3"), "{remedy}");
}

/// The status must not claim that the supervisors will resolve this.
#[test]
fn an_operator_is_asked_for_disk_space_when_no_server_can_start() {
    let mut scene = Scene::open();
    scene.pass(15_000);
    scene.refresh_except(&["m1"]);
    for member in ["m2", "m3"] {
        scene.crash(member);
        scene.again(member, |report| report.probes.disk_stalled = Duration::from_secs(15));
    }
    let remedy = scene.plan().blocked.unwrap().remedy.unwrap();
    assert!(remedy.starts_with("first free space on the disk of m2"), "{remedy}");
}

/// The epoch was shown as open and writable for as long as the primary's disk was full.
#[test]
fn a_silent_primary_that_is_connected_and_commits_nothing_blocks() {
    let mut scene = Scene::open();
    scene.pass(15_000);
    scene.refresh_except(&["m1", "m2"]);
    scene.facts("m3", |facts| facts.lag_ms = Some(200));
    assert_eq!(scene.plan().blocked, None);
    scene.facts("m3", |facts| facts.lag_ms = Some(13_000));
    assert!(scene.plan().blocked.unwrap().why.contains("has written nothing for 13"));
    scene.facts("m3", |facts| facts.received = set("0-1-999"));
    assert_eq!(scene.plan().blocked, None, "it only applies slowly");
}

/// Two nodes run, but the old primary dropped its last transaction at restart, so the missing member is still needed.
#[test]
fn the_member_that_alone_may_have_the_last_transaction_is_asked_for() {
    let mut scene = Scene::open();
    scene.crash("m3");
    scene.again("m3", |report| report.probes.disk_stalled = Duration::from_secs(15));
    scene.crash("m1");
    assert!(scene.step().begins().is_some());
    let mut old = revoked("m1", 2, "0-1-100");
    old.final_binlog = Some(set("0-1-101"));
    scene.receive(old);
    scene.receive(revoked("m2", 2, "0-1-100"));
    scene.pass(15_000);
    scene.refresh();
    let remedy = scene.plan().blocked.unwrap().remedy.unwrap();
    assert!(remedy.starts_with("first free space on the disk of m3"), "{remedy}");
}

/// The dead primary was sent for, and `--accept-loss` offered, while two nodes had everything.
#[test]
fn responsive_replicas_with_full_disks_need_only_disk_space() {
    let mut scene = Scene::open();
    scene.pass(15_000);
    scene.refresh_except(&["m1"]);
    scene.streams_end(&["m2", "m3"]);
    for member in ["m2", "m3"] {
        scene.again(member, |report| report.probes.disk_stalled = Duration::from_secs(15));
    }
    let remedy = scene.plan().blocked.unwrap().remedy.unwrap();
    assert_eq!(remedy, "first free space on the disk of m2, and on m3, or repair them");
}

/// One disk was named, and writes needed two.
#[test]
fn every_full_disk_is_named_while_the_primary_is_stuck() {
    let mut scene = Scene::open();
    scene.pass(15_000);
    scene.refresh();
    for node in ["m1", "m2", "m3"] {
        scene.again(node, |report| {
            report.probes.disk_stalled = Duration::from_secs(15);
            report.probes.commit_stuck = Duration::from_secs(15);
        });
    }
    let remedy = scene.plan().blocked.unwrap().remedy.unwrap();
    assert!(
        remedy.starts_with("free space on the disk of m1, and on m2 and m3"),
        "{remedy}"
    );
}

/// It "could lead", and only another node's disk was named.
#[test]
fn the_full_disk_of_a_candidate_is_named() {
    let mut scene = Scene::elected();
    scene.pass(15_000);
    scene.refresh_except(&["m1"]);
    for node in ["m2", "m3"] {
        scene.again(node, |report| report.probes.disk_stalled = Duration::from_secs(15));
    }
    let remedy = scene.plan().blocked.unwrap().remedy.unwrap();
    assert!(remedy.contains("free space on the disk of m2, and on m3"), "{remedy}");
}

/// There was no advice, and `--unprotected` was accepted for a copy from the dead one.
#[test]
fn an_elected_primary_that_is_lost_with_a_member_is_not_counted_on() {
    let mut scene = Scene::elected();
    scene.receive(revoked("m1", 2, "0-1-100"));
    scene.pass(15_000);
    scene.refresh_except(&["m2", "m3"]);
    let remedy = scene.plan().blocked.unwrap().remedy.unwrap();
    for words in [
        "get the servers of",
        "m1 has every acknowledged write",
        "m3 --accept-loss",
    ] {
        assert!(remedy.contains(words), "{words}: {remedy}");
    }
    let asked = rebuild_precheck(&scene.state, &scene.seen, scene.now, &node("m3"), None, true);
    assert_eq!(asked.unwrap_err().why, "m2 is elected for epoch 2 but does not report");
}

/// Otherwise the member would return as advised, and have no replica to acknowledge its writes.
#[test]
fn the_advice_names_a_full_disk_that_the_missing_member_will_need() {
    let mut scene = without_m3();
    scene.pass(12_000);
    scene.refresh_except(&["m1", "m2"]);
    scene.streams_end(&["m3"]);
    scene.again("m3", |report| report.probes.disk_stalled = Duration::from_secs(15));
    let remedy = scene.plan().blocked.unwrap().remedy.unwrap();
    let expected = "first free space on the disk of m3, or repair it; then get the servers of m2";
    assert!(remedy.contains(expected), "{remedy}");
}

/// Writes waited for ever, although the end of that server gave a protected primary within seconds.
#[test]
fn a_primary_whose_server_hangs_for_long_is_replaced_by_the_last_replica() {
    let begins = |seconds: u64| {
        let mut scene = without_m3();
        scene.streams_end(&["m2"]);
        scene.pass(seconds * 1000);
        scene.refresh_except(&["m3"]);
        hangs(&mut scene, seconds * 1000);
        scene.again("m1", |report| {
            if let ServerState::Running { age, .. } = &mut report.server {
                *age = Duration::from_secs(seconds);
            }
        });
        scene.plan().begins().is_some()
    };
    assert_eq!([begins(8), begins(11)], [false, true]);
}

/// Writes waited for ever, and there was no advice.
#[test]
fn a_replica_whose_server_hangs_for_long_is_restarted_when_the_primary_is_lost() {
    let plan = |seconds: u64| {
        let mut scene = without_m3();
        scene.pass(seconds * 1000);
        scene.refresh_except(&["m1"]);
        scene.streams_end(&["m2", "m3"]);
        scene.witness("m1", seconds * 1000);
        scene.again("m3", |report| {
            if let ServerState::Running { age, .. } = &mut report.server {
                *age = Duration::from_secs(seconds);
            }
        });
        scene.plan()
    };
    assert_eq!(plan(8).begins(), None);
    let remedy = plan(8).blocked.unwrap().remedy.unwrap();
    assert!(remedy.contains("The server of m3 hangs and may be killed"), "{remedy}");
    assert!(plan(11).begins().is_some());
}

/// The failover works, so the forecast must name a successor, unless another fault keeps that server from
/// acknowledging.
#[test]
fn the_forecast_counts_on_a_hung_server_that_the_failover_will_restart() {
    let forecast = |fault: fn(&mut AgentReport)| {
        let mut scene = without_m3();
        connects(&mut scene, "m2");
        scene.pass(10_000);
        scene.refresh();
        scene.again("m3", |report| {
            fault(report);
            if let ServerState::Running { age, .. } = &mut report.server {
                *age = Duration::from_secs(4);
            }
        });
        scene.plan().forecast
    };
    let late = forecast(|_| ());
    assert_eq!(late.successor, Some(node("m2")), "{late:?}");
    assert!(late.note.contains("the server of m3 hangs"), "{late:?}");
    let full = forecast(|report| report.probes.disk_stalled = Duration::from_secs(15));
    assert_eq!(full.successor, None, "{full:?}");
    let cut = forecast(|report| report.unreachable = [(node("m2"), "timed out".to_owned())].into());
    assert_eq!(cut.successor, None, "{cut:?}");
    assert!(cut.note.contains("m3 cannot connect to m2"), "{cut:?}");
}

/// The server hung through a switchover and could not be attached. The failover works, so the forecast must name a
/// successor.
#[test]
fn the_forecast_counts_on_a_hung_server_whose_order_fails() {
    let mut scene = without_m3();
    connects(&mut scene, "m2");
    for _ in 0..10 {
        scene.pass(1_000);
        scene.refresh();
        scene.again("m3", |report| {
            report.progress = Progress::Stuck {
                epoch: report.promised,
                why: "no agent session".into(),
            };
            if let ServerState::Running { age, .. } = &mut report.server {
                *age = Duration::from_secs(4);
            }
        });
    }
    let forecast = scene.plan().forecast;
    assert_eq!(forecast.successor, Some(node("m2")), "{forecast:?}");
}

/// If each election restarted the five-second timer, `quorate_writes_blocked` would stay 0 through a long outage.
#[test]
fn an_election_does_not_restart_the_time_of_an_outage() {
    let mut scene = Scene::failed_over();
    scene.pass(3_000);
    scene.receive(revoked("m2", 2, "0-1-100"));
    scene.receive(revoked("m3", 2, "0-1-100"));
    scene.step();
    assert_eq!(scene.state.phase, Phase::Elected);
    scene.pass(3_000);
    scene.refresh();
    assert!(
        scene
            .plan()
            .blocked
            .unwrap()
            .why
            .contains("no open primary for at least 6")
    );
}

/// The advice was to bring the old primary back, which ended nothing; then it spoke of acknowledged writes that both nodes had.
#[test]
fn an_old_primary_with_an_unshared_tail_is_ineligible_but_shows_the_possible_loss() {
    let mut scene = Scene::failed_over();
    scene.receive(revoked("m2", 2, "0-1-100"));
    let remedy = |scene: &mut Scene, silent: &[&str]| {
        scene.pass(15_000);
        scene.refresh_except(silent);
        scene.plan().blocked.unwrap().remedy.unwrap()
    };
    let said = remedy(&mut scene, &["m1", "m3"]);
    assert!(
        said.contains("acknowledged writes may be there") && !said.contains("network"),
        "{said}"
    );
    let mut old = revoked("m1", 2, "0-1-100");
    old.final_binlog = Some(set("0-1-102"));
    scene.receive(old);
    let said = remedy(&mut scene, &["m3"]);
    assert!(
        said.contains("has every write that was confirmed to a client, but readers may have seen later ones on m3"),
        "{said}"
    );
}

/// The advice must not be to start a member that is running. The old primary has the only copy of some writes, and must
/// be requested.
#[test]
fn a_member_that_has_forgotten_is_not_waited_for_and_the_old_primary_is() {
    let wiped = |report: &mut AgentReport| report.incarnation = Incarnation::new("new");
    let unsure = |report: &mut AgentReport| report.vouch = false;
    for forget in [wiped, unsure] {
        let mut scene = Scene::failed_over();
        scene.receive(revoked("m2", 2, "0-1-90"));
        scene.receive(revoked("m3", 2, ""));
        scene.again("m3", forget);
        scene.pass(15_000);
        scene.refresh_except(&["m1"]);
        let said = scene.plan().blocked.unwrap().remedy.unwrap();
        assert!(said.starts_with("do not wait for m3"), "{said}");
        assert!(said.contains("First get the servers of m1 running"), "{said}");

        let mut old = revoked("m1", 2, "0-1-100");
        old.final_binlog = Some(set("0-1-102"));
        scene.receive(old);
        let said = scene.plan().blocked.unwrap().remedy.unwrap();
        let way = "With `quorate rebuild m3 --accept-loss` m1 becomes primary. m1 has every write that was confirmed";
        assert!(said.contains(way) && !said.contains("running"), "{said}");
    }
}

/// The command was refused as printed.
#[test]
fn in_a_pause_the_advice_to_go_on_alone_says_to_resume_first() {
    let mut scene = Scene::open();
    scene.commit(Change::Paused {
        why: "maintenance".to_owned(),
        until: None,
    });
    scene.pass(15_000);
    scene.refresh_except(&["m2", "m3"]);
    scene.again("m1", |report| report.probes.commit_stuck = Duration::from_secs(15));
    let remedy = scene.plan().blocked.unwrap().remedy.unwrap();
    assert!(remedy.contains("after `quorate resume` `quorate rebuild"), "{remedy}");
}

/// The alarm named the candidate itself, and the command was refused.
#[test]
fn the_node_that_would_go_on_alone_is_not_the_one_to_rebuild() {
    let mut scene = Scene::elected();
    scene.pass(15_000);
    scene.refresh();
    for node in ["m1", "m3"] {
        scene.again(node, |report| report.probes.disk_stalled = Duration::from_secs(15));
    }
    let remedy = scene.plan().blocked.unwrap().remedy.unwrap();
    assert!(
        remedy.contains("`quorate rebuild m1 --unprotected` lets m2"),
        "{remedy}"
    );
}

/// The alarm only pointed to `explain`.
#[test]
fn a_candidate_that_its_replica_cannot_reach_asks_for_an_operator() {
    let mut scene = Scene::elected();
    connects(&mut scene, "m2");
    scene.pass(15_000);
    scene.refresh_except(&["m1"]);
    scene.again("m3", |report| {
        report.unreachable = [(node("m2"), "timed out".to_owned())].into();
    });
    let remedy = scene.plan().blocked.unwrap().remedy.unwrap();
    assert!(
        remedy.contains("m3 cannot connect to m2") && remedy.contains("rebuild m1 --unprotected"),
        "{remedy}"
    );
}

/// It must not appear healthy, with advice to look for a lock.
#[test]
fn a_primary_that_sleeps_after_a_full_disk_is_stuck() {
    let mut scene = Scene::open();
    scene.again("m1", |report| {
        report.probes.commit_stuck = Duration::from_secs(12);
        report.findings.push(quorate_model::Finding {
            code: "commits.asleep".to_owned().into(),
            severity: quorate_model::Severity::Warning,
            problem: "its disk was full".to_owned(),
            lost_guarantee: String::new(),
            remedy: "wait".to_owned(),
        });
    });
    let blocked = scene.plan().blocked.unwrap();
    assert!(blocked.why.contains("m1 is stuck (its disk was full)"), "{blocked:?}");
    assert_eq!(blocked.remedy.as_deref(), Some("wait"));
}
