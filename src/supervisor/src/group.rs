//! The supervisors as a group: who is there, and whether they can decide anything.

use std::time::Duration;

use quorate_api::rest::{MemberRole, MemberView, RaftView};
use quorate_model::{Moment, SupervisorId};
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
    /// This supervisor leads, and a majority acknowledges that over Raft, whatever comes over the links.
    acknowledged: bool,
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
            acknowledged: false,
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
        let acknowledged = machine.quorum_silence(now).is_none_or(|silence| silence < SILENT_AFTER);
        self.acknowledged = machine
            .quorum_silence(now)
            .is_some_and(|silence| silence < SILENT_AFTER / 2);
        let voting = voters.reachable.saturating_sub(self.bad_disks.len());
        let is_led = voters.reachable * 2 > voters.all && self.leaderless < SILENT_AFTER && acknowledged;
        self.view.quorum = is_led && voting * 2 > voters.all;
        self.only_disks = is_led && !self.view.quorum;
        // Raft keeps its title until it hears of a higher term.
        let deserted = self
            .view
            .members
            .iter_mut()
            .find(|it| it.id == me && it.role == MemberRole::Leader && !acknowledged);
        if let Some(me) = deserted {
            me.role = MemberRole::Follower;
            self.view.leader = None;
        }
        (self, voters)
    }

    /// Why nothing can be decided, if so: nobody takes over from a primary that dies now.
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
        } else if missing.is_empty() {
            "the supervisors have no leader whom a majority acknowledges; see their logs, and the network between them"
                .to_owned()
        } else if self.acknowledged {
            format!(
                "the leader has its majority, but no link from {}: nobody confirms the loss of a machine, though a server that crashes is \
                 still replaced; mend the network to the leader's link port",
                missing.join(", ")
            )
        } else {
            format!(
                "no majority of the supervisors is there, missing: {}{first}; see that they run and do not hang, or mend the network",
                missing.join(", ")
            )
        })
    }
}

fn millis(span: Duration) -> u64 {
    u64::try_from(span.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use quorate_model::{ClusterSpec, DiskSpace, Policy, VoterView};

    use super::*;
    use crate::machine::{Event, Settings};

    const START: Moment = Moment::from_micros(1_000_000_000);

    fn machine() -> Machine {
        let spec = ClusterSpec {
            cluster: "lab".into(),
            name: "lab".to_owned(),
            nodes: BTreeMap::new(),
            policy: Policy::default(),
        };
        let settings = Settings {
            me: "s1".into(),
            spec,
            declares: Some(String::new()),
            supervisors: 1,
            upgrade_patience: Duration::from_secs(600),
            nonce: 7,
            authority: Duration::from_millis(700),
        };
        Machine::new(settings, START)
    }

    fn hears(machine: &mut Machine, now: Moment, voter: &str) {
        hears_of_disk(machine, now, voter, None);
    }

    fn hears_of_disk(machine: &mut Machine, now: Moment, voter: &str, disk: Option<DiskSpace>) {
        let view = VoterView {
            voter: voter.into(),
            silence: BTreeMap::new(),
            disconnected: Vec::new(),
            unheard: BTreeMap::new(),
            disk,
            routers: None,
            disk_hangs: false,
            outdated: None,
            understands: 0,
            declares: None,
            cluster: "lab".into(),
        };
        machine.handle(now, Event::VoterView(view));
    }

    fn group(leaderless: Duration) -> Group {
        let member = |id: &str, role| MemberView {
            id: id.to_owned(),
            role,
            silent_ms: None,
            raft: String::new(),
            api: String::new(),
        };
        let view = RaftView {
            answered_by: "s1".to_owned(),
            term: 1,
            leader: None,
            quorum_ms: None,
            quorum: false,
            applied: 1,
            members: vec![
                member("s1", MemberRole::Follower),
                member("s2", MemberRole::Leader),
                member("s3", MemberRole::Follower),
            ],
        };
        Group {
            view,
            leaderless,
            bad_disks: Vec::new(),
            last_disks: Vec::new(),
            only_disks: false,
            acknowledged: false,
        }
    }

    /// Two dead supervisors read `follower`, and the forecast named a successor.
    #[test]
    fn supervisors_that_are_gone_are_unreachable_and_the_last_one_decides_nothing() {
        let mut machine = machine();
        hears(&mut machine, START, "s2");
        hears(&mut machine, START, "s3");
        let soon = START.after(Duration::from_millis(500));
        let (seen, voters) = group(Duration::ZERO).seen_by(&machine, soon);
        assert_eq!((voters.reachable, seen.powerless()), (3, None));

        let later = START.after(Duration::from_secs(5));
        hears(&mut machine, later, "s2");
        let (seen, voters) = group(Duration::ZERO).seen_by(&machine, later);
        assert_eq!((voters.all, voters.reachable, seen.powerless()), (3, 2, None));
        assert_eq!(seen.view.members[2].role, MemberRole::Unreachable);
        assert_eq!(seen.view.members[2].silent_ms, Some(5_000));

        let end = later.after(Duration::from_secs(3));
        let (seen, voters) = group(Duration::ZERO).seen_by(&machine, end);
        assert_eq!((voters.all, voters.reachable, seen.view.quorum), (3, 1, false));
        assert!(seen.powerless().unwrap().contains("missing: s2, s3"));
    }

    /// They ended and were started again all the time, and the forecast named a successor.
    #[test]
    fn a_supervisor_with_a_full_disk_makes_no_majority() {
        let (mut machine, now) = (machine(), START.after(SILENT_AFTER));
        hears(&mut machine, now, "s2");
        machine.handle(now, Event::Disk(DiskSpace { size: 1000, free: 0 }));
        let (seen, _) = group(Duration::ZERO).seen_by(&machine, now);
        assert!(seen.powerless().unwrap().contains("s1 is full") && seen.only_disks);
        hears(&mut machine, now, "s3");
        assert_eq!(group(Duration::ZERO).seen_by(&machine, now).0.powerless(), None);
    }

    /// The advice was to start them again, and they ended again.
    #[test]
    fn of_supervisors_that_ended_with_a_full_disk_that_is_said() {
        let mut machine = machine();
        hears_of_disk(&mut machine, START, "s2", Some(DiskSpace { size: 1000, free: 0 }));
        let (seen, _) = group(Duration::ZERO).seen_by(&machine, START.after(SILENT_AFTER));
        let why = seen.powerless().unwrap();
        assert!(why.contains("missing: s2, s3") && why.contains("s2 is full"), "{why}");
    }

    /// It was said that no majority is there, while the leader committed a failover.
    #[test]
    fn a_leader_without_links_says_that_and_not_that_its_majority_is_gone() {
        let (mut machine, now) = (machine(), START.after(SILENT_AFTER));
        machine.handle(now, Event::Leadership { leading: true, term: 1 });
        machine.handle(now, Event::QuorumAcked { age: Duration::ZERO });
        let why = |now| group(Duration::ZERO).seen_by(&machine, now).0.powerless().unwrap();
        assert!(why(now).contains("no link from s2, s3"), "{}", why(now));
        assert!(why(now.after(SILENT_AFTER)).starts_with("no majority"));
    }

    #[test]
    fn a_majority_without_a_leader_decides_nothing_either() {
        let mut machine = machine();
        hears(&mut machine, START, "s2");
        hears(&mut machine, START, "s3");
        let (seen, _) = group(Duration::from_secs(3)).seen_by(&machine, START);
        assert!(seen.powerless().unwrap().contains("have no leader"));
        let (seen, _) = group(Duration::from_millis(300)).seen_by(&machine, START);
        assert_eq!(seen.powerless(), None, "an election takes a moment");
    }
}
