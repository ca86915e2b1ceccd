//! Assesses whether the supervisors have a quorum, and explains why not.
//!
//! Inputs: this node's Raft state and the peers' last reports, as kept by a cluster's or the tier's state machine
//! (`machine`). Rule: there is a quorum if a working leader is known, and a majority of the voters is linked, receives
//! its log and has a writable disk. The result feeds the status, findings and metrics; the right to act comes from
//! `Authority`.
//!
//! A failover is blocked as `Uncommitted` if followers answer heartbeats but a proposal has not committed for seconds,
//! and as `Unlinked` if too few supervisors have a link to the leader to confirm a node failure.

use std::sync::Arc;
use std::time::Duration;

use quorate_api::rest::{MemberRole, MemberView, RaftView};
use quorate_model::mariadb::{FailoverBlocker, Plan};
use quorate_model::{Moment, SupervisorId};
use quorate_planner::mariadb::{plan_if_log_behind, unknown_without_quorum};
use quorate_raft::{Formation, Node, RaftId};

use crate::config::PeerConfig;
use crate::mariadb::machine::Machine;
pub(crate) use crate::runner::SILENT_AFTER;
use crate::runner::Voter;

/// The advice for when Raft fails between supervisors that are running.
pub(crate) const RAFT_PORT_ADVICE: &str =
    "check the supervisors' logs and disks, and that packets of full size pass between their Raft ports (MTU)";

/// A snapshot of the Raft group, combined with its members' reports.
#[derive(Debug, Clone)]
pub(crate) struct Group {
    /// The view that the API returns.
    pub(crate) view: RaftView,
    /// For how long no leader has been known; zero while one is.
    leaderless: Duration,
    /// A description of each reachable voter that cannot write its log.
    pub(crate) bad_disks: Vec<String>,
    /// The same for unreachable voters, from their last report. Such a fault stops a supervisor, and would do so again
    /// after a restart.
    last_reported_bad_disks: Vec<String>,
    /// A majority follows a leader, and only `bad_disks` put the quorum in doubt. A log on a full disk may still have
    /// room in its file.
    pub(crate) only_disks_in_doubt: bool,
    /// Voters that have a link, and that the leader's log does not reach.
    lagging_voters: Vec<String>,
    /// The names of voters that have a link, but report that they have no vote.
    voteless: Vec<String>,
    /// What prevents a failover although the leader has a Raft majority.
    pub(crate) blocker: Option<FailoverBlocker>,
    /// Another supervisor that has a quorum, while this one has none.
    pub(crate) peer_with_quorum: Option<SupervisorId>,
    /// The agents' reports prove that this supervisor's log lacks decisions. Set by [`Group::assess`].
    pub(crate) is_behind: bool,
}

/// The number of voters, and how many of them are reachable.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Voters {
    pub(crate) all: usize,
    pub(crate) reachable: usize,
}

impl Group {
    /// The group according to this node's Raft state, with every configured peer and every Raft member.
    /// [`Group::with_reachability`] adds reachability.
    pub(crate) fn read(me: &str, peers: &[PeerConfig], node: &Node) -> Self {
        let leadership = *node.leadership().borrow();
        let view = RaftView {
            answered_by: me.to_owned(),
            term: leadership.term,
            leader: node.leader().map(|(_, member)| member.name),
            quorum_ms: node.quorum_acked_age().map(millis),
            quorum: false,
            applied: node.state().index,
            members: members(me, peers, node, leadership.leader),
        };
        let leaderless = match leadership.leader {
            Some(_) => Duration::ZERO,
            None => leadership.since.elapsed(),
        };
        Self {
            view,
            leaderless,
            bad_disks: Vec::new(),
            last_reported_bad_disks: Vec::new(),
            only_disks_in_doubt: false,
            voteless: Vec::new(),
            lagging_voters: Vec::new(),
            blocker: None,
            peer_with_quorum: None,
            is_behind: false,
        }
    }

    /// Adds the members' reachability from the reports that `machine` has received, and determines the quorum.
    pub(crate) fn with_reachability(mut self, machine: &impl Voter, now: Moment) -> (Self, Voters) {
        let me = self.view.answered_by.clone();
        let leader = self.view.members.iter().find(|it| it.role == MemberRole::Leader);
        let is_raft_leader = leader.is_some_and(|leader| leader.id == me);
        let report = leader.and_then(|leader| machine.peers().get(&SupervisorId::new(&leader.id)));
        let report = report.filter(|report| now.since(report.at) < SILENT_AFTER);
        let lagging_voters = report.map_or_else(
            || &machine.health().raft_status.lagging_voters,
            |report| &report.value.lagging_voters,
        );
        let linked = self.count(machine, now, lagging_voters);
        let voters = Voters {
            reachable: linked.reachable - self.lagging_voters.len() - self.voteless.len(),
            ..linked
        };
        self.blocker = match machine.failover_blocker(now) {
            Some(FailoverBlocker::Uncommitted) => Some(FailoverBlocker::Uncommitted),
            // Count voters by the Raft membership, which is more accurate than the configuration.
            _ if machine.is_acknowledged(now) => {
                (linked.reachable * 2 <= linked.all).then_some(FailoverBlocker::Unlinked)
            }
            _ => report.and_then(|report| report.value.failover_blocker),
        };
        // Raft reports a node as leader before a majority has stored an entry of its term, and until it learns of a
        // higher term. The clusters of a new tier get their first acknowledgement only after the log format is committed.
        let silence = machine.quorum_silence(now);
        let lacks_followers = silence.map_or(is_raft_leader, |it| it >= SILENT_AFTER);
        let has_leader = self.leaderless < SILENT_AFTER && !lacks_followers && self.blocker.is_none();
        let has_leader_and_majority = has_leader && voters.reachable * 2 > voters.all;
        self.view.quorum =
            has_leader_and_majority && voters.reachable.saturating_sub(self.bad_disks.len()) * 2 > voters.all;
        self.only_disks_in_doubt = has_leader_and_majority && !self.view.quorum;
        let mut others = machine.peers().iter();
        let peer_with_quorum =
            others.find(|(_, report)| report.value.has_quorum && now.since(report.at) < SILENT_AFTER / 2);
        let is_isolated = !is_raft_leader && !self.has_majority();
        self.peer_with_quorum = peer_with_quorum.filter(|_| is_isolated).map(|(id, _)| id.clone());
        let own = self.view.members.iter_mut().find(|it| it.id == me);
        if let Some(own) = own.filter(|_| is_raft_leader && lacks_followers) {
            own.role = MemberRole::Follower;
            self.view.leader = None;
        }
        (self, voters)
    }

    /// Marks unreachable members, records disk faults and lagging voters, and counts the voters that have a link.
    fn count(&mut self, machine: &impl Voter, now: Moment, lagging_voters: &[SupervisorId]) -> Voters {
        let mut linked = Voters { all: 0, reachable: 0 };
        for member in &mut self.view.members {
            let id = SupervisorId::new(&member.id);
            let report = machine.peers().get(&id);
            let silence = if member.id == self.view.answered_by {
                Some(Duration::ZERO)
            } else {
                report.map(|report| now.since(report.at))
            };
            member.silent_ms = silence.map(millis);
            let is_reachable = silence.unwrap_or_else(|| machine.uptime(now)) < SILENT_AFTER;
            if member.role.votes() {
                linked.all += 1;
                linked.reachable += usize::from(is_reachable);
                let fault = machine.disk_fault(&id);
                match fault.map(|fault| format!("the disk with the log of supervisor {id} {fault}")) {
                    Some(fault) if is_reachable => self.bad_disks.push(fault),
                    Some(fault) => self.last_reported_bad_disks.push(fault),
                    None if is_reachable
                        && member.role == MemberRole::Follower
                        && report.is_some_and(|it| it.value.lacks_vote) =>
                    {
                        self.voteless.push(member.id.clone());
                        member.role = MemberRole::Learner;
                    }
                    None if is_reachable && (member.rewound || lagging_voters.contains(&id)) => {
                        self.lagging_voters.push(member.id.clone());
                        member.role = MemberRole::Unreachable;
                    }
                    None => {}
                }
            }
            if !is_reachable && member.role != MemberRole::Absent {
                member.role = MemberRole::Unreachable;
            }
        }
        linked
    }

    /// The group and the plan for display. The plan is marked as blocked or replaced where this supervisor's state may
    /// be stale.
    pub(crate) fn assess(self, machine: &mut Machine, now: Moment) -> (Self, Voters, Arc<Plan>) {
        let plan = machine.cached_plan(now);
        let (mut group, voters) = self.with_reachability(machine, now);
        if machine.is_acknowledged(now) {
            return (group, voters, plan);
        }
        let (state, seen) = (machine.state(), machine.observations());
        let behind = plan_if_log_behind(state, &machine.settings().spec, seen, now);
        group.is_behind = behind.is_some();
        let corrected = behind.or_else(|| {
            let blocked = unknown_without_quorum(&plan, state, seen, now).filter(|_| !group.has_majority())?;
            Some(Plan {
                blocked: Some(blocked),
                ..Plan::clone(&plan)
            })
        });
        (group, voters, corrected.map_or(plan, Arc::new))
    }

    /// Whether the other supervisors appear to be deciding without this one.
    pub(crate) const fn is_excluded_from_quorum(&self) -> bool {
        self.is_behind || self.peer_with_quorum.is_some()
    }

    /// Whether a majority follows a leader, even if something else prevents a failover.
    pub(crate) const fn has_majority(&self) -> bool {
        self.view.quorum || self.only_disks_in_doubt || self.blocker.is_some()
    }

    /// Explains why there is no quorum, if there is none. A lost primary would then not be replaced.
    pub(crate) fn no_quorum_reason(&self) -> Option<String> {
        if self.view.quorum {
            return None;
        }
        let missing = self.view.members.iter();
        let missing: Vec<&str> = missing
            .filter(|member| matches!(member.role, MemberRole::Unreachable | MemberRole::Absent))
            .map(|member| member.id.as_str())
            .collect();
        let disk_advice = if self.last_reported_bad_disks.is_empty() {
            String::new()
        } else {
            format!(
                "; as last reported {}: fix that first",
                self.last_reported_bad_disks.join(", ")
            )
        };
        Some(if let Some(peer_with_quorum) = &self.peer_with_quorum {
            format!(
                "supervisor {} is not in touch with a leader, but {peer_with_quorum} is: the others continue without it. Query them (`--api`), and {RAFT_PORT_ADVICE}",
                self.view.answered_by
            )
        } else if !self.bad_disks.is_empty() {
            let missing_advice = if missing.is_empty() {
                String::new()
            } else {
                format!("; and these are missing: {}{disk_advice}", missing.join(", "))
            };
            format!(
                "no majority of the supervisors is sure to write its next log entry (a full disk may take a few more): {}{missing_advice}",
                self.bad_disks.join(", ")
            )
        } else if self.view.members.iter().all(|it| it.role == MemberRole::Absent) {
            format!(
                "supervisor {} is not a member of a group yet: it waits for a leader to admit it, or for the others to form a new one",
                self.view.answered_by
            )
        } else if self.blocker == Some(FailoverBlocker::Uncommitted) {
            format!(
                "the leader's heartbeats are answered, but its last log entry has not been committed for seconds; {RAFT_PORT_ADVICE}"
            )
        } else if self.blocker == Some(FailoverBlocker::Unlinked) {
            // A follower does not know which links the leader lacks.
            let leads = self.view.leader.as_ref() == Some(&self.view.answered_by);
            format!(
                "the leader has its majority, but no link from {}: the loss of a machine cannot be confirmed, and a server that crashes \
                 is replaced only if the leader reaches the agents; check that they run, and repair the network to the leader's link port",
                if leads {
                    missing.join(", ")
                } else {
                    "the other supervisors".to_owned()
                }
            )
        } else if !self.voteless.is_empty() {
            let missing_advice = if missing.is_empty() {
                "; if most logs are permanently lost, see docs/runbooks/two-of-three-supervisors-lost.md".to_owned()
            } else {
                format!("; bring back {}{disk_advice}", missing.join(", "))
            };
            format!(
                "no majority of the supervisors has a vote: {} started without a log, and only a majority can admit it{missing_advice}",
                self.voteless.join(", ")
            )
        } else if missing.is_empty() {
            format!("the supervisors have no leader whom a majority acknowledges; {RAFT_PORT_ADVICE}")
        } else {
            format!(
                "no majority of the supervisors is reachable, missing: {}{disk_advice}; check that they run and do not hang, or repair the network{}",
                missing.join(", "),
                self.further_advice(missing.len())
            )
        })
    }

    /// Further advice for when `missing` supervisors are unreachable.
    fn further_advice(&self, missing: usize) -> String {
        if let Some(rewound) = self.view.members.iter().find(|it| it.rewound) {
            format!(
                ". {} runs on an old copy of its disk, and can rejoin only a majority: see docs/runbooks/lost-supervisor-disk.md",
                rewound.id
            )
        } else if !self.lagging_voters.is_empty() {
            let lagging_voters = self.lagging_voters.join(", ");
            format!(". The leader's log does not reach {lagging_voters}, though its link is up: {RAFT_PORT_ADVICE}")
        } else if missing * 2 > self.view.members.len() {
            format!(
                " (if only {} is cut off, they continue without it)",
                self.view.answered_by
            )
        } else {
            format!(". The rest cannot keep a leader: {RAFT_PORT_ADVICE}")
        }
    }
}

/// The configured supervisors, then the Raft members that are not configured.
fn members(me: &str, peers: &[PeerConfig], node: &Node, leader: Option<RaftId>) -> Vec<MemberView> {
    let members = node.members();
    let rewound_ids = node.metrics().map(|raft| raft.rewound).unwrap_or_default();
    let is_rewound = matches!(*node.formation().borrow(), Formation::Rewound { .. });
    let view = |name: &str, raft: &str, api: &str| {
        let member = members.iter().find(|(_, member, _)| member.name == name);
        MemberView {
            id: name.to_owned(),
            role: member.map_or(MemberRole::Absent, |(id, _, votes)| match votes {
                _ if leader == Some(*id) => MemberRole::Leader,
                true => MemberRole::Follower,
                false => MemberRole::Learner,
            }),
            silent_ms: None,
            undeclared: peers.iter().all(|peer| peer.id != name),
            rewound: (is_rewound && name == me) || member.is_some_and(|(id, ..)| rewound_ids.contains(id)),
            raft: raft.to_owned(),
            api: api.to_owned(),
        }
    };
    let mut views: Vec<MemberView> = peers.iter().map(|it| view(&it.id, &it.raft, &it.api)).collect();
    for (_, member, _) in &members {
        if views.iter().all(|it| it.id != member.name) {
            views.push(view(&member.name, &member.raft_addr, &member.api_addr));
        }
    }
    views
}

fn millis(span: Duration) -> u64 {
    u64::try_from(span.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
#[path = "group_test.rs"]
mod tests;
