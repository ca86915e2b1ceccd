//! The kinds of a MariaDB cluster's events.

/// The kind of an event. Event logs and the REST API carry its name, because other engines and newer releases have
/// more.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EventKind {
    /// The declaration has changed.
    PolicyChanged,
    /// A node has a new data directory.
    NodeRegistered,
    /// An epoch has begun.
    Begin,
    /// The primary of the epoch is elected.
    Elect,
    /// The epoch is open for clients.
    Open,
    /// The ack set has changed.
    AckSetChanged,
    /// Commits begin or cease to wait for an acknowledgement.
    Protection,
    /// A rebuild was decided.
    RebuildBegan,
    /// A rebuild was cancelled.
    RebuildCancelled,
    /// A node has entered maintenance mode.
    MaintenanceBegan,
    /// A node has left maintenance mode.
    MaintenanceEnded,
    /// The routers that agents admit have changed.
    RoutersAdmitted,
    /// The supervisors write a newer log format.
    FormatRaised,
    /// Automatic actions are paused.
    Paused,
    /// Automatic actions continue.
    Resumed,
    /// An action outside the replicated state was recorded.
    Noted,
}

impl EventKind {
    /// Its stable name.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::PolicyChanged => "policy_changed",
            Self::NodeRegistered => "node_registered",
            Self::Begin => "begin",
            Self::Elect => "elect",
            Self::Open => "open",
            Self::AckSetChanged => "ack_set_changed",
            Self::Protection => "protection",
            Self::RebuildBegan => "rebuild_began",
            Self::RebuildCancelled => "rebuild_cancelled",
            Self::MaintenanceBegan => "maintenance_began",
            Self::MaintenanceEnded => "maintenance_ended",
            Self::RoutersAdmitted => "routers_admitted",
            Self::FormatRaised => "format_raised",
            Self::Paused => "paused",
            Self::Resumed => "resumed",
            Self::Noted => "noted",
        }
    }
}
