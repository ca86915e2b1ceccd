use quorate_model::mariadb::{ReplicationError, ServerFacts, ServerState, Task};

use super::rig::Rig;
use crate::mariadb::machine::{DiskStatus, Event, Probe};

fn report_disk_wait(rig: &mut Rig) {
    let boot = rig.report.boot_nonce;
    rig.event(Event::StillWaitingForSpace { boot });
}

fn was_full(rig: &mut Rig) {
    rig.event(Event::DiskProbed(DiskStatus::Full("disk full: /data".to_owned())));
    rig.tick(5_000);
    rig.log.clear();
    report_disk_wait(rig);
    assert_eq!(rig.steps(), [""; 0], "there is no free space yet");
    rig.event(Event::DiskProbed(DiskStatus::Writable));
    rig.tick(600);
}

#[test]
fn a_replica_that_keeps_sleeping_after_a_full_disk_is_restarted() {
    let mut rig = Rig::booted();
    rig.follow(1, "m2");
    rig.log.clear();
    report_disk_wait(&mut rig);
    assert_eq!(rig.steps(), [""; 0], "its disk never was full");
    was_full(&mut rig);
    report_disk_wait(&mut rig);
    assert_eq!(rig.steps()[..2], ["KILL", "START"]);
    rig.log.clear();
    report_disk_wait(&mut rig);
    assert_eq!(rig.steps(), [""; 0], "the next one has not slept");
}

#[test]
fn a_primary_that_commits_is_not_killed_for_a_thread_that_sleeps() {
    let mut rig = Rig::serving(1);
    was_full(&mut rig);
    let epoch = quorate_model::Epoch(1);
    let probe = Probe::Commit { epoch };
    rig.event(Event::ProbeDone { probe, ok: true });
    report_disk_wait(&mut rig);
    assert!(!rig.steps().contains(&"KILL".to_owned()), "{:?}", rig.steps());
    for _ in 0..3 {
        rig.lease(1, 1500);
        rig.tick(600);
    }
    report_disk_wait(&mut rig);
    assert_eq!(rig.steps().last().unwrap(), "KILL");
}

/// A primary whose commits hang although every disk probe has succeeded.
fn hangs_with_free_space() -> Rig {
    let mut rig = Rig::serving(1);
    for _ in 0..3 {
        rig.lease(1, 1500);
        rig.tick(600);
        rig.event(Event::DiskProbed(DiskStatus::Writable));
    }
    assert!(!rig.steps().contains(&"KILL".to_owned()), "{:?}", rig.steps());
    rig
}

/// Otherwise writes would stop for the minute that the server sleeps.
#[test]
fn a_sleeping_primary_is_restarted_although_no_probe_saw_the_full_disk() {
    let mut rig = hangs_with_free_space();
    report_disk_wait(&mut rig);
    assert_eq!(rig.steps().last().unwrap(), "KILL");
}

/// After a restart it could not serve writes until a majority of the supervisors is back.
#[test]
fn without_supervisors_a_primary_that_sleeps_is_left_to_wake_up() {
    let mut rig = hangs_with_free_space();
    rig.tick(2_000);
    let mut grant = |by: &str| {
        let (by, epoch, seq) = (quorate_model::NodeId::new(by), quorate_model::Epoch(1), rig.report.seq);
        let ttl = std::time::Duration::from_secs(5);
        rig.event(Event::FailsafeGranted { by, epoch, seq, ttl });
    };
    grant("m2");
    grant("m3");
    rig.event(Event::DiskProbed(DiskStatus::Full("disk full: /data".to_owned())));
    rig.event(Event::DiskProbed(DiskStatus::Writable));
    rig.tick(600);
    report_disk_wait(&mut rig);
    assert!(!rig.steps().contains(&"KILL".to_owned()), "{:?}", rig.steps());
    rig.tick(600);
    let findings = &rig.report.findings;
    assert!(
        findings.iter().any(|found| found.code.as_str() == "commits.asleep"),
        "{findings:?}"
    );
}

#[test]
fn a_server_is_not_attached_while_its_disk_is_full() {
    let mut rig = Rig::booted();
    rig.event(Event::DiskProbed(DiskStatus::Full("disk full: /data".to_owned())));
    rig.follow(1, "m2");
    rig.tick(5_000);
    assert!(!rig.steps().contains(&"Attach".to_owned()), "{:?}", rig.steps());
    rig.event(Event::DiskProbed(DiskStatus::Writable));
    assert!(rig.steps().contains(&"Attach".to_owned()), "{:?}", rig.steps());
}

/// The backoff after failed starts would delay writes by up to 13 s more.
#[test]
fn a_server_that_failed_on_a_full_disk_starts_as_soon_as_space_is_free() {
    let mut rig = Rig::new();
    rig.hold_start = true;
    rig.event(Event::DiskProbed(DiskStatus::Full("disk full: /data".to_owned())));
    rig.order(1, Task::Revoke);
    for _ in 0..8 {
        rig.tick(20_000);
        rig.died(rig.report.boot_nonce, "exit code 1");
    }
    rig.log.clear();
    rig.tick(3_000);
    assert_eq!(rig.steps(), [""; 0]);
    rig.event(Event::DiskProbed(DiskStatus::Writable));
    assert_eq!(rig.steps(), ["START"]);
}

#[test]
fn a_server_that_hit_a_full_disk_during_startup_is_restarted() {
    let mut rig = Rig::booted();
    rig.hold_start = true;
    rig.died(1, "killed by signal 9");
    rig.tick(20_000);
    rig.event(Event::DiskProbed(DiskStatus::Full("disk full: /data".to_owned())));
    rig.log.clear();
    rig.event(Event::DiskProbed(DiskStatus::Writable));
    rig.tick(5_000);
    assert_eq!(rig.steps(), ["KILL", "START"]);
}

/// Reporting it would make the supervisors rebuild a healthy replica, perhaps on a disk without space for a second
/// copy.
#[test]
fn a_torn_relay_log_is_a_permanent_error_only_if_it_outlasts_the_salvage() {
    let mut rig = Rig::booted();
    for (ms, is_reported) in [(300, false), (1_000, true)] {
        rig.tick(ms);
        let observation = ServerFacts {
            apply_failure: Some(ReplicationError::new(1594, "Relay log read failure")),
            ..rig.observation.clone()
        };
        let boot = rig.report.boot_nonce;
        rig.event(Event::Observed { boot, observation });
        rig.tick(300);
        let ServerState::Running { facts, .. } = &rig.report.server else {
            panic!("{:?}", rig.report);
        };
        assert_eq!(facts.apply_failure.is_some(), is_reported);
    }
}

#[test]
fn an_agent_without_file_descriptors_does_not_blame_the_disk() {
    let mut rig = Rig::booted();
    for _ in 0..10 {
        rig.event(Event::DiskProbed(DiskStatus::NoDescriptors));
        rig.tick(400);
    }
    let codes = Vec::from_iter(rig.report.findings.iter().map(|it| it.code.as_str()));
    assert_eq!(codes, [quorate_model::FindingCode::AgentDescriptors.as_str()]);
    assert!(rig.report.probes.disk_stalled < std::time::Duration::from_secs(1));
}
