//! What one supervisor has seen.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::mariadb::{
    AgentReport, Ailment, ExitKind, GtidSet, LOCAL_DOMAIN, Phase, Progress, RouterReport, ServerState,
};
use crate::{ClusterId, DiskSpace, Epoch, Moment, NodeId, RouterId, SupervisorId};

/// A value and when it arrived here.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Seen<T> {
    /// Arrival, on this supervisor's clock.
    pub at: Moment,
    /// What arrived.
    pub value: T,
}

/// The connection of an agent to this supervisor.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Link {
    /// Whether it stands.
    pub connected: bool,
    /// Since when.
    pub since: Moment,
    /// Whether it ended by a reset or an end of file, rather than by silence.
    pub reset: bool,
}

/// What another voter says it has not heard of for how long.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct VoterView {
    /// Who says so.
    pub voter: SupervisorId,
    /// The cluster whose nodes it is about.
    pub cluster: ClusterId,
    /// Silence of each node's agent, seen from there; absent if it was never heard of.
    pub silence: BTreeMap<NodeId, Duration>,
    /// Nodes whose link to that voter is down now.
    pub disconnected: Vec<NodeId>,
    /// Declared nodes that were never heard of there, and for how long they could have been: since that voter started, or since
    /// their link came up.
    #[serde(default)]
    pub unheard: BTreeMap<NodeId, Duration>,
    /// How many routers report there; none from a build that does not tell.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub routers: Option<usize>,
    /// The room on the disk that holds its log; none until it was measured.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disk: Option<DiskSpace>,
    /// A write to that disk has not returned for seconds.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub disk_hangs: bool,
    /// Where it stopped to understand the log, being of an older build than its peers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outdated: Option<String>,
    /// The newest [format](crate::FORMAT) that its build understands.
    #[serde(default)]
    pub understands: u32,
    /// Digest of the cluster's declaration in its configuration file; none if the file does not have the cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub declares: Option<String>,
    /// What keeps it from failing over, although it leads and a majority acknowledges that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hindrance: Option<Hindrance>,
    /// If it leads: the voters that its log has not reached for seconds.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub stragglers: Vec<SupervisorId>,
    /// It is in touch with a leader that can fail over.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_quorum: bool,
    /// It is no voter, whatever the membership says of its name: its disk was emptied, or it has only just started.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lacks_vote: bool,
}

/// Why a leader with a majority cannot fail over. Its followers cannot see that for themselves.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Hindrance {
    /// Heartbeats are answered, and its proposal has not been committed for seconds.
    Uncommitted,
    /// Too few supervisors have a link to it, so nobody confirms the loss of a machine.
    Unlinked,
}

/// Everything that one supervisor has seen: the input of the planner beside the agreed state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Observations {
    /// Who observes.
    pub observer: SupervisorId,
    /// Last report of each agent.
    pub agents: BTreeMap<NodeId, Seen<AgentReport>>,
    /// Link of each agent.
    pub links: BTreeMap<NodeId, Link>,
    /// Last view of each other voter.
    pub voters: BTreeMap<SupervisorId, Seen<VoterView>>,
    /// Last report of each router.
    pub routers: BTreeMap<RouterId, Seen<RouterReport>>,
    /// Adaptive silence threshold of each agent.
    pub thresholds: BTreeMap<NodeId, Duration>,
    /// Since when this supervisor leads.
    pub leader_since: Moment,
    /// When this leader last granted a lease, and for which epoch.
    pub last_grant: Option<(Epoch, Moment)>,
    /// When this leader first saw the present epoch and phase.
    pub phase_since: Moment,
    /// When this supervisor first saw the present epoch and phase, whether it led or not. For people: a new leader gives everybody time
    /// from [`Self::phase_since`], and what lasts has lasted longer. Epochs that fail to open count as one phase.
    #[serde(default)]
    pub phase_seen: Moment,
    /// Silence-caused failovers that this leader began in the last ten minutes.
    pub recent_suspicions: u32,
    /// Since when a node's reports show no open stream from a primary; kept by [`Observations::hear`].
    #[serde(default)]
    pub streamless: BTreeMap<NodeId, Moment>,
    /// The same while the node's server runs and tries to replicate; kept by [`Observations::hear`].
    #[serde(default)]
    pub unfed: BTreeMap<NodeId, Moment>,
    /// Since when a node's reports show nothing from a primary: no open stream, or no byte for half a second and no
    /// position that moved. One late report is not yet silence; several in a row are. Kept by [`Observations::hear`].
    #[serde(default)]
    pub quiet: BTreeMap<NodeId, Moment>,
    /// Since when a node's reports show that it applies nothing although it has received more: one transaction that takes long, a
    /// lock, or an applier that stopped. Kept by [`Observations::hear`].
    #[serde(default)]
    pub standing: BTreeMap<NodeId, Moment>,
    /// Elected candidates that could not get ready since an epoch was last open, and why; kept by [`Observations::failed`].
    #[serde(default)]
    pub failures: BTreeMap<NodeId, Failure>,
    /// Nodes that somebody stopped on purpose since they last served; kept by [`Observations::hear`].
    #[serde(default)]
    pub stopped: BTreeSet<NodeId>,
    /// When a node's reports last showed an open stream that was quiet; kept by [`Observations::hear`].
    #[serde(default)]
    pub wavered: BTreeMap<NodeId, Moment>,
    /// When a node's reports last showed a server that hangs or cannot write; kept by [`Observations::hear`].
    #[serde(default)]
    pub stuck: BTreeMap<NodeId, Moment>,
    /// What keeps a node from going on by itself; kept by [`Observations::hear`].
    #[serde(default)]
    pub ailing: BTreeMap<NodeId, Ailment>,
    /// When a node's data directory was last replaced, as far as it was seen here; kept by [`Observations::hear`].
    #[serde(default)]
    pub renewed: BTreeMap<NodeId, Moment>,
    /// How often it was replaced soon after the time before, in a row: what makes the copies necessary has lasted. Kept by
    /// [`Observations::hear`].
    #[serde(default)]
    pub repeats: BTreeMap<NodeId, u32>,
    /// Since when every report of a router has said that it cannot connect to a node; kept by [`Observations::hear_router`].
    #[serde(default)]
    pub unreachable: BTreeMap<NodeId, Moment>,
}

/// Why an elected candidate could not get ready.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Failure {
    /// The first epoch in which it failed for this reason.
    pub epoch: Epoch,
    /// The reason, in its agent's words.
    pub why: String,
    /// Privileges that its agent lacked by then, as `doctor` names them: with these granted the reason may be gone.
    pub lacking: BTreeSet<String>,
}

/// A stream is quiet without a byte for this long: two of the primary's heartbeats.
const STREAM_QUIET_AFTER: Duration = Duration::from_millis(500);

/// Two replacements of one data directory within this time have one cause, as far as anybody can tell.
const SOON_REPLACED: Duration = Duration::from_secs(600);

impl Observations {
    /// Notes that epoch or phase have changed from `before` to `after`.
    pub const fn phase_changed(&mut self, before: Phase, after: Phase, now: Moment) {
        self.phase_since = now;
        let is_same_outage = matches!(
            (before, after),
            (Phase::Revoking | Phase::Elected, Phase::Revoking | Phase::Elected)
        );
        if !is_same_outage {
            self.phase_seen = now;
        }
    }

    /// Nothing seen yet.
    #[must_use]
    pub const fn new(observer: SupervisorId, now: Moment) -> Self {
        Self {
            observer,
            agents: BTreeMap::new(),
            links: BTreeMap::new(),
            voters: BTreeMap::new(),
            routers: BTreeMap::new(),
            thresholds: BTreeMap::new(),
            leader_since: now,
            last_grant: None,
            phase_since: now,
            phase_seen: now,
            recent_suspicions: 0,
            streamless: BTreeMap::new(),
            unfed: BTreeMap::new(),
            quiet: BTreeMap::new(),
            wavered: BTreeMap::new(),
            stuck: BTreeMap::new(),
            ailing: BTreeMap::new(),
            renewed: BTreeMap::new(),
            repeats: BTreeMap::new(),
            unreachable: BTreeMap::new(),
            standing: BTreeMap::new(),
            failures: BTreeMap::new(),
            stopped: BTreeSet::new(),
        }
    }

    /// Takes in a report.
    pub fn hear(&mut self, at: Moment, mut report: AgentReport) {
        part_local(&mut report);
        let node = report.node.clone();
        if report.is_stuck() {
            self.stuck.insert(node.clone(), at);
        }
        if report.source_silence.is_some() {
            self.streamless.remove(&node);
        } else {
            self.streamless.entry(node.clone()).or_insert(at);
        }
        if report.source_silence.is_none() && matches!(report.progress, Progress::Following { .. }) {
            self.unfed.entry(node.clone()).or_insert(at);
        } else {
            self.unfed.remove(&node);
        }
        let moved = self
            .report(&node)
            .and_then(received)
            .zip(received(&report))
            .is_some_and(|(before, after)| before != after);
        let fed = report
            .source_silence
            .is_some_and(|silence| silence <= STREAM_QUIET_AFTER);
        if moved || fed {
            self.quiet.remove(&node);
        } else {
            self.quiet.entry(node.clone()).or_insert(at);
            if report.source_silence.is_some() {
                self.wavered.insert(node.clone(), at);
            }
        }
        if self
            .report(&node)
            .is_some_and(|before| before.incarnation != report.incarnation)
        {
            let before = self.renewed.insert(node.clone(), at);
            if before.is_some_and(|before| at < before.after(SOON_REPLACED)) {
                let repeats = self.repeats.entry(node.clone()).or_default();
                *repeats = repeats.saturating_add(1);
            } else {
                self.repeats.remove(&node);
            }
            self.ailing.remove(&node);
        }
        if let Some(ailment) = Ailment::after(self.ailing.remove(&node), at, &report) {
            self.ailing.insert(node.clone(), ailment);
        }
        let shut_down =
            matches!(&report.server, ServerState::Down { exit: Some(exit) } if exit.code == ExitKind::Shutdown);
        if report.wants_handover || shut_down {
            self.stopped.insert(node.clone());
        } else if matches!(report.progress, Progress::Serving { .. }) {
            self.stopped.remove(&node);
        }
        match unapplied(&report) {
            None => drop(self.standing.remove(&node)),
            Some(applied) if self.report(&node).and_then(unapplied) == Some(applied) => {
                self.standing.entry(node.clone()).or_insert(at);
            }
            Some(_) => drop(self.standing.insert(node.clone(), at)),
        }
        if self
            .failures
            .get(&node)
            .is_some_and(|failure| failure.lacking != lacking(&report))
        {
            self.failures.remove(&node);
        }
        self.agents.insert(node, Seen { at, value: report });
    }

    /// Takes in a router's report, and returns the one before it.
    pub fn hear_router(&mut self, at: Moment, report: RouterReport) -> Option<Seen<RouterReport>> {
        self.unreachable.retain(|node, _| report.unreachable.contains_key(node));
        for node in report.unreachable.keys() {
            self.unreachable.entry(node.clone()).or_insert(at);
        }
        self.routers.insert(report.router.clone(), Seen { at, value: report })
    }

    /// The elected candidate of `epoch` says in this report that it cannot get ready.
    pub fn failed(&mut self, report: &AgentReport, epoch: Epoch, why: &str) {
        let known = self.failures.get(&report.node).filter(|failure| failure.why == why);
        let failure = Failure {
            epoch: known.map_or(epoch, |known| known.epoch),
            why: why.to_owned(),
            lacking: lacking(report),
        };
        self.failures.insert(report.node.clone(), failure);
    }

    /// The last report of a node, if any.
    #[must_use]
    pub fn report(&self, node: &NodeId) -> Option<&AgentReport> {
        self.agents.get(node).map(|seen| &seen.value)
    }

    /// How long a node's agent has been silent here; none if it was never heard of.
    #[must_use]
    pub fn silence(&self, node: &NodeId, now: Moment) -> Option<Duration> {
        self.agents.get(node).map(|seen| now.since(seen.at))
    }
}

/// Agents that know of no local domain report it among the rest, once they have replicated from one that does.
fn part_local(report: &mut AgentReport) {
    if let ServerState::Running { facts, .. } = &mut report.server {
        for position in [
            &mut facts.binlog_pos,
            &mut facts.binlog_state,
            &mut facts.applied,
            &mut facts.received,
        ] {
            if position.seq(LOCAL_DOMAIN).is_some() {
                *position = std::mem::take(position).split_local().0;
            }
        }
    }
}

/// What a running server has applied, if it has received more.
fn unapplied(report: &AgentReport) -> Option<&GtidSet> {
    match &report.server {
        ServerState::Running { facts, .. } if !facts.applied.covers(&facts.received) => Some(&facts.applied),
        ServerState::Running { .. } | ServerState::Down { .. } | ServerState::Starting => None,
    }
}

fn lacking(report: &AgentReport) -> BTreeSet<String> {
    let codes = report.findings.iter().map(|finding| &finding.code);
    codes.filter(|code| code.starts_with("privilege.")).cloned().collect()
}

/// What a running server has received.
const fn received(report: &AgentReport) -> Option<&GtidSet> {
    match &report.server {
        ServerState::Running { facts, .. } => Some(&facts.received),
        ServerState::Down { .. } | ServerState::Starting => None,
    }
}
