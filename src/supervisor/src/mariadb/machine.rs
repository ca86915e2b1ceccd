//! The state machine that controls one MariaDB cluster: events and time in, effects out. It has no I/O, clock or
//! randomness.
//!
//! ```text
//!   Applied, Leadership, QuorumAcked (Raft) ┐                        ┌► Propose ──► Raft
//!   Report, Connected, Disconnected (agents)┤                        ├► Send, Grant ──► agents
//!   RouterReport (routers)                  ┼─► Machine::handle ─────┼► Routes ──► routers
//!   VoterView (other supervisors)           │   observe → plan →     ├► View ──► other supervisors
//!   Request (operators), Tick (the clock)   ┘   audit → effects      └► Answer ──► operators, Alarm ──► log, metrics
//! ```
//!
//! Every voter observes, but only a leader that a quorum has recently acknowledged acts ([`Machine::may_act`]). A new
//! leader needs nothing from its predecessor's memory: it plans again from the log (I17 in docs/protocol.md). At most one
//! proposal is in flight, so each change is planned on a state that includes all earlier ones.

mod connectivity;
mod decide;
mod declaration;
mod duplicate_ids;
mod event;
mod heartbeat_stats;
mod lease;
mod network;
mod observe;
mod orders;
mod preview;
mod propose;
mod request;
mod requests;
mod routes;
mod watermarks;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use quorate_model::mariadb::{ClusterSpec, Observations, Plan, Policy, State, Timestamped, VoterView};
use quorate_model::{Moment, NodeId, RouterId, SupervisorId, UnixMillis};
use quorate_planner::Violation;
use quorate_planner::links::LinkDetector;

use crate::runner::{self, Authority, Health, Proposals, Voter};

pub use crate::runner::{Denied, ProposalOutcome, RaftStatus, RequestId};
pub use event::{Effect, Event};
pub use request::{Done, OperatorRequest, RebuildPreview, Request, SwitchoverPreview};

use duplicate_ids::DuplicateIdDetector;
use heartbeat_stats::HeartbeatStats;
use orders::SentOrder;
use propose::Proposed;
use routes::Published;

/// The maximum age of the plan shown to operators. A leader plans at least this often, at each tick.
const CACHED_PLAN_AGE_MAX: Duration = Duration::from_millis(50);

/// A machine's startup settings.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Settings {
    /// This supervisor's id.
    pub me: SupervisorId,
    /// The cluster as this supervisor's configuration file declares it. A leader commits it once a majority declares
    /// the same.
    pub spec: ClusterSpec,
    /// A hash of that declaration; none if the file lacks the cluster, in which case `spec` is the committed one.
    pub spec_digest: Option<String>,
    /// How many supervisors there are.
    pub supervisors: usize,
    /// A number unique to this start of this supervisor, which makes command keys unique.
    pub nonce: u64,
    /// The maximum age of the last quorum acknowledgement at which a leader may still act.
    pub authority: Duration,
}

/// One supervisor's state machine for one MariaDB cluster.
#[derive(Debug)]
pub struct Machine {
    settings: Settings,
    state: Arc<State>,
    observed: Observations,
    heartbeats: BTreeMap<NodeId, HeartbeatStats>,
    /// When recent failovers without proof of death began, newest last.
    unproven_failovers: VecDeque<Moment>,
    /// When this supervisor last sent its view (a summary of its observations) to its peers, and whether all agents
    /// were reporting then.
    last_view: Option<(Moment, bool)>,
    /// Whether this supervisor leads, and when a quorum last acknowledged it.
    authority: Authority,
    /// When all leases granted under an earlier, longer `lease_ttl` have expired.
    longer_leases_until: Moment,
    plan: Option<Arc<Plan>>,
    /// The cached plan for status requests, and when it was made.
    plan_cache: Option<(Moment, Arc<Plan>)>,
    violations: Vec<Violation>,
    proposals: Proposals<Proposed>,
    /// When this supervisor last proposed watermarks, or else started.
    watermarks_proposed_at: Moment,
    queued_requests: VecDeque<OperatorRequest>,
    sent_orders: BTreeMap<NodeId, SentOrder>,
    /// The route table that was last sent to the routers.
    published: Option<Published>,
    duplicate_ids: DuplicateIdDetector,
    link_detector: LinkDetector,
    /// Routers that have closed their link since their last report.
    departed_routers: BTreeSet<RouterId>,
    /// When any router last reported. This outlasts the individual reports, which expire.
    last_router_report: Option<Moment>,
    health: Health,
}

impl Voter for Machine {
    fn authority(&self) -> &Authority {
        &self.authority
    }

    fn health(&self) -> &Health {
        &self.health
    }

    fn peers(&self) -> &BTreeMap<SupervisorId, Timestamped<VoterView>> {
        &self.observed.voters
    }

    fn proposed_since(&self) -> Option<Moment> {
        self.proposals.in_flight().map(|flight| flight.since)
    }
}

impl Machine {
    /// A machine without state or observations.
    #[must_use]
    pub fn new(settings: Settings, now: Moment) -> Self {
        let observed = Observations::new(settings.me.clone(), now);
        let group = runner::Settings {
            me: settings.me.clone(),
            supervisors: settings.supervisors,
            nonce: settings.nonce,
            authority: settings.authority,
        };
        Self {
            settings,
            state: Arc::default(),
            observed,
            heartbeats: BTreeMap::new(),
            unproven_failovers: VecDeque::new(),
            last_view: None,
            proposals: Proposals::new(&group, "", now),
            authority: Authority::new(group),
            longer_leases_until: Moment::ZERO,
            plan: None,
            plan_cache: None,
            violations: Vec::new(),
            watermarks_proposed_at: now,
            queued_requests: VecDeque::new(),
            sent_orders: BTreeMap::new(),
            published: None,
            duplicate_ids: DuplicateIdDetector::default(),
            link_detector: LinkDetector::default(),
            departed_routers: BTreeSet::new(),
            last_router_report: None,
            health: Health {
                started: now,
                ..Health::default()
            },
        }
    }

    /// Handles an event, and returns the effects to execute in order.
    pub fn handle(&mut self, now: Moment, event: Event) -> Vec<Effect> {
        let mut effects = Vec::new();
        match event {
            Event::Applied(state) => self.applied(now, state, &mut effects),
            Event::Leadership { leading, term } => self.leadership(now, leading.then_some(term), &mut effects),
            Event::QuorumAcked { age } => self.quorum_acked(now, age, &mut effects),
            Event::AgentConnected { node } => self.agent_connected(now, &node, &mut effects),
            Event::AgentDisconnected { node, reset } => self.agent_disconnected(now, node, reset, &mut effects),
            Event::ConnectionReplaced { peer } => self.duplicate_ids.replaced(now, peer),
            Event::Report(report) => self.report(now, *report, &mut effects),
            Event::RouterReport(report) => self.router_report(now, report, &mut effects),
            Event::RouterLeft(router) => drop(self.departed_routers.insert(router)),
            Event::VoterView(view) => self.voter_view(now, view, &mut effects),
            Event::Disk(space) => (self.health.disk, self.health.disk_hangs) = (Some(space), false),
            Event::DiskHangs => self.health.disk_hangs = true,
            Event::UndecodableLog(why) => self.health.outdated = why,
            Event::RaftStatusChanged(raft_status) => self.update_raft_status(now, raft_status, &mut effects),
            Event::ProposalDone { key, outcome } => self.proposal_done(now, &key, outcome, &mut effects),
            Event::Request(request) => self.request(now, request, &mut effects),
            Event::Tick { unix } => self.tick(now, unix, &mut effects),
        }
        effects
    }

    /// Whether this supervisor leads and a quorum acknowledged it lately enough for it to act.
    #[must_use]
    pub fn may_act(&self, now: Moment) -> bool {
        self.authority.may_act(now)
    }

    /// The full names of peers that appear to run twice: see [`Event::ConnectionReplaced`].
    #[must_use]
    pub fn duplicate_peers(&self, now: Moment) -> Vec<&str> {
        self.duplicate_ids.names(now)
    }

    /// The time since any router last reported; none if none ever has.
    #[must_use]
    pub fn routers_silence(&self, now: Moment) -> Option<Duration> {
        self.last_router_report.map(|at| now.since(at))
    }

    /// Whether a router has shut down: see [`Event::RouterLeft`].
    #[must_use]
    pub fn has_left(&self, router: &RouterId) -> bool {
        self.departed_routers.contains(router)
    }

    /// Whether this supervisor leads; see [`Machine::may_act`].
    #[must_use]
    pub const fn is_leader(&self) -> bool {
        self.authority.term().is_some()
    }

    /// The Raft term in which this supervisor leads.
    #[must_use]
    pub const fn term(&self) -> Option<u64> {
        self.authority.term()
    }

    /// The current plan for display, on a follower or the leader.
    ///
    /// It is cached for one tick, so any number of dashboards cost at most one plan per tick and cannot slow a
    /// failover.
    pub fn cached_plan(&mut self, now: Moment) -> Arc<Plan> {
        let plan_cache = self.plan_cache.as_ref();
        if let Some((_, plan)) = plan_cache.filter(|(at, _)| now.since(*at) < CACHED_PLAN_AGE_MAX) {
            return plan.clone();
        }
        let plan = Arc::new(quorate_planner::plan(&self.state, &self.observed, now));
        self.plan_cache = Some((now, plan.clone()));
        plan
    }

    /// The replicated state, as applied on this supervisor.
    #[must_use]
    pub const fn state(&self) -> &Arc<State> {
        &self.state
    }

    /// This supervisor's observations.
    #[must_use]
    pub const fn observations(&self) -> &Observations {
        &self.observed
    }

    /// The last plan; none while this supervisor does not lead.
    #[must_use]
    pub fn plan(&self) -> Option<&Plan> {
        self.plan.as_deref()
    }

    /// The audit's violations in the last plan. While there are any, no plan is executed.
    #[must_use]
    pub fn violations(&self) -> &[Violation] {
        &self.violations
    }

    /// The startup settings.
    #[must_use]
    pub const fn settings(&self) -> &Settings {
        &self.settings
    }

    fn policy(&self) -> &Policy {
        self.state
            .spec
            .as_ref()
            .map_or(&self.settings.spec.policy, |spec| &spec.policy)
    }

    fn tick(&mut self, now: Moment, unix: UnixMillis, effects: &mut Vec<Effect>) {
        self.proposals.tick(now, unix);
        self.detect_network_faults(now);
        self.send_view_if_due(now, effects);
        self.decide(now, effects);
    }
}

#[cfg(test)]
mod tests;
