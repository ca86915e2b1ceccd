//! The planner's inputs, and the derived values that several of its modules share.

use std::time::Duration;

use quorate_model::mariadb::{
    AgentReport, ClusterSpec, Gtid, GtidSet, Observations, Policy, Progress, RebuildProgress, ServerFacts, ServerState,
    State, VoterView,
};
use quorate_model::{CodeGroup, Epoch, Moment, NodeId};

use super::explain::Stall;

/// An older view from another supervisor is ignored.
const VOTER_VIEW_AGE_MAX: Duration = Duration::from_secs(1);

/// A server that has not answered for this long hangs. Its agent polls it several times a second.
const HANG_TIMEOUT: Duration = Duration::from_secs(2);

/// A stream counts as idle once consecutive reports have shown that for this long.
const IDLE_CONFIRMED_AFTER: Duration = Duration::from_millis(300);

/// The planner's inputs.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ClusterView<'a> {
    pub(crate) state: &'a State,
    pub(crate) observed: &'a Observations,
    pub(crate) now: Moment,
    pub(crate) spec: &'a ClusterSpec,
}

impl<'a> ClusterView<'a> {
    /// None until a declaration is committed.
    pub(crate) fn new(state: &'a State, observed: &'a Observations, now: Moment) -> Option<Self> {
        let spec = state.spec.as_ref()?;
        Some(Self {
            state,
            observed,
            now,
            spec,
        })
    }

    pub(crate) const fn policy(&self) -> &'a Policy {
        &self.spec.policy
    }

    pub(crate) const fn epoch(&self) -> Epoch {
        self.state.epoch
    }

    pub(crate) fn allows_unprotected(&self) -> bool {
        self.state.allows_unprotected()
    }

    pub(crate) fn in_maintenance(&self, node: &NodeId) -> bool {
        self.state.maintenance.contains_key(node)
    }

    /// The time since this leader first saw the current epoch and phase.
    pub(crate) const fn time_in_phase(&self) -> Duration {
        self.now.since(self.observed.phase_since)
    }

    /// How long this supervisor has seen the phase, including its time as a follower. For status only.
    pub(crate) const fn phase_age(&self) -> Duration {
        self.now.since(self.observed.phase_first_seen)
    }

    /// The node's adaptive silence threshold, within the policy's bounds. An agent that has never reported gets the
    /// maximum, because it may still be connecting.
    pub(crate) fn silence_threshold(&self, node: &NodeId) -> Duration {
        let floor = self.policy().silence_floor;
        let cap = self.policy().silence_cap.max(floor);
        if !self.observed.agents.contains_key(node) {
            return cap;
        }
        self.observed
            .silence_thresholds
            .get(node)
            .copied()
            .unwrap_or(floor)
            .clamp(floor, cap)
    }

    /// The time since the node's agent last reported or, if it never has, since this supervisor became the leader.
    pub(crate) fn silence(&self, node: &NodeId) -> Duration {
        self.observed
            .silence(node, self.now)
            .unwrap_or_else(|| self.now.since(self.observed.leader_since))
    }

    /// When the node's agent last reported or, if it never has, when this supervisor became the leader.
    pub(crate) fn last_report_at(&self, node: &NodeId) -> Moment {
        self.now.before(self.silence(node))
    }

    /// The last report, of any age. Its promise and final positions stay valid.
    pub(crate) fn report(&self, node: &NodeId) -> Option<&'a AgentReport> {
        self.observed.agents.get(node).map(|observed| &observed.value)
    }

    /// The last report, if the agent is not silent.
    pub(crate) fn fresh_report(&self, node: &NodeId) -> Option<&'a AgentReport> {
        self.report(node)
            .filter(|_| self.silence(node) <= self.silence_threshold(node))
    }

    /// Whether the report comes from the data directory that is registered for the node.
    pub(crate) fn is_registered(&self, report: &AgentReport) -> bool {
        self.state
            .nodes
            .get(&report.node)
            .is_some_and(|record| record.incarnation == report.incarnation)
    }

    /// The reported progress of the node's committed rebuild, if it has started.
    pub(crate) fn rebuild_progress(&self, node: &NodeId) -> Option<&'a RebuildProgress> {
        let rebuild = self.state.rebuilds.get(node)?;
        let report = self.report(node)?;
        let progress = report.rebuild.as_ref()?;
        (progress.operation == rebuild.operation && report.incarnation == rebuild.incarnation).then_some(progress)
    }

    /// How long a replica has received nothing from its primary; none if it has no stream.
    pub(crate) fn stream_silence(&self, node: &NodeId) -> Option<Duration> {
        let report = self.report(node)?;
        Some(report.source_silence?.saturating_add(self.silence(node)))
    }

    /// Whether several consecutive reports show an idle stream. A single one may only mean that the agent or this
    /// supervisor was briefly descheduled.
    pub(crate) fn is_stream_idle(&self, node: &NodeId) -> bool {
        let Some((since, observed)) = self.observed.idle_since.get(node).zip(self.observed.agents.get(node)) else {
            return false;
        };
        observed.at.since(*since) >= IDLE_CONFIRMED_AFTER
    }

    /// Why the node can neither write nor receive: its disk is full, failing or hung.
    pub(crate) fn disk_stall(&self, node: &NodeId) -> Option<Stall<'a>> {
        let report = self.fresh_report(node)?;
        let stalled = report.probes.disk_stalled;
        if stalled < self.policy().stalled_disk {
            return None;
        }
        let disk_finding = report
            .findings
            .iter()
            .find(|finding| finding.code.is_in(CodeGroup::Disk));
        Some(disk_finding.map_or(Stall::DiskBlocked(stalled), |finding| {
            Stall::DiskFault(finding, stalled)
        }))
    }

    /// The age of the server's last response, including the age of the report; none if the server is not running.
    pub(crate) fn response_age(&self, node: &NodeId) -> Option<Duration> {
        match &self.report(node)?.server {
            ServerState::Running { age, .. } => Some(age.saturating_add(self.silence(node))),
            ServerState::Down { .. } | ServerState::Starting => None,
        }
    }

    /// Why the server counts as hung although its agent reports. Its reported positions are then stale.
    pub(crate) fn server_hang(&self, node: &NodeId) -> Option<Stall<'a>> {
        self.fresh_report(node)?;
        let age = self.response_age(node).filter(|age| *age >= HANG_TIMEOUT)?;
        Some(Stall::ServerHangs(age))
    }

    /// Why a running server cannot work now: a failed disk or a hang.
    pub(crate) fn stall(&self, node: &NodeId) -> Option<Stall<'a>> {
        self.disk_stall(node).or_else(|| self.server_hang(node))
    }

    /// The node's errant transactions, whether applied or only received.
    pub(crate) fn errant_gtids(&self, server_facts: &ServerFacts) -> Vec<Gtid> {
        let mut errant_gtids = self.state.timeline.errant(&server_facts.binlog_state);
        for gtid in self.state.timeline.errant(&server_facts.received) {
            if !errant_gtids.contains(&gtid) {
                errant_gtids.push(gtid);
            }
        }
        errant_gtids
    }

    /// Declared nodes other than the primary of the epoch.
    pub(crate) fn non_primaries(&self) -> impl Iterator<Item = &'a NodeId> {
        let primary = self.state.primary.as_ref();
        self.spec.nodes.keys().filter(move |node| Some(*node) != primary)
    }

    /// Views of other voters that are fresh.
    pub(crate) fn voters(&self) -> impl Iterator<Item = &'a VoterView> {
        let now = self.now;
        self.observed
            .voters
            .values()
            .filter(move |observed| now.since(observed.at) <= VOTER_VIEW_AGE_MAX)
            .map(|observed| &observed.value)
    }

    /// Another voter for which the node has been silent for longer than `silence_threshold`, with that duration if the node
    /// ever reported there.
    pub(crate) fn voter_confirming_silence(
        &self,
        node: &NodeId,
        silence_threshold: Duration,
    ) -> Option<(&'a VoterView, Option<Duration>)> {
        self.voters().find_map(|voter| match voter.silence.get(node) {
            Some(silence) => (*silence > silence_threshold).then_some((voter, Some(*silence))),
            None => self
                .confirms_never_reported(voter, node, silence_threshold)
                .then_some((voter, None)),
        })
    }

    /// Whether a restarted voter that has had no report from the node can confirm its failure. It must have waited long
    /// enough for a live agent to connect, and at least half of the other live agents must report to it, which rules
    /// out its own network.
    fn confirms_never_reported(&self, voter: &VoterView, node: &NodeId, silence_threshold: Duration) -> bool {
        let min_wait = silence_threshold.max(self.policy().silence_cap);
        if voter.never_reported.get(node).is_none_or(|waited| *waited <= min_wait) {
            return false;
        }
        let non_primaries: Vec<&NodeId> = self
            .spec
            .nodes
            .keys()
            .filter(|other| *other != node && self.fresh_report(other).is_some())
            .collect();
        let reporting = |other: &&&NodeId| {
            let silence = voter.silence.get(**other);
            silence.is_some_and(|silence| *silence <= self.silence_threshold(other))
        };
        let reporting = non_primaries.iter().filter(reporting).count();
        reporting > 0 && reporting * 2 >= non_primaries.len()
    }
}

/// The last polled state of a running server.
pub(crate) const fn server_facts(report: &AgentReport) -> Option<&ServerFacts> {
    match &report.server {
        ServerState::Running {
            facts: server_facts, ..
        } => Some(server_facts),
        ServerState::Down { .. } | ServerState::Starting => None,
    }
}

/// Whether the node receives nothing under any epoch below `epoch`.
pub(crate) fn is_revoked_for(report: &AgentReport, epoch: Epoch) -> bool {
    report.promised >= epoch
        && matches!(report.progress, Progress::Revoked { epoch: revoked_epoch } if revoked_epoch >= epoch)
}

/// The highest sequence number of a position.
pub(crate) fn max_seq(position: &GtidSet) -> u64 {
    position.iter().map(|gtid| gtid.seq).max().unwrap_or_default()
}
