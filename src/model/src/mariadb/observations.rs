//! One supervisor's observations of a MariaDB cluster: the latest reports, and timers derived from them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::mariadb::{
    AgentReport, ExitKind, GtidSet, LOCAL_DOMAIN, ObservedWatermarks, PersistentFault, Phase, Progress, RouterReport,
    ServerState, StepError, StuckCode, StuckReason,
};
use crate::{ClusterId, DiskSpace, Epoch, FindingCode, Moment, NodeId, RouterId, SupervisorId};

/// A value with its arrival time.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Timestamped<T> {
    /// Arrival, on this supervisor's clock.
    pub at: Moment,
    /// The received value.
    pub value: T,
}

/// The connection of an agent to this supervisor.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Link {
    /// Whether the link is up.
    pub connected: bool,
    /// When it last connected or disconnected.
    pub since: Moment,
    /// Whether it ended with a reset or EOF, rather than a timeout.
    pub reset: bool,
}

/// Another supervisor's report of its own health and its connectivity to the agents.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct VoterView {
    /// The reporting supervisor.
    pub voter: SupervisorId,
    /// The cluster that the report covers.
    pub cluster: ClusterId,
    /// The time since each agent last reported to that supervisor. Agents that never reported are absent.
    pub silence: BTreeMap<NodeId, Duration>,
    /// Nodes whose link to that voter is down now.
    pub disconnected: Vec<NodeId>,
    /// Declared nodes that never reported to that supervisor, with the time since it started or their link came up.
    #[serde(default)]
    #[serde(rename = "unheard")]
    pub never_reported: BTreeMap<NodeId, Duration>,
    /// The number of routers that report to it; none from older builds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub routers: Option<usize>,
    /// How many of them have just reported; zero from older builds.
    #[serde(default)]
    pub recent_routers: usize,
    /// The space on the disk that holds its log; none until measured.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disk: Option<DiskSpace>,
    /// A write to that disk has not returned for seconds.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub disk_hangs: bool,
    /// The point from which it cannot decode the log, because its build is older than its peers'.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(rename = "outdated")]
    pub undecodable_from: Option<String>,
    /// The newest [format](crate::FORMAT) that its build supports.
    #[serde(default)]
    #[serde(rename = "understands")]
    pub max_format: u32,
    /// Digest of the cluster's declaration in its configuration file; none if the file does not have the cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(rename = "declares")]
    pub spec_digest: Option<String>,
    /// Why it cannot fail over, although it is the leader and has a quorum.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(rename = "hindrance")]
    pub failover_blocker: Option<FailoverBlocker>,
    /// On the leader: the voters to which log replication has stalled for seconds.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[serde(rename = "stragglers")]
    pub lagging_voters: Vec<SupervisorId>,
    /// It is in contact with a leader that can fail over.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_quorum: bool,
    /// It cannot vote, even if the membership lists its name: its disk was emptied, or it has just started.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lacks_vote: bool,
}

/// Why a leader with a quorum cannot fail over. Followers cannot detect this themselves.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FailoverBlocker {
    /// Followers answer heartbeats, but a proposal has not committed for seconds.
    Uncommitted,
    /// Too few supervisors have a link to the leader, so none can confirm a node failure.
    Unlinked,
}

/// One supervisor's observations: the planner's input besides the replicated state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Observations {
    /// The observing supervisor.
    pub observer: SupervisorId,
    /// Last report of each agent.
    pub agents: BTreeMap<NodeId, Timestamped<AgentReport>>,
    /// Link of each agent.
    pub links: BTreeMap<NodeId, Link>,
    /// Last view of each other voter.
    pub voters: BTreeMap<SupervisorId, Timestamped<VoterView>>,
    /// Last report of each router.
    pub routers: BTreeMap<RouterId, Timestamped<RouterReport>>,
    /// Adaptive silence threshold of each agent.
    #[serde(rename = "thresholds")]
    pub silence_thresholds: BTreeMap<NodeId, Duration>,
    /// When this supervisor became the leader.
    pub leader_since: Moment,
    /// When this leader last granted a lease, and for which epoch.
    pub last_grant: Option<(Epoch, Moment)>,
    /// When this leader first saw the present epoch and phase.
    pub phase_since: Moment,
    /// When this supervisor first saw the current epoch and phase, as leader or follower. For display only: timeouts
    /// use [`Self::phase_since`], which restarts with each leader. Consecutive epochs that fail to open count as one
    /// phase.
    #[serde(default)]
    #[serde(rename = "phase_seen")]
    pub phase_first_seen: Moment,
    /// The failovers without proof of death that this leader began in the last ten minutes.
    #[serde(rename = "recent_suspicions")]
    pub recent_unproven_failovers: u32,
    /// Since when each node has reported no open replication stream. Updated by [`Observations::record_report`], like the timers
    /// below.
    #[serde(default)]
    #[serde(rename = "streamless")]
    pub no_stream_since: BTreeMap<NodeId, Moment>,
    /// Since when each node has reported no open stream although its server runs and tries to replicate.
    #[serde(default)]
    #[serde(rename = "unfed")]
    pub reconnecting_since: BTreeMap<NodeId, Moment>,
    /// Since when each node has received nothing from the primary: its position has not moved, and its stream is closed
    /// or idle for half a second. Only several consecutive reports count as evidence.
    #[serde(default)]
    #[serde(rename = "quiet")]
    pub idle_since: BTreeMap<NodeId, Moment>,
    /// Since when each node has applied nothing despite a backlog, because of a long transaction, a lock or a stopped
    /// applier.
    #[serde(default)]
    #[serde(rename = "standing")]
    pub apply_stalled_since: BTreeMap<NodeId, Moment>,
    /// Elected candidates that failed to become ready since an epoch was last open. Updated by
    /// [`Observations::record_promotion_failure`].
    #[serde(default)]
    #[serde(rename = "failures")]
    pub promotion_failures: BTreeMap<NodeId, PromotionFailure>,
    /// Nodes that were stopped deliberately since they last served.
    #[serde(default)]
    #[serde(rename = "stopped")]
    pub deliberately_stopped: BTreeSet<NodeId>,
    /// When each node last reported an open but idle stream.
    #[serde(default)]
    #[serde(rename = "wavered")]
    pub last_idle_at: BTreeMap<NodeId, Moment>,
    /// When each node last reported a server that hangs or cannot write.
    #[serde(default)]
    #[serde(rename = "stuck")]
    pub last_stuck_at: BTreeMap<NodeId, Moment>,
    /// Each node's persistent fault, if any.
    #[serde(default)]
    #[serde(rename = "ailing")]
    pub faults: BTreeMap<NodeId, PersistentFault>,
    /// When this supervisor last saw each node's data directory replaced.
    #[serde(default)]
    #[serde(rename = "renewed")]
    pub replaced_at: BTreeMap<NodeId, Moment>,
    /// How many consecutive replacements came within `REPEAT_REPLACEMENT_WINDOW` of the previous one. A count means that their
    /// cause persists.
    #[serde(default)]
    #[serde(rename = "repeats")]
    pub repeat_replacements: BTreeMap<NodeId, u32>,
    /// Since when every router report has listed each node as unreachable. Updated by [`Observations::record_router_report`].
    #[serde(default)]
    #[serde(rename = "unreachable")]
    pub unreachable_since: BTreeMap<NodeId, Moment>,
    /// The highest durable position that each node has reported.
    #[serde(default)]
    pub watermarks: ObservedWatermarks,
    /// The nodes whose hosts have a confirmed network fault.
    #[serde(default)]
    pub network_faults: BTreeMap<NodeId, NetworkFault>,
    /// When this supervisor learned of the latest switchover.
    #[serde(default)]
    pub last_switchover_at: Option<Moment>,
}

/// A host's part in packet loss or a broken link.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NetworkFault {
    /// It loses packets to its peers, which reach each other.
    OwnHost,
    /// It is at one end of a faulty link, and no single host is the culprit.
    Shared,
}

/// Why an elected candidate failed to become ready.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PromotionFailure {
    /// The first epoch in which it failed for this reason.
    pub epoch: Epoch,
    /// The reason that its agent reported.
    pub why: String,
    /// The code of that reason.
    #[serde(default)]
    pub code: StuckCode,
    /// The error of the step that failed, if the agent reported one.
    #[serde(default)]
    pub step_error: Option<StepError>,
    /// The finding codes of the privileges that its agent lacked. The failure is forgotten when this set changes.
    #[serde(rename = "lacking")]
    pub missing_privileges: BTreeSet<FindingCode>,
}

impl PromotionFailure {
    /// Whether a candidate that is stuck for `reason` fails in the same way.
    #[must_use]
    pub fn has_same_cause(&self, reason: &StuckReason) -> bool {
        (self.code, self.step_error) == (reason.code, reason.step_error)
    }
}

/// A stream is idle after this long without data: two of the primary's heartbeats.
const STREAM_IDLE_AFTER: Duration = Duration::from_millis(500);

/// Two replacements of a data directory within this time are assumed to have the same cause.
const REPEAT_REPLACEMENT_WINDOW: Duration = Duration::from_secs(600);

impl Observations {
    /// Records a change of epoch or phase.
    pub const fn phase_changed(&mut self, before: Phase, after: Phase, now: Moment) {
        self.phase_since = now;
        let is_same_outage = matches!(
            (before, after),
            (Phase::Revoking | Phase::Elected, Phase::Revoking | Phase::Elected)
        );
        if !is_same_outage {
            self.phase_first_seen = now;
        }
    }

    /// Empty observations.
    #[must_use]
    pub const fn new(observer: SupervisorId, now: Moment) -> Self {
        Self {
            observer,
            agents: BTreeMap::new(),
            links: BTreeMap::new(),
            voters: BTreeMap::new(),
            routers: BTreeMap::new(),
            silence_thresholds: BTreeMap::new(),
            leader_since: now,
            last_grant: None,
            phase_since: now,
            phase_first_seen: now,
            recent_unproven_failovers: 0,
            no_stream_since: BTreeMap::new(),
            reconnecting_since: BTreeMap::new(),
            idle_since: BTreeMap::new(),
            last_idle_at: BTreeMap::new(),
            last_stuck_at: BTreeMap::new(),
            faults: BTreeMap::new(),
            replaced_at: BTreeMap::new(),
            repeat_replacements: BTreeMap::new(),
            unreachable_since: BTreeMap::new(),
            apply_stalled_since: BTreeMap::new(),
            promotion_failures: BTreeMap::new(),
            deliberately_stopped: BTreeSet::new(),
            watermarks: ObservedWatermarks::new(),
            network_faults: BTreeMap::new(),
            last_switchover_at: None,
        }
    }

    /// Stores an agent's report and updates the derived timers.
    pub fn record_report(&mut self, at: Moment, mut report: AgentReport) {
        strip_local_domain(&mut report);
        self.watermarks.record(at, &report);
        let node = report.node.clone();
        if report.is_stuck() {
            self.last_stuck_at.insert(node.clone(), at);
        }
        if report.source_silence.is_some() {
            self.no_stream_since.remove(&node);
        } else {
            self.no_stream_since.entry(node.clone()).or_insert(at);
        }
        if report.source_silence.is_none() && matches!(report.progress, Progress::Following { .. }) {
            self.reconnecting_since.entry(node.clone()).or_insert(at);
        } else {
            self.reconnecting_since.remove(&node);
        }
        let position_changed = self
            .report(&node)
            .and_then(received)
            .zip(received(&report))
            .is_some_and(|(before, after)| before != after);
        let is_receiving = report
            .source_silence
            .is_some_and(|silence| silence <= STREAM_IDLE_AFTER);
        if position_changed || is_receiving {
            self.idle_since.remove(&node);
        } else {
            self.idle_since.entry(node.clone()).or_insert(at);
            if report.source_silence.is_some() {
                self.last_idle_at.insert(node.clone(), at);
            }
        }
        if self
            .report(&node)
            .is_some_and(|before| before.incarnation != report.incarnation)
        {
            let before = self.replaced_at.insert(node.clone(), at);
            if before.is_some_and(|before| at < before.after(REPEAT_REPLACEMENT_WINDOW)) {
                let repeat_replacements = self.repeat_replacements.entry(node.clone()).or_default();
                *repeat_replacements = repeat_replacements.saturating_add(1);
            } else {
                self.repeat_replacements.remove(&node);
            }
            self.faults.remove(&node);
        }
        if let Some(fault) = PersistentFault::update(self.faults.remove(&node), at, &report) {
            self.faults.insert(node.clone(), fault);
        }
        let shut_down =
            matches!(&report.server, ServerState::Down { exit: Some(exit) } if exit.code == ExitKind::Shutdown);
        if report.wants_handover || shut_down {
            self.deliberately_stopped.insert(node.clone());
        } else if matches!(report.progress, Progress::Serving { .. }) {
            self.deliberately_stopped.remove(&node);
        }
        match applied_if_behind(&report) {
            None => drop(self.apply_stalled_since.remove(&node)),
            Some(applied) if self.report(&node).and_then(applied_if_behind) == Some(applied) => {
                self.apply_stalled_since.entry(node.clone()).or_insert(at);
            }
            Some(_) => drop(self.apply_stalled_since.insert(node.clone(), at)),
        }
        if self
            .promotion_failures
            .get(&node)
            .is_some_and(|failure| failure.missing_privileges != missing_privileges(&report))
        {
            self.promotion_failures.remove(&node);
        }
        self.agents.insert(node, Timestamped { at, value: report });
    }

    /// Stores a router's report and returns its previous one.
    pub fn record_router_report(&mut self, at: Moment, report: RouterReport) -> Option<Timestamped<RouterReport>> {
        self.unreachable_since
            .retain(|node, _| report.unreachable.contains_key(node));
        for node in report.unreachable.keys() {
            self.unreachable_since.entry(node.clone()).or_insert(at);
        }
        self.routers
            .insert(report.router.clone(), Timestamped { at, value: report })
    }

    /// Records that the elected candidate of `epoch` reports that it cannot become ready.
    pub fn record_promotion_failure(&mut self, report: &AgentReport, epoch: Epoch, why: &StuckReason) {
        let known = self
            .promotion_failures
            .get(&report.node)
            .filter(|failure| failure.has_same_cause(why));
        let failure = PromotionFailure {
            epoch: known.map_or(epoch, |known| known.epoch),
            why: why.text.clone(),
            code: why.code,
            step_error: why.step_error,
            missing_privileges: missing_privileges(report),
        };
        self.promotion_failures.insert(report.node.clone(), failure);
    }

    /// The last report of a node, if any.
    #[must_use]
    pub fn report(&self, node: &NodeId) -> Option<&AgentReport> {
        self.agents.get(node).map(|entry| &entry.value)
    }

    /// The time since the node's agent last reported; none if it never has.
    #[must_use]
    pub fn silence(&self, node: &NodeId, now: Moment) -> Option<Duration> {
        self.agents.get(node).map(|entry| now.since(entry.at))
    }
}

/// Removes the local domain from reported positions. Older agents include it after replicating from a node that uses
/// it.
fn strip_local_domain(report: &mut AgentReport) {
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

/// A running server's applied position, if it has an apply backlog.
fn applied_if_behind(report: &AgentReport) -> Option<&GtidSet> {
    match &report.server {
        ServerState::Running { facts, .. } if !facts.applied.covers(&facts.received) => Some(&facts.applied),
        ServerState::Running { .. } | ServerState::Down { .. } | ServerState::Starting => None,
    }
}

fn missing_privileges(report: &AgentReport) -> BTreeSet<FindingCode> {
    let codes = report.findings.iter().map(|finding| &finding.code);
    codes
        .filter(|code| matches!(code, FindingCode::Privilege(_)))
        .cloned()
        .collect()
}

/// A running server's received position.
const fn received(report: &AgentReport) -> Option<&GtidSet> {
    match &report.server {
        ServerState::Running { facts, .. } => Some(&facts.received),
        ServerState::Down { .. } | ServerState::Starting => None,
    }
}
