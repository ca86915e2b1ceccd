//! Supervisors record scripted readings, and their merged report is compared with the script.

use std::ops::Range;

use quorate_api::clients::Delay;
use quorate_api::records::{Cause, Verdict};
use quorate_api::rest::{Service, ServiceAvailability};
use quorate_testkit::Rng;

use super::reading::Reading;
use super::timeline::SPANS_MAX;
use super::*;

/// 2026-04-10 at noon, in a month of 30 days.
const START: u64 = 1_775_822_400_000;
const DAY: u64 = 86_400_000;
const WORKS: Reading = Reading::Works {
    age_ms: 0,
    for_ms: None,
};

fn silent() -> Reading {
    Reading::Silent("silent".to_owned())
}

/// Runs one process of a supervisor for these seconds since `START`. Its machine booted long ago.
fn run(timeline: &mut Timeline, seconds: Range<u64>, script: impl Fn(u64, &mut Sample) -> Reading) {
    run_service(Service::Redis, timeline, seconds, script);
}

fn run_service(
    service: Service,
    timeline: &mut Timeline,
    seconds: Range<u64>,
    script: impl Fn(u64, &mut Sample) -> Reading,
) {
    let mut recorder = Recorder::default();
    for ms in (seconds.start * 1000..seconds.end * 1000).step_by(500) {
        let mut sample = Sample {
            now: START + ms,
            running_ms: ms - seconds.start * 1000,
            booted_ms: DAY,
            has_quorum: true,
            ..Sample::default()
        };
        let reading = script(ms / 1000, &mut sample);
        sample.readings.insert(service, reading);
        recorder.record(timeline, &sample);
    }
}

fn copy(from: &Timeline, into: &mut Timeline) {
    let mut cursor = u64::MAX;
    loop {
        for (number, day) in from.next_days(START, &mut cursor) {
            into.merge(number, day);
        }
        if cursor == u64::MAX {
            return;
        }
    }
}

fn reported(timeline: &Timeline, second: u64) -> ServiceAvailability {
    let month = Month::parse("2026-04").unwrap();
    report(timeline, &month, START + second * 1000).services.remove(0)
}

/// The start and length of each outage, in milliseconds.
fn outages(report: &ServiceAvailability) -> Vec<(u64, u64)> {
    let all = report.outages.iter();
    all.map(|it| (it.start_unix_ms - START, it.length_ms)).collect()
}

#[test]
fn an_outage_starts_at_the_last_good_reading_and_names_the_host() {
    let mut timeline = Timeline::default();
    run(&mut timeline, 0..100, |second, sample| match second {
        0..5 => silent(),
        // The poll of a lost host takes three seconds.
        20..23 => Reading::Works {
            age_ms: sample.now - START - 20_000,
            for_ms: None,
        },
        23..41 => {
            sample.host_cause = (second > 30).then(|| "db1 is down".to_owned());
            silent()
        }
        _ => WORKS,
    });
    let report = reported(&timeline, 100);
    assert_eq!(outages(&report), [(20_000, 20_500)]);
    assert_eq!(report.outages[0].cause, "db1 is down");
    assert_eq!((report.from_unix_ms, report.unknown_ms), (START + 5000, 0));
    assert_eq!(report.budget_left_ms, 259_200 - 20_500);
}

/// Adds a router's report of requests that wait from 20 s to 28.2 s.
fn report_wait(second: u64, sample: &mut Sample) {
    if (22..31).contains(&second) {
        let ms_since = |ms: u64| sample.now.saturating_sub(START + ms);
        let delay = Delay {
            began_ms_ago: ms_since(20_000),
            ended_ms_ago: ms_since(28_200),
        };
        sample.delays.push((Service::Redis, delay));
    }
}

#[test]
fn a_wait_that_only_a_router_sees_has_the_length_that_it_measured() {
    for has_quorum in [true, false] {
        let mut timeline = Timeline::default();
        // Writes wait for a lost replica, while the masters answer the supervisors.
        run(&mut timeline, 0..100, |second, sample| {
            sample.has_quorum = has_quorum;
            report_wait(second, sample);
            WORKS
        });
        let outages = outages(&reported(&timeline, 100));
        assert_eq!(outages, [(20_000, 8200)], "with a quorum: {has_quorum}");
    }
}

#[test]
fn a_router_that_is_cut_off_with_a_supervisor_adds_no_outage() {
    let (mut isolated, mut leader) = (Timeline::default(), Timeline::default());
    run(&mut isolated, 0..100, |second, sample| {
        sample.has_quorum = second < 20;
        report_wait(second, sample);
        if (20..50).contains(&second) { silent() } else { WORKS }
    });
    run(&mut leader, 0..100, |_, _| WORKS);
    copy(&isolated, &mut leader);
    assert_eq!(outages(&reported(&leader, 100)), []);
}

#[test]
fn a_host_is_blamed_for_a_failover_that_ended_just_before_it_was_found_down() {
    let mut timeline = Timeline::default();
    run(&mut timeline, 0..100, |second, sample| {
        sample.host_cause = (second >= 57).then(|| "db1 is down".to_owned());
        if matches!(second, 10..13 | 50..53) {
            silent()
        } else {
            WORKS
        }
    });
    let causes = reported(&timeline, 100).outages.into_iter().map(|it| it.cause);
    assert_eq!(Vec::from_iter(causes), ["silent", "db1 is down"]);
}

#[test]
fn a_host_is_not_blamed_for_a_long_outage_that_ended_before_its_loss() {
    let mut timeline = Timeline::default();
    run(&mut timeline, 0..100, |second, sample| {
        sample.host_cause = (second >= 50).then(|| "db1 is down".to_owned());
        if (10..40).contains(&second) { silent() } else { WORKS }
    });
    assert_eq!(reported(&timeline, 100).outages[0].cause, "silent");
}

#[test]
fn maintenance_of_a_dead_host_does_not_change_the_cause_of_its_outage() {
    let mut timeline = Timeline::default();
    run(&mut timeline, 0..100, |second, sample| {
        let cause = if second < 42 {
            "db1 is down"
        } else {
            "db1 is down for maintenance"
        };
        sample.host_cause = (second >= 26).then(|| cause.to_owned());
        if (20..40).contains(&second) { silent() } else { WORKS }
    });
    assert_eq!(reported(&timeline, 100).outages[0].cause, "db1 is down");
}

#[test]
fn a_supervisor_that_is_cut_off_adds_no_outage_and_hides_none() {
    let (mut isolated, mut leader) = (Timeline::default(), Timeline::default());
    run(&mut isolated, 0..100, |second, sample| {
        sample.has_quorum = second < 10;
        if (10..50).contains(&second) { silent() } else { WORKS }
    });
    run(&mut leader, 0..100, |second, sample| {
        sample.is_leader = true;
        match second {
            60..62 => silent(),
            62..65 => Reading::Fails("fails".to_owned()),
            _ => WORKS,
        }
    });
    copy(&leader, &mut isolated);
    assert_eq!(outages(&reported(&isolated, 100)), [(59_500, 5000)]);
}

#[test]
fn a_supervisor_that_was_cut_off_with_the_primary_does_not_erase_the_failover() {
    let merged = |has_failed_over: bool| {
        let (mut isolated, mut leader) = (Timeline::default(), Timeline::default());
        run_service(Service::Sql, &mut isolated, 0..100, |_, _| WORKS);
        run_service(Service::Sql, &mut leader, 0..100, |second, sample| {
            sample.is_leader = true;
            sample.failover_ms_ago = sample.now.checked_sub(START + 22_800).filter(|_| has_failed_over);
            if (20..23).contains(&second) { silent() } else { WORKS }
        });
        copy(&isolated, &mut leader);
        outages(&reported(&leader, 100))
    };
    assert_eq!(merged(true), [(19_500, 3300)]);
    // Only the leader could not reach the primary.
    assert_eq!(merged(false), []);
}

#[test]
fn unobserved_time_is_down_after_a_power_cut_and_otherwise_unknown() {
    let restarted = |booted_ms: u64, first: Reading| {
        let mut timeline = Timeline::default();
        run(&mut timeline, 0..10, |_, _| WORKS);
        run(&mut timeline, 70..100, |second, sample| {
            sample.booted_ms = booted_ms;
            if second == 70 { first.clone() } else { WORKS }
        });
        reported(&timeline, 100)
    };
    let stopped = restarted(DAY, WORKS);
    assert_eq!((stopped.down_ms, stopped.unknown_ms), (0, 60_500));
    assert!(stopped.percent < 40.0, "{stopped:?}");
    for (report, length) in [(restarted(20_000, WORKS), 60_500), (restarted(DAY, silent()), 61_000)] {
        assert_eq!((outages(&report), report.unknown_ms), (vec![(9500, length)], 0));
        assert_eq!(report.outages[0].cause, "nothing was running");
    }
}

#[test]
fn the_routers_reports_count_although_the_servers_answer() {
    let mut timeline = Timeline::default();
    // Requests wait from second 20 to 30. A router reports that after 3 s, and for 2 s too long.
    run(&mut timeline, 0..60, |second, sample| {
        let complaint = (23..32)
            .contains(&second)
            .then_some((Service::Redis, Complaint::LongWaits));
        sample.complaints.extend(complaint);
        WORKS
    });
    assert_eq!(outages(&reported(&timeline, 60)), [(20_000, 9500)]);
}

#[test]
fn merges_in_any_order_give_the_strongest_verdict_on_each_instant() {
    let cause = Cause::default;
    let verdicts = [
        Verdict::Off,
        Verdict::Suspected(cause()),
        Verdict::Up,
        Verdict::Down(cause()),
    ];
    for seed in 0..200 {
        let (mut rng, mut expected) = (Rng::new(seed), [None; 130]);
        let mut timelines = [(); 3].map(|()| Timeline::default());
        // Around midnight.
        let start = START + DAY / 2 - 60;
        for _ in 0..20 {
            let (from, length, kind) = (rng.index(100), 1 + rng.index(30), rng.index(4));
            let time = start + from as u64..start + (from + length) as u64;
            timelines[rng.index(3)].add(Service::Sql, time, &verdicts[kind]);
            for instant in &mut expected[from..from + length] {
                *instant = Some(kind).max(*instant);
            }
        }
        timelines.rotate_left(rng.index(3));
        let [mut merged, second, third] = timelines;
        copy(&second, &mut merged);
        copy(&third, &mut merged);
        for (at, kind) in (start..).zip(expected) {
            let mut spans = merged.spans(Service::Sql, 0..u64::MAX);
            let found = spans.find(|it| (it.from..it.to).contains(&at)).map(|it| &it.verdict);
            assert_eq!(found, kind.map(|it| &verdicts[it]), "seed {seed}");
        }
    }
}

#[test]
fn space_is_bounded_and_no_downtime_is_dropped() {
    let mut timeline = Timeline::default();
    timeline.add(Service::Redis, START - 500 * DAY..START + 2_000_000, &Verdict::Up);
    for nth in 0..300 {
        let from = START + nth * 5000;
        timeline.add(Service::Redis, from..from + 2000, &Verdict::Down(Cause::default()));
    }
    assert!(reported(&timeline, 2000).down_ms >= 600_000);
    assert!(timeline.spans(Service::Redis, START..START).count() <= SPANS_MAX);
    let of = |month| report(&timeline, &Month::parse(month).unwrap(), START).services;
    assert_eq!(of("2025-03")[0].up_ms, 31 * DAY);
    assert!(of("2024-12").is_empty() && of("2026-05").is_empty());
}

#[test]
fn a_month_is_written_in_one_way() {
    assert_eq!(Month::at(START), Month::parse("2026-04"));
    for wrong in [
        "",
        "2026",
        "2026-4",
        "2026-13",
        "202604",
        "2026-04-01",
        "1969-12",
        "+002026-04",
    ] {
        assert_eq!(Month::parse(wrong), None, "{wrong}");
    }
}
