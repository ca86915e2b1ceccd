//! Recovers a session from the loss of a connection. The decisions are in `session/interrupted.rs` and `recover/plan.rs`.

use std::sync::Arc;
use std::time::Duration;

use quorate_model::Epoch;
use tokio::time::timeout;

use super::replay::{ReplayError, replay};
use super::session::Session;
use super::{local, outcome};
use crate::backend::connection::ConnectionLost;
use crate::exchange::error::{Delivered, SessionEnd};
use crate::fleet::positions::Server;
use crate::fleet::registry::Kill;
use crate::recover::failure::Failure;
use crate::recover::plan::{Action, NextStep, ReplyProgress};
use crate::recover::shape::returned_column;
use crate::recover::verdict::OutcomeQuery;
use crate::session::interrupted;
use crate::session::request::Request;
use crate::session::route::ServerRole;
use crate::session::state::DeferredError;
use crate::wire::capabilities::Capabilities;
use crate::wire::command::Command;
use crate::wire::ok::Status;
use crate::wire::write::OkFields;

/// The most attempts for one command. Each retry after a lost server implies a failover or a network failure.
pub(super) const ATTEMPTS_MAX: u32 = 5;
/// A server closes a killed connection a moment before it answers the KILL.
const KILL_REPLY_TIMEOUT: Duration = Duration::from_secs(1);

/// Whether to send an interrupted command again.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Retry {
    Yes,
    /// The client has its reply.
    No,
}

/// The result of a transaction replay.
pub(super) enum Replayed {
    Done,
    /// The new primary was lost too.
    Lost,
    /// The client has received an error.
    Failed,
}

/// The server, epoch and thread of a lost connection.
struct LostBackend {
    server: Arc<Server>,
    epoch: Epoch,
    thread: u32,
}

impl Session {
    /// Handles a loss during a command. `highest_seen` is the highest sequence number known when it was sent.
    pub(super) async fn recover(
        &mut self,
        request: &Request,
        server_role: ServerRole,
        (lost, delivered): (ConnectionLost, Delivered),
        highest_seen: u64,
    ) -> Result<Retry, SessionEnd> {
        tracing::debug!(
            session = self.info.id,
            side = ?server_role,
            ?lost,
            "a server was lost during a command"
        );
        let epoch_ended = matches!(lost, ConnectionLost::Epoch(_));
        if !epoch_ended && self.pending_kill().await == Some(Kill::Connection) {
            return Err(SessionEnd::Killed);
        }
        let (in_transaction, lost_backend) = (
            self.backends.in_transaction(server_role),
            self.lost_backend(server_role),
        );
        self.backends.close(server_role, &mut self.state);
        self.claim_replay_priority();
        self.end_if_killed(lost_backend.as_ref(), &lost).await?;
        if let Some(LostBackend { server, .. }) = lost_backend.as_ref().filter(|_| !epoch_ended) {
            server.load.failed(self.listener.clock.now());
            self.listener.fleet.invalidate(server);
        }
        if server_role == ServerRole::Primary
            && request.is_prepare_or_utility()
            && delivered.progress == ReplyProgress::Nothing
        {
            // Drivers ignore errors of such commands, so the next statement reports the transaction's outcome.
            interrupted::while_idle(&mut self.state);
            return Ok(Retry::Yes);
        }
        if server_role == ServerRole::Primary
            && interrupted::commits(&self.state.command(request, &self.client.inbound))
        {
            Box::pin(self.detect_hidden_writes()).await;
        }
        let command = self.state.command(request, &self.client.inbound);
        let found_rows = self.identity.capabilities().has(Capabilities::FOUND_ROWS);
        let action = match server_role {
            ServerRole::Primary => interrupted::on_primary(&self.state, &command, delivered.progress, found_rows),
            ServerRole::Replica => interrupted::on_replica(request, delivered.progress, in_transaction),
        };
        let retry = if let Action::LookUpOutcome(lookup) = action {
            let (epoch, thread) = lost_backend.map(|it| (it.epoch, it.thread)).unwrap_or_default();
            let outcome_query = OutcomeQuery {
                key: self.state.marker_key,
                after: highest_seen,
                kind: lookup.subject,
                target: interrupted::target(&self.state, &command),
                epoch,
                thread,
            };
            let next = outcome::look_up(self, lookup, outcome_query).await?;
            self.apply_verdict(request, next, delivered).await?
        } else {
            self.apply_action(action, delivered).await?
        };
        if retry == Retry::Yes && self.replay_guard.is_none() {
            self.listener.replays.wait_until_done().await;
        }
        Ok(retry)
    }

    /// Handles a loss between two commands, which matters only if the connection had state.
    pub(super) async fn lost_while_idle(
        &mut self,
        server_role: ServerRole,
        lost: Option<ConnectionLost>,
    ) -> Result<(), SessionEnd> {
        let lost_backend = self.lost_backend(server_role);
        self.backends.close_lost(server_role, &mut self.state);
        let had_state = server_role == ServerRole::Primary && self.state.has_logged_statements()
            || self.state.deferred_error.is_some();
        match lost {
            Some(lost) if had_state => self.end_if_killed(lost_backend.as_ref(), &lost).await,
            _ => Ok(()),
        }
    }

    fn lost_backend(&self, server_role: ServerRole) -> Option<LostBackend> {
        self.backends.get(server_role).map(|backend| LostBackend {
            server: backend.server.clone(),
            epoch: backend.connection.epoch,
            thread: backend.thread_id(),
        })
    }

    /// Ends the session if a server that is still running closed the connection: it was killed or timed out, as on a
    /// single server. Close the connection before this wait, or it would keep its epoch from ending.
    async fn end_if_killed(&self, lost_backend: Option<&LostBackend>, lost: &ConnectionLost) -> Result<(), SessionEnd> {
        let (Some(LostBackend { server, epoch, .. }), ConnectionLost::Closed, listener) =
            (lost_backend, lost, &self.listener)
        else {
            return Ok(());
        };
        let is_running = tokio::select! {
            biased;
            () = listener.stopped.cancelled() => return Err(SessionEnd::Stopped),
            () = listener.fleet.wait_for_epoch_after(*epoch) => false,
            is_running = server.load.liveness.is_still_running(listener.clock) => is_running,
        };
        if is_running && listener.fleet.view().epoch == *epoch {
            return Err(SessionEnd::Killed);
        }
        Ok(())
    }

    /// Any KILL through this router that may explain a lost connection or an interrupted statement.
    pub(super) async fn pending_kill(&self) -> Option<Kill> {
        timeout(KILL_REPLY_TIMEOUT, self.info.await_pending_kills())
            .await
            .ok()?
    }

    /// Acts on the binlog's verdict about an interrupted write.
    async fn apply_verdict(
        &mut self,
        request: &Request,
        next: NextStep,
        delivered: Delivered,
    ) -> Result<Retry, SessionEnd> {
        let command = self.state.command(request, &self.client.inbound);
        self.listener
            .metrics
            .sessions
            .resolved(matches!(next, NextStep::Answer { .. }));
        let (affected_rows, last_insert_id, seq, fatal) = match next {
            NextStep::Answer {
                affected,
                last_insert_id,
                is_generated,
                seq,
                fatal,
            } => {
                let logged = Some((last_insert_id, is_generated));
                self.state.last_insert_id.recovered(&command, logged);
                (affected, last_insert_id, seq, fatal)
            }
            NextStep::Do(action) => {
                if matches!(action, Action::Fail(Failure::ResultLost { .. })) {
                    self.state.last_insert_id.recovered(&command, None);
                }
                return self.apply_action(action, delivered).await;
            }
        };
        let returned = returned_column(command.text()).map(|name| String::from_utf8_lossy(name).into_owned());
        self.transaction_ended(seq);
        self.client.sequence = delivered.next_sequence;
        match returned {
            Some(column) if request.command == Command::Query => {
                self.client.sequence = 1;
                local::send_number(self, &column, last_insert_id).await?;
            }
            Some(_) => {
                let why = "it returns rows";
                self.send_failure(&Failure::ResultLost { seq, why }).await?;
            }
            None => {
                let ok = OkFields {
                    affected_rows,
                    last_insert_id,
                    status: self.state.status,
                    ..OkFields::default()
                };
                self.client.send_ok(&ok).await?;
            }
        }
        // A variable that the statement has also set is lost with its server.
        let state_lost = request.profile.pin.map(|pin| Failure::StateLost {
            why: pin.name().to_owned(),
        });
        if let Some(failure) = fatal.or(state_lost) {
            let ends_session = true;
            self.state.deferred_error = Some(DeferredError { failure, ends_session });
        }
        Ok(Retry::No)
    }

    async fn apply_action(&mut self, action: Action, delivered: Delivered) -> Result<Retry, SessionEnd> {
        match action {
            // The next attempt on the primary first replays an open transaction.
            Action::Reattach | Action::Repeat | Action::Replay | Action::LookUpOutcome(_) => {}
            Action::RepeatOutside { seq } => self.transaction_ended(seq),
            Action::AnswerOk => {
                self.transaction_ended(0);
                self.client.send_status(self.state.status).await?;
                return Ok(Retry::No);
            }
            Action::Fail(failure) => {
                self.state.end_transaction();
                self.client.sequence = delivered.next_sequence;
                return self.send_failure(&failure).await.map(|()| Retry::No);
            }
            Action::Close(failure) => {
                self.client.sequence = delivered.next_sequence;
                self.send_failure(&failure).await?;
                return Err(SessionEnd::Reported(failure.to_string()));
            }
        }
        if self.client.has_hung_up() {
            return Err(SessionEnd::Client(None));
        }
        Ok(Retry::Yes)
    }

    /// Records the end of the transaction. `committed` is its sequence number, or 0 after a rollback.
    fn transaction_ended(&mut self, committed: u64) {
        self.state.end_transaction();
        self.state.status = self.state.status.without(Status::IN_TRANS);
        self.state.causal_position = self.state.causal_position.max(committed);
        self.listener.fleet.acknowledged(committed);
    }

    /// If this session has a transaction to replay, sessions without one wait for it at a new primary.
    pub(super) fn claim_replay_priority(&mut self) {
        if self.replay_guard.is_none() && !self.backends.has_transaction_of(&self.state) {
            self.replay_guard = Some(self.listener.replays.enter());
        }
    }

    /// Replays the open transaction on the attached primary.
    pub(super) async fn replay(&mut self) -> Result<Replayed, SessionEnd> {
        let Ok(connection) = self.backends.connection(ServerRole::Primary) else {
            return Ok(Replayed::Lost);
        };
        let Err(error) = replay(connection, &mut self.state).await else {
            self.listener.metrics.sessions.replayed(true);
            return Ok(Replayed::Done);
        };
        let (kill, lost_backend) = (self.pending_kill().await, self.lost_backend(ServerRole::Primary));
        // Closing the connection rolls back what was replayed.
        self.backends.close(ServerRole::Primary, &mut self.state);
        match (error, kill) {
            (_, Some(kill)) => self.send_killed(kill).await.map(|()| Replayed::Failed),
            (ReplayError::Failed(failure), None) => self.abandon_replay(&failure).await,
            (ReplayError::Lost(lost), None) => {
                self.end_if_killed(lost_backend.as_ref(), &lost).await?;
                Ok(Replayed::Lost)
            }
        }
    }

    /// Reports to the client that its transaction was rolled back.
    pub(super) async fn abandon_replay(&mut self, failure: &Failure) -> Result<Replayed, SessionEnd> {
        self.listener.metrics.sessions.replayed(false);
        self.backends.close(ServerRole::Primary, &mut self.state);
        self.transaction_ended(0);
        self.send_failure(failure).await.map(|()| Replayed::Failed)
    }
}
