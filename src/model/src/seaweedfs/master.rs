//! What a master says of itself.

/// A master's answer to the question whether it leads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MasterRole {
    /// It leads.
    Leader,
    /// It answers, and does not lead.
    Follower,
    /// No answer in time: its process or its machine hangs, or it waits for an election.
    Silent,
    /// The connection failed at once, so its clients know that too.
    Down,
}
