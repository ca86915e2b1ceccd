//! Removes an undeclared member: one that is in the Raft membership, but not in the leader's configuration.
//!
//! The leader does so when it admits a supervisor with a new name, or on an operator's request. Supervisors disagree
//! about the peers during a rolling change, so a missing entry alone proves nothing. Rule: the member has also been
//! silent for [`SILENCE_MIN`], every peer that responds has the leader's peer list, and the others are a live majority.

use std::collections::BTreeSet;
use std::time::Duration;

use super::probe;
use crate::node::{Inner, Node};
use crate::types::RaftId;

/// Longer than the restart of a supervisor.
const SILENCE_MIN: Duration = Duration::from_secs(10);

/// Why a member must not be removed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RemovalError {
    /// No member has the name.
    #[error("supervisor {0} is not a Raft member")]
    Unknown(String),
    /// The leader's configuration lists it.
    #[error("supervisor {0} is in the leader's `peers`; delete it there on all supervisors, and restart them in turn")]
    Declared(String),
    /// It responds to the leader.
    #[error("supervisor {0} is running; stop it first")]
    Alive(String),
    /// It may only be restarting.
    #[error("supervisor {0} has not been silent towards this leader for {SILENCE_MIN:?} yet; try again then")]
    RecentlySeen(String),
    /// A configuration change has not reached this peer.
    #[error("supervisor {0} has other `peers` than the leader; configure all alike, and restart them in turn")]
    PeersDiffer(String),
    /// Too few of the other voters work.
    #[error(
        "only {working} of {voters} voters would be left working, which is no majority; bring the others back first"
    )]
    NoQuorum {
        /// The remaining voters that receive the log.
        working: usize,
        /// All voters before the change, a majority of which must commit it.
        voters: usize,
    },
}

/// The leader's knowledge of one member.
#[derive(Debug, Clone)]
struct MemberHealth {
    id: RaftId,
    name: String,
    votes: bool,
    declared: bool,
    /// It has just responded.
    alive: bool,
    /// The time since its last response, or since the election if there was none.
    silence: Duration,
}

/// The leader's knowledge of the group.
#[derive(Debug, Clone)]
pub(super) struct Roster {
    members: Vec<MemberHealth>,
    rewound: BTreeSet<RaftId>,
    /// A peer that reports another peer list.
    dissenter: Option<String>,
}

impl Roster {
    pub(super) async fn observe(inner: &Inner) -> Self {
        let statuses = probe::query_statuses(inner).await;
        let digest = inner.config.peers_digest();
        let mut responses = statuses.responses.into_iter();
        let dissenter = responses.find(|(_, answer)| answer.as_ref().is_ok_and(|it| it.peers_digest != digest));
        let voters: BTreeSet<RaftId> = inner.raft().iter().flat_map(|raft| raft.voter_ids()).collect();
        let (ages, led_for) = (inner.response_ages(), inner.led_for());
        let members = inner.members().into_iter().map(|(id, member)| MemberHealth {
            id,
            votes: voters.contains(&id),
            declared: inner.config.declares(&member.name),
            alive: inner.is_alive(id),
            silence: ages.get(&id).copied().unwrap_or(led_for),
            name: member.name,
        });
        Self {
            members: members.collect(),
            rewound: inner.rewound_followers(),
            dissenter: dissenter.map(|(peer, _)| peer.name),
        }
    }

    /// The ids of the member `name`, if it may be removed.
    fn removable(&self, name: &str) -> Result<BTreeSet<RaftId>, RemovalError> {
        let (ids, others): (Vec<_>, Vec<_>) = self.members.iter().partition(|it| it.name == name);
        let voters = self.members.iter().filter(|it| it.votes).count();
        let working = others
            .iter()
            .filter(|it| it.votes && it.alive && !self.rewound.contains(&it.id))
            .count();
        let name = name.to_owned();
        if ids.is_empty() {
            Err(RemovalError::Unknown(name))
        } else if ids.iter().any(|it| it.declared) {
            Err(RemovalError::Declared(name))
        } else if ids.iter().any(|it| it.alive) {
            Err(RemovalError::Alive(name))
        } else if let Some(dissenter) = &self.dissenter {
            Err(RemovalError::PeersDiffer(dissenter.clone()))
        } else if ids.iter().any(|it| it.silence < SILENCE_MIN) {
            Err(RemovalError::RecentlySeen(name))
        } else if working * 2 <= voters {
            Err(RemovalError::NoQuorum { working, voters })
        } else {
            Ok(ids.iter().map(|it| it.id).collect())
        }
    }

    /// The ids of the voter whose place a supervisor with a new name takes. There is none if all undeclared voters are
    /// running. An error means that the admission must wait.
    pub(super) fn predecessor(&self) -> Result<BTreeSet<RaftId>, RemovalError> {
        let silent = self.members.iter().filter(|it| it.votes && !it.declared && !it.alive);
        let longest = silent.max_by_key(|it| it.silence);
        longest.map_or_else(|| Ok(BTreeSet::new()), |it| self.removable(&it.name))
    }
}

impl Node {
    /// On the leader: the ids of the undeclared member `name`, to be passed to [`Node::remove_member`].
    ///
    /// # Errors
    /// The member may still be needed, or its removal could not be committed.
    pub async fn check_removal(&self, name: &str) -> Result<BTreeSet<RaftId>, RemovalError> {
        Roster::observe(&self.inner).await.removable(name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// s3 is dead and undeclared.
    fn roster(change: impl FnOnce(&mut Roster)) -> Roster {
        let members = (1..=4).map(|id| MemberHealth {
            id,
            name: format!("s{id}"),
            votes: true,
            declared: id != 3,
            alive: id != 3,
            silence: if id == 3 { SILENCE_MIN } else { Duration::ZERO },
        });
        let mut roster = Roster {
            members: members.collect(),
            rewound: BTreeSet::new(),
            dissenter: None,
        };
        change(&mut roster);
        roster
    }

    #[test]
    fn only_a_dead_member_that_no_peer_declares_is_removed() {
        let check = |change: fn(&mut Roster)| roster(change).removable("s3");
        let s3 = || "s3".to_owned();
        let no_quorum = Err(RemovalError::NoQuorum { working: 2, voters: 4 });
        assert_eq!(check(|_| {}), Ok([3].into()));
        assert_eq!(check(|it| drop(it.members.remove(2))), Err(RemovalError::Unknown(s3())));
        assert_eq!(
            check(|it| it.members[2].declared = true),
            Err(RemovalError::Declared(s3()))
        );
        assert_eq!(check(|it| it.members[2].alive = true), Err(RemovalError::Alive(s3())));
        assert_eq!(
            check(|it| it.members[2].silence /= 2),
            Err(RemovalError::RecentlySeen(s3()))
        );
        assert_eq!(
            check(|it| it.dissenter = Some("s2".to_owned())),
            Err(RemovalError::PeersDiffer("s2".to_owned()))
        );
        assert_eq!(check(|it| it.members[1].alive = false), no_quorum);
        assert_eq!(check(|it| it.rewound = [2].into()), no_quorum);
    }

    #[test]
    fn a_new_supervisor_replaces_a_dead_voter_and_waits_for_a_doubtful_one() {
        let check = |change: fn(&mut Roster)| roster(change).predecessor();
        assert_eq!(check(|_| {}), Ok([3].into()));
        assert_eq!(check(|it| it.members[2].alive = true), Ok([].into()));
        assert_eq!(check(|it| it.members[2].declared = true), Ok([].into()));
        assert!(check(|it| it.members[2].silence /= 2).is_err());
        assert!(check(|it| it.dissenter = Some("s2".to_owned())).is_err());
    }
}
