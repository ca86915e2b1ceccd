//! A statement's effect on connection-scoped resources. `resources.rs` counts them.

/// The resource that a statement acquires or releases if it succeeds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ResourceChange {
    /// No resource.
    None,
    /// With `true`, acquires one user lock if the result is 1. With `false`, may acquire an unknown number.
    TakeLock(bool),
    /// Releases one user lock if the result is 1.
    ReleaseLock,
    /// Releases all user locks.
    ReleaseLocks,
    /// Ends `LOCK TABLES`.
    UnlockTables,
    /// `HANDLER … OPEN`.
    OpenHandler,
    /// `HANDLER … CLOSE`.
    CloseHandler,
    /// `PREPARE name FROM`.
    PrepareText,
    /// `EXECUTE name`.
    ExecuteText,
    /// `DEALLOCATE PREPARE name`.
    DeallocateText,
    /// Ends the session's XA transaction. A session that has one cannot end another session's.
    EndXa,
    /// May acquire resources that its text does not show.
    Unknown,
}

impl ResourceChange {
    /// Whether the first value of the result is needed.
    pub(crate) const fn needs_result_value(self) -> bool {
        matches!(self, Self::TakeLock(true) | Self::ReleaseLock)
    }
}
