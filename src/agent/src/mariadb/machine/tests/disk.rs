use super::rig::Rig;
use crate::mariadb::machine::{Disk, Event, Probe};

fn sleeps_on(rig: &mut Rig) {
    let boot = rig.report.boot_nonce;
    rig.event(Event::Oversleeps { boot });
}

fn was_full(rig: &mut Rig) {
    rig.event(Event::DiskProbed(Disk::Full("disk full: /data".to_owned())));
    rig.tick(5_000);
    rig.log.clear();
    sleeps_on(rig);
    assert_eq!(rig.steps(), [""; 0], "there is no room yet");
    rig.event(Event::DiskProbed(Disk::Writes));
    rig.tick(600);
}

#[test]
fn a_replica_that_sleeps_on_after_its_disk_was_full_is_started_again() {
    let mut rig = Rig::booted();
    rig.follow(1, "m2");
    rig.log.clear();
    sleeps_on(&mut rig);
    assert_eq!(rig.steps(), [""; 0], "its disk never was full");
    was_full(&mut rig);
    sleeps_on(&mut rig);
    assert_eq!(rig.steps()[..2], ["KILL", "START"]);
    rig.log.clear();
    sleeps_on(&mut rig);
    assert_eq!(rig.steps(), [""; 0], "the next one has not slept");
}

#[test]
fn a_primary_that_commits_is_not_killed_for_a_thread_that_sleeps() {
    let mut rig = Rig::serving(1);
    was_full(&mut rig);
    let epoch = quorate_model::Epoch(1);
    let probe = Probe::Commit { epoch };
    rig.event(Event::ProbeDone { probe, ok: true });
    sleeps_on(&mut rig);
    assert!(!rig.steps().contains(&"KILL".to_owned()), "{:?}", rig.steps());
    rig.tick(600);
    rig.tick(600);
    sleeps_on(&mut rig);
    assert_eq!(rig.steps().last().unwrap(), "KILL");
}

#[test]
fn a_server_is_not_attached_while_its_disk_is_full() {
    let mut rig = Rig::booted();
    rig.event(Event::DiskProbed(Disk::Full("disk full: /data".to_owned())));
    rig.follow(1, "m2");
    rig.tick(5_000);
    assert!(!rig.steps().contains(&"Attach".to_owned()), "{:?}", rig.steps());
    rig.event(Event::DiskProbed(Disk::Writes));
    assert!(rig.steps().contains(&"Attach".to_owned()), "{:?}", rig.steps());
}
