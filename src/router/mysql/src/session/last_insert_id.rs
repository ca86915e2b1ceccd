//! The value of `LAST_INSERT_ID()`, which a new connection must be given.
//!
//! The reply to an insert has the row's id even if the client supplied it or the row existed. The function returns only generated ids.

use super::needs::Effect;
use super::request::{ClientCommand, find};
use crate::recover::transaction::{is_insert, may_contain_id};

const FUNCTION: &[u8] = b"LAST_INSERT_ID";

/// The last known value, and whether it is current.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct LastInsertId {
    pub(crate) value: u64,
    pub(crate) freshness: Freshness,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Freshness {
    #[default]
    Current,
    /// Only the server knows it, and is queried before the session leaves the connection.
    OnServer,
    /// That server was lost.
    Lost,
}

impl LastInsertId {
    pub(crate) const fn current(value: u64) -> Self {
        Self {
            value,
            freshness: Freshness::Current,
        }
    }

    /// Updates the value after a statement on the primary whose reply has this id.
    pub(crate) fn replied(&mut self, command: &ClientCommand<'_>, id: u64) {
        let text = command.text();
        let is_current = match command.request.profile.effect {
            _ if !command.request.executes() => return,
            Effect::Dml if id == 0 => return,
            Effect::Dml if is_insert(text) => is_generated(command, id),
            // `UPDATE … SET id=LAST_INSERT_ID(id+1)`.
            Effect::Dml => true,
            Effect::DmlReturning | Effect::Load(_) | Effect::Unknown => false,
            Effect::Read if sets_value(text) => false,
            _ => return,
        };
        if is_current {
            *self = Self::current(id);
        } else {
            self.freshness = Freshness::OnServer;
        }
    }

    /// Updates the value after a committed statement whose reply was lost. `logged` is the id in the binlog, and
    /// whether the server generated it.
    pub(crate) fn recovered(&mut self, command: &ClientCommand<'_>, logged: Option<(u64, bool)>) {
        let text = command.text();
        match (command.request.profile.effect, logged) {
            _ if !command.request.executes() => {}
            (Effect::Dml, Some((0, _))) => {}
            (Effect::Dml, Some((id, true))) => *self = Self::current(id),
            (Effect::Dml, _) if !is_insert(text) && !sets_value(text) => {}
            (Effect::Dml | Effect::DmlReturning | Effect::Load(_), Some((id, _))) if is_generated(command, id) => {
                *self = Self::current(id);
            }
            (Effect::Dml | Effect::DmlReturning | Effect::Load(_), _) => self.freshness = Freshness::Lost,
            _ => {}
        }
    }

    pub(crate) fn connection_lost(&mut self) {
        if self.freshness == Freshness::OnServer {
            self.freshness = Freshness::Lost;
        }
    }

    /// Whether this command has set a value that its reply does not contain.
    pub(crate) fn was_set_by(self, command: &ClientCommand<'_>) -> bool {
        self.freshness == Freshness::OnServer
            && (command.request.profile.effect == Effect::DmlReturning || sets_value(command.text()))
    }

    /// Whether a command reads a value that was lost with its server.
    pub(crate) fn is_missing_for(self, command: &ClientCommand<'_>) -> bool {
        self.freshness == Freshness::Lost && command.request.executes() && reads_value(command.text())
    }
}

/// False if the client may have supplied the id, or the row may have existed.
fn is_generated(command: &ClientCommand<'_>, id: u64) -> bool {
    !may_contain_id(command.payload(), id) && !command.mentions(b"DUPLICATE")
}

/// For each occurrence of the function, whether it has an argument, which sets the value instead of reading it.
fn calls(text: &[u8]) -> impl Iterator<Item = bool> {
    let mut rest = text;
    std::iter::from_fn(move || {
        rest = find(rest, FUNCTION).and_then(|at| rest.get(at + FUNCTION.len()..))?;
        let inside = rest.trim_ascii_start().strip_prefix(b"(");
        Some(inside.is_some_and(|inside| !inside.trim_ascii_start().starts_with(b")")))
    })
}

/// Whether a statement may read the last insert id.
fn reads_value(text: &[u8]) -> bool {
    calls(text).any(|has_argument| !has_argument) || find(text, b"IDENTITY").is_some()
}

/// Whether a statement calls `LAST_INSERT_ID(expr)`, which sets the value.
fn sets_value(text: &[u8]) -> bool {
    calls(text).any(|has_argument| has_argument)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_call_with_a_value_is_distinguished_from_a_read() {
        assert!(sets_value(b"SELECT last_insert_id( 77 )"));
        assert!(!sets_value(b"SELECT LAST_INSERT_ID ( ), 1"));
        assert!(!sets_value(b"SELECT @@last_insert_id") && reads_value(b"SELECT @@last_insert_id"));
        assert!(!reads_value(
            b"INSERT INTO t VALUES (1) ON DUPLICATE KEY UPDATE id = LAST_INSERT_ID(id)"
        ));
        assert!(reads_value(b"SELECT LAST_INSERT_ID(5), LAST_INSERT_ID()"));
    }
}
