//! The servers that report to the masters.

/// A server that the leading master lists.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Member {
    /// The type of server.
    pub kind: MemberKind,
    /// `host:port`, or `host:port.grpcport`.
    pub address: String,
}

/// The servers that other servers depend on. Gateways are omitted, because only clients call them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum MemberKind {
    /// Stores copies of volumes.
    VolumeServer,
    /// Stores object names, and holds a share of the locks on them.
    Filer,
}
