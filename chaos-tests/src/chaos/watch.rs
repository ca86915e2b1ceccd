//! Polls `quorate status` and process liveness during a round.

use std::fs;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use anyhow::{Result, anyhow, ensure};
use quorate_api::clock::Clock;

use super::api::{Api, within};
use super::judge::{Poll, Reported};
use crate::lab::{ClusterStatus, Lab};

/// The poll interval.
const EVERY: Duration = Duration::from_millis(400);

/// Longer than a silence that is taken for a death.
const SETTLED: Duration = Duration::from_secs(1);

/// Polls until it is stopped.
#[derive(Debug)]
pub(super) struct Watch {
    stop: Arc<AtomicBool>,
    thread: JoinHandle<Vec<Poll>>,
}

impl Watch {
    pub(super) fn start(api: &Arc<Api>) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let (api, stopped) = (api.clone(), stop.clone());
        let thread = thread::spawn(move || {
            let mut polls = Vec::new();
            while !stopped.load(Ordering::Relaxed) {
                polls.push(poll(&api));
                thread::sleep(EVERY);
            }
            polls
        });
        Self { stop, thread }
    }

    pub(super) fn finish(self) -> Result<Vec<Poll>> {
        self.stop.store(true, Ordering::Relaxed);
        self.thread.join().map_err(|_| anyhow!("watching the status panicked"))
    }
}

/// The longest that a replica may spend applying: an `UPDATE` of a table without a key takes minutes, but needs no
/// intervention.
const APPLYING_MAX: Duration = Duration::from_mins(10);

/// A replica that is behind by less has nothing of an earlier round to apply.
const CAUGHT_UP_MS: u64 = 1000;

/// Waits until every replica has applied what it received, or the next round would be blamed for it.
pub(super) fn wait_caught_up(api: &Api) -> Result<()> {
    let behind = |lag: Option<u64>| lag.is_some_and(|lag| lag >= CAUGHT_UP_MS);
    let done = |status: &ClusterStatus| status.is_whole() && !status.nodes.iter().any(|node| behind(node.lag_ms));
    wait(api, APPLYING_MAX, done)
}

pub(super) fn wait(api: &Api, limit: Duration, wanted: impl Fn(&ClusterStatus) -> bool) -> Result<()> {
    within(limit, || {
        let status = api.mariadb()?;
        ensure!(wanted(&status), "MariaDB is not healthy: {status:?}");
        Ok(())
    })
}

/// Waits until every process runs and every node is healthy or only has to apply its backlog. This must still hold a
/// moment later, because the status detects a failure with a delay.
pub(super) fn wait_whole(api: &Api, limit: Duration) -> Result<()> {
    let (lab, begun) = (&api.lab, Clock.now());
    let whole = |status: &ClusterStatus| {
        let expected = lab.info().map(|info| (info.mariadb.len(), info.supervisors.len()));
        status.is_whole_but_for(&["lagging"]) && expected.is_ok_and(|all| all == living(lab))
    };
    loop {
        let left = limit.saturating_sub(Clock.now().since(begun));
        wait(api, left, whole)?;
        thread::sleep(SETTLED);
        if api.mariadb().is_ok_and(|status| whole(&status)) {
            return Ok(());
        }
    }
}

fn poll(api: &Api) -> Poll {
    let (nodes, supervisors) = living(&api.lab);
    let requested = Clock.now();
    let status = api.mariadb();
    Poll {
        requested,
        answered: Clock.now(),
        state: status.as_ref().map_or(Reported::Nothing, reported_state),
        apply: status.map_or(Duration::ZERO, |status| {
            Duration::from_millis(status.forecast.applying_ms)
        }),
        nodes,
        supervisors,
    }
}

/// An alarm beside an open epoch may be about the writes or about something else, so it is no promise.
fn reported_state(status: &ClusterStatus) -> Reported {
    match (status.phase.as_str(), status.alarms.is_empty()) {
        ("open", true) => Reported::Writable,
        ("open", false) => Reported::Nothing,
        _ => Reported::Closed,
    }
}

/// How many nodes (agent and server) and supervisors run, frozen ones not counted.
fn living(lab: &Lab) -> (usize, usize) {
    let Ok(info) = lab.info() else {
        return (0, 0);
    };
    let nodes = info
        .mariadb
        .iter()
        .filter(|node| runs(node.pid) && runs(node.agent_pid));
    let supervisors = info.supervisors.iter().filter(|it| runs(it.pid));
    (nodes.count(), supervisors.count())
}

/// Whether a process exists and is neither stopped nor dead.
pub(super) fn runs(pid: Option<i32>) -> bool {
    let stat = pid.and_then(|pid| fs::read_to_string(format!("/proc/{pid}/stat")).ok());
    // The state follows the name, which is in parentheses and may hold any character.
    let state = stat
        .as_deref()
        .and_then(|stat| stat.rsplit_once(") ")?.1.chars().next());
    state.is_some_and(|state| !matches!(state, 'T' | 't' | 'Z' | 'X'))
}
