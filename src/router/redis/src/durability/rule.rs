//! The acknowledgement rule of `durability: replicated`, without IO.
//!
//! Inputs: the master's offset, read after its reply to a write, and then the state of its replicas. Rule: the write
//! may be acknowledged if [`replicated_offset`] covers that offset, and the master has had the same replication ID
//! since before the write was sent. Invariant: every replica that could be promoted has every acknowledged write.

use quorate_model::redis::Replication;

/// A node that the master lists as its replica.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Replica {
    /// The result of the last poll.
    pub state: ReplicaState,
    /// It is on the master's host, although the cluster has other hosts.
    pub shares_host: bool,
}

/// The result of polling a replica.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ReplicaState {
    /// Its `INFO replication`. A node without a `source` is a master.
    Responding(Box<Replication>),
    /// It refuses connections, or a majority of masters has flagged it `fail`.
    Down,
    /// It did not answer. It may have been promoted.
    Silent,
}

/// How much of a master's replication stream survives the loss of that master.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReplicationStatus {
    /// Everything up to this offset. New writes may be sent.
    ReplicatedUpTo(u64),
    /// A replica was promoted at this offset. Later writes are lost.
    Promoted(u64),
    /// Nothing more may be acknowledged or sent for now.
    Blocked(Blocker),
}

/// Why a master cannot take replicated writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Blocker {
    /// Its replicas are missing, down, barred or still synchronizing.
    #[error("it has no replica that is in sync and eligible for promotion")]
    NoEligibleReplica,
    /// One host has all copies.
    #[error("its only eligible replicas are on the same host")]
    SameHost,
    /// A replica could win a promotion without the write.
    #[error("a replica that could be promoted is not responding or not replicating")]
    CandidateUnreachable,
}

/// The offset that every possible successor has, in the stream with the replication ID `replication_id`.
#[must_use]
pub fn replicated_offset(replication_id: &str, replicas: &[Replica]) -> ReplicationStatus {
    if let Some(offset) = replicas.iter().filter_map(|it| promoted_at(replication_id, it)).min() {
        return ReplicationStatus::Promoted(offset);
    }
    let (mut offset, mut blocker) = (u64::MAX, Some(Blocker::NoEligibleReplica));
    for replica in replicas {
        match &replica.state {
            ReplicaState::Responding(replication)
                if replication.is_in_sync() && replication.replication_id == replication_id =>
            {
                // A barred replica is waited for too, because it may be readmitted at any moment.
                offset = offset.min(replication.offset);
                if !replication.barred && blocker.is_some() {
                    blocker = replica.shares_host.then_some(Blocker::SameHost);
                }
            }
            ReplicaState::Responding(replication) if must_sync_first(replication) => {}
            ReplicaState::Down => {}
            ReplicaState::Responding(_) | ReplicaState::Silent => {
                return ReplicationStatus::Blocked(Blocker::CandidateUnreachable);
            }
        }
    }
    blocker.map_or(ReplicationStatus::ReplicatedUpTo(offset), ReplicationStatus::Blocked)
}

fn promoted_at(replication_id: &str, replica: &Replica) -> Option<u64> {
    let ReplicaState::Responding(replication) = &replica.state else {
        return None;
    };
    let (former, end) = replication.previous_history.as_ref()?;
    (replication.source.is_none() && former == replication_id).then_some(*end)
}

/// Whether a disconnected replica is not promoted before it has synchronized. One that never had a link has no `down_ms`.
const fn must_sync_first(replication: &Replication) -> bool {
    replication.source.is_some()
        && !replication.link_up
        && (replication.barred || replication.syncing || replication.down_ms.is_none())
}

#[cfg(test)]
mod tests {
    use super::Blocker::{CandidateUnreachable, NoEligibleReplica, SameHost};
    use super::ReplicationStatus::{Blocked, Promoted, ReplicatedUpTo};
    use super::*;

    fn remote(state: ReplicaState) -> Replica {
        Replica {
            state,
            shares_host: false,
        }
    }

    fn at(offset: u64, adjust: impl FnOnce(&mut Replication)) -> Replica {
        let mut replication = Replication {
            source: Some("master:6379".to_owned()),
            link_up: true,
            replication_id: "h".to_owned(),
            offset,
            ..Replication::default()
        };
        adjust(&mut replication);
        remote(ReplicaState::Responding(Box::new(replication)))
    }

    fn cut_off(adjust: impl FnOnce(&mut Replication)) -> Replica {
        at(5, |it| {
            (it.link_up, it.down_ms) = (false, Some(1000));
            adjust(it);
        })
    }

    #[test]
    fn each_kind_of_replica_alone_and_beside_a_healthy_one() {
        let (none, cut) = (Blocked(NoEligibleReplica), Blocked(CandidateUnreachable));
        let local = Replica {
            shares_host: true,
            ..at(5, |_| {})
        };
        let promoted = cut_off(|it| (it.source, it.previous_history) = (None, Some(("h".to_owned(), 4))));
        for (replica, alone, beside) in [
            (at(5, |_| {}), ReplicatedUpTo(5), ReplicatedUpTo(5)),
            (at(5, |it| it.barred = true), none, ReplicatedUpTo(5)),
            (local, Blocked(SameHost), ReplicatedUpTo(5)),
            (remote(ReplicaState::Down), none, ReplicatedUpTo(9)),
            (cut_off(|it| it.barred = true), none, ReplicatedUpTo(9)),
            (cut_off(|it| it.syncing = true), none, ReplicatedUpTo(9)),
            (cut_off(|it| it.down_ms = None), none, ReplicatedUpTo(9)),
            (cut_off(|_| {}), cut, cut),
            (remote(ReplicaState::Silent), cut, cut),
            (at(99, |it| it.replication_id = "other".to_owned()), cut, cut),
            (cut_off(|it| (it.source, it.down_ms) = (None, None)), cut, cut),
            (promoted, Promoted(4), Promoted(4)),
        ] {
            let mut both = [replica, at(9, |_| {})];
            assert_eq!(replicated_offset("h", &both[..1]), alone, "{both:?}");
            assert_eq!(replicated_offset("h", &both), beside, "{both:?}");
            both.reverse();
            assert_eq!(replicated_offset("h", &both), beside, "{both:?}");
        }
        assert_eq!(replicated_offset("h", &[]), none);
    }
}
