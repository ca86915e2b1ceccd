//! Records what Redis and S3 clients get from each server, for the supervisors' status and planners.
//!
//! Each configured cluster has a [`Recorder`]. Only faults of the tier are recorded: not a blocking command, a refused
//! login or a bad request. Every call takes a lock, so none belongs on the path of a request that succeeds.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use quorate_api::clients::{CLUSTERS_MAX, ClusterReport, Delay, SERVERS_MAX};
pub use quorate_api::clients::{DELAY_MIN, LONG_WAIT};
use quorate_api::rest::EngineView;
use quorate_model::Moment;

/// A failure, a long wait or the result of a probe is reported for this long.
const CURRENT_FOR: Duration = Duration::from_millis(2500);
/// Waits belong to one delay if no more than this lies between them.
const SAME_DELAY: Duration = Duration::from_millis(500);
/// A server is unreachable once all probes have failed for this long.
const UNREACHABLE_AFTER: Duration = Duration::from_secs(4);
/// The addresses with which a report identifies its cluster.
const ADDRESSES_MAX: usize = 4;
/// The most servers whose probes are remembered. The largest clusters have a thousand.
const PROBED_MAX: usize = 1024;

/// The recorders of one router.
#[derive(Debug, Default)]
pub struct Outcomes(Mutex<Vec<Arc<Recorder>>>);

/// The recent faults of one cluster. Servers are named by `host:port`.
#[derive(Debug)]
pub struct Recorder {
    engine: EngineView,
    configured: Vec<String>,
    recent: Mutex<Recent>,
}

#[derive(Debug, Default)]
struct Recent {
    failed_at: Option<Moment>,
    waited_at: Option<Moment>,
    delay: Option<Range<Moment>>,
    /// The last failure or long wait at each server.
    failing: BTreeMap<String, Moment>,
    probes: BTreeMap<String, Probe>,
}

/// The latest probe of a server.
#[derive(Debug, Clone, Copy)]
struct Probe {
    at: Moment,
    /// The first of the probes that have failed in a row.
    failing_since: Option<Moment>,
}

impl Outcomes {
    /// Adds the recorder of a cluster, given the addresses in its configuration.
    pub fn recorder(&self, engine: EngineView, configured: &[String]) -> Arc<Recorder> {
        let recorder = Arc::new(Recorder::new(engine, configured));
        locked(&self.0).push(recorder.clone());
        recorder
    }

    /// The reports of all recorders. MariaDB's comes last, and only with a fault, because routers report on it anyway.
    pub fn reports(&self, now: Moment) -> Vec<ClusterReport> {
        let recorders = locked(&self.0);
        let reports = recorders.iter().map(|it| it.report(now));
        let (sql, others): (Vec<_>, Vec<_>) = reports.partition(|it| it.engine == EngineView::Mariadb);
        let sql = sql.into_iter().filter(ClusterReport::has_fault);
        others.into_iter().chain(sql).take(CLUSTERS_MAX).collect()
    }
}

impl Recorder {
    /// A recorder whose reports are not sent; see [`Outcomes::recorder`].
    #[must_use]
    pub fn new(engine: EngineView, configured: &[String]) -> Self {
        Self {
            engine,
            configured: configured.iter().take(ADDRESSES_MAX).cloned().collect(),
            recent: Mutex::default(),
        }
    }

    /// A request has failed because of the tier. `server` is the one that it was for, if known.
    pub fn failed(&self, server: Option<&str>, now: Moment) {
        let mut recent = locked(&self.recent);
        recent.failed_at = Some(now);
        recent.blame(server, now);
    }

    /// A request has waited for the tier for [`LONG_WAIT`]. Repeat this at least every two seconds while it waits.
    pub fn waiting(&self, server: Option<&str>, now: Moment) {
        let mut recent = locked(&self.recent);
        recent.waited_at = Some(now);
        recent.blame(server, now);
    }

    /// A request has waited for the tier from `since` until now. Waits under [`DELAY_MIN`] are ignored, without a lock.
    pub fn delayed(&self, since: Moment, now: Moment) {
        if now.since(since) < DELAY_MIN {
            return;
        }
        let delay = &mut locked(&self.recent).delay;
        let same = delay.take().filter(|last| since.since(last.end) <= SAME_DELAY);
        *delay = Some(same.map_or(since..now, |last| last.start.min(since)..last.end.max(now)));
    }

    /// A periodic probe of `server` has ended.
    pub fn probed(&self, server: &str, has_answered: bool, now: Moment) {
        let probes = &mut locked(&self.recent).probes;
        let last = probes.get(server).filter(|last| is_current(last.at, now));
        let failing_since = (!has_answered).then(|| last.and_then(|last| last.failing_since).unwrap_or(now));
        let probe = Probe { at: now, failing_since };
        if let Some(known) = probes.get_mut(server) {
            *known = probe;
        } else if probes.len() < PROBED_MAX {
            probes.insert(server.to_owned(), probe);
        }
    }

    /// The servers whose latest probe has failed. They should be probed again, and so should their alternatives.
    pub fn suspects(&self, now: Moment) -> BTreeSet<String> {
        locked(&self.recent).servers(|probe| is_current(probe.at, now) && probe.failing_since.is_some())
    }

    /// The faults of the last few seconds. Older ones are forgotten.
    pub fn report(&self, now: Moment) -> ClusterReport {
        let mut recent = locked(&self.recent);
        recent.failing.retain(|_, at| is_current(*at, now));
        recent.probes.retain(|_, probe| is_current(probe.at, now));
        let unreachable = recent.servers(|probe| {
            let since = probe.failing_since;
            since.is_some_and(|since| probe.at.since(since) >= UNREACHABLE_AFTER)
        });
        let ms_ago = |at| u64::try_from(now.since(at).as_millis()).unwrap_or(u64::MAX);
        let delay = recent.delay.as_ref().filter(|it| is_current(it.end, now));
        let probed = recent.probes.keys().take(ADDRESSES_MAX);
        ClusterReport {
            engine: self.engine,
            addresses: self.configured.iter().chain(probed).cloned().collect(),
            has_failures: recent.failed_at.is_some_and(|at| is_current(at, now)),
            has_long_waits: recent.waited_at.is_some_and(|at| is_current(at, now)),
            delay: delay.map(|it| Delay {
                began_ms_ago: ms_ago(it.start),
                ended_ms_ago: ms_ago(it.end),
            }),
            failing: recent.failing.keys().cloned().collect(),
            reachable: recent.servers(|probe| !unreachable.is_empty() && probe.failing_since.is_none()),
            unreachable,
        }
    }
}

impl Recent {
    fn blame(&mut self, server: Option<&str>, now: Moment) {
        let Some(server) = server else { return };
        if let Some(at) = self.failing.get_mut(server) {
            *at = now;
        } else if self.failing.len() < SERVERS_MAX {
            self.failing.insert(server.to_owned(), now);
        }
    }

    /// The servers whose probe meets the condition. If there are too many, those that were probed last.
    fn servers(&self, condition: impl Fn(&Probe) -> bool) -> BTreeSet<String> {
        let mut found: Vec<_> = self.probes.iter().filter(|(_, probe)| condition(probe)).collect();
        found.sort_by_key(|(_, probe)| probe.at);
        let latest = found.into_iter().rev().take(SERVERS_MAX);
        latest.map(|(server, _)| server.clone()).collect()
    }
}

fn is_current(at: Moment, now: Moment) -> bool {
    now.since(at) < CURRENT_FOR
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> Moment {
        Moment::ZERO.after(Duration::from_secs(seconds))
    }

    #[test]
    fn a_failure_is_reported_briefly_and_with_a_bounded_list_of_servers() {
        let recorder = Recorder::new(EngineView::Redis, &[]);
        assert!(!recorder.report(at(0)).has_fault());
        (0..100).for_each(|port| recorder.failed(Some(&format!("a:{port}")), at(1)));
        let report = recorder.report(at(3));
        assert!(report.has_failures && !report.has_long_waits);
        assert_eq!(report.failing.len(), SERVERS_MAX);
        let report = recorder.report(at(4));
        assert!(!report.has_fault() && report.failing.is_empty());
    }

    #[test]
    fn a_server_is_unreachable_only_after_an_unbroken_series_of_failed_probes() {
        let recorder = Recorder::new(EngineView::Redis, &[]);
        for second in 0..=8 {
            assert!(!recorder.report(at(second)).has_fault(), "after {second} s");
            recorder.probed("a:1", second == 3, at(second));
            recorder.probed("b:1", true, at(second));
        }
        let report = recorder.report(at(8));
        assert_eq!(Vec::from_iter(report.unreachable), ["a:1"]);
        assert_eq!(Vec::from_iter(report.reachable), ["b:1"]);
        // The router itself was frozen in between.
        recorder.probed("a:1", false, at(20));
        assert!(!recorder.report(at(20)).has_fault());
    }

    #[test]
    fn waits_of_over_a_second_are_reported_as_one_delay_and_leave_the_health_alone() {
        let (recorder, at) = (Recorder::new(EngineView::Redis, &[]), |ms: u64| {
            Moment::from_micros(ms * 1000)
        });
        let delay = |now| {
            recorder
                .report(at(now))
                .delay
                .map(|it| (it.began_ms_ago, it.ended_ms_ago))
        };
        recorder.delayed(at(1000), at(1900));
        assert_eq!(delay(2000), None);
        recorder.delayed(at(2000), at(5000));
        recorder.delayed(at(5100), at(7000));
        assert_eq!(delay(7500), Some((5500, 500)));
        assert!(!recorder.report(at(7500)).affects_clients());
        assert_eq!(delay(10_000), None);
        recorder.delayed(at(9000), at(10_500));
        assert_eq!(delay(10_500), Some((1500, 0)));
    }

    #[test]
    fn mariadb_is_reported_last_and_only_with_a_delay() {
        let outcomes = Outcomes::default();
        let sql = outcomes.recorder(EngineView::Mariadb, &[]);
        outcomes.recorder(EngineView::Redis, &[]);
        let engines = || Vec::from_iter(outcomes.reports(at(12)).iter().map(|it| it.engine));
        assert_eq!(engines(), [EngineView::Redis]);
        sql.delayed(at(0), at(12));
        assert_eq!(engines(), [EngineView::Redis, EngineView::Mariadb]);
    }
}
