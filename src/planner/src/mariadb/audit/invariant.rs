//! The invariants of the MariaDB failover protocol.

/// An invariant, by its number in docs/protocol.md, which has the full statement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Invariant {
    /// Epochs increase by one, and each is elected and opened at most once.
    I1,
    /// An agent's promise never decreases, and it executes no order of a lower epoch.
    I2,
    /// Every replica that can acknowledge is in the committed ack set.
    I3,
    /// An election has a proof that the candidate has received every acknowledged write.
    I4,
    /// When an epoch opens, its primary has every write that was acknowledged earlier.
    I5,
    /// A client receives OK only for a write that another node has.
    I6,
    /// A primary whose whole ack set is revoked acknowledges no further write.
    I7,
    /// At most one node can acknowledge writes.
    I8,
    /// No routed read starts in an old epoch after a later one has acknowledged a write.
    I9,
    /// A lease expires for its holder no later than for its grantor.
    I10,
    /// A server starts read-only, without replication, and closed to clients.
    I11,
    /// Relay log events are discarded only if another node has them.
    I12,
    /// A waiting commit ends only by acknowledgement or by the death of the server.
    I13,
    /// An elected node has the position that the previous election required of its primary.
    I14,
    /// A primary serves only in an open epoch, with its epoch row acknowledged and a valid lease.
    I15,
    /// Orders are idempotent, and an older one changes nothing.
    I16,
    /// Any leader reaches a stable open epoch, or reports what it waits for.
    I17,
    /// With a quorum, the whole ack set and a candidate, an epoch opens.
    I18,
    /// During a pause, the planner changes no ack set and no primary.
    I19,
    /// `plan` is pure, so dry runs, explanations and live decisions agree.
    I20,
}
