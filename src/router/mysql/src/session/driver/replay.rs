//! Replays the open transaction on a new connection. It succeeds only if every reply equals the one that the client has seen.

use quorate_sql::quote::hex_lower;

use crate::backend::connection::{Connection, ConnectionLost, Stream};
use crate::exchange::encode::{EncodeError, prepare, queue_command};
use crate::recover::failure::Failure;
use crate::recover::shape::table_of;
use crate::recover::transaction::{LoggedCommand, TransactionLog, is_insert, may_contain_id};
use crate::session::backend_state::TRACKING;
use crate::session::follow_up::mentions_tracking;
use crate::session::last_insert_id::Freshness;
use crate::session::needs::StatementProfile;
use crate::session::request::Encoding;
use crate::session::state::SessionState;
use crate::sql::classify::classify;
use crate::wire::checksum::Checksum;
use crate::wire::command::{Command, ReplyShape};
use crate::wire::reply::Reply;
use crate::wire::statement::statement_id;

/// A savepoint that lets a single insert be undone.
const BEFORE_INSERT: &str = "SAVEPOINT quorate_replay";
const UNDO_INSERT: &str = "ROLLBACK TO SAVEPOINT quorate_replay";
/// Rows that the connection has written, by any statement, trigger or function.
const ROWS_WRITTEN: &str =
    "SELECT VARIABLE_VALUE FROM information_schema.SESSION_STATUS WHERE VARIABLE_NAME='HANDLER_WRITE'";

/// Why a replay ended early. The connection must be closed.
pub(super) enum ReplayError {
    /// The client must retry the transaction.
    Failed(Failure),
    Lost(ConnectionLost),
}

impl From<ConnectionLost> for ReplayError {
    fn from(lost: ConnectionLost) -> Self {
        match lost {
            ConnectionLost::Unusable(why) => Self::Failed(Failure::Retry {
                why: format!("the transaction cannot be replayed: {}", why.0),
            }),
            lost => Self::Lost(lost),
        }
    }
}

/// The reply to a replayed command.
#[derive(Debug, Default)]
struct Replied {
    checksum: u128,
    /// Rows that it changed, or returned with `RETURNING`.
    rows: u64,
}

struct Replay<'a, S> {
    connection: &'a mut Connection<S>,
    state: &'a mut SessionState,
}

/// Replays the open transaction. The session keeps its transaction log whatever the result.
pub(super) async fn replay<S: Stream>(
    connection: &mut Connection<S>,
    state: &mut SessionState,
) -> Result<(), ReplayError> {
    let Some(log) = state.transaction.take() else {
        return Ok(());
    };
    let closed = state.statements.reopen_closed();
    let result = Replay { connection, state }.all(&log).await;
    state.statements.close_again(&closed);
    state.transaction = Some(log);
    result?;
    closed.into_iter().for_each(|id| connection.state.close_statement(id));
    // `LAST_INSERT_ID()` was known only to the lost server. After the replay, the new server has it.
    if state.last_insert_id.freshness == Freshness::Lost {
        state.last_insert_id.freshness = Freshness::OnServer;
    }
    Ok(())
}

impl<S: Stream> Replay<'_, S> {
    async fn all(mut self, log: &TransactionLog) -> Result<(), ReplayError> {
        let statements = log.replay().map_err(|blocker| {
            let why = format!("the primary was lost and the transaction cannot be replayed: {blocker}");
            ReplayError::Failed(Failure::Retry { why })
        })?;
        self.connection.state.restore(self.state);
        let mut last_id = log.last_insert_id();
        self.queue(&[&format!("SET last_insert_id={last_id}")]);
        for (index, logged) in statements.iter().enumerate() {
            let id = logged.last_insert_id;
            let checksum = if id != 0 && id != last_id && is_insert(logged_text(self.state, &logged.command)) {
                // Without BEGIN there is no savepoint before the first statement.
                let undo = if index == 0 { "ROLLBACK" } else { UNDO_INSERT };
                let (checksum, is_generated) = self.insert(logged, last_id, undo).await?;
                last_id = if is_generated { id } else { last_id };
                checksum
            } else {
                self.command(&logged.command).await?.checksum
            };
            log.verify(index, checksum).map_err(ReplayError::Failed)?;
        }
        // `TRACKING` sets the `session_track_*` variables that the router needs, which the client may have changed.
        if statements
            .iter()
            .any(|it| mentions_tracking(logged_text(self.state, &it.command)))
        {
            self.queue(&[TRACKING]);
        }
        Ok(())
    }

    /// Inserts rows with the ids that they had, which the new primary would not generate. Also returns whether the id is now
    /// `LAST_INSERT_ID()`, whose value before the statement is `last_id`.
    async fn insert(
        &mut self,
        logged: &LoggedCommand,
        last_id: u64,
        undo: &str,
    ) -> Result<(u128, bool), ConnectionLost> {
        let (id, restore_ids) = (
            logged.last_insert_id,
            format!("SET insert_id=0,last_insert_id={last_id}"),
        );
        self.queue(&[BEFORE_INSERT]);
        if may_contain_id(&logged.command, id) {
            let checksum = self.command(&logged.command).await?.checksum;
            if logged.reply == Some(checksum) {
                return Ok((checksum, self.is_last_id(id).await?));
            }
            self.queue(&[undo, &restore_ids]);
        }
        let before = self.number(ROWS_WRITTEN).await?;
        self.queue(&[&format!("SET insert_id={id}")]);
        let Replied { checksum, rows } = self.command(&logged.command).await?;
        if self.is_last_id(id).await? {
            // A BEFORE trigger would take the ids for its own rows, and the reply would not show that.
            let written = self.number(ROWS_WRITTEN).await?.saturating_sub(before);
            if written <= rows || self.has_only_after_triggers(&logged.command).await? {
                self.queue(&["SET insert_id=0"]);
                return Ok((checksum, true));
            }
        }
        // The id was not generated, or a trigger may have taken it. Run the statement unchanged; the checksum then
        // decides.
        self.queue(&[undo, &restore_ids]);
        let checksum = self.command(&logged.command).await?.checksum;
        Ok((checksum, self.is_last_id(id).await?))
    }

    /// Whether the statement's table has INSERT triggers and all are AFTER triggers, as far as the account can see.
    async fn has_only_after_triggers(&mut self, command: &[u8]) -> Result<bool, ConnectionLost> {
        let Some(table) = table_of(logged_text(self.state, command)) else {
            return Ok(false);
        };
        let table = hex_lower(table);
        let sql = format!(
            "SELECT MIN(ACTION_TIMING='AFTER') FROM information_schema.TRIGGERS \
             WHERE EVENT_MANIPULATION='INSERT' AND EVENT_OBJECT_TABLE=CONVERT({table} USING utf8mb3)"
        );
        Ok(self.number(&sql).await? == 1)
    }

    async fn is_last_id(&mut self, id: u64) -> Result<bool, ConnectionLost> {
        Ok(self.number("SELECT LAST_INSERT_ID()").await? == id)
    }

    /// The result of an internal query; 0 if it fails.
    async fn number(&mut self, sql: &str) -> Result<u64, ConnectionLost> {
        let outcome = self.connection.query(sql.as_bytes()).await?.ok();
        Ok(outcome.and_then(|it| it.first_value?.unsigned()).unwrap_or_default())
    }

    fn queue(&mut self, statements: &[&str]) {
        statements.iter().for_each(|sql| self.connection.state.queue(sql));
    }

    async fn command(&mut self, payload: &[u8]) -> Result<Replied, ConnectionLost> {
        let (command, text) = (command_of(payload), payload.get(1..).unwrap_or_default());
        let encoding = match command {
            Command::StmtExecute | Command::StmtBulkExecute | Command::StmtLongData | Command::StmtReset => {
                let id = statement_id(payload).map_err(ConnectionLost::Unusable)?;
                match Box::pin(prepare(self.connection, self.state, id)).await {
                    Ok(()) => Encoding::Statement(id),
                    Err(EncodeError::Lost(lost)) => return Err(lost),
                    Err(EncodeError::Rejected(_) | EncodeError::StateRefused(_)) => {
                        return Err(ConnectionLost::STATE_REFUSED);
                    }
                }
            }
            Command::Query if StatementProfile::of(text, &classify(text, self.state.dialect)).is_marked() => {
                Encoding::Marked
            }
            _ => Encoding::Verbatim,
        };
        let backend = &mut self.connection.state;
        backend.restore(self.state);
        queue_command(backend, self.state, command, encoding, payload).map_err(ConnectionLost::Unusable)?;
        let (shape, caches) = (command.reply_shape(), backend.caches_metadata);
        if self.connection.run_queued_commands().await?.is_some() {
            return Err(ConnectionLost::STATE_REFUSED);
        }
        if shape == ReplyShape::None {
            return Ok(Replied::default());
        }
        let reply = Reply::internal(shape, caches).capturing_definitions(caches);
        let reply = reply.with_checksum(Box::new(Checksum::new()));
        let (outcome, checksum) = self.connection.read_reply(reply).await?;
        if let Encoding::Statement(id) = encoding {
            let id = self.state.statements.resolve(id);
            self.connection.state.reply_withheld(id, &outcome);
        }
        Ok(Replied {
            checksum: checksum.map_or(0, |it| it.digest()),
            rows: outcome.affected_rows.max(outcome.rows),
        })
    }
}

fn command_of(payload: &[u8]) -> Command {
    Command::from_byte(payload.first().copied().unwrap_or_default())
}

/// The SQL text of a logged command.
pub(super) fn logged_text<'a>(state: &'a SessionState, payload: &'a [u8]) -> &'a [u8] {
    let executes = matches!(command_of(payload), Command::StmtExecute | Command::StmtBulkExecute);
    let prepared = statement_id(payload).ok().filter(|_| executes);
    let statement = prepared.and_then(|id| state.statements.get(id));
    statement.map_or_else(|| payload.get(1..).unwrap_or_default(), |statement| &statement.text)
}
