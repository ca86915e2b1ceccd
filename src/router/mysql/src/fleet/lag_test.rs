//! Checks lag estimates without synchronised clocks, across failovers, and beyond the recorded history.

use super::*;

const S: u64 = 1_000_000_000_000;

fn ms(at: u64) -> Moment {
    Moment::from_micros(at * 1000)
}

fn reading(at: u64, sequence: u64, beat: Option<(u64, u64)>) -> PollSample {
    PollSample {
        sent_at: ms(at),
        sequence,
        heartbeat: beat.map(|(epoch, written_ms)| Heartbeat {
            epoch: Epoch(epoch),
            written_ms,
        }),
    }
}

fn lag(reference: &PrimaryHistory, at: u64, sequence: u64, beat: Option<(u64, u64)>) -> Option<u128> {
    let lag = reference.lag(reading(at, sequence, beat), ms(at));
    lag.map(|lag| lag.as_millis())
}

#[test]
fn a_replica_is_as_new_as_the_primary_was_when_last_seen_there() {
    let mut reference = PrimaryHistory::default();
    assert_eq!(lag(&reference, 0, S, None), None);
    reference.record_poll(Epoch(1), reading(1000, S + 1, None));
    reference.record_poll(Epoch(1), reading(1100, S + 1, None));
    reference.record_poll(Epoch(1), reading(1200, S + 9, None));
    assert_eq!(lag(&reference, 1210, S + 9, None), Some(10));
    assert_eq!(lag(&reference, 1210, S + 20, None), Some(10));
    assert_eq!(lag(&reference, 1210, S + 8, None), Some(110));
    assert_eq!(lag(&reference, 1210, S, None), None, "never seen there");
}

#[test]
fn an_idle_primary_causes_no_lag() {
    let mut reference = PrimaryHistory::default();
    for at in 0..1000 {
        reference.record_poll(Epoch(1), reading(at * 100, S + 5, None));
    }
    assert_eq!(lag(&reference, 99_950, S + 5, None), Some(50));
}

#[test]
fn the_heartbeat_gives_lag_beyond_the_history_despite_clock_skew() {
    // The primary's clock is ahead by 7,000,000 ms. A beat a second, seen 30 to 90 ms later.
    let mut reference = PrimaryHistory::default();
    for n in 0..100_u64 {
        let written = n * 1000;
        let seen = written + 30 + (n * 7) % 60;
        reference.record_poll(Epoch(1), reading(seen, S + n, Some((1, written + 7_000_000))));
    }
    let behind = lag(&reference, 99_500, 0, Some((1, 10_000 + 7_000_000))).unwrap();
    assert!((89_400..=89_500).contains(&behind), "{behind}");
    // The same row from an earlier primary gives no estimate, since that clock's offset is unknown.
    assert_eq!(lag(&reference, 99_500, 0, Some((0, 10_000 + 7_000_000))), None);
}

#[test]
fn a_clock_change_makes_no_replica_look_fresh() {
    for jump in [-3_600_000_i64, 3_600_000] {
        let mut reference = PrimaryHistory::default();
        for n in 0..40_u64 {
            let skew = 10_000_000 + if n < 20 { 0 } else { jump };
            let written = u64::try_from(i64::try_from(n * 1000).unwrap() + skew).unwrap();
            reference.record_poll(Epoch(1), reading(n * 1000 + 40, S + n, Some((1, written))));
        }
        let old_beat = 10_000_000 + 10_000;
        let behind = lag(&reference, 40_000, 0, Some((1, old_beat))).unwrap();
        assert!(behind >= 29_900, "{jump}: {behind}");
    }
}

#[test]
fn lag_does_not_grow_while_no_primary_is_open() {
    let mut reference = PrimaryHistory::default();
    reference.record_poll(Epoch(1), reading(1000, S + 1, None));
    reference.stop_clock(ms(1050));
    reference.stop_clock(ms(5000));
    assert_eq!(lag(&reference, 9000, S + 1, None), Some(50));
    reference.resume_clock(ms(9000));
    assert_eq!(lag(&reference, 9030, S + 1, None), Some(80));
    // The new primary lacks the unacknowledged tail; lag is measured against it from its first poll.
    reference.record_poll(Epoch(2), reading(9040, S, None));
    assert_eq!(lag(&reference, 9050, S, None), Some(10));
}

#[test]
fn a_long_history_is_thinned_and_never_understates_lag() {
    let mut reference = PrimaryHistory::default();
    for n in 0..10_000_u64 {
        reference.record_poll(Epoch(1), reading(n * 100, S + n, None));
    }
    assert!(reference.samples.len() <= SAMPLES_MAX);
    for n in (0..10_000_u64).step_by(37) {
        let truth = u128::from(999_900 - n * 100);
        if let Some(behind) = lag(&reference, 999_900, S + n, None) {
            assert!(behind >= truth, "{n}: {behind} < {truth}");
        }
    }
    assert_eq!(lag(&reference, 999_900, S + 9_990, None), Some(900));
}

#[test]
fn the_lag_behind_a_lost_primary_does_not_grow() {
    let mut reference = PrimaryHistory::default();
    assert_eq!(reference.final_lag(reading(0, S, None)), None);
    reference.record_poll(Epoch(1), reading(1000, S, None));
    reference.record_poll(Epoch(1), reading(4000, S + 1, None));
    assert_eq!(reference.final_lag(reading(90_000, S + 1, None)), Some(Duration::ZERO));
    assert_eq!(
        reference.final_lag(reading(90_000, S, None)),
        Some(Duration::from_secs(3))
    );
}
