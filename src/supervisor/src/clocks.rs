//! Measures the peers' wall clocks, and finds the hosts whose clock differs from the others.
//!
//! A reading is late by its time in transit, so of a peer's recent readings the least delayed one is used. Readings are
//! compared with this supervisor's monotonic clock, so a step of its own wall clock does not distort them.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use quorate_api::link::ToSupervisor;
use quorate_api::rest::{FindingView, SeverityView};
use quorate_model::mariadb::{AgentReport, Progress, ServerState};
use quorate_model::redis::Observations;
use quorate_model::{FindingCode, Moment, UnixMillis};
use quorate_planner::redis::reachable_views;

use crate::components::{Component, Components};

/// A larger difference between two clocks is reported.
const OFFSET_MAX_MS: u64 = 1000;
/// Readings are kept for the current period of this length and the previous one.
const PERIOD: Duration = Duration::from_secs(10);
/// A peer is judged only after it has been read for this long, since its first reports may all be late.
const OBSERVED_MIN: Duration = Duration::from_secs(5);
/// A peer that has not been read for this long is not reported.
const SILENT_AFTER: Duration = Duration::from_secs(10);
/// A silent peer is forgotten after this long. Until then, its clock still explains the heartbeats that it wrote.
const FORGET_AFTER: Duration = Duration::from_mins(10);
/// The replies of a slower poll may be too old to use.
const POLL_DURATION_MAX: Duration = Duration::from_millis(300);

/// The clocks of all peers.
#[derive(Debug, Default)]
pub(crate) struct Clocks(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    readings: BTreeMap<Source, Readings>,
    /// The primary that each MariaDB agent last replicated from.
    primaries: BTreeMap<Source, Source>,
}

/// The process whose clock is read.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Source {
    Component(Component),
    /// A Redis server without an agent, by its announced host name or its IP address.
    RedisServer {
        host: String,
        address: String,
    },
}

/// A peer's wall clock minus this supervisor's monotonic clock, in milliseconds. Each period keeps its greatest value.
#[derive(Debug)]
struct Readings {
    first_at: Moment,
    last_at: Moment,
    period_began: Moment,
    current: i64,
    previous: i64,
}

impl Clocks {
    /// Reads the clock in an agent's report, and removes the difference between two clocks from a replica's lag.
    pub(crate) fn receive(&self, cluster: &str, agent: &str, frame: &mut ToSupervisor, now: Moment) {
        let names = || (cluster.to_owned(), agent.to_owned());
        match frame {
            ToSupervisor::Agent(report) => {
                let mut state = self.state();
                state.record(Source::mariadb(cluster, agent), report.clock, now);
                state.correct_lag(cluster, report);
            }
            ToSupervisor::RedisAgent(report) => {
                let ((cluster, id), clock) = (names(), report.host_probe.as_ref().map(|it| it.clock));
                let source = Source::Component(Component::RedisAgent { cluster, id });
                self.state().record(source, clock, now);
            }
            ToSupervisor::SeaweedfsAgent(report) => {
                let ((cluster, id), clock) = (names(), report.host_probe.as_ref().map(|it| it.clock));
                let source = Source::Component(Component::SeaweedfsAgent { cluster, id });
                self.state().record(source, clock, now);
            }
            _ => {}
        }
    }

    /// Reads the `TIME` of the Redis servers without an agent, from a poll that ran from `begun` until `now`.
    pub(crate) fn record_poll(&self, observations: &Observations, begun: Moment, now: Moment) {
        if now.since(begun) > POLL_DURATION_MAX {
            return;
        }
        for view in reachable_views(observations).filter(|view| view.without_agent) {
            let Some(own) = view.own_line() else { continue };
            let address = own.address.clone().unwrap_or_default();
            let ip = address.rsplit_once(':').map_or("", |(ip, _)| ip);
            let host = own.host.as_deref().unwrap_or(ip).to_owned();
            let clock = Some(UnixMillis(view.at_unix_ms));
            self.state().record(Source::RedisServer { host, address }, clock, now);
        }
    }

    /// A notice for each host whose clock differs. `unix` is this supervisor's wall clock at `now`.
    pub(crate) fn findings(&self, components: &Components, now: Moment, unix: UnixMillis) -> Vec<FindingView> {
        let hosts = self.hosts(components, now, unix);
        differing_hosts(&hosts).into_iter().map(finding).collect()
    }

    /// The time by the [reference] clock.
    pub(crate) fn agreed_time(&self, components: &Components, now: Moment, unix: UnixMillis) -> UnixMillis {
        let hosts = self.hosts(components, now, unix);
        let offset = reference(&host_clocks(&hosts)).map_or(0, |(_, offset)| offset);
        UnixMillis(unix.0.saturating_add_signed(offset))
    }

    /// The offsets of each host's processes from this supervisor's clock.
    fn hosts(&self, components: &Components, now: Moment, unix: UnixMillis) -> BTreeMap<String, Vec<i64>> {
        let (me, own) = (Source::Component(components.me().clone()), difference(unix, now));
        let mut sources = self.state().offsets(own, now);
        sources.push((me, 0));
        let mut hosts: BTreeMap<String, Vec<i64>> = BTreeMap::new();
        for (source, offset) in sources {
            hosts.entry(source.host(components)).or_default().push(offset);
        }
        hosts
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn record(&mut self, source: Source, clock: Option<UnixMillis>, now: Moment) {
        let Some(value) = clock.filter(|it| it.0 > 0).map(|it| difference(it, now)) else {
            return;
        };
        if let Some(readings) = self.readings.get_mut(&source) {
            return readings.add(value, now);
        }
        self.readings.retain(|_, it| now.since(it.last_at) < FORGET_AFTER);
        self.primaries.retain(|replica, _| self.readings.contains_key(replica));
        self.readings.insert(source, Readings::new(value, now));
    }

    /// How far each live peer's clock is ahead of one whose reading is `own`.
    fn offsets(&self, own: i64, now: Moment) -> Vec<(Source, i64)> {
        let live = self
            .readings
            .iter()
            .filter(|(_, it)| now.since(it.last_at) < SILENT_AFTER);
        live.filter_map(|(source, it)| Some((source.clone(), it.estimate()?.saturating_sub(own))))
            .collect()
    }

    /// An agent measures lag as its own clock minus the primary's clock in the newest heartbeat.
    fn correct_lag(&mut self, cluster: &str, report: &mut AgentReport) {
        let replica = Source::mariadb(cluster, report.node.as_str());
        if let Progress::Following { source, .. } = &report.progress {
            self.primaries
                .insert(replica.clone(), Source::mariadb(cluster, source.as_str()));
        }
        let estimate = |source: &Source| self.readings.get(source)?.estimate();
        if let ServerState::Running { facts, .. } = &mut report.server
            && let Some((own, primary)) = estimate(&replica).zip(self.primaries.get(&replica).and_then(estimate))
        {
            facts.lag_ms = facts.lag_ms.map(|lag| corrected_lag(lag, own.saturating_sub(primary)));
        }
    }
}

impl Source {
    fn mariadb(cluster: &str, node: &str) -> Self {
        let (cluster, id) = (cluster.to_owned(), node.to_owned());
        Self::Component(Component::MariadbAgent { cluster, id })
    }

    /// Its host in words. A component that does not know its host counts as a host of its own.
    fn host(&self, components: &Components) -> String {
        match self {
            Self::RedisServer { host, .. } => format!("host {host}"),
            Self::Component(component) => match components.host(component) {
                Some(host) => format!("host {host}"),
                None => format!("the host of {}", component.id()),
            },
        }
    }
}

impl Readings {
    const fn new(value: i64, now: Moment) -> Self {
        Self {
            first_at: now,
            last_at: now,
            period_began: now,
            current: value,
            previous: value,
        }
    }

    fn add(&mut self, value: i64, now: Moment) {
        if now.since(self.period_began) >= PERIOD {
            (self.previous, self.current, self.period_began) = (self.current, value, now);
        }
        (self.current, self.last_at) = (self.current.max(value), now);
    }

    fn estimate(&self) -> Option<i64> {
        (self.last_at.since(self.first_at) >= OBSERVED_MIN).then(|| self.current.max(self.previous))
    }
}

fn difference(clock: UnixMillis, now: Moment) -> i64 {
    let signed = |ms: u64| i64::try_from(ms).unwrap_or(i64::MAX);
    signed(clock.0).saturating_sub(signed(now.as_micros() / 1000))
}

/// The lag of a replica whose clock is `ahead_ms` ahead of its primary's. An agent whose clock is behind reports 0 for
/// every lag below the difference, so 0 is kept.
const fn corrected_lag(lag_ms: u64, ahead_ms: i64) -> u64 {
    if lag_ms == 0 || ahead_ms.unsigned_abs() <= OFFSET_MAX_MS {
        return lag_ms;
    }
    lag_ms.saturating_add_signed(ahead_ms.saturating_neg())
}

/// A process whose reports are all late seems to be behind, so the greatest offset speaks for its host.
fn host_clocks(hosts: &BTreeMap<String, Vec<i64>>) -> Vec<(&String, i64)> {
    hosts
        .iter()
        .filter_map(|(host, offsets)| Some((host, *offsets.iter().max()?)))
        .collect()
}

fn within(clocks: &[(&String, i64)], offset: i64, ms: u64) -> usize {
    clocks.iter().filter(|(_, it)| it.abs_diff(offset) <= ms).count()
}

/// The clock that most hosts agree with, or in a tie the one nearest to this supervisor's.
fn reference<'a>(clocks: &[(&'a String, i64)]) -> Option<(&'a String, i64)> {
    clocks.iter().copied().max_by_key(|(_, offset)| {
        (
            within(clocks, *offset, OFFSET_MAX_MS / 2),
            std::cmp::Reverse(offset.unsigned_abs()),
        )
    })
}

/// Describes each host that differs from the [reference].
fn differing_hosts(hosts: &BTreeMap<String, Vec<i64>>) -> Vec<String> {
    let clocks = host_clocks(hosts);
    let differs = |one: i64, other: i64| one.abs_diff(other) > OFFSET_MAX_MS;
    let Some((reference_host, reference)) = reference(&clocks) else {
        return Vec::new();
    };
    let is_majority = within(&clocks, reference, OFFSET_MAX_MS) * 2 > clocks.len();
    let others = if is_majority { "most hosts" } else { reference_host };
    let describe = |(host, offset): &(&String, i64)| {
        let direction = if *offset > reference { "ahead of" } else { "behind" };
        format!(
            "the clock of {host} is {} {direction} that of {others}",
            span(offset.abs_diff(reference))
        )
    };
    clocks
        .iter()
        .filter(|(_, it)| differs(*it, reference))
        .map(describe)
        .collect()
}

fn span(ms: u64) -> String {
    let tenths = ms.saturating_add(50) / 100;
    match tenths / 10 {
        0..600 => format!("{}.{} s", tenths / 10, tenths % 10),
        seconds @ 600..172_800 => format!("{} minutes", seconds / 60),
        seconds => format!("{} days", seconds / 86_400),
    }
}

fn finding(problem: String) -> FindingView {
    FindingView {
        code: FindingCode::ClockOffset,
        severity: SeverityView::Notice,
        problem,
        lost_guarantee:
            "timing: key expiry, certificate validity, timed pauses and `restore --to-time` follow each host's clock"
                .to_owned(),
        remedy: "check time synchronization on that host (`timedatectl`, `chronyc tracking`)".to_owned(),
    }
}

#[cfg(test)]
#[path = "clocks_test.rs"]
mod tests;
