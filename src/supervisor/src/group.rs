//! The supervisors as a group: who is there, and whether they can decide anything.

use std::sync::Arc;
use std::time::Duration;

use quorate_api::rest::{MemberRole, MemberView, RaftView};
use quorate_model::{Hindrance, Moment, Plan, SupervisorId};
use quorate_planner::mariadb::{doubt, if_behind};
use quorate_raft::Node;

use crate::config::PeerConfig;
use crate::machine::Machine;

/// Who was not heard of for this long is not there: supervisors and agents speak several times a second.
pub(crate) const SILENT_AFTER: Duration = Duration::from_secs(2);

/// What Raft says of the group at one moment, and what was heard of its members.
#[derive(Debug, Clone)]
pub(crate) struct Group {
    /// As the API tells it.
    pub(crate) view: RaftView,
    /// For how long no leader has been known; zero while one is.
    leaderless: Duration,
    /// Voters that are there and cannot write their log, in words.
    pub(crate) bad_disks: Vec<String>,
    /// The same of voters that are gone, by their last word. They end for it, and would again.
    last_disks: Vec<String>,
    /// A majority follows a leader, and only these disks speak against a quorum. A log on a full disk may have room left in its file.
    pub(crate) only_disks: bool,
    /// There is a leader with a majority in Raft, and this keeps it from failing over.
    pub(crate) hindrance: Option<Hindrance>,
    /// The agents prove that this supervisor's log lacks decisions. Known after [`Group::look`].
    pub(crate) is_behind: bool,
}

/// How many vote, and how many of them are there.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Voters {
    pub(crate) all: usize,
    pub(crate) reachable: usize,
}

impl Group {
    /// The group as this node's Raft knows it, with every configured peer. Who is there is not known yet: [`Group::seen_by`].
    pub(crate) fn read(me: &str, peers: &[PeerConfig], node: &Node) -> Self {
        let leadership = *node.leadership().borrow();
        let members = node.members();
        let role = |name: &str| {
            let member = members.iter().find(|(_, member, _)| member.name == name);
            member.map_or(MemberRole::Absent, |(id, _, votes)| match votes {
                _ if leadership.leader == Some(*id) => MemberRole::Leader,
                true => MemberRole::Follower,
                false => MemberRole::Learner,
            })
        };
        let members = peers.iter().map(|peer| MemberView {
            id: peer.id.clone(),
            role: role(&peer.id),
            silent_ms: None,
            raft: peer.raft.clone(),
            api: peer.api.clone(),
        });
        let view = RaftView {
            answered_by: me.to_owned(),
            term: leadership.term,
            leader: node.leader().map(|(_, member)| member.name),
            quorum_ms: node.quorum_acked_age().map(millis),
            quorum: false,
            applied: node.state().index,
            members: members.collect(),
        };
        let leaderless = match leadership.leader {
            Some(_) => Duration::ZERO,
            None => leadership.since.elapsed(),
        };
        Self {
            view,
            leaderless,
            bad_disks: Vec::new(),
            last_disks: Vec::new(),
            only_disks: false,
            hindrance: None,
            is_behind: false,
        }
    }

    /// Adds who is there, as the machine hears of them.
    pub(crate) fn seen_by(mut self, machine: &Machine, now: Moment) -> (Self, Voters) {
        let me = self.view.answered_by.clone();
        let mut voters = Voters { all: 0, reachable: 0 };
        for member in &mut self.view.members {
            let heard = machine.observations().voters.get(&SupervisorId::new(&member.id));
            let silence = if member.id == me {
                Some(Duration::ZERO)
            } else {
                heard.map(|heard| now.since(heard.at))
            };
            member.silent_ms = silence.map(millis);
            let there = silence.unwrap_or_else(|| machine.watches_for(now)) < SILENT_AFTER;
            if matches!(member.role, MemberRole::Leader | MemberRole::Follower) {
                voters.all += 1;
                voters.reachable += usize::from(there);
                let fault = machine.disk_fault(&SupervisorId::new(&member.id));
                let disks = if there {
                    &mut self.bad_disks
                } else {
                    &mut self.last_disks
                };
                disks.extend(fault.map(|fault| format!("the disk with the log of supervisor {} {fault}", member.id)));
            }
            if !there && member.role != MemberRole::Absent {
                member.role = MemberRole::Unreachable;
            }
        }
        let is_deserted = machine.is_deserted(now);
        let are_linked = voters.reachable * 2 > voters.all;
        self.hindrance = match machine.hindrance(now) {
            Some(Hindrance::Uncommitted) => Some(Hindrance::Uncommitted),
            // Raft knows better who votes than the configuration does.
            _ if machine.leads() => (machine.is_acknowledged(now) && !are_linked).then_some(Hindrance::Unlinked),
            _ => self.hindrance_of_leader(machine, now),
        };
        let voting = voters.reachable.saturating_sub(self.bad_disks.len());
        let is_led = are_linked && self.leaderless < SILENT_AFTER && !is_deserted && self.hindrance.is_none();
        self.view.quorum = is_led && voting * 2 > voters.all;
        self.only_disks = is_led && !self.view.quorum;
        // Raft keeps its title until it hears of a higher term.
        let deserted = self
            .view
            .members
            .iter_mut()
            .find(|it| it.id == me && it.role == MemberRole::Leader && is_deserted);
        if let Some(me) = deserted {
            me.role = MemberRole::Follower;
            self.view.leader = None;
        }
        (self, voters)
    }

    /// What another supervisor that leads has said of itself lately.
    fn hindrance_of_leader(&self, machine: &Machine, now: Moment) -> Option<Hindrance> {
        let leader = self.view.members.iter().find(|it| it.role == MemberRole::Leader)?;
        let heard = machine.observations().voters.get(&SupervisorId::new(&leader.id))?;
        heard.value.hindrance.filter(|_| now.since(heard.at) < SILENT_AFTER)
    }

    /// What people are shown: who is there, and the plan without what this supervisor cannot know.
    pub(crate) fn look(self, machine: &mut Machine, now: Moment) -> (Self, Voters, Arc<Plan>) {
        let plan = machine.look(now);
        let (mut group, voters) = self.seen_by(machine, now);
        if machine.is_acknowledged(now) {
            return (group, voters, plan);
        }
        let (state, seen) = (machine.state(), machine.observations());
        let behind = if_behind(state, &machine.settings().spec, seen, now);
        group.is_behind = behind.is_some();
        let qualified = behind.or_else(|| {
            let blocked = doubt(&plan, state, seen, now).filter(|_| !group.has_majority())?;
            Some(Plan {
                blocked: Some(blocked),
                ..Plan::clone(&plan)
            })
        });
        (group, voters, qualified.map_or(plan, Arc::new))
    }

    /// Whether a majority follows a leader, whatever else may stand in the way of a failover.
    pub(crate) const fn has_majority(&self) -> bool {
        self.view.quorum || self.only_disks || self.hindrance.is_some()
    }

    /// Why nothing can be decided, if so: nobody takes over if the primary's machine is lost now.
    pub(crate) fn powerless(&self) -> Option<String> {
        if self.view.quorum {
            return None;
        }
        let missing = self.view.members.iter();
        let missing: Vec<&str> = missing
            .filter(|member| matches!(member.role, MemberRole::Unreachable | MemberRole::Absent))
            .map(|member| member.id.as_str())
            .collect();
        let first = if self.last_disks.is_empty() {
            String::new()
        } else {
            format!("; as last reported {}: see to that first", self.last_disks.join(", "))
        };
        Some(if !self.bad_disks.is_empty() {
            let away = if missing.is_empty() {
                String::new()
            } else {
                format!("; and these are missing: {}{first}", missing.join(", "))
            };
            format!(
                "no majority of the supervisors is sure to write its next log entry (a full disk may take a few more): {}{away}",
                self.bad_disks.join(", ")
            )
        } else if let Some(hindrance) = self.hindrance {
            hindered(hindrance, &missing)
        } else if missing.is_empty() {
            "the supervisors have no leader whom a majority acknowledges; see their logs, and the network between them"
                .to_owned()
        } else {
            let rest = if missing.len() * 2 > self.view.members.len() {
                format!(" (if only {} is cut off, they go on without it)", self.view.answered_by)
            } else {
                " (a supervisor with an emptied disk has no vote until a majority has let it in)".to_owned()
            };
            format!(
                "no majority of the supervisors is there, missing: {}{first}; see that they run and do not hang, or mend the network{rest}",
                missing.join(", ")
            )
        })
    }
}

fn hindered(hindrance: Hindrance, missing: &[&str]) -> String {
    match hindrance {
        Hindrance::Uncommitted => "the leader's heartbeats are answered, but its last log entry has not been committed for seconds; see \
                                   the supervisors' disks, and whether large packets pass between their Raft ports (MTU)"
            .to_owned(),
        Hindrance::Unlinked => format!(
            "the leader has its majority, but no link from {}: nobody confirms the loss of a machine, though a server that crashes is \
             still replaced; mend the network to the leader's link port",
            if missing.is_empty() {
                "the other supervisors".to_owned()
            } else {
                missing.join(", ")
            }
        ),
    }
}

fn millis(span: Duration) -> u64 {
    u64::try_from(span.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
#[path = "group_test.rs"]
mod tests;
