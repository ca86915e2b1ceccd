//! The supervisor's decision code: events and time in, effects out. No IO, no clock, no randomness.
//!
//! ```text
//!   Applied, Leadership, QuorumAcked (Raft) ┐                        ┌► Propose ──► Raft
//!   Report, Connected, Disconnected (agents)┤                        ├► Send, Grant ──► agents
//!   RouterReport (routers)                  ┼─► Machine::handle ─────┼► Routes ──► routers
//!   VoterView (other supervisors)           │   observe → plan →     ├► View ──► other supervisors
//!   Request (operators), Tick (the clock)   ┘   audit → effects      └► Answer ──► operators, Alarm ──► everybody
//! ```
//!
//! Every voter observes; only a leader whom a quorum acknowledged lately acts ([`Machine::may_act`]). It keeps nothing
//! that a successor would need: a new leader forgets what was in flight, plans again and goes on. At most one proposal is in
//! flight, so every change is planned on a state that holds all changes before it.

mod decide;
mod declaration;
mod event;
mod hindrance;
mod lease;
mod observe;
mod orders;
mod preview;
mod propose;
mod request;
mod requests;
mod rhythm;
mod rivals;
mod routes;
mod understood;
mod vantage;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use quorate_model::{
    ClusterSpec, DiskSpace, FORMAT, Moment, NodeId, Observations, Plan, Policy, RouterId, State, SupervisorId,
    UnixMillis,
};
use quorate_planner::Violation;

pub use event::{Effect, Event, ProposalOutcome, Standing};
pub use request::{Asked, Denied, Done, RebuildPreview, Request, RequestId, SwitchoverPreview};

use orders::Sent;
use propose::InFlight;
use rhythm::Rhythm;
use rivals::Rivalry;
use routes::Published;
use understood::Understood;

/// A leader plans at least this often, at each tick.
const SHOWN_MAX: Duration = Duration::from_millis(50);

/// What a machine is told at its start.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Settings {
    /// Who this is.
    pub me: SupervisorId,
    /// The cluster as this supervisor's file declares it; a leader makes that the agreed one, once a majority declares the same.
    pub spec: ClusterSpec,
    /// Digest of that declaration; none if the file does not have the cluster, and `spec` is what was agreed.
    pub declares: Option<String>,
    /// How many supervisors there are.
    pub supervisors: usize,
    /// A number that no other start of any supervisor has; makes the keys of commands unique.
    pub nonce: u64,
    /// How long all supervisors must have understood a newer format before it is agreed on. Until then an upgrade can be undone.
    pub upgrade_patience: Duration,
    /// How old a quorum's last acknowledgement may be while a leader still acts. Being leader is not a right to act.
    pub authority: Duration,
}

/// One supervisor's decisions.
#[derive(Debug)]
pub struct Machine {
    settings: Settings,
    state: Arc<State>,
    seen: Observations,
    rhythms: BTreeMap<NodeId, Rhythm>,
    /// When this supervisor began to observe.
    started: Moment,
    /// When silence-caused epochs began, newest last.
    suspicions: VecDeque<Moment>,
    /// When this supervisor last told the others what it sees, and whether all was calm then.
    viewed: Option<(Moment, bool)>,
    /// A reading of both clocks at the last tick, so that commands carry wall time without reading a clock.
    wall: (Moment, UnixMillis),
    /// The term in which this supervisor leads.
    leading: Option<u64>,
    /// When a quorum last acknowledged this leader, at the latest.
    quorum: Option<Moment>,
    /// Leases granted under a longer term than the present one have ended by then.
    longer_leases_until: Moment,
    plan: Option<Arc<Plan>>,
    /// What people are shown, and when it was planned.
    shown: Option<(Moment, Arc<Plan>)>,
    violations: Vec<Violation>,
    in_flight: Option<InFlight>,
    /// No proposal before this moment: the last one was refused.
    cooling: Moment,
    proposals: u64,
    waiting: VecDeque<Asked>,
    sent: BTreeMap<NodeId, Sent>,
    published: Option<Published>,
    rivalry: Rivalry,
    /// Routers that have closed their link since their last report.
    left: BTreeSet<RouterId>,
    /// When any router last reported. Each single one is forgotten after a while.
    router_heard: Option<Moment>,
    disk: Option<DiskSpace>,
    disk_hangs: bool,
    outdated: Option<String>,
    standing: Standing,
    understood: Understood,
}

impl Machine {
    /// A machine that has seen nothing.
    #[must_use]
    pub fn new(settings: Settings, now: Moment) -> Self {
        let seen = Observations::new(settings.me.clone(), now);
        Self {
            settings,
            state: Arc::default(),
            seen,
            rhythms: BTreeMap::new(),
            started: now,
            suspicions: VecDeque::new(),
            viewed: None,
            wall: (now, UnixMillis(0)),
            leading: None,
            quorum: None,
            longer_leases_until: Moment::ZERO,
            plan: None,
            shown: None,
            violations: Vec::new(),
            in_flight: None,
            cooling: Moment::ZERO,
            proposals: 0,
            waiting: VecDeque::new(),
            sent: BTreeMap::new(),
            published: None,
            rivalry: Rivalry::default(),
            left: BTreeSet::new(),
            router_heard: None,
            disk: None,
            disk_hangs: false,
            outdated: None,
            standing: Standing::default(),
            understood: Understood::default(),
        }
    }

    /// Takes an event and answers with what is to be done, in this order.
    pub fn handle(&mut self, now: Moment, event: Event) -> Vec<Effect> {
        let mut effects = Vec::new();
        match event {
            Event::Applied(state) => self.applied(now, state, &mut effects),
            Event::Leadership { leading, term } => self.leadership(now, leading.then_some(term), &mut effects),
            Event::QuorumAcked { age } => self.quorum_acked(now, age, &mut effects),
            Event::AgentConnected { node } => self.agent_connected(now, &node, &mut effects),
            Event::AgentDisconnected { node, reset } => self.agent_disconnected(now, node, reset, &mut effects),
            Event::Replaced { peer } => self.rivalry.replaced(now, peer),
            Event::Report(report) => self.report(now, *report, &mut effects),
            Event::RouterReport(report) => self.router_report(now, report, &mut effects),
            Event::RouterLeft(router) => drop(self.left.insert(router)),
            Event::VoterView(view) => self.voter_view(now, view, &mut effects),
            Event::Disk(space) => (self.disk, self.disk_hangs) = (Some(space), false),
            Event::DiskHangs => self.disk_hangs = true,
            Event::Outdated(why) => self.outdated = why,
            Event::Standing(standing) => self.stand(now, standing, &mut effects),
            Event::ProposalDone { key, outcome } => self.proposal_done(now, &key, outcome, &mut effects),
            Event::Request(asked) => self.request(now, asked, &mut effects),
            Event::Tick { unix } => self.tick(now, unix, &mut effects),
        }
        effects
    }

    /// Whether this supervisor leads and a quorum acknowledged it lately enough for it to act.
    #[must_use]
    pub fn may_act(&self, now: Moment) -> bool {
        self.leading.is_some()
            && self
                .quorum
                .is_some_and(|quorum| now.since(quorum) < self.settings.authority)
    }

    /// How long this supervisor has been observing.
    #[must_use]
    pub const fn watches_for(&self, now: Moment) -> Duration {
        now.since(self.started)
    }

    /// On the leader: how long ago a quorum last acknowledged it.
    #[must_use]
    pub fn quorum_silence(&self, now: Moment) -> Option<Duration> {
        self.leading?;
        Some(now.since(self.quorum?))
    }

    /// The room on this supervisor's own disk; none until it was measured.
    #[must_use]
    pub const fn disk(&self) -> Option<DiskSpace> {
        self.disk
    }

    /// The room on the disks of the supervisors, this one's included, as last told.
    pub fn disks(&self) -> impl Iterator<Item = (&SupervisorId, DiskSpace)> {
        let others = self.seen.voters.iter();
        let others = others.filter_map(|(voter, seen)| Some((voter, seen.value.disk?)));
        others.chain(self.disk.map(|disk| (&self.settings.me, disk)))
    }

    /// Why a supervisor cannot write its log, as last told: its disk "is full" or "hangs".
    #[must_use]
    pub fn disk_fault(&self, id: &SupervisorId) -> Option<&'static str> {
        let other = self
            .seen
            .voters
            .get(id)
            .map(|seen| (seen.value.disk, seen.value.disk_hangs));
        let (space, hangs) = if *id == self.settings.me {
            (self.disk, self.disk_hangs)
        } else {
            other?
        };
        let full = space.is_some_and(|space| space.free == 0);
        hangs.then_some("hangs").or_else(|| full.then_some("is full"))
    }

    /// Supervisors that are too old to understand the log, and where they stopped.
    pub fn outdated(&self) -> impl Iterator<Item = (&SupervisorId, &str)> {
        let others = self.seen.voters.iter();
        let others = others.filter_map(|(voter, seen)| Some((voter, seen.value.outdated.as_deref()?)));
        others.chain(self.outdated.as_deref().map(|why| (&self.settings.me, why)))
    }

    /// Supervisors of an older build than another one, and the newest format that they understand.
    pub fn behind(&self) -> impl Iterator<Item = (&SupervisorId, u32)> {
        let others = self.seen.voters.iter();
        let all = others.map(|(voter, seen)| (voter, seen.value.understands));
        let all: Vec<_> = all.chain([(&self.settings.me, FORMAT)]).collect();
        let newest = all.iter().map(|(_, format)| *format).max().unwrap_or_default();
        all.into_iter().filter(move |(_, format)| *format < newest)
    }

    /// Peers that are there twice, by their full names: see [`Event::Replaced`].
    #[must_use]
    pub fn rivals(&self, now: Moment) -> Vec<&str> {
        self.rivalry.names(now)
    }

    /// For how long no router has reported; none if none ever has.
    #[must_use]
    pub fn routers_silence(&self, now: Moment) -> Option<Duration> {
        self.router_heard.map(|at| now.since(at))
    }

    /// Whether a router has ended: see [`Event::RouterLeft`].
    #[must_use]
    pub fn has_left(&self, router: &RouterId) -> bool {
        self.left.contains(router)
    }

    /// Whether this supervisor leads; see [`Machine::may_act`].
    #[must_use]
    pub const fn leads(&self) -> bool {
        self.leading.is_some()
    }

    /// The Raft term in which this supervisor leads.
    #[must_use]
    pub const fn term(&self) -> Option<u64> {
        self.leading
    }

    /// What would be planned on what is known here now; for whoever wants to look, follower or leader.
    ///
    /// Up to one tick old: any number of dashboards cost at most one plan per tick, and slow no failover.
    pub fn look(&mut self, now: Moment) -> Arc<Plan> {
        let shown = self.shown.as_ref();
        if let Some((_, plan)) = shown.filter(|(at, _)| now.since(*at) < SHOWN_MAX) {
            return plan.clone();
        }
        let plan = Arc::new(quorate_planner::plan(&self.state, &self.seen, now));
        self.shown = Some((now, plan.clone()));
        plan
    }

    /// The agreed state, as far as it is known here.
    #[must_use]
    pub const fn state(&self) -> &Arc<State> {
        &self.state
    }

    /// What this supervisor has seen.
    #[must_use]
    pub const fn observations(&self) -> &Observations {
        &self.seen
    }

    /// The last plan; none while this supervisor does not lead.
    #[must_use]
    pub fn plan(&self) -> Option<&Plan> {
        self.plan.as_deref()
    }

    /// What the audit found in the last plan. While there is anything, nothing is done.
    #[must_use]
    pub fn violations(&self) -> &[Violation] {
        &self.violations
    }

    /// What was given at the start.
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
        self.wall = (now, unix);
        self.view_if_due(now, effects);
        self.decide(now, effects);
    }
}

#[cfg(test)]
mod tests;
