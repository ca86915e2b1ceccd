//! Runs a request on the server that it needs, and retries it where that is safe.
//!
//! Each of at most `ATTEMPTS_MAX` attempts routes the request, attaches a server and runs the exchange. `decide_retry`
//! chooses what follows, except after a lost connection, when `Session::recover` decides whether to retry.

use std::time::Duration;

use super::failover::{ATTEMPTS_MAX, Retry};
use super::follow_up_queries;
use super::session::Session;
use crate::backend::connection::ConnectionLost;
use crate::exchange::encode::{EncodeError, encode};
use crate::exchange::error::{Delivered, ExchangeError, SessionEnd};
use crate::exchange::relay::{Exchange, Response};
use crate::fleet::registry::Kill;
use crate::recover::failure::Failure;
use crate::recover::plan::ReplyProgress;
use crate::session::follow_up::required_follow_up;
use crate::session::read_only::{ReadOnlyDecision, decide_in_read_only};
use crate::session::request::Request;
use crate::session::retry::{Attempt, RetryDecision, RetryState, decide_retry};
use crate::session::route::{ServerRole, decide_route};
use crate::session::update::StateUpdate;
use crate::sql::verdict::Facts;
use crate::stats::digests::{RanOn, Sample};
use crate::stats::slow::SlowStatement;
use crate::wire::checksum::Checksum;
use crate::wire::codes::{CONNECTION_KILLED, NOT_SUPPORTED, READ_ONLY_TRANSACTION};
use crate::wire::reply::{End, Outcome};

const NONE_CAUGHT_UP: &str =
    "no replica has caught up with this session (`reads.causal_wait_ms`), and `reads.primary` is `never`";
const WRITE_REFUSED: &str = "Cannot execute statement in a READ ONLY transaction";
/// Makes the server raise that error, so that `SHOW WARNINGS` lists it.
const REFUSE_WRITE: &[u8] =
    b"SIGNAL SQLSTATE '25006' SET MYSQL_ERRNO=1792,MESSAGE_TEXT='Cannot execute statement in a READ ONLY transaction'";

impl Session {
    /// Returns the server's reply, which the client has received. None if the router has answered instead.
    pub(super) async fn dispatch(&mut self, request: &Request) -> Result<Option<(ServerRole, Outcome)>, SessionEnd> {
        if self.backends.in_transaction(ServerRole::Replica) && !Box::pin(self.allowed_in_read_only(request)).await? {
            return Ok(None);
        }
        let (mut request, mut retry_state) = (*request, RetryState::default());
        for _ in 0..ATTEMPTS_MAX {
            let mut decision = decide_route(&request.profile, &self.backends.routing_state(&self.state));
            if retry_state.only_primary {
                decision.server_role = ServerRole::Primary;
            }
            // Leave an unresponsive replica only once, so that slow replicas cannot use up the attempts.
            let can_retry_elsewhere =
                !retry_state.left_unresponsive && self.read_router().can_retry_elsewhere(&decision, &request.profile);
            let began = self.listener.clock.now();
            let Some((role, wait)) = self.attach(&decision, &request).await? else {
                return Ok(None);
            };
            self.read_router().await_primary(role, &request).await;
            let had_primary = wait.is_some() && self.listener.fleet.read_index.state().outage.is_none();
            // Read before the command is sent: it is the lower bound of a later binlog search for this write.
            let highest_seen = self.listener.fleet.highest_seen();
            let ahead = self.outstanding(role);
            let result = match self.exchange(role, &request, wait, can_retry_elsewhere).await {
                Ok(Response::Delivered {
                    outcome,
                    checksum,
                    started,
                }) => {
                    let now = self.listener.clock.now();
                    self.state.running_since = started;
                    let others = ahead.max(self.outstanding(role));
                    self.read_router().record_reply(&request, role, &outcome, others, now);
                    self.record(&request, role, &outcome, now.since(began));
                    self.apply(&request, role, &outcome, checksum).await?;
                    return Ok(Some((role, outcome)));
                }
                undelivered => undelivered,
            };
            let attempt = Attempt {
                server_role: role,
                only_replicas: self.read_router().only_replicas(&request.profile),
                primary_lost: had_primary && self.listener.fleet.read_index.state().outage.is_some(),
            };
            let (next, next_state) = decide_retry(result, attempt, retry_state);
            retry_state = next_state;
            if self.act_on(next, &mut request, role, highest_seen).await? == Retry::No {
                return Ok(None);
            }
        }
        self.give_up(retry_state.replicas_behind).await.map(|()| None)
    }

    /// Carries out the decision about an attempt that delivered no reply of a server.
    async fn act_on(
        &mut self,
        decision: RetryDecision,
        request: &mut Request,
        server_role: ServerRole,
        highest_seen: u64,
    ) -> Result<Retry, SessionEnd> {
        match decision {
            RetryDecision::Done => Ok(Retry::No),
            RetryDecision::Retry => Ok(Retry::Yes),
            RetryDecision::RetryAsFallback => {
                self.listener.metrics.sessions.causal_fallback();
                Ok(Retry::Yes)
            }
            RetryDecision::RetryAsWrite => {
                request.profile.facts.add(Facts::MAY_WRITE);
                Ok(Retry::Yes)
            }
            RetryDecision::Recover(lost, delivered) => {
                Box::pin(self.recover(request, server_role, (lost, delivered), highest_seen)).await
            }
            RetryDecision::ReportKilled => self.send_killed(Kill::Query).await.map(|()| Retry::No),
            RetryDecision::RefuseWrite => Box::pin(self.refuse_write()).await.map(|()| Retry::No),
            RetryDecision::RefuseLock(delivered) => Err(Box::pin(self.refuse_lock(delivered)).await),
            RetryDecision::StateLost(why) => {
                let failure = Failure::StateLost { why };
                self.send_failure(&failure).await?;
                Err(SessionEnd::Reported(failure.to_string()))
            }
            RetryDecision::ClientLost(error) => Err(error.into()),
        }
    }

    /// Sends the error after the last attempt. `replicas_behind` if replicas were reached, but had not caught up.
    async fn give_up(&mut self, replicas_behind: bool) -> Result<(), SessionEnd> {
        if replicas_behind {
            return self.send_unavailable(NONE_CAUGHT_UP).await;
        }
        self.state.end_transaction();
        self.send_unavailable("the server was lost on every retry of this statement")
            .await
    }

    /// One attempt on an attached connection, after a `wait` for a sequence number. Closes a connection that it leaves unusable.
    async fn exchange(
        &mut self,
        server_role: ServerRole,
        request: &Request,
        wait: Option<u64>,
        can_retry_elsewhere: bool,
    ) -> Result<Response, ExchangeError> {
        let backend = self.backends.get_mut(server_role);
        let backend = backend.ok_or(ConnectionLost::Closed)?;
        let (_outstanding, connection) = (backend.server.load.begin(), &mut backend.connection);
        let timed_wait = wait.map(|sequence| (sequence, self.listener.config().reads.causal_wait()));
        let command = self.state.command(request, &self.client.inbound);
        let response = match encode(connection, &mut self.state, &command, self.client.protocol, timed_wait).await {
            Ok(reply) => {
                let exchange = Exchange {
                    client: &mut self.client,
                    connection,
                    request,
                    fleet: &self.listener.fleet,
                    stall_detector: (can_retry_elsewhere && server_role == ServerRole::Replica)
                        .then_some(&backend.server.load.stall_detector),
                };
                exchange.run(reply, self.listener.clock).await?
            }
            Err(EncodeError::Lost(lost)) => return Err(lost.into()),
            Err(EncodeError::StateRefused(why)) => Response::StateRefused(why),
            Err(EncodeError::Rejected((code, text))) => {
                let sent = self.client.send_error(code, &text).await;
                return sent.map(|()| Response::None).map_err(ExchangeError::Client);
            }
        };
        match (&response, wait) {
            (Response::Delivered { .. } | Response::RetryOnPrimary { .. }, Some(sequence)) => {
                backend.server.advance_applied(sequence);
            }
            // A `START TRANSACTION` pipelined after the wait has run and would keep the session on this replica, so
            // that case closes below.
            (Response::ReplicaBehind, _) if !backend.connection.state.in_transaction() => {}
            (Response::ReplicaBehind | Response::Killed | Response::TookUserLock(_) | Response::StateRefused(_), _) => {
                self.backends.close(server_role, &mut self.state);
            }
            _ => {}
        }
        Ok(response)
    }

    /// Updates the session's state from a reply, and queries what the reply left out.
    async fn apply(
        &mut self,
        request: &Request,
        server_role: ServerRole,
        outcome: &Outcome,
        checksum: Option<Box<Checksum>>,
    ) -> Result<(), SessionEnd> {
        let command = self.state.command(request, &self.client.inbound);
        if let Ok(connection) = self.backends.connection(server_role) {
            let mut update = StateUpdate {
                state: &mut self.state,
                backend: &mut connection.state,
                command: &command,
            };
            update.apply_reply(outcome, checksum);
        }
        let follow_up = required_follow_up(&self.state, &command, server_role, outcome);
        self.update_registry();
        if let Some(follow_up) = follow_up {
            Box::pin(follow_up_queries::run(self, follow_up, request, server_role, outcome)).await;
        }
        // A connection cannot return to having no default database.
        let replica = self.backends.get(ServerRole::Replica).map(|it| &it.connection.state);
        if self.state.database.is_none() && replica.is_some_and(|it| it.database.is_some() && !it.in_transaction()) {
            self.backends.close(ServerRole::Replica, &mut self.state);
        }
        match outcome.end {
            End::Err { code, .. } if code == CONNECTION_KILLED.0 => Err(SessionEnd::Killed),
            _ => Ok(()),
        }
    }

    /// How many statements of other sessions the attached server is running for this router.
    fn outstanding(&self, server_role: ServerRole) -> u32 {
        let backend = self.backends.get(server_role);
        backend.map_or(0, |backend| backend.server.load.outstanding())
    }

    /// Adds a reply to the statistics.
    fn record(&self, request: &Request, server_role: ServerRole, outcome: &Outcome, took: Duration) {
        let (listener, Some(backend)) = (&self.listener, self.backends.get(server_role)) else {
            return;
        };
        backend.server.load.record_latency(took);
        if !request.executes() {
            return;
        }
        let sample = Sample {
            digest_hash: request.profile.digest_hash,
            took,
            rows: outcome.rows.max(outcome.affected_rows),
            failed: outcome.end != End::Ok,
            ran_on: match server_role {
                ServerRole::Primary => RanOn::Primary,
                ServerRole::Replica => RanOn::Replica(backend.node_number),
            },
            at: Duration::from_millis(listener.clock.unix().0),
        };
        let digest = || self.state.digest(&self.state.command(request, &self.client.inbound));
        let config = listener.config();
        let thread = usize::try_from(self.info.id).unwrap_or_default() % config.threads.max(1);
        listener.digests.record(thread, &sample, || digest().into());
        if took >= config.limits.slow_statement() {
            listener.slow_statements.record(SlowStatement {
                at: sample.at,
                took,
                rows: sample.rows,
                session: u64::from(self.info.id),
                node: backend.node().as_str().into(),
                digest_hash: sample.digest_hash,
                text: digest().into(),
            });
        }
    }

    /// Checks a command while a read-only transaction is open on a replica. False if the client has received an error.
    async fn allowed_in_read_only(&mut self, request: &Request) -> Result<bool, SessionEnd> {
        match decide_in_read_only(&self.state, &self.state.command(request, &self.client.inbound)) {
            ReadOnlyDecision::Run => {}
            ReadOnlyDecision::LeaveReplica => self.backends.close(ServerRole::Replica, &mut self.state),
            ReadOnlyDecision::Refuse(why) => {
                let router = self.listener.name();
                let text = format!("quorate router {router}: a read-only transaction is on a replica, and {why}");
                self.client.send_error(NOT_SUPPORTED, &text).await?;
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// The statement fails, and the session ends, because its stored code may have changed session state too.
    async fn refuse_lock(&mut self, delivered: Delivered) -> SessionEnd {
        let failure = Failure::LocksOnReplica;
        if delivered.progress == ReplyProgress::PartialPacket {
            return SessionEnd::Truncated(failure.to_string());
        }
        self.client.sequence = delivered.next_sequence;
        let sent = self.send_failure(&failure).await;
        sent.err().unwrap_or_else(|| SessionEnd::Reported(failure.to_string()))
    }

    /// Sends the error that a single server returns for a write in a read-only transaction.
    async fn refuse_write(&mut self) -> Result<(), SessionEnd> {
        if let Ok(replica) = self.backends.connection(ServerRole::Replica)
            && replica.query(REFUSE_WRITE).await.is_err()
        {
            self.backends.close_lost(ServerRole::Replica, &mut self.state);
        }
        self.state.last_server_role = ServerRole::Replica;
        Ok(self.client.send_error(READ_ONLY_TRANSACTION, WRITE_REFUSED).await?)
    }
}
