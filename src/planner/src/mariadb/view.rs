//! The planner's inputs, and the derived facts that several of its modules share.

use std::time::Duration;

use quorate_model::mariadb::{
    AgentReport, ClusterSpec, Gtid, GtidSet, Observations, Policy, Progress, RebuildProgress, ServerFacts, ServerState,
    State, VoterView,
};
use quorate_model::{CodeGroup, Epoch, Moment, NodeId};

use super::explain::Stall;

/// An older view from another supervisor is ignored.
const VOTER_FRESH: Duration = Duration::from_secs(1);

/// A server that has not answered for this long hangs. Its agent polls it several times a second.
const HANG_TIMEOUT: Duration = Duration::from_secs(2);

/// A stream counts as idle once consecutive reports have shown that for this long.
const IDLE_CONFIRMED_AFTER: Duration = Duration::from_millis(300);

/// The planner's inputs.
#[derive(Debug, Clone, Copy)]
pub(crate) struct View<'a> {
    pub(crate) state: &'a State,
    pub(crate) seen: &'a Observations,
    pub(crate) now: Moment,
    pub(crate) spec: &'a ClusterSpec,
}

impl<'a> View<'a> {
    /// None until a declaration is committed.
    pub(crate) fn new(state: &'a State, seen: &'a Observations, now: Moment) -> Option<Self> {
        let spec = state.spec.as_ref()?;
        Some(Self { state, seen, now, spec })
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
        self.now.since(self.seen.phase_since)
    }

    /// How long this supervisor has seen the phase, including its time as a follower. For status only.
    pub(crate) const fn phase_age(&self) -> Duration {
        self.now.since(self.seen.phase_seen)
    }

    /// The node's adaptive silence threshold, within the policy's bounds. An agent that has never reported gets the
    /// maximum, because it may still be connecting.
    pub(crate) fn threshold(&self, node: &NodeId) -> Duration {
        let floor = self.policy().silence_floor;
        let cap = self.policy().silence_cap.max(floor);
        if !self.seen.agents.contains_key(node) {
            return cap;
        }
        self.seen
            .thresholds
            .get(node)
            .copied()
            .unwrap_or(floor)
            .clamp(floor, cap)
    }

    /// The time since the node's agent last reported or, if it never has, since this supervisor became the leader.
    pub(crate) fn silence(&self, node: &NodeId) -> Duration {
        self.seen
            .silence(node, self.now)
            .unwrap_or_else(|| self.now.since(self.seen.leader_since))
    }

    /// When the node's agent last reported or, if it never has, when this supervisor became the leader.
    pub(crate) fn last_report_at(&self, node: &NodeId) -> Moment {
        self.now.before(self.silence(node))
    }

    /// The last report, of any age. Its promise and final positions stay valid.
    pub(crate) fn report(&self, node: &NodeId) -> Option<&'a AgentReport> {
        self.seen.agents.get(node).map(|seen| &seen.value)
    }

    /// The last report, if the agent is not silent.
    pub(crate) fn fresh(&self, node: &NodeId) -> Option<&'a AgentReport> {
        self.report(node).filter(|_| self.silence(node) <= self.threshold(node))
    }

    /// Whether the report comes from the data directory that is registered for the node.
    pub(crate) fn known_directory(&self, report: &AgentReport) -> bool {
        self.state
            .nodes
            .get(&report.node)
            .is_some_and(|record| record.incarnation == report.incarnation)
    }

    /// The reported progress of the node's committed rebuild, if it has started.
    pub(crate) fn copying(&self, node: &NodeId) -> Option<&'a RebuildProgress> {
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
        let Some((since, seen)) = self.seen.idle_since.get(node).zip(self.seen.agents.get(node)) else {
            return false;
        };
        seen.at.since(*since) >= IDLE_CONFIRMED_AFTER
    }

    /// Why the node can neither write nor receive: its disk is full, failing or hung.
    pub(crate) fn bad_disk(&self, node: &NodeId) -> Option<Stall<'a>> {
        let report = self.fresh(node)?;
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
    pub(crate) fn answer_age(&self, node: &NodeId) -> Option<Duration> {
        match &self.report(node)?.server {
            ServerState::Running { age, .. } => Some(age.saturating_add(self.silence(node))),
            ServerState::Down { .. } | ServerState::Starting => None,
        }
    }

    /// Why the server counts as hung although its agent reports. Its reported positions are then stale.
    pub(crate) fn hangs(&self, node: &NodeId) -> Option<Stall<'a>> {
        self.fresh(node)?;
        let age = self.answer_age(node).filter(|age| *age >= HANG_TIMEOUT)?;
        Some(Stall::ServerHangs(age))
    }

    /// Why a running server cannot work now: a failed disk or a hang.
    pub(crate) fn stuck(&self, node: &NodeId) -> Option<Stall<'a>> {
        self.bad_disk(node).or_else(|| self.hangs(node))
    }

    /// The node's errant transactions, whether applied or only received.
    pub(crate) fn errant(&self, facts: &ServerFacts) -> Vec<Gtid> {
        let mut errant = self.state.timeline.errant(&facts.binlog_state);
        for gtid in self.state.timeline.errant(&facts.received) {
            if !errant.contains(&gtid) {
                errant.push(gtid);
            }
        }
        errant
    }

    /// Declared nodes other than the primary of the epoch.
    pub(crate) fn others(&self) -> impl Iterator<Item = &'a NodeId> {
        let primary = self.state.primary.as_ref();
        self.spec.nodes.keys().filter(move |node| Some(*node) != primary)
    }

    /// Views of other voters that are fresh.
    pub(crate) fn voters(&self) -> impl Iterator<Item = &'a VoterView> {
        let now = self.now;
        self.seen
            .voters
            .values()
            .filter(move |seen| now.since(seen.at) <= VOTER_FRESH)
            .map(|seen| &seen.value)
    }

    /// Another voter for which the node has been silent for longer than `threshold`, with that duration if the node
    /// ever reported there.
    pub(crate) fn second_witness(
        &self,
        node: &NodeId,
        threshold: Duration,
    ) -> Option<(&'a VoterView, Option<Duration>)> {
        self.voters().find_map(|voter| match voter.silence.get(node) {
            Some(silence) => (*silence > threshold).then_some((voter, Some(*silence))),
            None => self
                .confirms_never_reported(voter, node, threshold)
                .then_some((voter, None)),
        })
    }

    /// Whether a restarted voter that has had no report from the node can confirm its failure. It must have waited long
    /// enough for a live agent to connect, and at least half of the other live agents must report to it, which rules
    /// out its own network.
    fn confirms_never_reported(&self, voter: &VoterView, node: &NodeId, threshold: Duration) -> bool {
        let enough = threshold.max(self.policy().silence_cap);
        if voter.never_reported.get(node).is_none_or(|waited| *waited <= enough) {
            return false;
        }
        let others: Vec<&NodeId> = self
            .spec
            .nodes
            .keys()
            .filter(|other| *other != node && self.fresh(other).is_some())
            .collect();
        let reporting = |other: &&&NodeId| {
            let silence = voter.silence.get(**other);
            silence.is_some_and(|silence| *silence <= self.threshold(other))
        };
        let reporting = others.iter().filter(reporting).count();
        reporting > 0 && reporting * 2 >= others.len()
    }
}

/// The last polled state of a running server.
pub(crate) const fn facts(report: &AgentReport) -> Option<&ServerFacts> {
    match &report.server {
        ServerState::Running { facts, .. } => Some(facts),
        ServerState::Down { .. } | ServerState::Starting => None,
    }
}

/// Whether the node receives nothing under any epoch below `epoch`.
pub(crate) fn revoked(report: &AgentReport, epoch: Epoch) -> bool {
    report.promised >= epoch && matches!(report.progress, Progress::Revoked { epoch: of } if of >= epoch)
}

/// The highest sequence number of a position.
pub(crate) fn max_seq(position: &GtidSet) -> u64 {
    position.iter().map(|gtid| gtid.seq).max().unwrap_or_default()
}
