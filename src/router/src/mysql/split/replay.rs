//! Sends an open transaction again on another primary. The client goes on with it if every reply is the one that it has seen.

use bytes::BytesMut;

use super::attach::Replayed;
use super::backend::Lost;
use super::compose::{STATE_REFUSED, Unprepared, put};
use super::job::{Job, Wire};
use super::session::{Broken, End, LastId, Session, State};
use super::setup::{bring_up, put_setup, track};
use super::tracking::names_tracking;
use super::unseen::{finish_checked, say, settle};
use crate::mysql::recover::failure::Failure;
use crate::mysql::recover::shape::table_of;
use crate::mysql::recover::transaction::{Completed, Logged, Obstacle, TransactionLog, inserts, mentions};
use crate::mysql::session::route::Side;
use crate::mysql::session::statements::Statement;
use crate::mysql::wire::checksum::Checksum;
use crate::mysql::wire::command::{Command, ReplyShape};
use crate::mysql::wire::ok::Status;
use crate::mysql::wire::packet::HEADER_BYTES;
use crate::mysql::wire::reply::Reply;
use crate::mysql::wire::statement::{
    Types, bulk_types, bulk_with_types, execute_types, execute_with_types, statement_id,
};

/// So that an insert can be undone alone.
const BEFORE_INSERT: &str = "SAVEPOINT quorate_replay";
const BACK_BEFORE_INSERT: &str = "ROLLBACK TO SAVEPOINT quorate_replay";
/// Whatever row comes next takes the id that is next.
const ANY_ID: &str = "SET insert_id=0";

/// Rows that the connection has written to tables, by whatever statement, trigger or function.
const ROWS_WRITTEN: &str =
    "SELECT VARIABLE_VALUE FROM information_schema.SESSION_STATUS WHERE VARIABLE_NAME='HANDLER_WRITE'";

/// What came of a statement that was sent again.
#[derive(Debug, Default)]
struct Again {
    /// The reply's checksum.
    sum: u128,
    /// Rows that it has changed, or given back with `RETURNING`.
    affected: u64,
}

/// Why a replay ended early.
enum Failed {
    /// The client is told to start again.
    Told(Failure),
    Lost(Option<Lost>),
}

impl From<Broken> for Failed {
    fn from(broken: Broken) -> Self {
        match broken {
            Broken::Malformed(_, malformed) => Self::Told(Failure::Retry {
                why: format!("the transaction cannot be replayed: {}", malformed.0),
            }),
            Broken::Server { lost, .. } => Self::Lost(Some(lost)),
            Broken::Client(_) => Self::Lost(None),
        }
    }
}

impl Session {
    /// Whether the primary that is attached has the open transaction, if there is one.
    pub(super) fn transaction_is_here(&self) -> bool {
        let open = self.state.transaction.as_ref().is_some_and(|log| !log.is_empty());
        !open
            || self
                .primary
                .as_ref()
                .is_some_and(|backend| backend.status.any(Status::IN_TRANS))
    }

    /// Sends the open transaction again and compares the replies.
    pub(super) async fn replay(&mut self) -> Result<Replayed, End> {
        let Some(log) = self.state.transaction.take() else {
            return Ok(Replayed::Done);
        };
        let statements = match log.replay() {
            Ok(statements) => statements.to_vec(),
            Err(obstacle) => {
                let failure = Failure::Retry {
                    why: format!("the primary was lost and the transaction cannot be replayed: {obstacle}"),
                };
                return self.replay_failed(&failure).await;
            }
        };
        let closed = self.state.statements.open_again();
        let replayed = self.replay_all(&log, &statements).await;
        let tracks = statements
            .iter()
            .any(|logged| names_tracking(self.logged_text(&logged.command)));
        self.state.statements.close_again(&closed);
        if let Err(failed) = replayed {
            return self.replay_ended(log, failed).await;
        }
        if let Some(backend) = self.primary.as_deref_mut() {
            closed.into_iter().for_each(|own| backend.close(own));
            if tracks {
                track(backend);
            }
        }
        self.split.metrics.sessions.replayed(true);
        if self.state.last_id == LastId::Lost {
            // The server knows it again.
            self.state.last_id = LastId::Unsure;
        }
        self.state.transaction = Some(log);
        Ok(Replayed::Done)
    }

    /// Whoever comes to a new primary without a transaction lets this session go first, if it has one.
    pub(super) fn goes_first(&mut self) {
        if self.replaying.is_none() && !self.transaction_is_here() {
            self.replaying = Some(self.split.replays.enter());
        }
    }

    /// A client may close a statement as soon as it was executed. Many drivers do, each time.
    pub(super) fn keep_for_replay(&mut self, own: u32, statement: Statement) {
        let State {
            transaction,
            statements,
            ..
        } = &mut self.state;
        if let Some(log) = transaction
            && log.replay().is_ok_and(|logged| !logged.is_empty())
            && !statements.keep_closed(own, statement)
        {
            log.obstruct(Obstacle::Unrepeatable("more than 1 MiB of statements that were closed"));
        }
    }

    /// A part of a parameter, which the next `EXECUTE` of its statement takes up.
    pub(super) fn log_piece(&mut self, job: &Job) {
        let last_before = self.state.last_insert_id;
        let packet = self.packet_to_log(job);
        let packet = packet.as_deref().or_else(|| self.client.inbound.get(..job.len));
        let packet = packet.and_then(|packet| packet.get(HEADER_BYTES..)).unwrap_or_default();
        let Some(log) = self.state.transaction.as_mut().filter(|log| !log.is_empty()) else {
            return;
        };
        if !job.whole {
            log.obstruct(Obstacle::Unrepeatable("a parameter of more than 1 MiB"));
        }
        log.completed(Completed {
            command: packet,
            reply: None,
            last_insert_id: 0,
            last_before,
            write: None,
            variables: false,
            begins: false,
            committed: false,
            open: true,
        });
    }

    /// The packet of a command about a prepared statement, if it relies on what may be otherwise when it is replayed: on types that were
    /// sent before, or on which statement was prepared last.
    pub(super) fn packet_to_log(&self, job: &Job) -> Option<BytesMut> {
        let Wire::Statement(own) = job.wire else { return None };
        let packet = self.client.inbound.get(..job.len).filter(|_| job.whole)?;
        let said = statement_id(packet.get(HEADER_BYTES..)?).ok()?;
        let mut logged = self.with_types(job, own, packet);
        if said != own {
            let copy = logged.get_or_insert_with(|| BytesMut::from(packet));
            copy.get_mut(HEADER_BYTES + 1..HEADER_BYTES + 5)?
                .copy_from_slice(&own.to_le_bytes());
        }
        logged
    }

    fn with_types(&self, job: &Job, own: u32, packet: &[u8]) -> Option<BytesMut> {
        let statement = self.state.statements.get(own)?;
        let payload = packet.get(HEADER_BYTES..)?;
        let parameters = statement.parameters;
        let mut out = BytesMut::new();
        let taken = match job.command {
            Command::StmtExecute if execute_types(payload, parameters) == Ok(Types::Unbound) => {
                execute_with_types(packet, parameters, statement.types.as_deref()?, &mut out)
            }
            Command::StmtBulkExecute if bulk_types(payload, parameters) == Ok(Types::Unbound) => {
                bulk_with_types(packet, statement.types.as_deref()?, &mut out)
            }
            _ => return None,
        };
        out.extend_from_slice(packet.get(taken.ok()??..)?);
        Some(out)
    }

    async fn replay_all(&mut self, log: &TransactionLog, statements: &[Logged]) -> Result<(), Failed> {
        // The session's settings come before anything that builds on them.
        if let Some(backend) = self.primary.as_deref_mut() {
            bring_up(backend, &self.state);
        }
        let mut last = log.last_insert_id();
        self.set_up(&[&format!("SET last_insert_id={last}")]);
        for (index, logged) in statements.iter().enumerate() {
            let seen = logged.last_insert_id;
            let sum = if seen != 0 && seen != last && inserts(self.logged_text(&logged.command)) {
                // Without BEGIN there is no savepoint before the first statement.
                let back = if index == 0 { "ROLLBACK" } else { BACK_BEFORE_INSERT };
                let (sum, taken) = self.replay_insert(logged, last, back).await?;
                last = if taken { seen } else { last };
                sum
            } else {
                self.replay_one(&logged.command).await?.sum
            };
            log.verify(index, sum).map_err(Failed::Told)?;
        }
        Ok(())
    }

    /// Inserts rows with the ids that they had, and says whether they took them. The new primary would take others, since it has never
    /// heard of those that open transactions were given. `last` is what `LAST_INSERT_ID()` gives before, which the statement may ask for.
    async fn replay_insert(&mut self, logged: &Logged, last: u64, back: &str) -> Result<(u128, bool), Failed> {
        let as_before = format!("SET insert_id=0,last_insert_id={last}");
        self.set_up(&[BEFORE_INSERT]);
        if mentions(&logged.command, logged.last_insert_id) {
            let sum = self.replay_one(&logged.command).await?.sum;
            if logged.reply == Some(sum) {
                return Ok((sum, self.has_last_id(logged.last_insert_id).await?));
            }
            self.set_up(&[back, &as_before]);
        }
        let before = self.number(ROWS_WRITTEN).await?;
        self.set_up(&[&format!("SET insert_id={}", logged.last_insert_id)]);
        let Again { sum, affected } = self.replay_one(&logged.command).await?;
        if self.has_last_id(logged.last_insert_id).await? {
            // What runs before a row is written takes the ids for rows of its own, too, and nothing in the reply says so.
            let written = self.number(ROWS_WRITTEN).await?.saturating_sub(before);
            if written <= affected || self.only_triggers_after(&logged.command).await? {
                self.set_up(&[ANY_ID]);
                return Ok((sum, true));
            }
        }
        // Or the client named the id itself, and is told it all the same.
        self.set_up(&[back, &as_before]);
        let sum = self.replay_one(&logged.command).await?.sum;
        Ok((sum, self.has_last_id(logged.last_insert_id).await?))
    }

    /// Whether all triggers for new rows of a statement's table run after the row has its id, as far as the account may see them.
    async fn only_triggers_after(&mut self, command: &[u8]) -> Result<bool, Failed> {
        let Some(table) = table_of(self.logged_text(command)) else {
            return Ok(false);
        };
        let digits: String = table.iter().map(|byte| format!("{byte:02x}")).collect();
        let question = format!(
            "SELECT MIN(ACTION_TIMING='AFTER') FROM information_schema.TRIGGERS \
             WHERE EVENT_MANIPULATION='INSERT' AND EVENT_OBJECT_TABLE=CONVERT(X'{digits}' USING utf8mb3)"
        );
        Ok(self.number(&question).await? == 1)
    }

    async fn has_last_id(&mut self, id: u64) -> Result<bool, Failed> {
        Ok(self.number("SELECT LAST_INSERT_ID()").await? == id)
    }

    /// What the new primary answers to a question of the router's own; 0 if it does not.
    async fn number(&mut self, question: &str) -> Result<u64, Failed> {
        let backend = self.primary.as_deref_mut().ok_or(Failed::Lost(None))?;
        let said = say(backend, question.as_bytes())
            .await
            .map_err(|stop| stop.broken(Side::Primary))?;
        let first = said.ok().and_then(|outcome| outcome.first);
        let text = first.as_ref().and_then(|first| first.value());
        Ok(text
            .and_then(|text| std::str::from_utf8(text).ok()?.parse().ok())
            .unwrap_or_default())
    }

    /// The text of a logged command.
    fn logged_text<'a>(&'a self, payload: &'a [u8]) -> &'a [u8] {
        let command = Command::from_byte(payload.first().copied().unwrap_or_default());
        let executes = matches!(command, Command::StmtExecute | Command::StmtBulkExecute);
        let prepared = statement_id(payload).ok().filter(|_| executes);
        let statement = prepared.and_then(|own| self.state.statements.get(own));
        statement.map_or_else(|| payload.get(1..).unwrap_or_default(), |statement| &statement.text)
    }

    fn set_up(&mut self, statements: &[&str]) {
        if let Some(backend) = self.primary.as_deref_mut() {
            statements.iter().for_each(|sql| put_setup(backend, sql));
        }
    }

    async fn replay_ended(&mut self, log: TransactionLog, failed: Failed) -> Result<Replayed, End> {
        let killed = self.killed_meanwhile().await;
        let lost = match (failed, killed) {
            (Failed::Told(failure), None) => return self.replay_failed(&failure).await,
            (Failed::Told(_), Some(_)) => None,
            (Failed::Lost(lost), _) => lost,
        };
        let there = self.whereabouts(Side::Primary);
        // Whatever of it is on the new primary goes with the connection, and it is as open as it was.
        self.drop_backend(Side::Primary);
        if let (Some(lost), None) = (&lost, killed)
            && self.was_ended(there.as_ref(), lost).await?
        {
            return Err(End::Killed);
        }
        self.state.transaction = Some(log);
        match killed {
            Some(kill) => self.interrupted(kill).await.map(|()| Replayed::Told),
            None => Ok(Replayed::Lost),
        }
    }

    pub(super) async fn replay_failed(&mut self, failure: &Failure) -> Result<Replayed, End> {
        self.split.metrics.sessions.replayed(false);
        // Whatever of it is on the new primary goes with the connection.
        self.drop_backend(Side::Primary);
        self.state.transaction_over();
        self.state.status = self.state.status.without(Status::IN_TRANS);
        self.tell(failure, 1).await?;
        Ok(Replayed::Told)
    }

    async fn replay_one(&mut self, payload: &[u8]) -> Result<Again, Broken> {
        let command = Command::from_byte(payload.first().copied().unwrap_or_default());
        let wire = match command {
            Command::StmtExecute | Command::StmtBulkExecute | Command::StmtLongData | Command::StmtReset => {
                let own = statement_id(payload).map_err(|error| Broken::Malformed(Side::Primary, error))?;
                match Box::pin(self.prepare_on(Side::Primary, own)).await {
                    Ok(()) => {}
                    Err(Unprepared::Broken(broken)) => return Err(broken),
                    Err(Unprepared::Refused(..)) => return Err(Broken::Malformed(Side::Primary, STATE_REFUSED)),
                }
                Wire::Statement(own)
            }
            Command::Query if self.is_marked(payload) => Wire::Marked,
            _ => Wire::AsIs,
        };
        let Self { primary, state, .. } = self;
        let backend = primary.as_deref_mut().ok_or(Broken::gone(Side::Primary))?;
        bring_up(backend, state);
        put(backend, state, command, wire, payload).map_err(|error| Broken::Malformed(Side::Primary, error))?;
        backend
            .flush()
            .await
            .map_err(|lost| Broken::lost(Side::Primary, lost))?;
        let settled = settle(backend).await.map_err(|stop| stop.broken(Side::Primary))?;
        if settled.is_err() {
            return Err(Broken::Malformed(Side::Primary, STATE_REFUSED));
        }
        let shape = command.reply_shape();
        if shape == ReplyShape::None {
            return Ok(Again::default());
        }
        let caches = backend.caches_metadata();
        let reply = Reply::swallowed(shape, caches)
            .gathering(caches)
            .checked(Box::new(Checksum::new()));
        let (outcome, sum) = finish_checked(backend, reply)
            .await
            .map_err(|stop| stop.broken(Side::Primary))?;
        if let Wire::Statement(own) = wire {
            backend.untold(state.statements.resolve(own), &outcome);
        }
        Ok(Again {
            sum: sum.map_or(0, |sum| sum.digest()),
            affected: outcome.affected_rows.max(outcome.rows),
        })
    }

    fn is_marked(&self, payload: &[u8]) -> bool {
        let text = payload.get(1..).unwrap_or_default();
        let verdict = crate::mysql::sql::classify::classify(text, self.state.dialect);
        crate::mysql::session::needs::Needs::of(text, &verdict).is_marked()
    }
}
