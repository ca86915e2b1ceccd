use std::time::Duration;

use quorate_model::Epoch;
use quorate_model::mariadb::{LeaseKind, Progress, ProxyState, Task};

use super::rig::Rig;
use crate::mariadb::machine::{DurableState, Effect, Event};

const TTL: Duration = Duration::from_millis(1500);

fn requested(rig: &Rig, release: bool) -> Option<u64> {
    rig.log.iter().rev().find_map(|effect| match effect {
        Effect::RequestFailsafe { seq, release: is, .. } if *is == release => Some(*seq),
        _ => None,
    })
}

fn answer(rig: &Rig) -> Option<Duration> {
    rig.log.iter().rev().find_map(|effect| match effect {
        Effect::ReplyFailsafe { ttl, .. } => Some(*ttl),
        _ => None,
    })
}

fn request_lease(rig: &mut Rig, seq: u64, release: bool) {
    rig.event(Event::FailsafeRequested {
        from: "m2".into(),
        epoch: Epoch(1),
        seq,
        release,
    });
}

#[test]
fn one_member_keeps_the_proxy_open_while_the_supervisors_are_silent() {
    let mut rig = Rig::serving(1);
    rig.tick(499);
    assert_eq!(requested(&rig, false), None);
    rig.tick(1);
    let seq = requested(&rig, false).unwrap();
    let sent = rig.now;
    rig.tick(100);
    rig.event(Event::FailsafeGranted {
        by: "m3".into(),
        epoch: Epoch(1),
        seq,
        ttl: TTL,
    });
    rig.tick(1399);
    assert_eq!(rig.proxy.state, ProxyState::Open { epoch: Epoch(1) });
    assert_eq!(rig.report.lease, LeaseKind::Failsafe);
    assert!(rig.now < sent.after(TTL));
    rig.tick(1);
    assert_eq!(rig.proxy.state, ProxyState::Replicas { epoch: Epoch(1) });
}

#[test]
fn a_grant_from_outside_the_ack_set_is_ignored() {
    let mut rig = Rig::serving(1);
    rig.tick(500);
    let seq = requested(&rig, false).unwrap();
    rig.event(Event::FailsafeGranted {
        by: "m9".into(),
        epoch: Epoch(1),
        seq,
        ttl: TTL,
    });
    rig.event(Event::FailsafeGranted {
        by: "m3".into(),
        epoch: Epoch(1),
        seq,
        ttl: TTL,
    });
    rig.serve(1, &["m2"]);
    rig.tick(1000);
    assert_eq!(rig.proxy.state, ProxyState::Replicas { epoch: Epoch(1) });
}

#[test]
fn a_fenced_primary_releases_its_failsafe_lease_after_the_proxy_closes() {
    let mut rig = Rig::serving(1);
    rig.tick(500);
    rig.log.clear();
    rig.order(2, Task::Revoke);
    let released = rig
        .log
        .iter()
        .position(|effect| matches!(effect, Effect::RequestFailsafe { release: true, .. }));
    let closed = rig
        .log
        .iter()
        .position(|effect| matches!(effect, Effect::ProxyPolicy(proxy) if proxy.state == ProxyState::Closed));
    assert!(closed.unwrap() < released.unwrap());
}

#[test]
fn a_grant_delays_the_confirmation_of_a_revocation_until_it_has_expired() {
    let mut rig = Rig::booted();
    rig.follow(1, "m2");
    request_lease(&mut rig, 1, false);
    assert_eq!(answer(&rig), Some(Duration::ZERO), "the grant is persisted first");
    request_lease(&mut rig, 2, false);
    assert_eq!(answer(&rig), Some(TTL));
    rig.order(2, Task::Revoke);
    assert_eq!(rig.relay, None, "it receives nothing meanwhile");
    rig.tick(1580);
    assert!(matches!(rig.report.progress, Progress::Busy { .. }));
    rig.tick(1);
    assert_eq!(rig.report.progress, Progress::Revoked { epoch: Epoch(2) });
}

#[test]
fn a_release_ends_the_wait_and_a_late_request_does_not_restart_it() {
    let mut rig = Rig::booted();
    rig.follow(1, "m2");
    request_lease(&mut rig, 1, false);
    request_lease(&mut rig, 2, false);
    rig.order(2, Task::Revoke);
    request_lease(&mut rig, 4, true);
    assert_eq!(rig.report.progress, Progress::Revoked { epoch: Epoch(2) });
    request_lease(&mut rig, 3, false);
    assert_eq!(rig.report.progress, Progress::Revoked { epoch: Epoch(2) });
}

#[test]
fn no_lease_is_granted_to_an_unknown_node_or_under_a_promise_to_another_epoch() {
    let mut rig = Rig::booted();
    rig.follow(1, "m3");
    request_lease(&mut rig, 1, false);
    request_lease(&mut rig, 2, false);
    assert_eq!(answer(&rig), Some(Duration::ZERO));
    rig.order(2, Task::Revoke);
    request_lease(&mut rig, 3, false);
    assert_eq!(answer(&rig), Some(Duration::ZERO));
    assert_eq!(rig.report.progress, Progress::Revoked { epoch: Epoch(2) });
}

#[test]
fn a_restarted_grantor_waits_as_if_it_had_just_granted() {
    let mut rig = Rig::with(DurableState {
        promised: Epoch(1),
        failsafe: Some(Epoch(1)),
        ..DurableState::default()
    });
    rig.tick(1);
    rig.order(2, Task::Revoke);
    assert!(matches!(rig.report.progress, Progress::Busy { .. }));
    rig.tick(1580);
    assert_eq!(rig.report.progress, Progress::Revoked { epoch: Epoch(2) });
    rig.order(3, Task::Revoke);
    assert_eq!(rig.machine.durable().failsafe, None);
}
