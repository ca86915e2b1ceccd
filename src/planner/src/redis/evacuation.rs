//! Moves a shard off a master that is alive but serves clients badly.
//!
//! Inputs: the [`Symptoms`], which name the impaired nodes and the step that would relieve each. Rule: a step is taken
//! once it has been the same for `MOVE_AFTER`; without one, the fault is only reported. Invariants: no step loses a
//! write, and a host is evacuated at most once in `MOVE_INTERVAL`. Every supervisor keeps this state, so the limit
//! outlasts a change of leader.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_model::Moment;
use quorate_model::cluster::Record;
use quorate_model::redis::{HealthReport, NodeId, Observations, Redis, Step};

use super::cluster_view::ClusterView;
use super::diagnosis::{Awaited, Diagnosis, Remedy, Response};
use super::problem::Problem;
use super::symptoms::{Cause, Symptoms};

/// A fault is reported after this time. Routers notice a returned master a little later than the supervisors do.
const REPORT_AFTER: Duration = Duration::from_secs(3);
/// The same replica must have been the better choice for this long.
const MOVE_AFTER: Duration = Duration::from_secs(10);
/// A replica remains the choice through polls that do not show it, for this long. Lost packets cause such polls.
const CHOICE_KEPT_FOR: Duration = Duration::from_secs(4);
/// The time in which all masters of one host may hand over. It also ends retries, each of which pauses writes.
const MOVE_DURATION: Duration = Duration::from_secs(30);
/// For this long after an evacuation began, the host is neither evacuated again nor given a master.
const MOVE_INTERVAL: Duration = Duration::from_mins(5);

/// The ongoing faults and recent evacuations, as one supervisor has seen them.
#[derive(Debug, Clone, Default)]
pub struct Evacuations {
    faults: BTreeMap<(NodeId, Cause), Fault>,
    /// By host.
    moves: BTreeMap<String, Move>,
}

#[derive(Debug, Clone)]
struct Fault {
    since: Moment,
    choice: Option<Choice>,
}

/// The step that would help, with the first and the latest poll that showed it.
#[derive(Debug, Clone)]
struct Choice {
    step: Step,
    since: Moment,
    latest: Moment,
}

#[derive(Debug, Clone)]
struct Move {
    began: Moment,
    masters: BTreeSet<NodeId>,
}

impl Evacuations {
    /// Adds the findings that follow from `symptoms` to the health report of a poll, unless that is too incomplete for
    /// repairs.
    pub fn examine(
        &mut self,
        record: &Record<Redis>,
        report: &mut HealthReport,
        observations: &Observations,
        symptoms: &Symptoms,
        now: Moment,
    ) {
        self.moves.retain(|_, it| now.since(it.began) < MOVE_INTERVAL);
        if symptoms.is_empty() {
            return self.faults.clear();
        }
        if report.members.is_none() {
            return;
        }
        let mut before = std::mem::take(&mut self.faults);
        let cluster = ClusterView::new(observations);
        let may_act = record.spec.automatic && record.paused.is_none();
        for (node, cause, impairment) in symptoms.impaired(&cluster, report) {
            let relief = symptoms.relief(&cluster, report, &node, &impairment);
            let fault = Fault::continued(before.remove(&(node.clone(), cause)), relief, now);
            let host = symptoms.host(&cluster, &node);
            let permits = |to: &NodeId| self.permits(&host, to, &symptoms.host(&cluster, to), now);
            let response = match &fault.choice {
                None => remedy(cause).map(Response::Operator),
                Some(choice) if !choice.is_due(now) || is_handing_over(report, &node) => {
                    Some(Response::Wait(Awaited::Handover))
                }
                Some(choice) if !choice.target().is_some_and(permits) => {
                    Some(Response::Wait(Awaited::MoveInterval(MOVE_INTERVAL)))
                }
                Some(choice) => {
                    if may_act {
                        self.record_move(&node, &host, now);
                    }
                    Some(Response::Steps(vec![choice.step.clone()]))
                }
            };
            if let Some(response) = response.filter(|_| now.since(fault.since) >= REPORT_AFTER) {
                let problem = Problem::Impaired {
                    node: cluster.named(&node),
                    host,
                    impairment,
                };
                report.findings.push(Diagnosis::new(problem, response).into());
            }
            self.faults.insert((node, cause), fault);
        }
        report.findings.sort_by_key(|it| std::cmp::Reverse(it.severity));
    }

    /// Whether the limit on moves allows one from `host` to the node `to` on `to_host`.
    fn permits(&self, host: &str, to: &NodeId, to_host: &str, now: Moment) -> bool {
        let may_leave = self
            .moves
            .get(host)
            .is_none_or(|it| now.since(it.began) < MOVE_DURATION);
        let is_way_back = |it: &Move| to_host != host || it.masters.contains(to);
        may_leave && !self.moves.get(to_host).is_some_and(is_way_back)
    }

    fn record_move(&mut self, master: &NodeId, host: &str, now: Moment) {
        let begun = self.moves.entry(host.to_owned()).or_insert_with(|| Move {
            began: now,
            masters: BTreeSet::new(),
        });
        begun.masters.insert(master.clone());
    }
}

impl Fault {
    fn continued(before: Option<Self>, relief: Option<Step>, now: Moment) -> Self {
        let (since, known) = before.map_or((now, None), |it| (it.since, it.choice));
        let known = known.filter(|it| now.since(it.latest) <= CHOICE_KEPT_FOR);
        let Some(step) = relief else {
            return Self { since, choice: known };
        };
        let choice = Choice {
            since: known.filter(|it| it.step == step).map_or(now, |it| it.since),
            latest: now,
            step,
        };
        Self {
            since,
            choice: Some(choice),
        }
    }
}

impl Choice {
    fn is_due(&self, now: Moment) -> bool {
        self.latest == now && now.since(self.since) >= MOVE_AFTER
    }

    /// The replica that takes over, or the spare that follows.
    const fn target(&self) -> Option<&NodeId> {
        if let Step::Replicate { node, .. } = &self.step {
            return Some(node);
        }
        self.step.promoted()
    }
}

/// The remedy for a fault that no move relieves. A link fault has none here, because it is reported by host.
const fn remedy(cause: Cause) -> Option<Remedy> {
    match cause {
        Cause::Routers => Some(Remedy::CheckRouterNetwork),
        Cause::Disk => Some(Remedy::CheckDisk),
        Cause::Link => None,
    }
}

/// Whether another finding already moves the master's slots.
fn is_handing_over(report: &HealthReport, master: &NodeId) -> bool {
    report
        .steps()
        .any(|step| matches!(step, Step::HandOver { from, .. } if from == master))
}
