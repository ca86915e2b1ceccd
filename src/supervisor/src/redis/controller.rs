//! The controller of one Redis Cluster, a state machine without I/O.
//!
//! Inputs: polls, the committed record and map (the cluster's nodes and their slots), the other supervisors' votes (the
//! repair steps that they confirm), agents' reports and the results of actions. Rule: each poll is examined, updates
//! the set of lagging replicas and produces this supervisor's vote; the leader then starts the repairs that nothing
//! holds back. Invariant: the latest poll is reassessed whenever the record or the leadership changes, so that no step
//! is planned under an outdated record.

mod history;
mod jobs;
mod journal;
mod repairs;
mod status;

use std::collections::BTreeSet;
use std::sync::Arc;

use quorate_api::rest::RedisStatus;
use quorate_model::Moment;
use quorate_model::agent::LinkProbe;
use quorate_model::cluster::{Note, RecordChange};
use quorate_model::redis::{
    AgentOrder, AgentReport, Change, HealthReport, Map, Members, NodeId, Observations, Redis, Step, name_of,
};
use quorate_planner::links::LinkDetector;
use quorate_planner::redis::{
    Evacuations, PollHistory, Symptoms, assess, await_creation, find_node, switchover_target,
};

use self::jobs::Jobs;
use self::journal::{EventRecorder, may_add_routine_event, report_outage};
use self::repairs::Repairs;
use self::status::{Availability, status};
use super::{Action, DriverReport, Outcome, Poll, Request};
use crate::runner::{ActionId, Context, Controller, Denied, Effect, Input, Prepared, SILENT_AFTER};

type Cx<'a> = Context<'a, RedisController>;

/// The controller of one Redis Cluster.
#[derive(Debug, Default)]
pub struct RedisController {
    polls: PollHistory,
    /// Replicas that this supervisor has seen lagging and that the record lacks.
    unrecorded: BTreeSet<NodeId>,
    latest: Option<AssessedPoll>,
    symptoms: Symptoms,
    links: LinkDetector,
    evacuations: Evacuations,
    repairs: Repairs,
    jobs: Jobs,
    /// Commits the map and the cluster's events.
    events: EventRecorder,
    availability: Availability,
    /// The last order, and the term in which it was made.
    order: Option<(Option<u64>, AgentOrder)>,
    out: Effects,
}

/// An examined poll.
#[derive(Debug)]
struct AssessedPoll {
    observations: Arc<Observations>,
    health: HealthReport,
    /// The last known members, even if too few nodes are reachable now.
    members: Members,
    at: Moment,
    unix_ms: u64,
    /// The number of repair batches that had ended when the poll began.
    generation: u64,
}

/// Collects the effects of one input, and numbers the actions.
#[derive(Debug, Default)]
struct Effects {
    list: Vec<Effect<RedisController>>,
    last_id: ActionId,
}

impl Effects {
    fn push(&mut self, effect: Effect<RedisController>) {
        self.list.push(effect);
    }

    fn execute(&mut self, action: Action) -> ActionId {
        self.last_id += 1;
        let id = self.last_id;
        self.push(match action {
            Action::Repair { .. } | Action::ScanForStrandedKeys { .. } | Action::Job { .. } => {
                Effect::Execute { id, action }
            }
            Action::Bar { .. } | Action::StopJob(_) | Action::CountTakeovers(_) => Effect::ExecuteLocal { id, action },
        });
        id
    }

    /// Proposes a change, unless it is pending or this supervisor may not.
    fn record(&mut self, cx: &Cx<'_>, change: Change, event: Option<Note>) {
        let is_pending = cx
            .pending
            .iter()
            .any(|it| matches!(it, RecordChange::Engine { change: pending, .. } if *pending == change));
        if cx.may_record && !is_pending {
            self.push(Effect::Propose(RecordChange::Engine { change, event }));
        }
    }
}

fn committed_map(cx: &Cx<'_>) -> Option<Arc<Map>> {
    cx.tier.redis_map(&cx.name.into())
}

/// The nodes whose agent has an open link but has stopped reporting. A closed link does not count, since an agent can
/// lose it while its host runs.
fn silent_agents(cx: &Cx<'_>) -> BTreeSet<NodeId> {
    let linked = cx.agents.values().filter(|agent| agent.connected);
    let silent = linked.filter(|agent| cx.now.since(agent.at) >= SILENT_AFTER);
    silent.filter_map(|agent| agent.report.id.clone()).collect()
}

impl Controller for RedisController {
    type Engine = Redis;
    type Observation = DriverReport;
    type Poll = Poll;
    type Action = Action;
    type Outcome = Outcome;
    type Vote = Step;
    type Request = Request;
    type Report = AgentReport;
    type Order = AgentOrder;
    type Status = RedisStatus;

    fn handle(&mut self, cx: &Cx<'_>, input: Input<Self>) -> Vec<Effect<Self>> {
        self.jobs.fail_interrupted_lossy_fix(cx, &mut self.out);
        match input {
            Input::Tick => {}
            Input::Observed(DriverReport::Polled {
                observations,
                generation,
            }) => self.observe(cx, observations, generation),
            Input::Observed(DriverReport::Routers(routers)) => self.symptoms.routers = routers,
            Input::Observed(DriverReport::Migrated { done, left }) => self.jobs.progress(done, left),
            // The record is now kept in Raft. `local` is the one that this supervisor had in memory until then.
            Input::Replicated { local } => self.unrecorded.extend(local.state.lagging.iter().cloned()),
            Input::RecordChanged | Input::LeadershipChanged => {
                cx.agents.keys().for_each(|agent| self.order(cx, agent));
                self.reassess(cx);
                self.act(cx);
            }
            Input::Voted => self.act(cx),
            Input::Reported { node } => self.order(cx, &node),
            Input::Finished { id, outcome } => self.finished(cx, id, Some(&outcome)),
            Input::Aborted { id } => self.finished(cx, id, None),
        }
        self.jobs.drive(cx, self.latest.as_ref(), &mut self.out);
        std::mem::take(&mut self.out.list)
    }

    fn request(&self, cx: &Cx<'_>, request: &Request) -> Result<Prepared<Redis>, Denied> {
        let members = self.latest.as_ref().map(|it| it.members.clone()).unwrap_or_default();
        jobs::prepare_job(cx.record, request, &members)
    }

    fn maintenance_node(&self, cx: &Cx<'_>, node: &str, entering: bool) -> Result<String, Denied> {
        if cx.record.maintenance.contains_key(node) {
            return Ok(node.to_owned());
        }
        let unknown = || Denied::Unknown {
            what: "node",
            name: node.to_owned(),
        };
        let latest = self.latest.as_ref().ok_or_else(unknown)?;
        let id = (find_node(&latest.observations, node).ok())
            .or_else(|| {
                latest
                    .members
                    .keys()
                    .find(|id| name_of(&latest.members, id) == node)
                    .cloned()
            })
            .or_else(|| cx.agents.get(node)?.report.id.clone())
            .ok_or_else(unknown)?;
        if entering
            && latest
                .health
                .shards
                .iter()
                .any(|shard| shard.master == id && shard.reachable)
        {
            switchover_target(&latest.observations, &id, None).map_err(|why| Denied::PreconditionFailed {
                why: why.to_string(),
                hint: "wait for its replica, or add one with `quorate redis add`".to_owned(),
            })?;
        }
        Ok(id.as_str().to_owned())
    }

    fn status(&self, cx: &Cx<'_>) -> Option<RedisStatus> {
        Some(status(
            cx,
            self.latest.as_ref()?,
            &self.repairs,
            &self.events.history,
            &self.availability,
        ))
    }
}

impl RedisController {
    fn observe(&mut self, cx: &Cx<'_>, mut observations: Observations, generation: u64) {
        self.polls
            .observe(&mut observations, &silent_agents(cx), cx.record.policy(), cx.now);
        self.note_agents(cx);
        let health = self.assess(cx, &mut observations);
        let map = committed_map(cx);
        let members = (health.members.clone())
            .or_else(|| self.latest.take().map(|it| it.members).filter(|it| !it.is_empty()))
            .or_else(|| map.as_ref().map(|map| map.members.clone()));
        let polled = AssessedPoll {
            observations: Arc::new(observations),
            health,
            members: members.unwrap_or_default(),
            at: cx.now,
            unix_ms: cx.unix.0,
            generation,
        };
        self.track_lag(cx, &polled);
        self.availability.observe(&polled);
        self.events.resume(cx);
        self.repairs.observe(cx, &polled, &self.events.history, &mut self.out);
        self.out
            .push(Effect::Vote(self.repairs.vote(cx, &polled, &self.unrecorded)));
        // A promotion and its result are one incident, so the result waits for it.
        if !self.repairs.is_promoting() {
            self.events.observe(cx, &polled, &self.polls.offsets, &mut self.out);
        }
        report_outage(cx, &polled, &self.availability, &mut self.out);
        self.latest = Some(polled);
        self.act(cx);
        self.configure_polling(cx);
    }

    /// Takes each node's host and probe from its agent. The disk probe of a silent agent is outdated.
    fn note_agents(&mut self, cx: &Cx<'_>) {
        let addressed = cx.agents.values().filter(|it| !it.report.address.is_empty());
        let probes = addressed.filter_map(|it| {
            Some((
                LinkProbe::host_of(&it.report.address),
                it.report.host_probe.as_ref()?,
                it.at,
            ))
        });
        self.links.observe(&Vec::from_iter(probes), cx.now);
        self.symptoms.links = self.links.faults();
        let Symptoms { probes, hosts, .. } = &mut self.symptoms;
        probes.clear();
        hosts.clear();
        for agent in cx.agents.values() {
            let Some(node) = &agent.report.id else { continue };
            if !agent.report.host.is_empty() {
                hosts.insert(node.clone(), agent.report.host.clone());
            }
            let is_current = agent.connected && cx.now.since(agent.at) < SILENT_AFTER;
            let probe = agent.report.host_probe.as_ref().filter(|_| is_current);
            probes.extend(probe.map(|probe| (node.clone(), probe.clone())));
        }
    }

    fn assess(&mut self, cx: &Cx<'_>, observations: &mut Observations) -> HealthReport {
        let mut eligibility = cx.record.eligibility();
        eligibility.lagging.extend(self.unrecorded.iter().cloned());
        self.polls.offsets.exclude(observations, &eligibility);
        let mut health = assess(cx.record, observations);
        self.evacuations
            .examine(cx.record, &mut health, observations, &self.symptoms, cx.now);
        await_creation(&mut health, observations, committed_map(cx).as_deref());
        health
    }

    /// Examines the latest poll again, because no step may be planned under an older record than the one in force.
    fn reassess(&mut self, cx: &Cx<'_>) {
        if let Some(mut latest) = self.latest.take() {
            latest.health = self.assess(cx, Arc::make_mut(&mut latest.observations));
            self.latest = Some(latest);
        }
    }

    fn track_lag(&mut self, cx: &Cx<'_>, polled: &AssessedPoll) {
        let (members, recorded) = (&polled.members, &cx.record.state.lagging);
        let mut known = recorded | &self.unrecorded;
        // Another supervisor may reach a master that the leader does not.
        for step in cx.votes.iter().filter(|_| cx.leads).flat_map(|vote| &vote.steps) {
            if let Step::SetBarred { node, barred: true } = step
                && !cx.record.maintenance.contains_key(node.as_str())
            {
                known.insert(node.clone());
            }
        }
        let mut lagging = self.polls.lagging(&known, members, &polled.observations, cx.now);
        if polled.health.members.is_none() {
            // An incomplete poll is not evidence that a lagging replica has caught up.
            lagging.extend(known);
        }
        let names = |nodes: &BTreeSet<NodeId>| {
            nodes
                .iter()
                .map(|id| name_of(members, id))
                .collect::<Vec<_>>()
                .join(", ")
        };
        self.unrecorded = &lagging - recorded;
        if !self.unrecorded.is_empty() {
            let event = Note::new(
                "replica_lagging",
                format!(
                    "replica {} is behind its master or unreachable",
                    names(&self.unrecorded)
                ),
            );
            self.out.record(
                cx,
                Change::Lagging(self.unrecorded.clone()),
                may_add_routine_event(cx).then_some(event),
            );
        }
        let mut readmitted = recorded - &lagging;
        if !readmitted.is_empty() {
            let change = Change::Readmitted(readmitted.clone());
            readmitted.retain(|id| members.get(id).is_some_and(|it| it.slots.is_empty()));
            let event = Note::new(
                "replica_caught_up",
                format!("replica {} has caught up", names(&readmitted)),
            );
            self.out.record(
                cx,
                change,
                (!readmitted.is_empty() && may_add_routine_event(cx)).then_some(event),
            );
        }
    }

    fn act(&mut self, cx: &Cx<'_>) {
        if let Some(latest) = &self.latest {
            self.repairs.act(cx, latest, &mut self.out);
        }
    }

    fn finished(&mut self, cx: &Cx<'_>, id: ActionId, outcome: Option<&Outcome>) {
        self.jobs.finished(cx, id, outcome);
        let results = self.repairs.finished(cx, id, outcome);
        let Some(latest) = &self.latest else { return };
        for (finding, result) in &results {
            self.events
                .repaired(cx, finding, result, &latest.members, &mut self.out);
        }
        self.act(cx);
        self.configure_polling(cx);
    }

    fn configure_polling(&mut self, cx: &Cx<'_>) {
        let Some(AssessedPoll { health, .. }) = &self.latest else {
            return;
        };
        self.out.push(Effect::Poll(Poll {
            generation: self.repairs.generation(),
            urgent: health.steps().next().is_some(),
            // Other repairs name the nodes whose `CLUSTER NODES` lists are wrong, and those would change with each
            // sample.
            all_views: health.steps().any(|step| !matches!(step, Step::TakeOver { .. })),
            probed_shards: cx.term.map(|_| health.shards.clone()),
            committed_map: committed_map(cx).map(|map| map.published()),
        }));
    }

    fn order(&mut self, cx: &Cx<'_>, agent: &str) {
        let record = cx.record;
        let order = AgentOrder {
            index: cx.order_index,
            policy: record.spec.policy,
            manual: !record.spec.automatic,
            paused: record.paused.clone(),
            maintenance: record
                .maintenance
                .iter()
                .map(|(id, pause)| (NodeId::new(id), pause.clone()))
                .collect(),
            ineligible: &record.state.lagging | &self.unrecorded,
        };
        // Agents sync each new order to disk, so within a term the index moves only with the content.
        self.order.take_if(|(term, last)| {
            *term != cx.term
                || *last
                    != AgentOrder {
                        index: last.index,
                        ..order.clone()
                    }
        });
        let order = self.order.get_or_insert((cx.term, order)).1.clone();
        self.out.push(Effect::Order {
            node: agent.to_owned(),
            order,
        });
    }
}
