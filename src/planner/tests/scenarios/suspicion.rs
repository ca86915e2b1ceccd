//! Failure detection: faults that end a primary's term, and ones that must not.

use std::time::Duration;

use quorate_model::legacy::replication_error;
use quorate_model::mariadb::{Progress, ProxyState, ReplicationError, ServerState};
use quorate_model::{Cause, Change, Incarnation};

use super::scene::{PlanQueries, Scene, node, set};

/// `m1` has been silent for a second; the others have just reported.
fn silent() -> Scene {
    let mut scene = Scene::open();
    scene.advance(1_000);
    scene.refresh_except(&["m1"]);
    scene
}

fn stale_streams(scene: &mut Scene) {
    for name in ["m2", "m3"] {
        scene.update_report(name, |report| report.source_silence = Some(Duration::from_millis(900)));
    }
}

#[test]
fn a_dead_server_ends_the_term_at_once() {
    let mut scene = Scene::open();
    scene.crash("m1");
    assert_eq!(scene.plan().begins(), Some(&Cause::PrimaryDown));
}

#[test]
fn a_dead_server_ends_the_term_even_without_a_successor() {
    let mut scene = Scene::open();
    scene.crash("m2");
    scene.crash("m3");
    scene.crash("m1");
    assert_eq!(scene.plan().begins(), Some(&Cause::PrimaryDown));
}

#[test]
fn a_restarted_server_does_not_stay_primary() {
    for progress in [
        Progress::Idle,
        Progress::Revoked {
            epoch: quorate_model::Epoch(1),
        },
    ] {
        let mut scene = Scene::open();
        scene.update_report("m1", |report| {
            report.progress = progress;
            report.proxy_state = ProxyState::Closed;
        });
        assert_eq!(scene.plan().begins(), Some(&Cause::PrimaryDown));
    }
    let mut scene = Scene::open();
    scene.update_report("m1", |report| report.server = ServerState::Starting);
    assert_eq!(scene.plan().begins(), Some(&Cause::PrimaryDown));
}

#[test]
fn an_unobserved_restart_shows_in_semi_sync() {
    let mut scene = Scene::open();
    let stuck = Progress::Stuck {
        epoch: quorate_model::Epoch(1),
        why: "not ready".into(),
    };
    scene.update_report("m1", |report| report.progress = stuck);
    assert_eq!(scene.plan().begins(), None, "stuck, but in its role");
    scene.facts("m1", |facts| facts.semi_sync_primary_on = false);
    assert_eq!(scene.plan().begins(), Some(&Cause::PrimaryDown));
}

#[test]
fn a_replaced_directory_does_not_stay_primary() {
    let mut scene = Scene::open();
    scene.update_report("m1", |report| report.incarnation = Incarnation::new("other"));
    let plan = scene.plan();
    assert_eq!(plan.begins(), Some(&Cause::PrimaryDown));
    assert!(
        !plan
            .changes
            .iter()
            .any(|change| matches!(change, Change::NodeRegistered { .. }))
    );
}

#[test]
fn silence_needs_a_second_supervisor() {
    let mut scene = silent();
    stale_streams(&mut scene);
    let plan = scene.plan();
    assert_eq!(plan.begins(), None);
    assert!(plan.waits_for("another supervisor to confirm"));
    scene.voter_reports_silence("m1", 900);
    assert_eq!(scene.plan().begins(), Some(&Cause::PrimarySilent));
}

/// The agents restart the appliers once they have no primary to follow, which takes a new epoch.
#[test]
fn manually_stopped_appliers_do_not_keep_a_silent_primary() {
    for (why, begins) in [(None, true), (Some("Table 'a.b' doesn't exist (error 1146)"), false)] {
        let mut scene = silent();
        for name in ["m2", "m3"] {
            scene.facts(name, |facts| {
                facts.applied = set("0-1-99");
                facts.applier_running = false;
                facts.apply_failure = why.map(replication_error);
            });
        }
        stale_streams(&mut scene);
        scene.voter_reports_silence("m1", 900);
        assert_eq!(scene.plan().begins().is_some(), begins, "{why:?}");
    }
}

#[test]
fn a_stale_view_of_another_voter_confirms_nothing() {
    let mut scene = silent();
    scene.voter_reports_silence("m1", 900);
    scene.advance(1_200);
    scene.refresh_except(&["m1"]);
    stale_streams(&mut scene);
    assert_eq!(scene.plan().begins(), None);
}

#[test]
fn a_primary_that_still_streams_to_its_replicas_is_not_dead() {
    let mut scene = silent();
    scene.voter_reports_silence("m1", 900);
    let plan = scene.plan();
    assert_eq!(plan.begins(), None, "overload, or only the supervisors are cut off");
    assert!(plan.waits_for("they are still connected to it"));
}

#[test]
fn a_slow_node_has_a_longer_threshold_within_the_cap() {
    let mut scene = silent();
    stale_streams(&mut scene);
    scene.voter_reports_silence("m1", 1_000);
    scene
        .observed
        .silence_thresholds
        .insert(node("m1"), Duration::from_millis(1_500));
    assert_eq!(scene.plan().begins(), None);
    scene
        .observed
        .silence_thresholds
        .insert(node("m1"), Duration::from_millis(1));
    assert_eq!(
        scene.plan().begins(),
        Some(&Cause::PrimarySilent),
        "never below the floor, but beyond it"
    );
}

#[test]
fn a_broken_link_and_ended_streams_need_no_threshold() {
    let mut scene = Scene::open();
    scene.link_breaks("m1", false);
    assert_eq!(scene.plan().begins(), None, "a broken link alone proves no failure");
    scene.advance(10);
    scene.streams_end(&["m2", "m3"]);
    assert_eq!(scene.plan().begins(), Some(&Cause::PrimarySilent));
}

#[test]
fn a_broken_link_at_two_voters_counts_unless_a_replica_still_receives() {
    let mut scene = Scene::open();
    scene.advance(10);
    scene.link_breaks("m1", true);
    assert_eq!(scene.plan().begins(), Some(&Cause::PrimarySilent));
    scene.advance(10);
    scene.update_report("m2", |_| {});
    assert_eq!(scene.plan().begins(), None, "m2 still receives from it");
}

#[test]
fn silence_without_a_successor_is_held_back() {
    let mut scene = silent();
    scene.voter_reports_silence("m1", 900);
    stale_streams(&mut scene);
    scene.update_report("m3", |report| report.vouch = false);
    let plan = scene.plan();
    assert_eq!(plan.begins(), None, "writes may still succeed");
    assert!(plan.waits_for("a successor: m3 cannot confirm"));
}

#[test]
fn a_cut_replication_path_ends_the_term_of_a_live_primary() {
    let mut scene = Scene::open();
    scene.update_report("m1", |report| report.probes.commit_stuck = Duration::from_millis(1_100));
    assert_eq!(
        scene.plan().begins(),
        None,
        "replicas receive: the primary is slow, not partitioned"
    );
    scene.streams_end(&["m2"]);
    assert_eq!(scene.plan().begins(), None);
    scene.streams_end(&["m3"]);
    assert_eq!(scene.plan().begins(), None, "streams that resume show no partition");
    scene.advance(1_000);
    scene.refresh();
    assert_eq!(scene.plan().begins(), Some(&Cause::ReplicationCut));
}

/// The replica's data directory was deleted while its server ran. Killing the primary for that would leave no
/// successor.
#[test]
fn a_damaged_replica_is_no_evidence_against_its_primary() {
    let mut scene = Scene::open();
    scene.update_report("m1", |report| report.probes.commit_stuck = Duration::from_secs(5));
    scene.streams_end(&["m2", "m3"]);
    for name in ["m2", "m3"] {
        scene.facts(name, |facts| {
            facts.applier_running = false;
            facts.apply_failure = Some(ReplicationError::new(1594, "Relay log read failure"));
        });
    }
    scene.advance(5_000);
    scene.refresh();
    assert_eq!(scene.plan().begins(), None);
    scene.facts("m3", |facts| facts.apply_failure = None);
    assert_eq!(
        scene.plan().begins(),
        Some(&Cause::ReplicationCut),
        "m3 is healthy and receives nothing"
    );
}

/// The only replica that can acknowledge crashes and returns after two seconds. It must not replace a healthy primary.
#[test]
fn a_replica_that_has_just_started_is_no_evidence_against_its_primary() {
    let mut scene = Scene::open();
    scene.update_report("m1", |report| report.probes.commit_stuck = Duration::from_secs(2));
    let following = scene.observed.report(&node("m2")).unwrap().progress.clone();
    for name in ["m2", "m3"] {
        scene.update_report(name, |report| {
            report.source_silence = None;
            report.progress = Progress::Idle;
        });
    }
    scene.advance(2_000);
    scene.refresh();
    for name in ["m2", "m3"] {
        scene.update_report(name, |report| report.progress = following.clone());
    }
    assert_eq!(scene.plan().begins(), None);
    scene.advance(1_000);
    scene.refresh();
    assert_eq!(scene.plan().begins(), Some(&Cause::ReplicationCut));
}

/// On a loaded machine, a transaction of 16 MB takes long to arrive. The primary must not be killed while both replicas
/// receive it.
#[test]
fn a_big_transaction_that_is_still_received_is_no_partition() {
    let mut scene = Scene::open();
    scene.update_report("m1", |report| report.probes.commit_stuck = Duration::from_millis(4_879));
    scene.facts("m1", |facts| {
        facts.waiting_commits = 1;
        facts.binlog_pos = "0-1-101".parse().unwrap();
    });
    for silence_ms in [350, 20, 900, 1_500, 10].repeat(10) {
        scene.advance(200);
        scene.refresh();
        for name in ["m2", "m3"] {
            scene.update_report(name, |report| {
                report.source_silence = Some(Duration::from_millis(silence_ms));
            });
        }
        assert_eq!(scene.plan().begins(), None, "{silence_ms} ms");
    }
}

#[test]
fn streams_without_a_byte_end_the_term_of_a_primary_whose_commits_hang() {
    let mut scene = Scene::open();
    let mut begun = None;
    for silence_ms in [100, 300, 500, 700, 900, 1_100] {
        assert_eq!(begun, None, "before {silence_ms} ms");
        scene.advance(200);
        scene.refresh();
        scene.update_report("m1", |report| {
            report.probes.commit_stuck = Duration::from_millis(silence_ms);
        });
        for name in ["m2", "m3"] {
            scene.update_report(name, |report| {
                report.source_silence = Some(Duration::from_millis(silence_ms));
            });
        }
        begun = scene.plan().begins().cloned();
    }
    assert_eq!(begun, Some(Cause::ReplicationCut));
}

/// Both replicas have applied the commit, but its acknowledgement was lost, and replicas never resend one.
#[test]
fn commits_that_all_replicas_received_do_not_wait_forever() {
    let mut scene = Scene::open();
    scene.facts("m1", |facts| facts.waiting_commits = 1);
    scene.update_report("m1", |report| report.probes.commit_stuck = Duration::from_millis(4_900));
    assert_eq!(scene.plan().begins(), None, "a nudge may release them");
    scene.update_report("m1", |report| report.probes.commit_stuck = Duration::from_millis(5_000));
    assert_eq!(scene.plan().begins(), Some(&Cause::ReplicationCut));
    scene.facts("m1", |facts| facts.binlog_pos = "0-1-101".parse().unwrap());
    assert_eq!(scene.plan().begins(), None, "it is still in transit");
    scene.facts("m1", |facts| {
        facts.binlog_pos = "0-1-100".parse().unwrap();
        facts.waiting_commits = 0;
    });
    assert_eq!(scene.plan().begins(), None, "something else holds them up");
}

#[test]
fn dead_replicas_are_no_reason_to_depose_a_primary() {
    let mut scene = Scene::open();
    scene.crash("m2");
    scene.crash("m3");
    scene.advance(1_000);
    scene.refresh();
    scene.update_report("m1", |report| report.probes.commit_stuck = Duration::from_secs(10));
    let plan = scene.plan();
    assert_eq!(plan.begins(), None);
    assert!(plan.waits_for("its server does not run"));
}

#[test]
fn a_stalled_disk_ends_the_term() {
    let mut scene = Scene::open();
    scene.update_report("m1", |report| report.probes.disk_stalled = Duration::from_millis(1_500));
    assert_eq!(scene.plan().begins(), Some(&Cause::DiskStalled));
}

#[test]
fn full_disks_everywhere_begin_no_epoch_and_the_verdict_explains_why() {
    let mut scene = Scene::open();
    for node in ["m1", "m2", "m3"] {
        scene.update_report(node, |report| {
            report.probes.disk_stalled = Duration::from_secs(2);
            report.findings.push(quorate_model::Finding {
                code: "disk.full".to_owned().into(),
                severity: quorate_model::Severity::Critical,
                problem: "disk full: /srv".to_owned(),
                lost_guarantee: String::new(),
                remedy: String::new(),
            });
        });
    }
    let plan = scene.plan();
    assert_eq!(plan.begins(), None);
    assert!(plan.waits_for("disk full: /srv"));
}

#[test]
fn flapping_is_bounded_but_proven_deaths_are_not() {
    let mut scene = silent();
    scene.voter_reports_silence("m1", 900);
    stale_streams(&mut scene);
    scene.observed.recent_unproven_failovers = 10;
    let plan = scene.plan();
    assert_eq!(plan.begins(), None);
    assert!(plan.waits_for("flap budget"));
    scene.crash("m1");
    assert_eq!(scene.plan().begins(), Some(&Cause::PrimaryDown));
}

/// After ten failovers, a frozen primary must not stay for the rest of the ten minutes.
#[test]
fn over_the_flap_budget_a_lasting_outage_fails_over_within_seconds() {
    let mut scene = silent();
    scene.voter_reports_silence("m1", 900);
    stale_streams(&mut scene);
    scene.observed.recent_unproven_failovers = 50;
    let plan = scene.plan();
    assert_eq!(plan.begins(), None);
    let held = plan
        .held_back
        .iter()
        .find(|held| held.waiting_for.contains("flap budget"));
    let until = held.and_then(|held| held.until).unwrap();
    assert!(scene.now.until(until) <= Duration::from_secs(3), "{held:?}");

    scene.now = until;
    scene.refresh_except(&["m1"]);
    assert_eq!(scene.plan().begins(), None, "the other voter's view is stale by now");
    scene.voter_reports_silence("m1", 3_000);
    assert_eq!(scene.plan().begins(), Some(&Cause::PrimarySilent));
    scene.update_report("m1", |_| {});
    assert_eq!(scene.plan().begins(), None, "it has returned, so no failover is needed");
}

#[test]
fn over_the_flap_budget_a_disk_that_stays_stalled_fails_over_too() {
    let mut scene = Scene::open();
    scene.observed.recent_unproven_failovers = 10;
    scene.update_report("m1", |report| report.probes.disk_stalled = Duration::from_millis(1_500));
    assert_eq!(scene.plan().begins(), None);
    scene.update_report("m1", |report| report.probes.disk_stalled = Duration::from_secs(3));
    assert_eq!(scene.plan().begins(), Some(&Cause::DiskStalled));
}

/// Three machines: one with a supervisor and a database returns after a power cut, then the one with the new primary
/// freezes. The restarted voter never had a report from that primary, and must still confirm its failure.
#[test]
fn a_restarted_voter_suspects_a_primary_that_never_reported() {
    let mut scene = silent();
    stale_streams(&mut scene);
    scene.voter_restarted(1_000, &["m2", "m3"]);
    let plan = scene.plan();
    assert_eq!(plan.begins(), None, "the primary's agent may still be dialling it");
    assert!(plan.waits_for("another supervisor to confirm"));
    scene.voter_restarted(2_100, &["m2", "m3"]);
    assert_eq!(scene.plan().begins(), Some(&Cause::PrimarySilent));
}

#[test]
fn a_restarted_voter_without_any_reports_confirms_nothing() {
    let mut scene = silent();
    stale_streams(&mut scene);
    scene.voter_restarted(60_000, &[]);
    assert_eq!(scene.plan().begins(), None, "its own network is gone");
}

#[test]
fn two_voters_that_have_just_started_do_not_depose_a_healthy_primary() {
    let mut scene = Scene::open();
    scene.observed.agents.remove(&node("m1"));
    scene.observed.leader_since = scene.now;
    for waited in [500, 1_000, 1_500, 2_000] {
        scene.advance(500);
        scene.refresh();
        scene.streams_end(&["m2", "m3"]);
        scene.voter_restarted(waited, &["m2", "m3"]);
        assert_eq!(scene.plan().begins(), None, "after {waited} ms");
    }
    scene.advance(10_000);
    scene.refresh();
    for name in ["m2", "m3"] {
        scene.receive(super::scene::following(name, 1, "m1", "0-1-100"));
    }
    scene.voter_restarted(12_000, &["m2", "m3"]);
    let plan = scene.plan();
    assert_eq!(plan.begins(), None, "its replicas receive from it");
    assert!(plan.waits_for("they are still connected to it"));
}

#[test]
fn a_restarted_leader_suspects_a_primary_that_never_reported() {
    let mut scene = Scene::open();
    scene.observed.agents.remove(&node("m1"));
    scene.observed.leader_since = scene.now;
    scene.advance(2_100);
    scene.refresh();
    scene.streams_end(&["m2", "m3"]);
    scene.voter_reports_silence("m1", 2_100);
    assert_eq!(scene.plan().begins(), Some(&Cause::PrimarySilent));
}

#[test]
fn nothing_is_begun_in_a_pause_and_the_lease_is_renewed() {
    let mut scene = Scene::open();
    scene.commit(Change::Paused {
        until: None,
        why: "maintenance".to_owned(),
    });
    scene.crash("m1");
    let plan = scene.plan();
    assert_eq!(plan.begins(), None);
    assert!(plan.waits_for("paused"));
    assert_eq!(plan.lease, Some((node("m1"), scene.state.epoch)));
}

#[test]
fn a_silent_candidate_is_abandoned_if_there_is_another() {
    let mut scene = Scene::elected();
    scene.advance(1_000);
    scene.refresh_except(&["m2"]);
    scene.voter_reports_silence("m2", 900);
    let plan = scene.plan();
    assert_eq!(
        plan.begins(),
        None,
        "m1 is down, so m3 would have no replica to acknowledge"
    );
    assert!(plan.waits_for("no replica could acknowledge"));
    scene.receive(super::scene::revoked("m1", 2, "0-1-100"));
    assert_eq!(scene.plan().begins(), Some(&Cause::CandidateLost));
}

/// Writing the epoch row has no timeout, so writes would wait indefinitely although two nodes are healthy.
#[test]
fn a_candidate_whose_server_hangs_is_abandoned() {
    let plan = |seconds: u64, is_third_there: bool| {
        let mut scene = Scene::elected();
        scene.advance(seconds * 1000);
        scene.refresh_except(&["m1"]);
        if is_third_there {
            scene.receive(super::scene::revoked("m1", 2, "0-1-100"));
        }
        scene.update_report("m2", |report| {
            if let ServerState::Running { age, .. } = &mut report.server {
                *age = Duration::from_secs(seconds);
            }
        });
        scene.plan()
    };
    assert_eq!(plan(4, true).begins(), None);
    assert_eq!(plan(6, true).begins(), Some(&Cause::CandidateLost));
    // Without a third node it must come back to acknowledge, so it gets longer.
    let waiting = plan(8, false);
    assert_eq!(waiting.begins(), None);
    let remedy = waiting.blocked.unwrap().remedy.unwrap();
    assert!(remedy.contains("The server of m2 hangs and may be killed"), "{remedy}");
    assert_eq!(plan(11, false).begins(), Some(&Cause::CandidateLost));
}

#[test]
fn a_candidate_stuck_for_long_is_abandoned() {
    let mut scene = Scene::elected();
    scene.receive(super::scene::revoked("m1", 2, "0-1-100"));
    scene.update_report("m2", |report| {
        report.progress = Progress::Stuck {
            epoch: quorate_model::Epoch(2),
            why: "applier stopped".into(),
        };
    });
    assert_eq!(scene.plan().begins(), None);
    scene.advance(5_100);
    scene.refresh();
    assert_eq!(scene.plan().begins(), Some(&Cause::CandidateLost));
}

/// With two nodes left, a candidate whose server has restarted must not stay elected forever.
#[test]
fn a_candidate_that_is_there_can_acknowledge_its_successor() {
    let mut scene = Scene::elected();
    scene.update_report("m2", |report| {
        report.progress = Progress::Stuck {
            epoch: quorate_model::Epoch(2),
            why: "the server was restarted since it was made primary".into(),
        };
    });
    scene.advance(11_000);
    scene.refresh_except(&["m1"]);
    assert_eq!(scene.plan().begins(), Some(&Cause::CandidateLost));
}

/// A restarted candidate must not stay elected forever because only it has the required position.
#[test]
fn the_only_candidate_with_the_required_position_retries_under_a_new_epoch() {
    let mut scene = Scene::elected();
    scene.update_report("m2", |report| {
        report.progress = Progress::Stuck {
            epoch: quorate_model::Epoch(2),
            why: "the server was restarted since it was made primary".into(),
        };
    });
    scene.facts("m3", |facts| {
        facts.received = "0-1-90".parse().unwrap();
        facts.applied = "0-1-90".parse().unwrap();
    });
    scene.advance(11_000);
    scene.refresh_except(&["m1"]);
    assert_eq!(scene.plan().begins(), Some(&Cause::CandidateLost));
}
