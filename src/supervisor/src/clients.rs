//! The routers' latest reports on their Redis and S3 clients. The links write them; the API and the Redis drivers read
//! them. They bypass the clusters' event queues, where thousands of routers would displace the supervisors' votes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use quorate_api::clients::{CLUSTERS_MAX, ClusterReport, Delay, FAULT_INTERVAL, QUIET_INTERVAL, Report};
use quorate_api::rest::EngineView;
use quorate_model::{Moment, RouterId};

/// A fault that is not reported again within this time is over.
const FAULT_CURRENT_FOR: Duration = FAULT_INTERVAL.saturating_mul(6);
/// A router without faults counts for this long after its report.
const QUIET_CURRENT_FOR: Duration = QUIET_INTERVAL.saturating_mul(3);
/// The most reports with a fault that are kept, and the most without. The limits are equal, so that dropping the rest
/// never turns a minority of complaining routers into a majority.
const REPORTS_MAX: usize = 1024;
/// A request still waits if its router has seen it wait this recently.
const STILL_WAITING_MS: u64 = 1000;

/// The current reports of all routers.
#[derive(Debug, Default)]
pub(crate) struct ClientReports(Mutex<Reports>);

/// A router, and the position of a cluster in its reports.
type Key = (RouterId, usize);

#[derive(Debug, Default)]
struct Reports {
    faulty: BTreeMap<Key, Arc<Received>>,
    quiet: BTreeMap<Key, Arc<Received>>,
    pruned_at: Moment,
}

/// One router's report on one cluster.
#[derive(Debug)]
pub(crate) struct Received {
    pub(crate) router: RouterId,
    /// The cluster id under which the router has linked.
    pub(crate) linked_as: String,
    pub(crate) report: ClusterReport,
    at: Moment,
}

impl ClientReports {
    pub(crate) fn receive(&self, now: Moment, linked_as: &str, Report { router, clusters }: Report) {
        let mut reports = self.current(now);
        for (position, mut report) in clusters.into_iter().take(CLUSTERS_MAX).enumerate() {
            let key = (router.clone(), position);
            // A client that repeats a failed request waits again, and its router calls that wait long only after seconds.
            let was_affected = (reports.faulty.remove(&key)).is_some_and(|it| it.report.affects_clients());
            report.has_long_waits |= was_affected && report.delay.is_some_and(|it| it.ended_ms_ago < STILL_WAITING_MS);
            reports.quiet.remove(&key);
            let kept = if report.has_fault() {
                &mut reports.faulty
            } else {
                &mut reports.quiet
            };
            if kept.len() < REPORTS_MAX {
                let received = Received {
                    router: router.clone(),
                    linked_as: linked_as.to_owned(),
                    report,
                    at: now,
                };
                kept.insert(key, Arc::new(received));
            }
        }
    }

    /// The reports on clusters of `engine`; none unless some router has a fault.
    pub(crate) fn during_fault(&self, engine: EngineView, now: Moment) -> Vec<Arc<Received>> {
        let reports = self.current(now);
        let quiet = reports.quiet.values().take_while(|_| !reports.faulty.is_empty());
        let all = reports.faulty.values().chain(quiet);
        all.filter(|it| it.report.engine == engine).cloned().collect()
    }

    fn current(&self, now: Moment) -> MutexGuard<'_, Reports> {
        let mut reports = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if now.since(reports.pruned_at) >= FAULT_INTERVAL {
            reports.pruned_at = now;
            reports.faulty.retain(|_, it| now.since(it.at) < FAULT_CURRENT_FOR);
            reports.quiet.retain(|_, it| now.since(it.at) < QUIET_CURRENT_FOR);
        }
        reports
    }
}

impl Received {
    /// The reported delay, relative to `now`.
    pub(crate) fn delay(&self, now: Moment) -> Option<Delay> {
        let age_ms = u64::try_from(now.since(self.at).as_millis()).ok()?;
        self.report.delay.map(|it| Delay {
            began_ms_ago: it.began_ms_ago.saturating_add(age_ms),
            ended_ms_ago: it.ended_ms_ago.saturating_add(age_ms),
        })
    }

    /// Whether the report is about the cluster whose servers have these addresses.
    pub(crate) fn is_about(&self, addresses: &BTreeSet<&str>) -> bool {
        let mut named = self.report.addresses.iter().chain(&self.report.failing);
        named.any(|it| addresses.contains(it.as_str()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_are_affected_for_as_long_as_requests_wait_after_a_failure() {
        let reports = ClientReports::default();
        let is_affected = |has_failures: bool, ended_ms_ago: u64| {
            let report = ClusterReport {
                engine: EngineView::Seaweedfs,
                addresses: BTreeSet::new(),
                has_failures,
                has_long_waits: false,
                delay: Some(Delay {
                    began_ms_ago: 2800,
                    ended_ms_ago,
                }),
                failing: BTreeSet::new(),
                reachable: BTreeSet::new(),
                unreachable: BTreeSet::new(),
            };
            let (router, clusters) = ("r1".into(), vec![report]);
            reports.receive(Moment::ZERO, "main", Report { router, clusters });
            let received = reports.during_fault(EngineView::Seaweedfs, Moment::ZERO);
            received.iter().any(|it| it.report.affects_clients())
        };
        assert!(!is_affected(false, 100), "a short wait alone is no fault");
        assert!(is_affected(true, 100));
        assert!(is_affected(false, 100));
        assert!(is_affected(false, 100));
        assert!(!is_affected(false, 1500));
    }
}
