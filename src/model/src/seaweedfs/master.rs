//! The Raft role of a SeaweedFS master.

/// The result of probing a master for its role.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MasterRole {
    /// The master is the leader.
    Leader,
    /// The master responds and is not the leader.
    Follower,
    /// The probe timed out: the process or its machine hangs, or the master is waiting for an election.
    Silent,
    /// The connection failed immediately, so the master's clients notice the failure too.
    Down,
}
