//! Runs the internal query that `session/follow_up.rs` requires, after the client has its reply. Of the diagnostics of
//! the client's last statement, only `FOUND_ROWS()` is affected.

use super::last_insert_id::read_last_insert_id;
use super::session::Session;
use crate::backend::connection::{Connection, ConnectionLost, Stream};
use crate::recover::transaction::{ReplayBlocker, TRANSACTION_BYTES, TransactionLog};
use crate::session::backend_state::TRACKING;
use crate::session::follow_up::{FollowUp, mentions_tracking};
use crate::session::needs::Effect;
use crate::session::pins::Pin;
use crate::session::request::{ClientCommand, Request};
use crate::session::route::ServerRole;
use crate::session::state::SessionState;
use crate::session::update::StateUpdate;
use crate::sql::lex::{Kind, Lexer};
use crate::sql::set::values::{VariableBehaviour, behaviour_of, unscoped_assignments};
use crate::sql::set::{Target, set_assignments};
use crate::wire::capabilities::TrackingLevel;
use crate::wire::ok::Status;
use crate::wire::reply::{End, Outcome};

/// The sequence number of the connection's last transaction, or nothing. A cast would leave a warning for the client.
const POSITION: &[u8] = b"SELECT SUBSTRING_INDEX(@@last_gtid,'-',-1)";
/// An SQLSTATE is text even if it has only digits.
const SQLSTATE_BYTES: usize = 5;

/// The connection that has executed a command.
struct Queries<'a, S> {
    connection: &'a mut Connection<S>,
    state: &'a mut SessionState,
    command: &'a ClientCommand<'a>,
}

pub(super) async fn run(
    session: &mut Session,
    follow_up: FollowUp,
    request: &Request,
    server_role: ServerRole,
    outcome: &Outcome,
) {
    if follow_up == FollowUp::Tracking && session.client.protocol.tracking == TrackingLevel::Default {
        // The client has enabled tracking itself, so it gets every report and ignores those that it did not request.
        session.client.protocol.tracking = TrackingLevel::Everything;
    }
    let command = session.state.command(request, &session.client.inbound);
    let Ok(connection) = session.backends.connection(server_role) else {
        return;
    };
    let mut queries = Queries {
        connection,
        state: &mut session.state,
        command: &command,
    };
    let mut result = match follow_up {
        FollowUp::Position => Ok(()),
        FollowUp::Failure => queries.changed_variables().await,
        FollowUp::Tracking => queries.restore_tracking(outcome.end == End::Ok).await,
        FollowUp::Unscoped => queries.unscoped_variables().await,
        FollowUp::LastInsertId => queries.last_insert_id().await,
        FollowUp::Diagnostics => queries.user_variables().await,
    };
    if result.is_ok() && matches!(follow_up, FollowUp::Position | FollowUp::Failure) {
        let position = queries.position().await;
        let sequence = if let Ok(sequence) = position {
            session.listener.fleet.acknowledged(sequence);
            sequence
        } else {
            session.listener.fleet.record_unknown_commit(queries.connection.epoch)
        };
        session.state.causal_position = session.state.causal_position.max(sequence);
        result = position.map(drop);
    }
    if result.is_err() {
        session.backends.close_lost(server_role, &mut session.state);
    }
}

impl<S: Stream> Queries<'_, S> {
    const fn update(&mut self) -> StateUpdate<'_> {
        StateUpdate {
            state: self.state,
            backend: &mut self.connection.state,
            command: self.command,
        }
    }

    async fn last_insert_id(&mut self) -> Result<(), ConnectionLost> {
        read_last_insert_id(self.connection, self.state).await?;
        if let Some(log) = &mut self.state.transaction
            && self.command.request.profile.effect == Effect::DmlReturning
        {
            log.set_last_insert_id(self.state.last_insert_id.value);
        }
        Ok(())
    }

    /// Collects the variables that a failed statement has set. The server reports them with the next `SET`, whose own
    /// state change flag is ignored.
    async fn changed_variables(&mut self) -> Result<(), ConnectionLost> {
        if let Ok(mut outcome) = self.connection.query(TRACKING.as_bytes()).await? {
            outcome.state_changed = false;
            self.apply_late_changes(&outcome);
        }
        Ok(())
    }

    /// The last commit of the connection. 0 if the server refuses, as within XA or before a password change.
    async fn position(&mut self) -> Result<u64, ConnectionLost> {
        let Ok(outcome) = self.connection.query(POSITION).await? else {
            return Ok(0);
        };
        self.apply_late_changes(&outcome);
        Ok(outcome
            .first_value
            .and_then(|first| first.unsigned())
            .unwrap_or_default())
    }

    /// Applies the effects of the client's statement that an internal reply reports.
    fn apply_late_changes(&mut self, outcome: &Outcome) {
        if !outcome.changes.is_empty() {
            self.update().tracked_changes(outcome);
        }
        if outcome.state_changed {
            self.update().pin(outcome);
        }
        let Some(status) = outcome.status else { return };
        self.state.status = status.persistent();
        if !status.any(Status::IN_TRANS) {
            self.state.transaction = None;
        } else if self.state.transaction.is_none() {
            let mut log = TransactionLog::new(TRANSACTION_BYTES);
            log.mark_unreplayable(ReplayBlocker::Unrepeatable(
                "a statement that failed after it began the transaction",
            ));
            self.state.transaction = Some(log);
        }
    }

    /// Turns full tracking on again. If the client's `SET` has `succeeded`, its other variables are assigned to themselves, so that
    /// they are reported.
    async fn restore_tracking(&mut self, succeeded: bool) -> Result<(), ConnectionLost> {
        let names =
            set_assignments(self.command.text(), self.state.dialect).filter_map(|assignment| match assignment.target {
                Target::Variable(name) if succeeded && !mentions_tracking(name) && is_reported(name) => Some(name),
                _ => None,
            });
        let assignments: String = names.map(|name| format!(",{}", self_assignment(name))).collect();
        let mut result = self
            .connection
            .query(format!("{TRACKING}{assignments}").as_bytes())
            .await?;
        if result.is_err() {
            self.state.pin_for(Pin::Settings, self.command);
            result = self.connection.query(TRACKING.as_bytes()).await?;
        }
        let outcome = result.map_err(|_| ConnectionLost::STATE_REFUSED)?;
        self.update().tracked_changes(&outcome);
        Ok(())
    }

    async fn unscoped_variables(&mut self) -> Result<(), ConnectionLost> {
        let (command, mut assignments) = (self.command, Vec::new());
        for name in unscoped_assignments(command.text(), self.state.dialect) {
            if is_reported(name) {
                assignments.push(self_assignment(name));
            } else {
                self.update().volatile_variable(behaviour_of(name), b"");
            }
        }
        if assignments.is_empty() {
            return Ok(());
        }
        let sql = format!("SET {}", assignments.join(","));
        match self.connection.query(sql.as_bytes()).await? {
            Ok(outcome) => self.update().tracked_changes(&outcome),
            // One of them has no session value: the statement has failed, or set nothing.
            Err(_) => self.state.pin_for(Pin::Settings, command),
        }
        Ok(())
    }

    /// Journals the user variables of a `GET DIAGNOSTICS`.
    async fn user_variables(&mut self) -> Result<(), ConnectionLost> {
        let dialect = self.state.dialect;
        let tokens = Lexer::new(self.command.text(), dialect).filter(|token| token.kind == Kind::UserVar);
        let names: Vec<_> = tokens.map(|token| String::from_utf8_lossy(token.text)).collect();
        if names.is_empty() {
            return Ok(());
        }
        // Without CONCAT, HEX would convert a number and not its digits.
        let values: Vec<_> = names.iter().map(|name| format!("HEX(CONCAT({name}))")).collect();
        let sql = format!("SELECT {} LIMIT 1", values.join(","));
        let result = self.connection.rows(sql.as_bytes()).await?.ok();
        let row = result.and_then(|result| result.rows.into_iter().next());
        for (name, value) in names.iter().zip(row.ok_or(ConnectionLost::STATE_REFUSED)?) {
            let set = format!("SET {name}={}", literal(value.as_deref()));
            if let Some(key) = set_assignments(set.as_bytes(), dialect)
                .next()
                .map(|assignment| assignment.key())
            {
                self.update().record(&key, &set);
            }
        }
        Ok(())
    }
}

/// Whether a variable can be assigned to itself, so that the server reports it. No such name needs quotes.
fn is_reported(name: &[u8]) -> bool {
    let is_plain = |byte: &u8| byte.is_ascii_alphanumeric() || *byte == b'_';
    matches!(
        behaviour_of(name),
        VariableBehaviour::Constant | VariableBehaviour::LastInsertId
    ) && name.iter().all(is_plain)
}

fn self_assignment(name: &[u8]) -> String {
    let name = String::from_utf8_lossy(name);
    format!("@@SESSION.{name}=@@SESSION.{name}")
}

/// The SQL literal for a hex-encoded value. Short decimal numbers stay numeric.
fn literal(hex: Option<&[u8]>) -> String {
    let Some(hex) = hex else {
        return "NULL".to_owned();
    };
    let digit = |pair: &[u8]| match pair {
        [b'3', digit @ b'0'..=b'9'] => Some(char::from(*digit)),
        _ => None,
    };
    let number: Option<String> = hex.chunks(2).map(digit).collect();
    let number = number.filter(|number| *number == "0" || !number.is_empty() && !number.starts_with('0'));
    match number {
        Some(number) if number.len() < SQLSTATE_BYTES => number,
        _ => format!("CONVERT(X'{}' USING utf8mb4)", String::from_utf8_lossy(hex)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_number_stays_a_number_and_a_sqlstate_a_text() {
        assert_eq!(literal(Some(b"31363930")), "1690");
        assert_eq!(literal(Some(b"30")), "0");
        assert_eq!(literal(Some(b"3432303030")), "CONVERT(X'3432303030' USING utf8mb4)");
        assert_eq!(literal(Some(b"")), "CONVERT(X'' USING utf8mb4)");
        assert_eq!(literal(None), "NULL");
    }
}
