//! What a server does not say by itself is asked for once a reply is through. The client has its answer already, so this costs only who
//! does not wait for that. Nothing that a client can ask about its last statement is changed by it, but `FOUND_ROWS()`.

use super::job::Job;
use super::session::Session;
use super::setup::TRACKING;
use crate::mysql::auth::rows::query;
use crate::mysql::recover::transaction::{Obstacle, TRANSACTION_BYTES, TransactionLog};
use crate::mysql::session::needs::{Effect, Place};
use crate::mysql::session::pins::Pin;
use crate::mysql::session::route::Side;
use crate::mysql::sql::lex::{Kind, Lexer};
use crate::mysql::sql::set::effects;
use crate::mysql::sql::set::values::{unscoped, value_of};
use crate::mysql::sql::verdict::Facts;
use crate::mysql::wire::command::Command;
use crate::mysql::wire::ok::Status;
use crate::mysql::wire::reply::{End, Outcome};

/// The sequence number of the connection's last transaction; nothing if it had none. Without a cast, whose warning would be the
/// client's.
const POSITION: &[u8] = b"SELECT SUBSTRING_INDEX(@@last_gtid,'-',-1)";
/// Length of an SQLSTATE, which is a text even if it has only digits.
const SQLSTATE_BYTES: usize = 5;

/// What a reply left open.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Question {
    /// Where a write in bulk is, whose answer has no position: servers up to 10.11 at least leave it out there.
    Position,
    /// What a statement did before it failed: an error carries no position, and not whether a transaction is open.
    Failed,
    /// What the client lets servers report.
    Tracking,
    /// Variables that were set without a scope, of which servers do not report the values.
    Unscoped,
    /// Which id a row got, of which the client was told only what it asked for with `RETURNING`.
    LastId,
    /// What `GET DIAGNOSTICS` has put into user variables, which are on one server only.
    Diagnostics,
}

impl Session {
    /// What is to be asked after a statement, if anything.
    pub(super) fn owes_an_answer(&self, job: &Job, side: Side, outcome: &Outcome) -> Option<Question> {
        let (needs, failed) = (&job.needs, outcome.end != End::Ok);
        if self.sets_tracking(job, outcome) {
            return Some(Question::Tracking);
        }
        if side == Side::Primary && failed && job.runs() {
            let within = self.state.transaction.is_some();
            let may_be_left = match needs.effect {
                Effect::Unknown | Effect::Ddl | Effect::Session => true,
                Effect::Dml | Effect::DmlReturning | Effect::Load(_) => !within,
                Effect::Read => needs.facts.has(Facts::MAY_WRITE) && !within,
                _ => false,
            };
            return may_be_left.then_some(Question::Failed);
        }
        if job.command == Command::StmtBulkExecute && side == Side::Primary && outcome.gtid.is_none() {
            return Some(Question::Position);
        }
        match needs.effect {
            Effect::Session | Effect::Unknown if job.runs() => {
                let text = self.text(job).unwrap_or_default();
                let names = unscoped(text, self.state.dialect).next();
                names.map(|_| Question::Unscoped)
            }
            // Such statements are rare. Others are asked about when the session leaves its connection.
            Effect::DmlReturning | Effect::Read if side == Side::Primary && self.gave_last_id(job) => {
                Some(Question::LastId)
            }
            Effect::Read if needs.place == Place::WhereLast && needs.facts.has(Facts::SETS_USER_VARIABLES) => {
                Some(Question::Diagnostics)
            }
            _ => None,
        }
    }

    /// Asks it.
    pub(super) async fn catch_up(&mut self, question: Question, job: &Job, side: Side, outcome: &Outcome) {
        match question {
            // Its COMMIT will tell.
            Question::Position if self.state.status.any(Status::IN_TRANS) => {}
            Question::Position => self.ask_position(job).await,
            Question::Failed => {
                self.ask_changes(job).await;
                self.ask_position(job).await;
            }
            Question::Tracking => self.track_again(job, side, outcome).await,
            Question::Unscoped => self.ask_unscoped(job, side).await,
            Question::LastId => {
                self.ask_server_for_last_id().await;
                if let Some(log) = self.state.transaction.as_mut()
                    && job.needs.effect == Effect::DmlReturning
                {
                    log.told_last_id(self.state.last_insert_id);
                }
            }
            Question::Diagnostics => self.ask_diagnostics(job, side).await,
        }
    }

    /// Which system variables a statement has set before it failed. Servers tell it with the next OK of a statement that sets one, so
    /// one is given the value that it has. That it changes something says nothing then.
    async fn ask_changes(&mut self, job: &Job) {
        match self.say_to(Side::Primary, TRACKING.as_bytes()).await {
            Some(Ok(Ok(mut told))) => {
                told.state_changed = false;
                self.caught_up(job, &told);
            }
            // It lets the session set nothing now.
            Some(Ok(Err(_))) | None => {}
            Some(Err(_)) => self.lost_after(Side::Primary),
        }
    }

    /// The session's next read must see what the last statement has committed, and what it has set.
    async fn ask_position(&mut self, job: &Job) {
        let Some(epoch) = self.primary.as_deref().map(|backend| backend.epoch) else {
            return;
        };
        let sequence = match self.say_to(Side::Primary, POSITION).await {
            Some(Ok(Ok(told))) => {
                self.caught_up(job, &told);
                let number = told.first.and_then(|first| first.number());
                number.and_then(|number| u64::try_from(number).ok()).unwrap_or_default()
            }
            // It lets the session do nothing now: in the middle of XA, or before a new password is set.
            Some(Ok(Err(_))) => return,
            Some(Err(_)) | None => {
                self.lost_after(Side::Primary);
                // Nobody can say any more. Whoever has anything of the next epoch has all of this one.
                epoch.next().first_seq()
            }
        };
        self.state.token = self.state.token.max(sequence);
        self.split.fleet.acknowledged(sequence);
    }

    /// Takes up what a statement that failed has left.
    fn caught_up(&mut self, job: &Job, told: &Outcome) {
        if !told.changes.is_empty() {
            self.changed(job, Side::Primary, told);
        }
        if told.state_changed {
            self.pinned(job, told);
        }
        let Some(status) = told.status else { return };
        let open = status.any(Status::IN_TRANS);
        self.state.status = status.lasting();
        if open && self.state.transaction.is_none() {
            let mut log = TransactionLog::new(TRANSACTION_BYTES);
            log.obstruct(Obstacle::Unrepeatable(
                "a statement that failed after it began the transaction",
            ));
            self.state.transaction = Some(log);
        } else if !open && self.state.transaction.is_some() {
            self.state.transaction = None;
        }
    }

    /// Gives each variable that was set without a scope the value that it has: that is reported.
    async fn ask_unscoped(&mut self, job: &Job, side: Side) {
        let text = self.text(job).map(<[u8]>::to_vec).unwrap_or_default();
        let mut set = String::new();
        for name in unscoped(&text, self.state.dialect) {
            if super::tracking::is_reported(name) {
                let name = String::from_utf8_lossy(name);
                let sign = if set.is_empty() { "SET " } else { "," };
                set.push_str(&format!("{sign}@@SESSION.{name}=@@SESSION.{name}"));
            } else {
                self.changes_by_itself(job, side, value_of(name), b"");
            }
        }
        if set.is_empty() {
            return;
        }
        match self.say_to(side, set.as_bytes()).await {
            Some(Ok(Ok(told))) => self.changed(job, side, &told),
            // One of them has no value for sessions: the statement has failed, or set nothing.
            Some(Ok(Err(_))) => {
                let shape = self.shape(job);
                self.pin(Pin::Settings, &shape);
            }
            Some(Err(_)) | None => self.lost_after(side),
        }
    }

    /// Brings the user variables of a `GET DIAGNOSTICS` to the other server.
    async fn ask_diagnostics(&mut self, job: &Job, side: Side) {
        let text = self.text(job).map(<[u8]>::to_vec).unwrap_or_default();
        let names: Vec<_> = Lexer::new(&text, self.state.dialect)
            .filter(|token| token.kind == Kind::UserVar)
            .map(|token| String::from_utf8_lossy(token.text).into_owned())
            .collect();
        let Some(backend) = self.backend(side).filter(|_| !names.is_empty()) else {
            return;
        };
        // Of a number itself it would be another one.
        let values: Vec<_> = names.iter().map(|name| format!("HEX(CONCAT({name}))")).collect();
        let asked = match backend.flush().await {
            Ok(()) => query(backend.stream().0, &format!("SELECT {}", values.join(",")))
                .await
                .ok(),
            Err(_) => None,
        };
        let Some(row) = asked.and_then(|rows| rows.into_iter().next()) else {
            return self.lost_after(side);
        };
        for (name, value) in names.iter().zip(row) {
            let set = format!("SET {name}={}", literal(value.as_deref()));
            let entry = effects(set.as_bytes(), self.state.dialect).next();
            if let Some(key) = entry.map(|effect| effect.key()) {
                self.record(side, &key, &set);
            }
        }
    }

    /// A server was lost after its reply was through.
    pub(super) fn lost_after(&mut self, side: Side) {
        match side {
            Side::Primary => {
                self.drop_backend(Side::Primary);
                self.lost_between();
            }
            Side::Replica => self.replica_lost_between(),
        }
    }
}

/// A value that was told in hexadecimal digits, as a literal: numbers as such.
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
