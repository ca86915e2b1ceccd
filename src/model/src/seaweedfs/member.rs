//! The servers that report to the masters.

/// A server that the masters' leader lists.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Member {
    /// What it does.
    pub kind: MemberKind,
    /// `host:port`, or `host:port.grpcport`.
    pub address: String,
}

/// Servers that other servers wait for. Nobody but clients waits for a gateway.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum MemberKind {
    /// Has copies of volumes.
    VolumeServer,
    /// Has the names of objects, and its share of their locks.
    Filer,
}
