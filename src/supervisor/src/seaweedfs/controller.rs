//! The sans-IO controller of one SeaweedFS cluster: routes each input to the component that it concerns.
//!
//! Inputs: observations, action outcomes, votes (the volume servers that other supervisors find hung), agent reports
//! and changes of the Raft record. Rule: every supervisor plans on each survey, unless running servers are missing from
//! the masters' list. Invariant: only the leader changes the cluster, it merges the record before it plans, and it
//! starts repairs only from a current view, which is a survey with its plan.

use quorate_api::rest::SeaweedfsStatus;
use quorate_model::seaweedfs::{AgentOrder, AgentReport, Change, FenceProposal, Seaweedfs};
use quorate_planner::seaweedfs::{
    PlanInput, PlannerState, RepairLimits, effective_policies, gone_servers_finding, refused_servers_finding,
};

use super::effects::{Effects, Purpose, is_pending};
use super::fencing::Fencing;
use super::frontends::FrontendHealth;
use super::inventory::Inventory;
use super::jobs::Jobs;
use super::journal::EventRecorder;
use super::members::Members;
use super::policies::PolicySync;
use super::repairs::Repairs;
use super::scrubber::Scrubber;
use super::status::StatusCache;
use super::survey::{ClusterView, audited_plan};
use super::{
    Action, Context, LocalState, Observation, Outcome, PollTargets, Request, Survey, active_jobs, requests, server_list,
};
use crate::runner::{ActionId, Controller, Denied, Effect, Input, Prepared};

/// The state and decisions for one SeaweedFS cluster.
#[derive(Debug, Default)]
pub struct SeaweedfsController {
    effects: Effects,
    poll: PollTargets,
    needs_early_survey: bool,
    /// Whether the record has been merged into this supervisor's knowledge since the leadership last changed.
    has_merged: bool,
    /// The current order for the agents.
    order: Option<AgentOrder>,
    view: Option<ClusterView>,
    planner_state: PlannerState,
    members: Members,
    /// The health of masters, filers and gateways.
    frontends: FrontendHealth,
    /// Stores which volumes exist.
    inventory: Inventory,
    fencing: Fencing,
    policies: PolicySync,
    repairs: Repairs,
    scrubber: Scrubber,
    jobs: Jobs,
    events: EventRecorder,
    status: StatusCache,
}

impl SeaweedfsController {
    /// Creates a controller from the state that this supervisor last [saved](Action::Save).
    #[must_use]
    pub fn new(local: LocalState) -> Self {
        let mut controller = Self::default();
        controller.planner_state.inventory.merge(&local.volumes);
        controller
            .members
            .known_servers
            .volume_servers
            .clone_from(&local.servers);
        controller.inventory = Inventory::new(local);
        controller
    }

    /// A leader merges the record before it plans, so that its commits include the facts that earlier leaders recorded.
    fn merge_record(&mut self, cx: &Context<'_>) {
        let state = &cx.record.state;
        if self.has_merged || cx.term.is_none() && state.volumes.is_empty() {
            return;
        }
        self.has_merged = true;
        self.planner_state.inventory.merge(&state.volumes);
        self.members.merge(&state.known_servers);
        if cx.term.is_some() {
            self.scrubber.unverified.extend(&state.corrupt);
            self.events.resume(cx);
        }
    }

    fn change_leadership(&mut self, cx: &Context<'_>) {
        (self.has_merged, self.needs_early_survey, self.order) = (false, true, None);
        if cx.is_replicated {
            self.scrubber = Scrubber::default();
        }
        self.jobs = Jobs::default();
        self.fencing.reset();
        self.inventory.discard_deltas();
        self.expire_view();
    }

    fn expire_view(&mut self) {
        if let Some(view) = &mut self.view {
            view.is_expired = true;
        }
    }

    fn observe(&mut self, cx: &Context<'_>, observation: Observation) {
        match observation {
            Observation::Pinged {
                missed,
                missed_by_masters,
            } => {
                self.fencing
                    .record_pings(cx, missed, &missed_by_masters, &mut self.effects);
                for outlier in self.fencing.record_probes(cx, &mut self.effects) {
                    self.needs_early_survey = true;
                    self.events.fenced(cx, outlier.to_string(), &mut self.effects);
                }
            }
            Observation::Topology(started, topology) => self.fencing.observe(cx, started, &topology),
            Observation::Frontends(seen) => self.frontends.observe(seen, &mut self.members.known_servers, cx.unix),
            Observation::Filer(started, config) => self.policies.observe(started, config),
            Observation::Survey(Ok(survey)) => self.survey(cx, &survey),
            Observation::Survey(Err(why)) => {
                self.expire_view();
                let servers = server_list::list(
                    None,
                    &self.members.known_servers,
                    &self.frontends,
                    &self.planner_state.inventory,
                    &cx.record.state.drained,
                );
                self.status.without_masters(cx, why, servers);
                self.events.track(cx, self.status.findings(), false, &mut self.effects);
                self.jobs
                    .advance(cx, None, &self.repairs, &self.scrubber, &mut self.effects);
            }
        }
    }

    fn survey(&mut self, cx: &Context<'_>, survey: &Survey) {
        self.fencing.observe(cx, survey.started, &survey.topology);
        let Some(missing) = self.members.observe(cx, survey) else {
            return;
        };
        let disks = self.members.disks(cx);
        let mut view = ClusterView::new(cx, survey, &self.fencing, &disks, &mut self.scrubber.scrub);
        self.fencing.record_disks(&disks);
        self.policies.track_servers(&view.usable, cx.now, &mut self.effects);
        view.policies = effective_policies(
            self.policies.file(cx),
            cx.record.spec.default_policy,
            self.policies.config(),
            &view.usable,
        );
        let running = self.repairs.unobserved(survey.started);
        self.fencing.fence_new_copies(&running, &view.listed, cx.now);
        if missing.running.is_empty() {
            if self.jobs.track_new(cx, &view) {
                self.planner_state.expedite();
                self.scrubber.scrub.expedite();
            }
            self.planner_state.inventory.record(&view.listed, cx.now);
            // The record lists a vanished volume until the leader has searched for its entries.
            if !cx.leads || self.members.known_servers.filers.is_empty() {
                self.planner_state.inventory.forget_vanished();
            }
            view.is_forced = self.jobs.forces_repair(cx);
            let plan_input = PlanInput {
                topology: &view.usable,
                disks: &disks,
                policies: &view.policies,
                limits: RepairLimits::new(cx.record.spec.grace_s, active_jobs::rate_mib(cx)),
                restrictions: &view.restrictions,
                running: &running,
                unverified: &self.scrubber.unverified,
                is_stable: self.policies.is_stable(&view.policies, cx.now) && self.policies.is_in_sync(cx),
                is_forced: view.is_forced,
                now: cx.now,
            };
            view.plan = audited_plan(&mut self.planner_state, &plan_input);
            view.count_fenced_hosts(cx.now, &self.fencing, &disks);
        } else {
            view.carry_over(self.view.as_ref(), &missing.running);
        }
        view.findings
            .extend(gone_servers_finding(&missing.gone, cx.record.spec.grace_s));
        view.findings.extend(refused_servers_finding(&missing.refused));
        self.publish_view(cx, view);
    }

    /// Publishes a planned view, and queues the work that follows from it.
    fn publish_view(&mut self, cx: &Context<'_>, mut view: ClusterView) {
        let frontends =
            self.frontends
                .findings(&self.members.known_servers, self.policies.read_error().as_ref(), &view);
        view.findings.extend(frontends);
        view.findings.extend(self.policies.refusal_finding(cx).map(Into::into));
        view.findings.extend(self.fencing.findings());
        view.findings.extend(self.planner_state.inventory.finding(&view.listed));
        view.findings.extend(cx.record.state.broken.finding().map(Into::into));
        self.repairs.on_new_plan(&view);
        let servers = server_list::list(
            Some(&view),
            &self.members.known_servers,
            &self.frontends,
            &self.planner_state.inventory,
            &cx.record.state.drained,
        );
        self.status
            .update_from_survey(cx, &view, &self.repairs, &self.policies, &self.frontends, servers);
        self.events
            .track(cx, self.status.findings(), !view.is_partial, &mut self.effects);
        self.persist(cx, &view);
        if cx.leads {
            let is_quiescent = self.repairs.is_idle() && self.policies.is_stable(&view.policies, cx.now);
            self.inventory.provision(cx, &view, is_quiescent, &mut self.effects);
            self.inventory
                .search_vanished(&self.planner_state.inventory, cx.now, &mut self.effects);
            self.inventory
                .reload_lost(cx, &view, &self.planner_state.inventory, &mut self.effects);
            self.scrubber
                .plan(cx, &view, &self.planner_state.inventory, &mut self.effects);
            self.jobs.advance(
                cx,
                Some(&view).filter(|it| !it.is_partial),
                &self.repairs,
                &self.scrubber,
                &mut self.effects,
            );
        }
        self.view = Some(view);
    }

    /// Stores the facts that the masters may forget.
    fn persist(&mut self, cx: &Context<'_>, view: &ClusterView) {
        let (inventory, known_servers) = (&self.planner_state.inventory, &self.members.known_servers);
        self.inventory
            .observe(cx, view, inventory, known_servers, &mut self.effects);
        if !cx.leads || !cx.is_replicated {
            return;
        }
        let fences = self.fencing.detector.fences(cx.now, cx.unix);
        self.inventory
            .plan_deltas(cx, inventory, &fences, &self.scrubber.corrupt());
        if *known_servers != *cx.record.state.known_servers
            && !is_pending(cx, |it| matches!(it, Change::KnownServers(_)))
        {
            self.effects.propose(Change::KnownServers(known_servers.clone()), None);
        }
        // A new server may get the address of one that was drained and forgotten.
        for server in cx
            .record
            .state
            .drained
            .iter()
            .filter(|it| !known_servers.volume_servers.contains_key(*it))
        {
            self.effects.propose(
                Change::Drained {
                    server: server.clone(),
                    on: false,
                },
                None,
            );
        }
    }

    fn finish(&mut self, cx: &Context<'_>, id: ActionId, outcome: Outcome) {
        let Some(purpose) = self.effects.finished(id) else {
            return;
        };
        match (purpose, outcome) {
            (Purpose::Repair(volume), outcome) => {
                if let Outcome::Repaired(step, result) = &outcome {
                    self.fencing.record_repair(step, result, cx.now);
                    if result.is_ok() {
                        self.scrubber.scrub.record_repair(step);
                    }
                }
                self.repairs.finish(volume, outcome, &mut self.planner_state, cx.now);
                self.needs_early_survey |= !self.repairs.is_running();
            }
            (Purpose::Configure, outcome) => {
                self.needs_early_survey |= !matches!(outcome, Outcome::Configured(Err(_), _));
                let report = self.policies.finish(cx, outcome, &mut self.effects);
                self.events.record(cx, report, &mut self.effects);
            }
            (Purpose::Fence, Outcome::Done(_)) => self.fencing.confirm(),
            (_, Outcome::Checked(results)) => {
                if let Purpose::Scrub(job) = purpose {
                    self.jobs.record_scrub_batch(
                        job,
                        results.iter().find_map(|(_, result)| result.clone().err()),
                        cx.now,
                    );
                }
                self.scrubber.finish(purpose, results, cx.now);
            }
            (_, Outcome::Broken(result)) => {
                if let Purpose::Scrub(job) = purpose {
                    self.jobs.record_search(job, &result, cx.now);
                }
                if let Ok(Some(broken)) = result
                    && cx.leads
                {
                    self.effects.propose(Change::Broken(broken), None);
                }
            }
            (_, Outcome::Deleted(collections)) => collections
                .iter()
                .for_each(|it| self.planner_state.inventory.forget(it)),
            (_, Outcome::Referenced(volumes)) => self.planner_state.inventory.record_search(&volumes, cx.now),
            (_, Outcome::Done(reports)) => {
                if purpose == Purpose::Grow {
                    self.inventory
                        .record_growth(reports.iter().all(|it| it.failed.is_none()), cx.now);
                }
                self.events.record(cx, reports, &mut self.effects);
            }
            (_, Outcome::Incomplete | Outcome::Repaired(..) | Outcome::Configured(..)) => {}
        }
    }

    /// Starts all actions that have become possible.
    fn act(&mut self, cx: &Context<'_>) {
        for server in self.fencing.detector.count_votes(cx.votes, cx.others_needed) {
            self.fencing.expedite();
            let problem = format!("supervisors and masters get no answer from volume server {server}");
            self.events.fenced(cx, problem, &mut self.effects);
        }
        let reports = self.repairs.reports(cx.now);
        self.events.record(cx, reports, &mut self.effects);
        if !cx.leads {
            return;
        }
        self.fencing.act(
            cx,
            self.view.as_ref().map(|it| &it.policies),
            self.inventory.highest_id(),
            &mut self.effects,
        );
        self.inventory.commit_delta(cx, &mut self.effects);
        if let Some(view) = self.view.as_ref().filter(|view| view.is_current(cx.now)) {
            self.policies.act(cx, view, &mut self.effects);
            self.repairs.act(cx, view, &mut self.effects);
            self.scrubber.act(cx, view, &mut self.effects);
            self.jobs.act(cx, view, &self.scrubber, &mut self.effects);
        }
    }

    fn update_poll_targets(&mut self, cx: &Context<'_>) {
        let known_servers = &self.members.known_servers;
        let poll = PollTargets {
            servers: known_servers
                .volume_servers
                .iter()
                .map(|(address, known)| (address.clone(), known.grpc))
                .collect(),
            gateways: self.frontends.known_gateways(known_servers),
            hung_servers: self
                .fencing
                .abort_targets(self.view.as_ref().map(|it| &*it.usable), cx.now),
            refresh: self.poll.refresh + u64::from(std::mem::take(&mut self.needs_early_survey)),
        };
        if poll != self.poll {
            self.poll = poll.clone();
            self.effects.push(Effect::Poll(poll));
        }
    }

    fn order(&mut self, cx: &Context<'_>, node: String) {
        let order = AgentOrder {
            index: if cx.is_replicated { cx.order_index } else { 0 },
            manual: cx.record.spec.manual,
            paused: cx.record.paused.clone(),
            maintenance: cx.record.maintenance.clone(),
            stopped_filers: cx.record.state.host_fences.stopped_filers.clone(),
        };
        // Agents sync each new order to disk, so the index moves only with the content.
        self.order.take_if(|last| {
            *last
                != AgentOrder {
                    index: last.index,
                    ..order.clone()
                }
        });
        let order = self.order.get_or_insert(order).clone();
        self.effects.push(Effect::Order { node, order });
    }
}

impl Controller for SeaweedfsController {
    type Engine = Seaweedfs;
    type Observation = Observation;
    type Poll = PollTargets;
    type Action = Action;
    type Outcome = Outcome;
    type Vote = FenceProposal;
    type Request = Request;
    type Report = AgentReport;
    type Order = AgentOrder;
    type Status = SeaweedfsStatus;

    fn handle(&mut self, cx: &Context<'_>, input: Input<Self>) -> Vec<Effect<Self>> {
        match input {
            Input::Tick | Input::Voted => {}
            Input::Observed(observation) => self.observe(cx, observation),
            Input::Finished { id, outcome } => self.finish(cx, id, outcome),
            Input::Aborted { id } => self.finish(cx, id, Outcome::Incomplete),
            Input::Reported { node } => self.order(cx, node),
            // The facts of the local record are in this controller's memory, from where they are committed.
            Input::Replicated { .. } => (self.has_merged, self.order) = (false, None),
            Input::LeadershipChanged => self.change_leadership(cx),
            Input::RecordChanged => {
                self.policies.record_changed(cx);
                self.repairs.wake();
                if self.view.as_ref().is_some_and(|view| view.is_superseded(cx)) {
                    self.needs_early_survey = true;
                    self.expire_view();
                }
                cx.agents.keys().for_each(|node| self.order(cx, node.clone()));
            }
        }
        self.merge_record(cx);
        self.act(cx);
        self.update_poll_targets(cx);
        self.effects.take()
    }

    fn request(&self, cx: &Context<'_>, request: &Request) -> Result<Prepared<Seaweedfs>, Denied> {
        requests::prepare(
            cx,
            request,
            self.view.as_ref(),
            &self.policies,
            &self.members.known_servers,
        )
    }

    fn maintenance_node(&self, cx: &Context<'_>, node: &str, _entering: bool) -> Result<String, Denied> {
        let agent = self
            .members
            .known_servers
            .agents
            .get(node)
            .map(|agent| agent.address.as_str());
        let known = cx.record.maintenance.contains_key(node).then_some(node).or(agent);
        let key = known.or_else(|| self.status.maintenance_key(node, &self.members.known_servers));
        key.map(str::to_owned).ok_or_else(|| Denied::Unknown {
            what: "node",
            name: node.to_owned(),
        })
    }

    fn status(&self, cx: &Context<'_>) -> Option<SeaweedfsStatus> {
        self.status
            .current(cx, &self.repairs, &self.events, &self.members.known_servers)
    }
}
