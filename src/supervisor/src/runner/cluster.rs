//! Runs one cluster's controller, without IO.
//!
//! Inputs: events from Raft, peers, agents, the driver and the API, each with the current time. Rule: the controller's
//! effects become outputs, and changes are committed one at a time, in this order: the majority's declaration, expired
//! pauses, then the queue. Invariants: proposals and leader actions start only while a quorum has recently acknowledged
//! this leader, and the end of a term drops its queue and cancels those actions.
//!
//! The record is kept only in this supervisor's memory until its first commit.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use quorate_model::cluster::{Engine, RECORD_FORMAT, Record, RecordChange, Shared};
use quorate_model::{Moment, RepairVote, SupervisorId, Tier};

use super::commits::{Author, Commits, Queued};
use super::operation::{self, Planned};
use super::peers::Peers;
use super::{
    ActionId, Authority, Completion, Context, Controller, Denied, Effect, Event, Input, Output, RequestId,
    SILENT_AFTER, Settings, Snapshot, Submission, config_differs_finding, majority,
};

/// Controller calls per event. A local proposal causes another call, so the rest waits for the next event.
const CALLS_MAX: usize = 32;

type Spec<C> = <<C as Controller>::Engine as Engine>::Spec;

/// One supervisor's runner for one cluster.
#[derive(Debug)]
pub struct Runner<C: Controller> {
    controller: C,
    state: State<C>,
    /// Inputs that the controller has not received yet.
    inputs: VecDeque<Input<C>>,
    /// Running actions that end with the leadership.
    leader_actions: BTreeSet<ActionId>,
    /// The spec in this supervisor's configuration file.
    own_spec: Spec<C>,
    /// The spec in each other supervisor's file.
    declared: BTreeMap<SupervisorId, Option<Spec<C>>>,
}

/// The source of the controller's [`Context`].
#[derive(Debug)]
struct State<C: Controller> {
    authority: Authority,
    has_leader: bool,
    /// The log index at which this supervisor's term began.
    term_index: u64,
    commits: Commits<C>,
    peers: Peers<C>,
}

impl<C: Controller> State<C> {
    fn context(&self, now: Moment) -> Context<'_, C> {
        let (commits, settings) = (&self.commits, &self.authority.settings);
        let leads = self.authority.may_act(now);
        // `is_replicated`: the record is kept in Raft, and is no longer local.
        let committed = if commits.is_replicated { commits.record.index } else { 0 };
        Context {
            name: commits.name.as_str(),
            me: &settings.me,
            now,
            unix: commits.proposals.unix(now),
            record: &commits.record,
            tier: &commits.tier,
            term: self.authority.term(),
            leads,
            has_leader: self.has_leader,
            may_record: leads || !commits.is_replicated,
            is_replicated: commits.is_replicated,
            order_index: committed.max(self.term_index),
            pending: commits.pending().collect(),
            votes: &self.peers.votes,
            others_needed: settings.supervisors / 2,
            agents: &self.peers.agents,
        }
    }
}

impl<C: Controller> Runner<C> {
    /// A runner with a local record. `spec` comes from this supervisor's configuration.
    pub fn new(settings: Settings, name: &str, spec: Spec<C>, controller: C, now: Moment) -> Self {
        Self {
            controller,
            state: State {
                commits: Commits::new(&settings, name, Record::new(spec.clone()), now),
                authority: Authority::new(settings),
                has_leader: false,
                term_index: 0,
                peers: Peers::new(),
            },
            inputs: VecDeque::new(),
            leader_actions: BTreeSet::new(),
            own_spec: spec,
            declared: BTreeMap::new(),
        }
    }

    /// Processes an event and returns the outputs to perform, in order.
    pub fn handle(&mut self, now: Moment, event: Event<C>) -> Vec<Output<C>> {
        let mut outputs = Vec::new();
        self.state.peers.expire_votes(now);
        self.receive(now, event, &mut outputs);
        for _ in 0..CALLS_MAX {
            let Some(input) = self.inputs.pop_front() else { break };
            let effects = self.controller.handle(&self.state.context(now), input);
            for effect in effects {
                let output = self.perform(now, effect);
                outputs.extend(output);
            }
        }
        while self.may_act(now)
            && self.state.commits.proposals.is_ready(now)
            && let Some(output) = self.commit_next(now)
        {
            outputs.push(output);
        }
        outputs
    }

    /// The state for the API.
    pub fn snapshot(&self, now: Moment) -> Snapshot<C> {
        let cx = self.state.context(now);
        let differing = self
            .declared
            .iter()
            .filter(|(_, spec)| spec.as_ref() != Some(&self.own_spec));
        Snapshot {
            status: self.controller.status(&cx),
            record: self.state.commits.record.clone(),
            is_replicated: cx.is_replicated,
            findings: Vec::from_iter(config_differs_finding(
                C::Engine::KIND,
                cx.name,
                cx.me,
                differing.map(|(voter, _)| voter),
            )),
        }
    }

    /// The record on which the controller bases its decisions.
    pub const fn record(&self) -> &Shared<Record<C::Engine>> {
        &self.state.commits.record
    }

    /// The controller.
    pub const fn controller(&self) -> &C {
        &self.controller
    }

    /// Whether this supervisor leads, and a quorum has acknowledged it recently.
    pub fn may_act(&self, now: Moment) -> bool {
        self.state.authority.may_act(now)
    }

    /// The latest order of this term for each agent.
    pub const fn orders(&self) -> &BTreeMap<String, C::Order> {
        &self.state.peers.orders
    }

    fn receive(&mut self, now: Moment, event: Event<C>, outputs: &mut Vec<Output<C>>) {
        match event {
            Event::Tick { unix } => {
                self.state.commits.proposals.tick(now, unix);
                self.state.peers.expire_agents(now);
                // A leader in a minority partition does not learn that its term has ended.
                if !self.may_act(now) && self.state.authority.silence(now) >= Some(SILENT_AFTER) {
                    self.cancel_leader_actions(outputs);
                }
                self.inputs.push_back(Input::Tick);
            }
            Event::Applied(tier) => {
                self.applied(tier);
                outputs.extend(self.state.commits.finish_if_applied());
            }
            Event::Leadership { term, has_leader } => {
                self.state.has_leader = has_leader;
                self.set_term(term, outputs);
            }
            Event::QuorumAcked { age } => {
                self.state.authority.acknowledge(now, age);
            }
            Event::ProposalDone { key, outcome } => match self.state.commits.proposals.complete(now, &key, outcome) {
                Completion::Pending => {}
                Completion::Committed => outputs.extend(self.state.commits.finish_if_applied()),
                Completion::Failed(proposal, denied) => outputs.extend(proposal.deny::<C>(denied)),
            },
            Event::Declared { voter, spec } => self.receive_declaration(voter, spec),
            Event::Vote(vote) => {
                self.state.peers.receive_vote(now, vote);
                self.inputs.push_back(Input::Voted);
            }
            Event::Report { node, report } => {
                outputs.extend(self.state.peers.receive_report(now, &node, report));
                self.inputs.push_back(Input::Reported { node });
            }
            Event::AgentDisconnected { node } => {
                if let Some(agent) = self.state.peers.agents.get_mut(&node) {
                    agent.connected = false;
                    self.inputs.push_back(Input::Reported { node });
                }
            }
            Event::Observed(observation) => self.inputs.push_back(Input::Observed(observation)),
            Event::Finished { id, outcome } => {
                self.leader_actions.remove(&id);
                self.inputs
                    .push_back(outcome.map_or(Input::Aborted { id }, |outcome| Input::Finished { id, outcome }));
            }
            Event::Request { id, submission } => match self.check_can_accept_request(now) {
                Err(denied) => outputs.push(Output::Answer {
                    id,
                    answer: Err(denied),
                }),
                Ok(()) => self.state.commits.queue.push_back(Queued::Request(id, submission)),
            },
        }
    }

    fn applied(&mut self, tier: Arc<Tier>) {
        let commits = &mut self.state.commits;
        if tier.index < commits.tier.index {
            return;
        }
        let committed = C::Engine::records(&tier).get(&commits.name).cloned();
        commits.tier = tier;
        let was_replicated = std::mem::replace(&mut commits.is_replicated, committed.is_some());
        match committed {
            Some(record) if !was_replicated => {
                let local = std::mem::replace(&mut commits.record, record);
                self.inputs.push_back(Input::Replicated { local });
            }
            Some(record) if record.index != commits.record.index => commits.record = record,
            None if was_replicated => commits.record = Shared::new(Record::new(self.own_spec.clone())),
            Some(_) | None => return,
        }
        self.record_changed();
    }

    fn record_changed(&mut self) {
        if !matches!(self.inputs.back(), Some(Input::RecordChanged)) {
            self.inputs.push_back(Input::RecordChanged);
        }
    }

    fn set_term(&mut self, term: Option<u64>, outputs: &mut Vec<Output<C>>) {
        if self.state.authority.set_term(term) {
            self.state.term_index = self.state.commits.tier.index;
            self.state.commits.abandon(outputs);
            self.state.peers.orders.clear();
            self.cancel_leader_actions(outputs);
            self.inputs.push_back(Input::LeadershipChanged);
        }
    }

    fn cancel_leader_actions(&mut self, outputs: &mut Vec<Output<C>>) {
        outputs.extend(std::mem::take(&mut self.leader_actions).into_iter().map(Output::Cancel));
    }

    /// The majority's spec also overrules this supervisor's file while the record is local.
    fn receive_declaration(&mut self, voter: SupervisorId, spec: Option<Spec<C>>) {
        self.declared.insert(voter, spec);
        let spec = self.majority_spec().unwrap_or(&self.own_spec).clone();
        if !self.state.commits.is_replicated && self.record().spec != spec {
            self.state.commits.record.spec = spec;
            self.record_changed();
        }
    }

    fn majority_spec(&self) -> Option<&Spec<C>> {
        let all = self.declared.values().flatten().chain([&self.own_spec]);
        majority(all, self.state.authority.settings.supervisors)
    }

    fn check_can_accept_request(&self, now: Moment) -> Result<(), Denied> {
        let commits = &self.state.commits;
        self.state.authority.check(now)?;
        if commits.tier.format < RECORD_FORMAT {
            return Err(Denied::NotReplicated);
        }
        if !commits.is_replicated && self.majority_spec().is_none() {
            return Err(Denied::PreconditionFailed {
                why: format!(
                    "no majority of the supervisors has the same settings for cluster `{}`",
                    commits.name
                ),
                hint: "give all supervisors the same configuration and restart them in turn".to_owned(),
            });
        }
        if commits.is_busy() { Err(Denied::Busy) } else { Ok(()) }
    }

    fn perform(&mut self, now: Moment, effect: Effect<C>) -> Option<Output<C>> {
        let leads = self.may_act(now);
        let State {
            authority,
            commits,
            peers,
            ..
        } = &mut self.state;
        let in_term = authority.term().is_some();
        match effect {
            Effect::Propose(change) if !commits.is_replicated => {
                if commits.apply_locally(now, &change) {
                    self.record_changed();
                }
            }
            Effect::Propose(change) if in_term => commits.enqueue(change),
            Effect::Commit(change) if in_term => commits.enqueue_other(commits.name.clone(), change),
            Effect::CommitTo { cluster, change } if in_term => commits.enqueue_other(cluster, change),
            Effect::Order { node, order } if in_term => return peers.order(node, order),
            Effect::Propose(_) | Effect::Commit(_) | Effect::CommitTo { .. } | Effect::Order { .. } => {}
            Effect::Vote(steps) => {
                let (voter, cluster) = (authority.settings.me.clone(), commits.name.to_string());
                return peers.vote(RepairVote { voter, cluster, steps });
            }
            Effect::Poll(poll) => return Some(Output::Poll(poll)),
            Effect::Execute { id, action } if leads => {
                self.leader_actions.insert(id);
                return Some(Output::Execute { id, action });
            }
            Effect::Execute { id, .. } => self.inputs.push_back(Input::Aborted { id }),
            Effect::ExecuteLocal { id, action } => return Some(Output::Execute { id, action }),
            Effect::Cancel(id) => return Some(Output::Cancel(id)),
        }
        None
    }

    /// The next proposal, or the answer to a request that needs none.
    fn commit_next(&mut self, now: Moment) -> Option<Output<C>> {
        let commits = &self.state.commits;
        let is_due = |spec: &&Spec<C>| {
            commits.tier.format >= RECORD_FORMAT && (!commits.is_replicated || commits.record.spec != **spec)
        };
        let declaration = self.majority_spec().filter(is_due).cloned();
        let declaration = declaration.map(|spec| (Author::planner(), RecordChange::Declared { spec }));
        let commits = &mut self.state.commits;
        if let Some((author, change)) = declaration.or_else(|| commits.expired(now)) {
            return Some(commits.propose(now, author, change, None));
        }
        Some(match commits.queue.pop_front()? {
            Queued::Record(change) => commits.propose(now, Author::planner(), change, None),
            Queued::Other(cluster, change) => commits.propose_other(now, cluster, *change),
            Queued::Request(id, submission) => self.commit_request(now, id, submission),
        })
    }

    fn commit_request(&mut self, now: Moment, id: RequestId, submission: Submission<C::Request>) -> Output<C> {
        let planned = operation::plan(&self.controller, &self.state.context(now), &submission);
        match planned {
            Ok(Planned {
                reply,
                change: Some(change),
            }) => {
                let Submission { by, why, key, .. } = submission;
                let author = Author {
                    by,
                    why: Some(why),
                    key,
                };
                self.state.commits.propose(now, author, change, Some((id, reply)))
            }
            other => Output::Answer {
                id,
                answer: other.map(|planned| planned.reply),
            },
        }
    }
}
