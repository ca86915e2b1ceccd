//! Planted bugs. Each breaks one rule of the protocol, and a check must detect it.

/// A planted bug in the simulated I/O around the real state machines.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Sabotage {
    /// The proxy forwards acknowledgements from any replica.
    AckGateOff,
    /// A promise is reported as persisted, but is not written to disk.
    PromiseNotPersisted,
    /// The proxy stays open to clients after its lease has expired.
    ProxyIgnoresLease,
    /// Relay logs are discarded after a restart instead of being applied.
    SalvageSkipped,
    /// A server recovers in the master role, and so commits unacknowledged transactions.
    BootAsMaster,
    /// Replicas confirm a revocation but continue to receive and acknowledge.
    RevokeSkipped,
    /// Routers confirm an epoch and keep their old connections.
    RouterKeepsOldConnections,
    /// Semi-sync is never enabled.
    NeverArmed,
    /// Watermarks are only in the supervisors' memory.
    WatermarksNotCommitted,
    /// Link probes wait for retransmissions, and so miss packet loss.
    ProbesRetransmit,
    /// Only the links that carry replication are probed, so loss everywhere is blamed on the primary.
    OnlyReplicationProbed,
}

impl Sabotage {
    /// All planted bugs.
    pub const ALL: [Self; 11] = [
        Self::AckGateOff,
        Self::PromiseNotPersisted,
        Self::ProxyIgnoresLease,
        Self::SalvageSkipped,
        Self::BootAsMaster,
        Self::RevokeSkipped,
        Self::RouterKeepsOldConnections,
        Self::NeverArmed,
        Self::WatermarksNotCommitted,
        Self::ProbesRetransmit,
        Self::OnlyReplicationProbed,
    ];
}
