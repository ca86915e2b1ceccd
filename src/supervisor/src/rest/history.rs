//! The lag, request rate and write gaps (time without writes) of every cluster, for the web UI's graphs. They are kept
//! in memory only.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use quorate_api::clock::Clock;
use quorate_api::rest::{EngineView, SampleView, SeriesView, ServerRole, ServerView, VitalsView};
use quorate_model::mariadb::{HISTORY_DOMAIN, NodeRole};
use quorate_model::{Epoch, Moment, UnixMillis};
use tokio::sync::Mutex;

use super::cluster_ref::ClusterRef;
use super::views::millis;
use crate::mariadb::machine::Machine;

/// The time between two samples.
pub(super) const SAMPLE_INTERVAL: Duration = Duration::from_secs(2);
/// Five minutes.
const SAMPLES_MAX: usize = 150;

/// The recent samples, by cluster.
#[derive(Debug, Default)]
pub(super) struct History(Mutex<BTreeMap<(EngineView, String), Series>>);

#[derive(Debug, Default)]
struct Series {
    last: Option<(Moment, Reading)>,
    samples: VecDeque<SampleView>,
}

/// A cluster's counters at one moment.
#[derive(Debug, Default)]
pub(super) struct Reading {
    lag: Option<u64>,
    /// Requests by source, so that a source that appears or restarts causes no spike.
    requests: BTreeMap<String, u64>,
    /// Milliseconds without writes, by MariaDB epoch. The other engines have one entry.
    gaps: BTreeMap<Epoch, u64>,
    /// Writes are blocked, whether or not `gaps` counts it.
    blocked: bool,
}

impl History {
    pub(super) async fn of(&self, clusters: Vec<ClusterRef>) -> Vec<SeriesView> {
        let all = self.0.lock().await;
        let sampled = clusters.into_iter().filter(|it| it.engine != EngineView::Backup);
        let views = sampled.map(|ClusterRef { engine, name, .. }| {
            let series = all.get(&(engine, name.clone()));
            let samples = series.into_iter().flat_map(|it| &it.samples).copied().collect();
            SeriesView { engine, name, samples }
        });
        views.collect()
    }

    /// Adds a sample for each cluster in `readings`, and drops the series of all others.
    pub(super) async fn record(&self, readings: BTreeMap<(EngineView, String), Reading>) {
        let mut all = self.0.lock().await;
        all.retain(|cluster, _| readings.contains_key(cluster));
        for (cluster, reading) in readings {
            all.entry(cluster).or_default().push(Clock.now(), Clock.unix(), reading);
        }
    }
}

impl Reading {
    pub(super) fn of_mariadb(machine: &mut Machine, now: Moment, unix: UnixMillis) -> Self {
        let plan = machine.cached_plan(now);
        let of = |role| plan.nodes.values().filter(move |node| node.role == role);
        // `HISTORY_DOMAIN` is the GTID domain of replicated writes. Its sequence numbers jump with each epoch.
        let commits = of(NodeRole::Primary).filter_map(|node| node.gtid.seq(HISTORY_DOMAIN));
        let mut gaps = BTreeMap::new();
        let mut superseded = unix;
        for epoch in machine.state().history.iter().rev() {
            let end = epoch.opened_at.unwrap_or(superseded);
            gaps.insert(epoch.epoch, end.0.saturating_sub(epoch.began_at.0));
            superseded = epoch.began_at;
        }
        // The first epoch interrupts no writes.
        gaps.remove(&Epoch(1));
        Self {
            lag: of(NodeRole::Replica).filter_map(|node| node.lag_ms).max(),
            requests: commits.map(|seq| (Epoch::of_seq(seq).to_string(), seq)).collect(),
            gaps,
            blocked: machine.state().primary.is_some() && plan.blocked.as_ref().is_some_and(|it| !it.unknown),
        }
    }

    pub(super) fn of_members(members: &[ServerView], counted: ServerRole, vitals: VitalsView) -> Self {
        let counted = members.iter().filter(|it| it.role == counted);
        Self {
            lag: vitals.lag,
            requests: counted
                .filter_map(|it| Some((it.address.clone(), it.requests?)))
                .collect(),
            gaps: [(Epoch::default(), vitals.write_gap_ms)].into(),
            blocked: false,
        }
    }
}

impl Series {
    fn push(&mut self, now: Moment, unix: UnixMillis, reading: Reading) {
        // Until a restarted supervisor has observed the cluster, the gaps in its replayed log would look new.
        if self.last.is_none() && reading.requests.is_empty() && reading.gaps.is_empty() {
            return;
        }
        if let Some((at, last)) = &self.last {
            let elapsed_ms = millis(now.since(*at)).max(1);
            let requests = (reading.requests.iter())
                .filter_map(|(source, count)| count.checked_sub(*last.requests.get(source)?))
                .reduce(u64::saturating_add);
            let gap: u64 = (reading.gaps.iter())
                .map(|(epoch, ms)| ms.saturating_sub(last.gaps.get(epoch).copied().unwrap_or_default()))
                .sum();
            if self.samples.len() == SAMPLES_MAX {
                self.samples.pop_front();
            }
            self.samples.push_back(SampleView {
                at_unix_ms: unix.0,
                lag: reading.lag,
                rate: requests.map(|count| count.saturating_mul(1000).div_ceil(elapsed_ms)),
                write_gap_ms: if reading.blocked { gap.max(elapsed_ms) } else { gap },
            });
        }
        self.last = Some((now, reading));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_restart_causes_no_spike_and_a_short_failover_is_counted_once() {
        let (mut series, mut now) = (Series::default(), Moment::ZERO);
        let mut push = |requests: &[(&str, u64)], gaps: &[(u64, u64)]| {
            let reading = Reading {
                requests: requests.iter().map(|&(node, n)| (node.to_owned(), n)).collect(),
                gaps: gaps.iter().map(|&(epoch, ms)| (Epoch(epoch), ms)).collect(),
                ..Reading::default()
            };
            now = now.after(SAMPLE_INTERVAL);
            series.push(now, UnixMillis(0), reading);
            assert!(series.samples.len() <= SAMPLES_MAX);
            series.samples.back().map(|it| (it.rate, it.write_gap_ms))
        };
        assert_eq!(push(&[], &[]), None);
        assert_eq!(push(&[("a", 100)], &[(2, 900)]), None);
        assert_eq!(
            push(&[("a", 300), ("b", 9000)], &[(2, 900), (3, 60)]),
            Some((Some(100), 60))
        );
        assert_eq!(push(&[("a", 1), ("b", 9020)], &[(3, 60)]), Some((Some(10), 0)));
        for _ in 0..SAMPLES_MAX {
            assert_eq!(push(&[], &[(3, 60)]), Some((None, 0)));
        }
    }
}
