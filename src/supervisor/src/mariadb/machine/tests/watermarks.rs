//! When the leader commits watermarks.

use std::time::Duration;

use quorate_model::mariadb::ServerState;
use quorate_model::{Change, FORMAT};

use super::rig::{REPORT_EVERY, Rig, proposed};

/// Counts the commits of watermarks in a minute with this many transactions per second.
fn commits_in_a_minute(format: u32, rate: u64) -> (Rig, usize) {
    let mut rig = Rig::leading();
    rig.state.format = format;
    let mut effects = rig.applied();
    let mut commits = 0;
    for step in 0..600 {
        for command in proposed(&effects) {
            assert!(matches!(command.change, Change::WatermarksRaised { .. }), "{command:?}");
            rig.commit(command);
            commits += 1;
        }
        effects = rig.run_with(REPORT_EVERY, &["m1", "m2", "m3"], |_, report| {
            if let ServerState::Running { facts, .. } = &mut report.server {
                facts.received = format!("0-1-{}", 9 + step * rate / 10).parse().unwrap();
                (facts.applied, facts.binlog_pos) = (facts.received.clone(), facts.received.clone());
            }
        });
    }
    (rig, commits)
}

#[test]
fn a_busy_cluster_commits_every_ten_seconds_and_records_no_event() {
    let (rig, commits) = commits_in_a_minute(FORMAT, 100);
    assert_eq!(commits, 6);
    assert_eq!(rig.state.watermarks.len(), 3);
    assert!(rig.state.watermarks.values().all(|it| it.gtid.seq > 4_000));
    assert_eq!(rig.state.event_log, Rig::leading().state.event_log);
}

#[test]
fn heartbeats_alone_are_committed_only_at_first() {
    assert_eq!(commits_in_a_minute(FORMAT, 4).1, 1);
}

#[test]
fn the_last_positions_are_committed_while_writes_are_blocked() {
    let (mut rig, _) = commits_in_a_minute(FORMAT, 4);
    let effects = rig.run(Duration::from_secs(2), &[]);
    rig.commit(proposed(&effects)[0]);
    assert_eq!(rig.state.watermarks[&"m2".into()].gtid.seq, 248);
}

#[test]
fn nothing_is_committed_during_the_rollback_window() {
    assert_eq!(commits_in_a_minute(3, 100).1, 0);
}
