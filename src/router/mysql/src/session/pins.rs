//! Pins: the state that ties a session to its connection, and the statement that created each.

use std::fmt;

/// The longest statement digest kept as a pin's cause.
const DIGEST_BYTES_MAX: usize = 120;

/// Why a session cannot share its connection, or cannot be moved to another one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Pin {
    /// Tables that only this connection sees.
    TemporaryTable,
    /// `GET_LOCK`: another connection would not hold it.
    UserLock,
    /// `LOCK TABLES`.
    LockedTables,
    /// A user variable whose value cannot be replayed, because it came from an expression.
    UserVariable,
    /// A statement prepared as text.
    PreparedText,
    /// An open cursor, or parameters sent as long data.
    Cursor,
    /// `XA START`.
    XaTransaction,
    /// `HANDLER … OPEN`.
    Handler,
    /// `SET insert_id`, which applies only to the next generated id.
    InsertId,
    /// `FLUSH STATUS`, `profiling`, `optimizer_trace`: the connection collects statistics that the client will read
    /// later.
    Profiling,
    /// Too many settings to replay, or settings whose values change by themselves.
    Settings,
    /// State that the server reported and that no statement explains.
    UnknownState,
}

impl Pin {
    const ALL: [Self; 12] = [
        Self::TemporaryTable,
        Self::UserLock,
        Self::LockedTables,
        Self::UserVariable,
        Self::PreparedText,
        Self::Cursor,
        Self::XaTransaction,
        Self::Handler,
        Self::InsertId,
        Self::Profiling,
        Self::Settings,
        Self::UnknownState,
    ];

    /// The name shown to users.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::TemporaryTable => "temporary table",
            Self::UserLock => "user lock",
            Self::LockedTables => "locked tables",
            Self::UserVariable => "user variable",
            Self::PreparedText => "prepared text",
            Self::Cursor => "cursor",
            Self::XaTransaction => "xa transaction",
            Self::Handler => "handler",
            Self::InsertId => "next id",
            Self::Profiling => "measurements",
            Self::Settings => "settings",
            Self::UnknownState => "unexplained state",
        }
    }

    /// Whether all reads must use the pinned connection. A user lock, for example, does not change what a read sees.
    pub(crate) const fn forces_reads_to_primary(self) -> bool {
        match self {
            Self::LockedTables
            | Self::XaTransaction
            | Self::Handler
            | Self::Profiling
            | Self::Settings
            | Self::UnknownState => true,
            // Only the reads that mention the temporary table, prepared statement or variable go to the primary.
            Self::TemporaryTable
            | Self::PreparedText
            | Self::UserLock
            | Self::UserVariable
            | Self::Cursor
            | Self::InsertId => false,
        }
    }

    const fn bit(self) -> u16 {
        1 << self as u16
    }
}

impl fmt::Display for Pin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// The pins of one session.
#[derive(Debug, Default)]
pub(crate) struct Pins {
    set: u16,
    /// For each pin, the digest of the statement that set it.
    causes: Vec<(Pin, Box<str>)>,
}

impl Pins {
    /// Sets a pin. `digest` is the statement without its literals. The first cause is kept.
    pub(crate) fn set(&mut self, pin: Pin, digest: &str) {
        if self.has(pin) {
            return;
        }
        self.set |= pin.bit();
        let mut end = digest.len().min(DIGEST_BYTES_MAX);
        while !digest.is_char_boundary(end) {
            end = end.saturating_sub(1);
        }
        self.causes.push((pin, digest.get(..end).unwrap_or_default().into()));
    }

    /// Clears a pin.
    pub(crate) fn clear(&mut self, pin: Pin) {
        self.set &= !pin.bit();
        self.causes.retain(|(cause, _)| *cause != pin);
    }

    /// Clears all pins, as a connection reset does.
    pub(crate) fn clear_all(&mut self) {
        self.set = 0;
        self.causes.clear();
    }

    /// Whether it is set.
    pub(crate) const fn has(&self, pin: Pin) -> bool {
        self.set & pin.bit() != 0
    }

    /// Whether no pin is set, so that the connection can be shared between statements.
    pub(crate) const fn is_empty(&self) -> bool {
        self.set == 0
    }

    /// The first pin for which reads must go to the primary.
    pub(crate) fn first_forcing_primary(&self) -> Option<Pin> {
        if self.set == 0 {
            return None;
        }
        Pin::ALL
            .into_iter()
            .find(|pin| self.has(*pin) && pin.forces_reads_to_primary())
    }

    /// The first pin that is set.
    pub(crate) fn first(&self) -> Option<Pin> {
        Pin::ALL.into_iter().find(|pin| self.has(*pin))
    }

    /// The first pin whose state the session cannot continue without. Statistics just start again, as after a server
    /// restart.
    pub(crate) fn first_essential(&self) -> Option<Pin> {
        Pin::ALL
            .into_iter()
            .find(|pin| self.has(*pin) && *pin != Pin::Profiling)
    }

    /// Every pin with its cause.
    pub(crate) fn causes(&self) -> impl Iterator<Item = (Pin, &str)> {
        self.causes.iter().map(|(pin, digest)| (*pin, &**digest))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_cause_is_kept_until_the_pin_is_taken_off() {
        let mut pins = Pins::default();
        assert!(pins.is_empty() && pins.first().is_none());
        pins.set(Pin::UserLock, "SELECT GET_LOCK(?, ?)");
        pins.set(Pin::UserLock, "SELECT GET_LOCK(?, ?), 2");
        assert_eq!(
            pins.causes().collect::<Vec<_>>(),
            [(Pin::UserLock, "SELECT GET_LOCK(?, ?)")]
        );
        assert_eq!(
            pins.first_forcing_primary(),
            None,
            "a lock does not change what a read sees"
        );
        pins.set(Pin::LockedTables, &"ü".repeat(100));
        assert_eq!(pins.first_forcing_primary(), Some(Pin::LockedTables));
        assert_eq!(pins.first_essential(), Some(Pin::UserLock));
        pins.clear(Pin::LockedTables);
        pins.clear(Pin::UserLock);
        pins.set(Pin::Profiling, "FLUSH STATUS");
        assert_eq!(
            (pins.first_forcing_primary(), pins.first_essential()),
            (Some(Pin::Profiling), None)
        );
        pins.clear(Pin::Profiling);
        assert!(pins.is_empty() && pins.causes().next().is_none());
    }
}
