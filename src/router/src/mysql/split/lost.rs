//! A server was lost: what becomes of the command, the transaction and the session. The rules are in `recover/plan.rs`.

use std::time::Duration;

use bytes::BytesMut;
use quorate_model::Epoch;

use super::backend::Lost;
use super::codes::SERVER_SHUTDOWN;
use super::job::{Job, find};
use super::learn::mark;
use super::prepared::CURSOR_LOST;
use super::session::{Broken, End, Owed, Session};
use crate::mysql::fleet::registry::Kill;
use crate::mysql::recover::failure::Failure;
use crate::mysql::recover::marker::Target;
use crate::mysql::recover::plan::{Action, Answered, InFlight, Next, Standing, at_loss};
use crate::mysql::recover::shape::returned_column;
use crate::mysql::session::needs::Effect;
use crate::mysql::session::route::Side;
use crate::mysql::wire::capabilities::Capabilities;
use crate::mysql::wire::command::Command;
use crate::mysql::wire::ok::Status;
use crate::mysql::wire::write::{OkFields, put_err, put_ok};

/// What is next for a command whose server was lost.
pub(super) enum Retry {
    Again,
    Answered,
}

/// Longest wait for a server's answer to who asked it to kill a connection, which it does a moment before.
const KILL_TOLD_WITHIN: Duration = Duration::from_secs(1);

/// A statement whose answer was lost.
pub(super) struct Sent {
    /// Highest sequence number that was known when it was sent.
    pub(super) seen: u64,
    /// What it changes.
    pub(super) target: Target,
    /// Where it was sent.
    pub(super) epoch: Epoch,
    pub(super) thread: u32,
}

impl Session {
    /// Decides and acts. `seen` is the highest sequence number that was known when the command was sent.
    pub(super) async fn lost(&mut self, job: &Job, side: Side, broken: Broken, seen: u64) -> Result<Retry, End> {
        let (lost, packets, torn, next) = match broken {
            Broken::Server {
                lost,
                packets,
                torn,
                next,
                ..
            } => (lost, packets, torn, next),
            Broken::Malformed(_, malformed) => (Lost::Broken(std::io::Error::other(malformed)), false, false, 1),
            Broken::Client(error) => return Err(End::Client(Some(error))),
        };
        tracing::debug!(
            session = self.card.id,
            ?side,
            ?lost,
            "a server was lost during a command"
        );
        let (epoch, thread) = self
            .backend(side)
            .map_or_else(Default::default, |backend| (backend.epoch, backend.thread));
        let sent = Sent {
            seen,
            target: self.target(job),
            epoch,
            thread,
        };
        if !matches!(lost, Lost::Epoch(_)) && self.was_killed().await {
            self.drop_backend(side);
            return Err(End::Killed);
        }
        let reading = side == Side::Replica && self.standing().reading;
        let there = self.whereabouts(side);
        self.drop_backend(side);
        self.goes_first();
        if self.was_ended(there.as_ref(), &lost).await? {
            return Err(End::Killed);
        }
        if let Some((server, _)) = there
            && !matches!(lost, Lost::Epoch(_))
        {
            server.load.failed(self.split.clock.now());
            self.split.fleet.doubt(&server);
        }
        let answered = match (packets, torn) {
            (false, _) => Answered::Nothing,
            (true, false) => Answered::Packets,
            (true, true) => Answered::TornPacket,
        };
        if side == Side::Primary && job.asks_for_nothing() && answered == Answered::Nothing {
            // Drivers pass over its errors. What becomes of the transaction is for the next statement to hear.
            self.lost_between();
            return Ok(Retry::Again);
        }
        let action = if side == Side::Replica {
            replica_lost(job, answered, reading)
        } else {
            at_loss(Standing {
                in_flight: self.in_flight(job),
                answered,
                transaction: self.state.transaction.as_ref(),
                pinned: self.state.pins.vital().map(|pin| pin.name()),
                found_rows: self.capabilities.has(Capabilities::FOUND_ROWS),
            })
        };
        let retry = self.act(job, action, next, sent).await?;
        if matches!(retry, Retry::Again) && self.replaying.is_none() {
            self.split.replays.settled().await;
        }
        Ok(retry)
    }

    /// Whether the connection was lost because somebody killed the session.
    pub(super) async fn was_killed(&self) -> bool {
        self.killed_meanwhile().await == Some(Kill::Connection)
    }

    /// The kill that what a server did may be due to: the server does so a moment before the router is told that it was allowed.
    pub(super) async fn killed_meanwhile(&self) -> Option<Kill> {
        let told = tokio::time::timeout(KILL_TOLD_WITHIN, self.card.killed_by_order());
        told.await.ok().flatten()
    }

    /// The table that a statement names; any, if it ends a transaction.
    fn target(&self, job: &Job) -> Target {
        if job.needs.effect == Effect::Commit || self.state.transaction.is_some() {
            return Target::ANY;
        }
        self.text(job).map_or(Target::ANY, Target::of)
    }

    /// What was under way.
    fn in_flight(&self, job: &Job) -> InFlight {
        match (job.command, job.needs.effect) {
            (Command::StmtFetch, _) => InFlight::Fetch,
            _ if job.needs.may_hide_writes() => InFlight::Other,
            (_, Effect::Commit) => InFlight::Commit,
            (_, Effect::Rollback) => InFlight::Rollback,
            (_, Effect::Read) if job.whole && (job.needs.is_repeatable() || job.needs.facts.only_takes_numbers()) => {
                InFlight::Harmless
            }
            (_, Effect::Begin) if job.whole => InFlight::Ends,
            (_, Effect::Session) if job.whole && self.text(job).is_some_and(names_autocommit) => InFlight::Ends,
            (_, Effect::Savepoint | Effect::Session) if job.whole => InFlight::Harmless,
            _ => match mark(&job.needs, job.wire) {
                Some(mark) if job.needs.is_marked() => InFlight::Write {
                    mark,
                    repeatable: job.whole && job.needs.effect != Effect::Load(true),
                },
                _ => InFlight::Other,
            },
        }
    }

    async fn act(&mut self, job: &Job, action: Action, next: u8, sent: Sent) -> Result<Retry, End> {
        let then = match action {
            Action::Resolve(then) => then,
            simple => return self.act_simply(simple, next).await,
        };
        match self.resolve(then, sent).await? {
            Next::Answer {
                affected,
                last_insert_id,
                is_generated,
                seq,
                doom,
            } => {
                self.note_committed(job, Some((last_insert_id, is_generated)));
                let returned = self.text(job).and_then(returned_column);
                let returned = returned.map(|name| String::from_utf8_lossy(name).into_owned());
                self.state.transaction_over();
                self.state.token = self.state.token.max(seq);
                self.split.fleet.acknowledged(seq);
                self.split.metrics.sessions.resolved(true);
                self.state.status = self.state.status.without(Status::IN_TRANS);
                match returned {
                    Some(_) if job.command != Command::Query => {
                        let why = "it returns rows";
                        self.tell(&Failure::ResultLost { seq, why }, next).await?;
                    }
                    Some(column) => self.answer_number(&column, last_insert_id).await?,
                    None => {
                        let ok = OkFields {
                            affected_rows: affected,
                            last_insert_id,
                            status: self.state.status,
                            ..OkFields::default()
                        };
                        let mut out = BytesMut::new();
                        put_ok(&mut out, next, &ok);
                        self.client.send(&out).await.map_err(|error| End::Client(Some(error)))?;
                    }
                }
                // A variable that the statement has set, too, is lost with its server.
                let left = job.needs.pin.map(|pin| Failure::StateLost {
                    why: pin.name().to_owned(),
                });
                if let Some(failure) = doom.or(left) {
                    self.state.owed = Some(Owed { failure, last: true });
                }
                Ok(Retry::Answered)
            }
            Next::Do(action) => {
                self.split.metrics.sessions.resolved(false);
                if matches!(action, Action::Fail(Failure::ResultLost { .. })) {
                    self.note_committed(job, None);
                }
                self.act_simply(action, next).await
            }
        }
    }

    /// Another attempt, if somebody still waits for it.
    fn again(&self) -> Result<Retry, End> {
        if self.client.has_left() {
            return Err(End::Client(None));
        }
        Ok(Retry::Again)
    }

    async fn act_simply(&mut self, action: Action, next: u8) -> Result<Retry, End> {
        match action {
            // The next attempt at the primary replays the transaction first, if one is open. `after` never asks again.
            Action::Reattach | Action::Repeat | Action::Replay | Action::Resolve(_) => self.again(),
            Action::Anew { seq } => {
                self.state.transaction_over();
                self.state.status = self.state.status.without(Status::IN_TRANS);
                self.state.token = self.state.token.max(seq);
                self.split.fleet.acknowledged(seq);
                self.again()
            }
            Action::AnswerOk => {
                self.state.transaction_over();
                self.state.status = self.state.status.without(Status::IN_TRANS);
                self.send_ok().await?;
                Ok(Retry::Answered)
            }
            Action::Fail(failure) => {
                self.state.transaction_over();
                self.tell(&failure, next).await?;
                Ok(Retry::Answered)
            }
            Action::Close(failure) => {
                self.tell(&failure, next).await?;
                Err(End::Told(failure.to_string()))
            }
        }
    }

    /// The primary was lost between two commands: what the next one will be answered with.
    pub(super) fn lost_between(&mut self) {
        let action = at_loss(Standing {
            in_flight: InFlight::Idle,
            answered: Answered::Nothing,
            transaction: self.state.transaction.as_ref(),
            pinned: self.state.pins.vital().map(|pin| pin.name()),
            found_rows: false,
        });
        match action {
            Action::Fail(failure) => {
                self.state.transaction_over();
                self.state.owed = Some(Owed { failure, last: false });
            }
            Action::Close(failure) => self.state.owed = Some(Owed { failure, last: true }),
            Action::Reattach
            | Action::Repeat
            | Action::Anew { .. }
            | Action::Replay
            | Action::AnswerOk
            | Action::Resolve(_) => {}
        }
    }

    /// Tells the client, in the place of what is left of its reply.
    pub(super) async fn tell(&mut self, failure: &Failure, sequence: u8) -> Result<(), End> {
        let (code, sqlstate) = failure.code();
        let sqlstate = sqlstate.as_bytes().first_chunk().copied().unwrap_or(*b"HY000");
        let text = format!("quorate router {}: {failure}", self.split.visitor.router);
        let mut out = BytesMut::new();
        put_err(&mut out, sequence, code, sqlstate, &text);
        self.client.send(&out).await.map_err(|error| End::Client(Some(error)))
    }

    /// An error in the place of a whole reply.
    pub(super) async fn send_error(&mut self, code: u16, sqlstate: [u8; 5], text: &str) -> Result<(), End> {
        let mut out = BytesMut::new();
        put_err(&mut out, self.sequence, code, sqlstate, text);
        self.client.send(&out).await.map_err(|error| End::Client(Some(error)))
    }

    /// Nobody can be reached for long enough to say so.
    pub(super) async fn no_server<T: Default>(&mut self, why: &str) -> Result<T, End> {
        let text = format!(
            "quorate router {}: {why}; see `quorate status`",
            self.split.visitor.router
        );
        self.send_error(SERVER_SHUTDOWN.0, SERVER_SHUTDOWN.1, &text).await?;
        Ok(T::default())
    }

    /// The server will not take over a piece of the session's state.
    pub(super) async fn state_refused<T>(&mut self, why: &str) -> Result<T, End> {
        let failure = Failure::StateLost {
            why: format!("state ({why})"),
        };
        self.tell(&failure, 1).await?;
        Err(End::Told(failure.to_string()))
    }

    /// One loss after the other.
    pub(super) async fn lost_too_often<T: Default>(&mut self) -> Result<T, End> {
        self.state.transaction_over();
        self.no_server("the server was lost on every retry of this statement")
            .await
    }
}

/// Whether a `SET` may commit.
fn names_autocommit(text: &[u8]) -> bool {
    find(text, b"autocommit").is_some()
}

/// A replica has nothing but reads.
fn replica_lost(job: &Job, answered: Answered, reading: bool) -> Action {
    let why = "the replica was lost while it answered";
    match answered {
        Answered::TornPacket => Action::Close(Failure::Interrupted { why }),
        _ if reading => Action::Fail(Failure::Retry {
            why: READING_LOST.to_owned(),
        }),
        Answered::Nothing if job.command == Command::StmtFetch => Action::Fail(CURSOR_LOST),
        Answered::Nothing if job.whole => Action::Repeat,
        Answered::Nothing | Answered::Packets => Action::Fail(Failure::Interrupted { why }),
    }
}

/// Servers that a command may be lost on before the client is told: each loss takes a failover or a broken network.
pub(super) const LOSSES_MAX: u32 = 5;

/// What becomes of a transaction on a replica.
pub(super) const READING_LOST: &str = "the replica of this read-only transaction was lost";
