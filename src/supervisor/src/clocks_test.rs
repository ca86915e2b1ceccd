use quorate_model::Epoch;
use quorate_model::mariadb::{Admission, LeaseKind, ProbeFacts, ProxyState, ServerFacts};
use serde_json::json;

use super::*;

const START_MS: u64 = 1_800_000_000_000;

fn at(ms: u64) -> Moment {
    Moment::from_micros(ms * 1000)
}

/// The estimated offset after one report a second, each with the peer's offset and its delay in transit.
fn estimate(reports: impl IntoIterator<Item = (i64, u64)>) -> Option<i64> {
    let (mut state, mut now) = (State::default(), 0);
    for (offset, delay) in reports {
        now += 1000;
        let clock = UnixMillis((START_MS + now - delay).saturating_add_signed(offset));
        state.record(Source::mariadb("main", "m1"), Some(clock), at(now));
    }
    let offsets = state.offsets(difference(UnixMillis(START_MS + now), at(now)), at(now));
    offsets.first().map(|(_, offset)| *offset)
}

fn notices(offsets: &[(&str, &[i64])]) -> Vec<String> {
    differing_hosts(
        &offsets
            .iter()
            .map(|(host, it)| (format!("host {host}"), it.to_vec()))
            .collect(),
    )
}

#[test]
fn delayed_reports_are_not_a_slow_clock() {
    for timely in 0..10 {
        let delays = (0..60).map(|nth| (0, if nth % 10 == timely { 3 } else { 4000 }));
        assert_eq!(estimate(delays), Some(-3));
    }
    assert_eq!(estimate([(0, 4000); 3]), None);
}

#[test]
fn a_step_in_either_direction_is_measured() {
    let stepped = |offset, seconds| estimate([(0, 0); 15].into_iter().chain(vec![(offset, 0); seconds]));
    assert_eq!(stepped(5000, 1), Some(5000));
    assert_eq!(stepped(-5000, 20), Some(-5000));
}

#[test]
fn a_silent_peer_is_not_judged() {
    let mut state = State::default();
    for now in [0, 6000] {
        state.record(Source::mariadb("main", "m1"), Some(UnixMillis(START_MS + now)), at(now));
    }
    assert_eq!(state.offsets(0, at(7000)).len(), 1);
    assert_eq!(state.offsets(0, at(17_000)), []);
}

#[test]
fn the_host_that_differs_from_the_majority_is_named() {
    assert_eq!(
        notices(&[("a", &[0]), ("b", &[5000, 4990]), ("c", &[-20])]),
        ["the clock of host b is 5.0 s ahead of that of most hosts"]
    );
    // This supervisor runs on host a, with more processes than the others have together.
    assert_eq!(
        notices(&[("a", &[0, 0, 0]), ("b", &[259_200_000]), ("c", &[259_200_000])]),
        ["the clock of host a is 3 days behind that of most hosts"]
    );
    assert_eq!(
        notices(&[("a", &[0]), ("b", &[-1500])]),
        ["the clock of host b is 1.5 s behind that of host a"]
    );
}

#[test]
fn a_small_difference_or_one_late_process_is_no_notice() {
    assert!(notices(&[("a", &[0]), ("b", &[900]), ("c", &[-3000, -10])]).is_empty());
}

#[test]
fn a_replica_does_not_lag_by_the_offset_of_its_clock() {
    assert_eq!(corrected_lag(60_200, 60_000), 200);
    assert_eq!(corrected_lag(59_990, 60_000), 0);
    assert_eq!(corrected_lag(2000, -60_000), 62_000);
    assert_eq!(corrected_lag(0, -60_000), 0);
    assert_eq!(corrected_lag(700, 400), 700);
}

/// The lag in a report from `node`, which follows m1, after it was received.
fn received_lag(clocks: &Clocks, node: &str, clock: Option<u64>, now: u64) -> Option<u64> {
    let facts = ServerFacts {
        lag_ms: Some(60_200),
        ..ServerFacts::default()
    };
    let server = ServerState::Running {
        facts,
        age: Duration::ZERO,
    };
    let progress = Progress::Following {
        epoch: Epoch(1),
        source: "m1".into(),
    };
    let report = json!({
        "node": node, "incarnation": "i", "server_id": 1, "boot_nonce": 1, "seq": now, "promised": 1, "fenced": 0,
        "door": ProxyState::Closed, "ackable": [], "admitted": Admission::default(), "server": server,
        "progress": progress, "vouch": true, "pristine": false, "probes": ProbeFacts::default(),
        "lease": LeaseKind::None, "wants_handover": false, "findings": [], "clock": clock,
    });
    let mut frame = ToSupervisor::Agent(serde_json::from_value(report).unwrap());
    clocks.receive("main", node, &mut frame, at(now));
    let ToSupervisor::Agent(report) = frame else {
        return None;
    };
    let ServerState::Running { facts, .. } = report.server else {
        return None;
    };
    facts.lag_ms
}

#[test]
fn only_the_report_of_the_replica_with_the_fast_clock_is_corrected() {
    let clocks = Clocks::default();
    let lags = [0, 6000].map(|now| {
        received_lag(&clocks, "m1", Some(START_MS + now), now);
        // m4 has an older agent, which sends no clock.
        [("m2", Some(60_000)), ("m3", Some(0)), ("m4", None)]
            .map(|(node, offset)| received_lag(&clocks, node, offset.map(|ms| START_MS + now + ms), now))
    });
    assert_eq!(lags[1], [Some(200), Some(60_200), Some(60_200)]);
}
