//! Combines the routers' reports on the Triton servers into a status and events. It takes no action, and does no IO.

mod findings;

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_api::inference::Report;
use quorate_api::rest::{Health, InferencePod, InferencePodState, InferenceStatus};
use quorate_model::mariadb::Timestamped;
use quorate_model::{Moment, RouterId};

use self::findings::Problem;

/// The author of its events.
pub(crate) const AUTHOR: &str = "inference";
/// Routers report every second.
const CURRENT_FOR: Duration = Duration::from_secs(5);
/// Without any report for this long, the routers' inference proxy is assumed to have been removed.
const FORGET_AFTER: Duration = Duration::from_mins(15);
/// All routers see the same servers, so a sample of them is enough.
const ROUTERS_MAX: usize = 64;
/// A change becomes an event when two checks in a row have seen it.
const CHECK_INTERVAL: Duration = Duration::from_secs(3);

/// Combines the routers' reports on the Triton servers into a status and events.
#[derive(Debug, Default)]
pub(crate) struct Inference {
    reports: BTreeMap<RouterId, Timestamped<Vec<InferencePod>>>,
    /// The worst problem at the last check.
    checked: Option<Timestamped<Option<Problem>>>,
    /// The worst problem in the last event.
    announced: Option<Problem>,
}

impl Inference {
    pub(crate) fn receive(&mut self, now: Moment, report: Report) {
        self.reports.retain(|_, seen| now.since(seen.at) < CURRENT_FOR);
        if self.reports.len() < ROUTERS_MAX || self.reports.contains_key(&report.router) {
            self.reports.insert(
                report.router,
                Timestamped {
                    at: now,
                    value: report.pods,
                },
            );
        }
    }

    pub(crate) fn status(&self, now: Moment) -> Option<InferenceStatus> {
        let (pods, problems) = self.assess(now)?;
        Some(InferenceStatus {
            state: problems.first().map_or(Health::Healthy, Problem::health),
            summary: findings::summary(problems.first()),
            routers: self.current(now).count(),
            pods,
            findings: problems.iter().map(Problem::finding).collect(),
        })
    }

    /// The text and the cause of an event, if the worst problem has changed.
    pub(crate) fn next_event(&mut self, now: Moment) -> Option<(String, String)> {
        if self
            .checked
            .as_ref()
            .is_some_and(|it| now.since(it.at) < CHECK_INTERVAL)
        {
            return None;
        }
        let worst = self.assess(now)?.1.into_iter().next();
        let before = self.checked.replace(Timestamped {
            at: now,
            value: worst.clone(),
        })?;
        if before.value != worst || self.announced == worst {
            return None;
        }
        self.announced = worst;
        let state = self.announced.as_ref().map_or(Health::Healthy, Problem::health);
        Some((
            format!("inference is {state}"),
            findings::summary(self.announced.as_ref()),
        ))
    }

    fn current(&self, now: Moment) -> impl Iterator<Item = (&RouterId, &[InferencePod])> {
        let current = self
            .reports
            .iter()
            .filter(move |(_, seen)| now.since(seen.at) < CURRENT_FOR);
        current.map(|(router, seen)| (router, seen.value.as_slice()))
    }

    fn assess(&self, now: Moment) -> Option<(Vec<InferencePod>, Vec<Problem>)> {
        self.reports.values().find(|seen| now.since(seen.at) < FORGET_AFTER)?;
        let reports = Vec::from_iter(self.current(now));
        let mut pods = Vec::from_iter(reports.iter().flat_map(|(_, pods)| pods.iter()));
        pods.sort_by_key(|&pod| (&pod.address, pod.state, pod.pool.is_none()));
        pods.dedup_by_key(|pod| &pod.address);
        let mut pods = Vec::from_iter(pods.into_iter().cloned());
        // A router without calls for a model cannot see that it fails.
        for pod in pods.iter_mut().filter(|pod| pod.state != InferencePodState::Down) {
            let views = reports.iter().flat_map(|(_, pods)| pods.iter());
            let views = views.filter(|view| view.address == pod.address);
            pod.failing = views.flat_map(|view| view.failing.iter().cloned()).collect();
        }
        let problems = findings::problems(&pods, &reports);
        Some((pods, problems))
    }
}

#[cfg(test)]
mod tests {
    use quorate_api::rest::InferencePodState::{self, Down, Draining, Serving};

    use super::*;

    fn at(second: u64) -> Moment {
        Moment::ZERO.after(Duration::from_secs(second))
    }

    fn report(router: &str, pods: [(InferencePodState, Option<u64>); 2]) -> Report {
        let pods = ["a", "b"]
            .into_iter()
            .zip(pods)
            .map(|(name, (state, version))| InferencePod {
                name: name.to_owned(),
                address: name.to_owned(),
                state,
                models: [("m".to_owned(), version)].into(),
                ..InferencePod::default()
            });
        Report {
            router: router.into(),
            pods: pods.collect(),
        }
    }

    #[test]
    fn the_state_follows_client_reachability() {
        let (good, down) = ((Serving, Some(1)), (Down, None));
        for (first, second, state, code) in [
            (
                [good, (Draining, None)],
                [good, (Draining, None)],
                Health::Healthy,
                None,
            ),
            ([good, down], [good, down], Health::Degraded, Some("inference.pod_down")),
            (
                [good, good],
                [down, down],
                Health::Critical,
                Some("inference.router_isolated"),
            ),
            (
                [(Serving, None), down],
                [(Serving, None), down],
                Health::Unavailable,
                Some("inference.model_unavailable"),
            ),
            (
                [down, down],
                [down, down],
                Health::Unavailable,
                Some("inference.unavailable"),
            ),
        ] {
            let mut inference = Inference::default();
            inference.receive(at(0), report("r1", first));
            inference.receive(at(0), report("r2", second));
            let status = inference.status(at(1)).unwrap();
            assert_eq!(
                (status.state, status.findings.first().map(|it| it.code.as_str())),
                (state, code)
            );
            assert_eq!(
                inference.status(at(9)).unwrap().findings[0].code.as_str(),
                "inference.unobserved"
            );
            assert_eq!(inference.status(at(9000)), None);
        }
    }

    #[test]
    fn a_model_that_fails_for_one_router_is_reported() {
        for (pods, state, code) in [
            (1, Health::Degraded, "inference.pod_failing"),
            (2, Health::Unavailable, "inference.model_failing"),
        ] {
            let (mut inference, mut second) = (Inference::default(), report("r2", [(Serving, Some(1)); 2]));
            for pod in &mut second.pods[..pods] {
                pod.failing.insert("m".to_owned());
            }
            inference.receive(at(0), report("r1", [(Serving, Some(1)); 2]));
            inference.receive(at(0), second);
            let status = inference.status(at(1)).unwrap();
            assert_eq!((status.state, status.findings[0].code.as_str()), (state, code));
        }
    }

    #[test]
    fn an_outage_and_its_end_are_one_event_each_and_a_blip_is_none() {
        let mut inference = Inference::default();
        let events = (0..100).filter_map(|second| {
            let state = if second == 9 || (30..60).contains(&second) {
                Down
            } else {
                Serving
            };
            inference.receive(at(second), report("r1", [(state, Some(1)); 2]));
            Some(inference.next_event(at(second))?.0)
        });
        assert_eq!(
            Vec::from_iter(events),
            ["inference is unavailable", "inference is healthy"]
        );
    }
}
