use quorate_model::mariadb::{LeaseKind, ProxyState};
use quorate_model::{Epoch, Moment};

use super::rig::Rig;
use crate::mariadb::machine::{Effect, Event};

#[test]
fn a_lease_lasts_for_its_ttl_from_when_the_report_was_sent() {
    let mut rig = Rig::serving(1);
    let sent = rig.now;
    assert_eq!(rig.proxy.state, ProxyState::Open { epoch: Epoch(1) });
    assert_eq!(rig.report.lease, LeaseKind::Supervisors);
    rig.tick(1499);
    assert_eq!(rig.proxy.state, ProxyState::Open { epoch: Epoch(1) });
    assert_eq!(
        rig.machine.lease_deadline(),
        Moment::from_micros(sent.as_micros() + 1_500_000)
    );
    rig.tick(1);
    assert_eq!(rig.proxy.state, ProxyState::Replicas { epoch: Epoch(1) });
    assert_eq!(rig.report.lease, LeaseKind::None);
    assert_eq!(rig.machine.lease_deadline(), Moment::ZERO);
}

#[test]
fn a_lease_of_another_epoch_or_for_an_unknown_report_is_ignored() {
    let mut rig = Rig::serving(2);
    rig.tick(2000);
    rig.lease(1, 1500);
    rig.report.seq += 1000;
    rig.lease(2, 1500);
    assert_eq!(rig.proxy.state, ProxyState::Replicas { epoch: Epoch(2) });
}

#[test]
fn the_machine_wakes_no_later_than_the_lease_expires() {
    let mut rig = Rig::serving(1);
    rig.tick(1450);
    assert!(rig.machine.next_wake_time() <= rig.now.after(std::time::Duration::from_millis(50)));
}

#[test]
fn a_report_goes_out_at_least_at_its_interval() {
    let mut rig = Rig::booted();
    rig.tick(100);
    let seq = rig.report.seq;
    rig.tick(99);
    assert_eq!(rig.report.seq, seq);
    rig.tick(1);
    assert_eq!(rig.report.seq, seq + 1);
    rig.event(Event::Stream(Some(rig.now)));
    assert_eq!(rig.report.seq, seq + 2, "a stream that begins is reported at once");
    assert!(rig.log.iter().any(|effect| matches!(effect, Effect::Probe(_))));
}
