//! The status and advice that operators get while writes are blocked.

use std::time::Duration;

use quorate_model::mariadb::{
    AgentReport, EmptyAckSet, Link, NodeRole, NodeState, Phase, Progress, ReplicationError, ServerState, State,
};
use quorate_model::{Change, Incarnation};
use quorate_planner::mariadb::{plan_if_log_behind, unknown_without_quorum};
use quorate_planner::rebuild_precheck;

use super::scene::{PlanQueries as _, Scene, node, revoked, serving, set, spec};

/// An open epoch whose ack set `m3` has left.
fn without_m3() -> Scene {
    let mut scene = Scene::open();
    scene.advance(1_200);
    scene.refresh_except(&["m3"]);
    scene.receive(serving("m1", 1, "0-1-100", &["m2"]));
    assert_eq!(scene.step().ack_set(), Some(vec!["m2"]));
    scene
}

/// Connects the link of a node's agent.
fn connects(scene: &mut Scene, name: &str) {
    let link = Link {
        connected: true,
        since: scene.now,
        reset: false,
    };
    scene.observed.links.insert(node(name), link);
}

fn hangs(scene: &mut Scene, millis: u64) {
    scene.update_report("m1", |report| {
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

/// With two of three nodes lost, the phase is still `open`, but every write waits.
#[test]
fn two_lost_replicas_are_named_and_the_writes_wait() {
    let mut scene = Scene::open();
    scene.crash("m2");
    scene.advance(12_000);
    scene.refresh_except(&["m3"]);
    hangs(&mut scene, 11_500);
    let blocked = scene.plan().blocked.unwrap();
    for phrase in ["m1 is the primary", "m2 (killed by signal 9)", "m3 (no report for"] {
        assert!(blocked.why.contains(phrase), "{phrase}: {blocked:?}");
    }
    assert!(blocked.remedy.unwrap().contains("its machine, its agent"));
    scene.policy(|policy| policy.empty_ack_set = EmptyAckSet::Degrade);
    hangs(&mut scene, 0);
    assert_eq!(
        scene.plan().blocked,
        None,
        "commits continue unprotected, as the policy allows"
    );
}

/// The remedy must not be to run unprotected while an intact directory waits for a copy that cannot finish.
#[test]
fn an_operators_rebuild_can_be_cancelled_to_end_an_outage() {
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
    scene.advance(12_000);
    scene.refresh_except(&["m2"]);
    hangs(&mut scene, 11_500);
    let remedy = scene.plan().blocked.unwrap().remedy.unwrap();
    assert!(remedy.contains("`quorate rebuild m3 --cancel`"), "{remedy}");
}

/// The minority side must not report blocked writes: the other side may have a new primary.
#[test]
fn the_minority_side_of_a_partition_reports_an_unknown_state() {
    let mut scene = Scene::open();
    let without_quorum =
        |scene: &Scene| unknown_without_quorum(&scene.plan(), &scene.state, &scene.observed, scene.now);
    scene.advance(12_000);
    scene.refresh_except(&["m2", "m3"]);
    hangs(&mut scene, 11_500);
    assert!(without_quorum(&scene).unwrap().unknown);
    scene.crash("m1");
    assert!(
        without_quorum(&scene)
            .unwrap()
            .why
            .contains("has no report from m2 and m3")
    );
    scene.refresh_except(&["m3"]);
    assert!(scene.plan().blocked.is_some());
    assert_eq!(without_quorum(&scene), None, "a single node cannot serve clients");
}

/// It must not report a healthy cluster as blocked, nor advise restoring Raft logs or `--accept-loss`.
#[test]
fn a_supervisor_that_missed_a_failover_repeats_the_agents_and_advises_nothing() {
    let declared = spec(&["m1", "m2", "m3"]);
    let (before, during, mut after) = (Scene::open(), Scene::elected(), Scene::elected());
    after.state.phase = Phase::Open;
    let mut observed = after.observed.clone();
    let primary = after.state.primary.clone().unwrap();
    let epoch = after.state.epoch;
    observed.agents.get_mut(&primary).unwrap().value.progress = Progress::Serving { epoch };
    assert_eq!(plan_if_log_behind(&after.state, &declared, &observed, after.now), None);
    assert_eq!(
        plan_if_log_behind(&during.state, &declared, &during.observed, during.now),
        None
    );
    for missed in [&State::default(), &before.state, &during.state] {
        let plan = plan_if_log_behind(missed, &declared, &observed, after.now).unwrap();
        let blocked = plan.blocked.unwrap();
        assert!(blocked.unknown && blocked.remedy.unwrap().starts_with("ask another"));
        assert!(plan.held_back.is_empty() && plan.forecast.successor.is_none());
        let assessment = &plan.nodes[&primary];
        assert_eq!(
            (assessment.role, assessment.state),
            (NodeRole::Primary, NodeState::Unknown)
        );
    }
}

#[test]
fn a_lost_primary_without_a_successor_blocks() {
    let mut scene = Scene::open();
    scene.advance(5_000);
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
    scene.advance(5_100);
    assert!(scene.plan().blocked.unwrap().why.contains("no open primary"));
}

/// The remedy must not be to run one of them unprotected, because it cannot apply what it has received.
#[test]
fn replicas_that_stop_at_a_transaction_may_skip_it_once_the_primary_is_lost() {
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
    scene.advance(5_000);
    scene.refresh_except(&["m1"]);
    scene.streams_end(&["m2", "m3"]);
    let remedy = scene.plan().blocked.unwrap().remedy.unwrap();
    for phrase in ["agent of m1", "m2 has received everything", "sql_slave_skip_counter"] {
        assert!(remedy.contains(phrase), "{phrase}: {remedy}");
    }
    assert!(!remedy.contains("--unprotected"), "{remedy}");
}

/// The alarm must not claim that every replica is missing.
#[test]
fn a_primary_that_hangs_is_blamed_and_not_its_replicas() {
    let mut scene = Scene::open();
    scene.advance(9_000);
    scene.refresh();
    scene.streams_end(&["m2", "m3"]);
    hangs(&mut scene, 9_000);
    scene.update_report("m1", |report| {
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

/// The remedy must be neither to start their machines, nor a rebuild that is refused for lack of space.
#[test]
fn replicas_with_full_disks_need_disk_space() {
    let mut scene = Scene::open();
    scene.advance(12_000);
    scene.refresh();
    scene.streams_end(&["m2", "m3"]);
    hangs(&mut scene, 12_000);
    for name in ["m2", "m3"] {
        scene.update_report(name, |report| report.probes.disk_stalled = Duration::from_secs(12));
    }
    let remedy = scene.plan().blocked.unwrap().remedy.unwrap();
    assert!(remedy.contains("free space") && !remedy.contains("rebuild"), "{remedy}");
}

/// The quorum is lost during a removal from the ack set. The alarm must not blame a lock.
#[test]
fn a_disconnected_member_is_named() {
    let mut scene = Scene::open();
    scene.advance(5_000);
    scene.refresh();
    scene.streams_end(&["m3"]);
    hangs(&mut scene, 3_000);
    scene.update_report("m1", |report| report.accepts_acks_from = ["m3".into()].into());
    assert!(scene.plan().blocked.unwrap().why.contains("only m2 receives"));
}

#[test]
fn without_any_agent_it_is_unknown_whether_writes_continue() {
    let mut scene = Scene::open();
    scene.advance(5_000);
    assert!(scene.plan().blocked.unwrap().unknown);
}

/// The primary must not be deposed at the moment when both have free space again.
#[test]
fn replicas_whose_disks_were_full_get_time_to_receive_again() {
    let mut scene = Scene::open();
    let mut later = |millis, full_for| {
        scene.advance(millis);
        scene.refresh();
        hangs(&mut scene, 4_000);
        for replica in ["m2", "m3"] {
            scene.update_report(replica, |report| {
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

/// Writes may continue at the other site, so `status` must neither report them as blocked nor suggest declaring that
/// site lost.
#[test]
fn a_silent_primary_with_a_silent_member_may_still_acknowledge() {
    let mut scene = Scene::open();
    scene.advance(15_000);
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
    for router in scene.observed.routers.values_mut() {
        router.value.unreachable.insert("m1".into(), "refused".to_owned());
    }
    assert!(!scene.plan().blocked.unwrap().unknown, "no application reaches it");
}

/// The remedy must neither name only the primary, nor suggest `--accept-loss`.
#[test]
fn hung_members_are_named_and_no_loss_is_suggested() {
    let mut scene = Scene::open();
    scene.advance(15_000);
    scene.refresh_except(&["m1"]);
    for member in ["m2", "m3"] {
        scene.update_report(member, |report| {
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
fn the_remedy_is_disk_space_when_only_one_node_could_be_primary() {
    let mut scene = Scene::open();
    scene.advance(15_000);
    scene.refresh_except(&["m1"]);
    scene.streams_end(&["m2", "m3"]);
    scene.update_report("m3", |report| report.probes.disk_stalled = Duration::from_secs(15));
    let remedy = scene.plan().blocked.unwrap().remedy.unwrap();
    assert!(remedy.contains("free space on the disk of m3"), "{remedy}");
}

/// Freeing space is not enough if the only other server hangs or has no data, because it cannot acknowledge.
#[test]
fn disk_space_is_not_enough_if_another_server_hangs_or_is_empty() {
    for is_empty in [false, true] {
        let mut scene = without_m3();
        scene.advance(15_000);
        scene.refresh_except(&["m1"]);
        scene.streams_end(&["m2", "m3"]);
        scene.update_report("m2", |report| report.probes.disk_stalled = Duration::from_secs(15));
        scene.update_report("m3", |report| match &mut report.server {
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
    scene.advance(15_000);
    scene.refresh_except(&["m1", "m3"]);
    scene.update_report("m2", |report| {
        if let ServerState::Running { age, .. } = &mut report.server {
            *age = Duration::from_secs(15);
        }
    });
    let remedy = scene.plan().blocked.unwrap().remedy.unwrap();
    assert!(remedy.contains("that m2 lacks may be on m1 and m3"), "{remedy}");
}

/// The status must not claim that the supervisors will resolve this.
#[test]
fn the_remedy_is_disk_space_when_no_server_can_start() {
    let mut scene = Scene::open();
    scene.advance(15_000);
    scene.refresh_except(&["m1"]);
    for member in ["m2", "m3"] {
        scene.crash(member);
        scene.update_report(member, |report| report.probes.disk_stalled = Duration::from_secs(15));
    }
    let remedy = scene.plan().blocked.unwrap().remedy.unwrap();
    assert!(remedy.starts_with("first free space on the disk of m2"), "{remedy}");
}

/// The epoch must not appear as writable while the primary's disk is full.
#[test]
fn a_silent_primary_that_is_connected_and_commits_nothing_blocks() {
    let mut scene = Scene::open();
    scene.advance(15_000);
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
fn the_remedy_names_the_only_member_that_may_have_the_last_transaction() {
    let mut scene = Scene::open();
    scene.crash("m3");
    scene.update_report("m3", |report| report.probes.disk_stalled = Duration::from_secs(15));
    scene.crash("m1");
    assert!(scene.step().begins().is_some());
    let mut old = revoked("m1", 2, "0-1-100");
    old.final_binlog = Some(set("0-1-101"));
    scene.receive(old);
    scene.receive(revoked("m2", 2, "0-1-100"));
    scene.advance(15_000);
    scene.refresh();
    let remedy = scene.plan().blocked.unwrap().remedy.unwrap();
    assert!(remedy.starts_with("first free space on the disk of m3"), "{remedy}");
}

/// Two nodes have every write, so the remedy needs neither the dead primary nor `--accept-loss`.
#[test]
fn responsive_replicas_with_full_disks_need_only_disk_space() {
    let mut scene = Scene::open();
    scene.advance(15_000);
    scene.refresh_except(&["m1"]);
    scene.streams_end(&["m2", "m3"]);
    for member in ["m2", "m3"] {
        scene.update_report(member, |report| report.probes.disk_stalled = Duration::from_secs(15));
    }
    let remedy = scene.plan().blocked.unwrap().remedy.unwrap();
    assert_eq!(remedy, "first free space on the disk of m2, and on m3, or repair them");
}

/// Writes need two nodes, so naming one disk is not enough.
#[test]
fn every_full_disk_is_named_while_the_primary_is_stuck() {
    let mut scene = Scene::open();
    scene.advance(15_000);
    scene.refresh();
    for node in ["m1", "m2", "m3"] {
        scene.update_report(node, |report| {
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

/// Naming only another node's disk would suggest that the candidate can become primary.
#[test]
fn the_full_disk_of_a_candidate_is_named() {
    let mut scene = Scene::elected();
    scene.advance(15_000);
    scene.refresh_except(&["m1"]);
    for node in ["m2", "m3"] {
        scene.update_report(node, |report| report.probes.disk_stalled = Duration::from_secs(15));
    }
    let remedy = scene.plan().blocked.unwrap().remedy.unwrap();
    assert!(remedy.contains("free space on the disk of m2, and on m3"), "{remedy}");
}

/// There must be a remedy, and `--unprotected` must be refused for a copy from the dead node.
#[test]
fn an_elected_primary_that_is_lost_with_a_member_is_not_counted_on() {
    let mut scene = Scene::elected();
    scene.receive(revoked("m1", 2, "0-1-100"));
    scene.advance(15_000);
    scene.refresh_except(&["m2", "m3"]);
    let remedy = scene.plan().blocked.unwrap().remedy.unwrap();
    for phrase in [
        "get the servers of",
        "m1 has every acknowledged write",
        "m3 --accept-loss",
    ] {
        assert!(remedy.contains(phrase), "{phrase}: {remedy}");
    }
    let precheck = rebuild_precheck(&scene.state, &scene.observed, scene.now, &node("m3"), None, true);
    assert_eq!(
        precheck.unwrap_err().why,
        "m2 is elected for epoch 2 but does not report"
    );
}

/// Otherwise the member would return as advised, and have no replica to acknowledge its writes.
#[test]
fn the_advice_names_a_full_disk_that_the_missing_member_will_need() {
    let mut scene = without_m3();
    scene.advance(12_000);
    scene.refresh_except(&["m1", "m2"]);
    scene.streams_end(&["m3"]);
    scene.update_report("m3", |report| report.probes.disk_stalled = Duration::from_secs(15));
    let remedy = scene.plan().blocked.unwrap().remedy.unwrap();
    let expected = "first free space on the disk of m3, or repair it; then get the servers of m2";
    assert!(remedy.contains(expected), "{remedy}");
}

/// Killing the hung server gives a protected primary within seconds. Otherwise writes wait indefinitely.
#[test]
fn a_primary_whose_server_hangs_for_long_is_replaced_by_the_last_replica() {
    let begins = |seconds: u64| {
        let mut scene = without_m3();
        scene.streams_end(&["m2"]);
        scene.advance(seconds * 1000);
        scene.refresh_except(&["m3"]);
        hangs(&mut scene, seconds * 1000);
        scene.update_report("m1", |report| {
            if let ServerState::Running { age, .. } = &mut report.server {
                *age = Duration::from_secs(seconds);
            }
        });
        scene.plan().begins().is_some()
    };
    assert_eq!([begins(8), begins(11)], [false, true]);
}

/// Otherwise writes would wait indefinitely, without a remedy.
#[test]
fn a_replica_whose_server_hangs_for_long_is_restarted_when_the_primary_is_lost() {
    let plan = |seconds: u64| {
        let mut scene = without_m3();
        scene.advance(seconds * 1000);
        scene.refresh_except(&["m1"]);
        scene.streams_end(&["m2", "m3"]);
        scene.voter_reports_silence("m1", seconds * 1000);
        scene.update_report("m3", |report| {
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
        scene.advance(10_000);
        scene.refresh();
        scene.update_report("m3", |report| {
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
        scene.advance(1_000);
        scene.refresh();
        scene.update_report("m3", |report| {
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
    scene.advance(3_000);
    scene.receive(revoked("m2", 2, "0-1-100"));
    scene.receive(revoked("m3", 2, "0-1-100"));
    scene.step();
    assert_eq!(scene.state.phase, Phase::Elected);
    scene.advance(3_000);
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

/// The remedy must neither be to restore the old primary, which does not help, nor claim a risk to writes that both
/// nodes have.
#[test]
fn an_old_primary_with_an_unshared_tail_is_ineligible_but_shows_the_possible_loss() {
    let mut scene = Scene::failed_over();
    scene.receive(revoked("m2", 2, "0-1-100"));
    let remedy = |scene: &mut Scene, silent: &[&str]| {
        scene.advance(15_000);
        scene.refresh_except(silent);
        scene.plan().blocked.unwrap().remedy.unwrap()
    };
    let advice = remedy(&mut scene, &["m1", "m3"]);
    assert!(
        advice.contains("acknowledged writes may be there") && !advice.contains("network"),
        "{advice}"
    );
    let mut old = revoked("m1", 2, "0-1-100");
    old.final_binlog = Some(set("0-1-102"));
    scene.receive(old);
    let advice = remedy(&mut scene, &["m3"]);
    assert!(
        advice.contains("has every write that was confirmed to a client, but readers may have seen later ones on m3"),
        "{advice}"
    );
}

/// The advice must not be to start a member that is running. The old primary has the only copy of some writes, and must
/// be requested.
#[test]
fn a_member_that_cannot_vouch_is_not_waited_for_and_the_old_primary_is() {
    let wiped = |report: &mut AgentReport| report.incarnation = Incarnation::new("new");
    let unsure = |report: &mut AgentReport| report.vouch = false;
    for forget in [wiped, unsure] {
        let mut scene = Scene::failed_over();
        scene.receive(revoked("m2", 2, "0-1-90"));
        scene.receive(revoked("m3", 2, ""));
        scene.update_report("m3", forget);
        scene.advance(15_000);
        scene.refresh_except(&["m1"]);
        let advice = scene.plan().blocked.unwrap().remedy.unwrap();
        assert!(advice.starts_with("do not wait for m3"), "{advice}");
        assert!(advice.contains("First get the servers of m1 running"), "{advice}");

        let mut old = revoked("m1", 2, "0-1-100");
        old.final_binlog = Some(set("0-1-102"));
        scene.receive(old);
        let advice = scene.plan().blocked.unwrap().remedy.unwrap();
        let last_resort =
            "With `quorate rebuild m3 --accept-loss` m1 becomes primary. m1 has every write that was confirmed";
        assert!(advice.contains(last_resort) && !advice.contains("running"), "{advice}");
    }
}

/// The printed command is refused during a pause.
#[test]
fn in_a_pause_the_unprotected_remedy_begins_with_resume() {
    let mut scene = Scene::open();
    scene.commit(Change::Paused {
        why: "maintenance".to_owned(),
        until: None,
    });
    scene.advance(15_000);
    scene.refresh_except(&["m2", "m3"]);
    scene.update_report("m1", |report| report.probes.commit_stuck = Duration::from_secs(15));
    let remedy = scene.plan().blocked.unwrap().remedy.unwrap();
    assert!(remedy.contains("after `quorate resume` `quorate rebuild"), "{remedy}");
}

/// A command that names the candidate itself would be refused.
#[test]
fn the_standalone_candidate_is_not_the_node_to_rebuild() {
    let mut scene = Scene::elected();
    scene.advance(15_000);
    scene.refresh();
    for node in ["m1", "m3"] {
        scene.update_report(node, |report| report.probes.disk_stalled = Duration::from_secs(15));
    }
    let remedy = scene.plan().blocked.unwrap().remedy.unwrap();
    assert!(
        remedy.contains("`quorate rebuild m1 --unprotected` lets m2"),
        "{remedy}"
    );
}

/// The alarm must have a remedy, and not only refer to `explain`.
#[test]
fn a_candidate_that_its_replica_cannot_reach_needs_an_operator() {
    let mut scene = Scene::elected();
    connects(&mut scene, "m2");
    scene.advance(15_000);
    scene.refresh_except(&["m1"]);
    scene.update_report("m3", |report| {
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
fn a_primary_that_waits_to_retry_after_a_full_disk_is_stuck() {
    let mut scene = Scene::open();
    scene.update_report("m1", |report| {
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
