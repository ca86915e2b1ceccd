//! Runs a request on the server that it needs, and retries it where that is safe.
//!
//! Each of at most `ATTEMPTS_MAX` attempts routes the request, attaches a server and runs the exchange. A read that a
//! replica cannot serve normally moves to the primary. After a lost connection, `Session::recover` decides whether to
//! retry.

use std::time::Duration;

use super::failover::{ATTEMPTS_MAX, Retry};
use super::follow_up;
use super::session::Session;
use crate::backend::connection::ConnectionLost;
use crate::exchange::encode::{EncodeError, encode};
use crate::exchange::error::{Delivered, ExchangeError, SessionEnd};
use crate::exchange::relay::{Exchange, Response};
use crate::fleet::registry::Kill;
use crate::recover::failure::Failure;
use crate::recover::plan::ReplyProgress;
use crate::session::follow_up::required;
use crate::session::read_only::{Admission, admit};
use crate::session::request::Request;
use crate::session::route::{Side, decide};
use crate::session::update::Update;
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
    pub(super) async fn dispatch(&mut self, request: &Request) -> Result<Option<(Side, Outcome)>, SessionEnd> {
        if self.backends.in_transaction(Side::Replica) && !Box::pin(self.admit_to_read_only(request)).await? {
            return Ok(None);
        }
        let (mut request, mut only_primary, mut behind) = (*request, false, false);
        let mut left_unresponsive = false;
        for _ in 0..ATTEMPTS_MAX {
            let mut decision = decide(&request.needs, &self.backends.standing(&self.state));
            if only_primary {
                decision.side = Side::Primary;
            }
            // Leave an unresponsive replica only once, so that slow replicas cannot use up the attempts.
            let is_movable = !left_unresponsive && self.reads().is_movable(&decision, &request.needs);
            let began = self.split.clock.now();
            let Some((side, wait)) = self.attach(&decision, &request).await? else {
                return Ok(None);
            };
            self.reads().await_primary(side, &request).await;
            let had_primary = wait.is_some() && self.split.fleet.index.state().outage.is_none();
            // Read before the command is sent: it is the lower bound of a later binlog search for this write.
            let seen = self.split.fleet.highest_seen();
            match self.exchange(side, &request, wait, is_movable).await {
                Ok(Response::Delivered {
                    outcome,
                    checksum,
                    started,
                }) => {
                    let now = self.split.clock.now();
                    self.state.running_since = started;
                    self.reads().observe(&request, side, &outcome, now);
                    self.record(&request, side, &outcome, now.since(began));
                    self.apply(&request, side, &outcome, checksum).await?;
                    return Ok(Some((side, outcome)));
                }
                Ok(Response::None) => return Ok(None),
                Ok(Response::Behind) if self.reads().only_replicas(&request.needs) => behind = true,
                // The primary was lost during the wait, perhaps with a transaction that no replica will get.
                Ok(Response::Behind) if had_primary && self.split.fleet.index.state().outage.is_some() => {}
                Ok(Response::Behind) => {
                    self.split.metrics.sessions.causal_fallback();
                    only_primary = true;
                }
                Ok(Response::Declined { writes }) => {
                    only_primary = true;
                    request
                        .needs
                        .facts
                        .add(if writes { Facts::MAY_WRITE } else { Facts::NONE });
                }
                Ok(Response::Killed) => return self.send_killed(Kill::Query).await.map(|()| None),
                Ok(Response::ReadOnly) => return Box::pin(self.refuse_write()).await.map(|()| None),
                Ok(Response::Locked(delivered)) => return Err(Box::pin(self.refuse_lock(delivered)).await),
                Ok(Response::StateRefused(why)) if side == Side::Primary || only_primary => {
                    let failure = Failure::StateLost { why };
                    self.send_failure(&failure).await?;
                    return Err(SessionEnd::Reported(failure.to_string()));
                }
                Ok(Response::StateRefused(_)) => only_primary = true,
                Err(ExchangeError::Client(error)) => return Err(error.into()),
                Err(ExchangeError::Server(lost, delivered)) => {
                    left_unresponsive |= matches!(lost, ConnectionLost::Silent);
                    if Box::pin(self.recover(&request, side, (lost, delivered), seen)).await? == Retry::No {
                        return Ok(None);
                    }
                }
            }
        }
        self.give_up(behind).await.map(|()| None)
    }

    /// Sends the error after the last attempt. `behind` if replicas were reached, but had not caught up.
    async fn give_up(&mut self, behind: bool) -> Result<(), SessionEnd> {
        if behind {
            return self.send_unavailable(NONE_CAUGHT_UP).await;
        }
        self.state.end_transaction();
        self.send_unavailable("the server was lost on every retry of this statement")
            .await
    }

    /// One attempt on an attached connection, after a `wait` for a sequence number. Closes a connection that it leaves unusable.
    async fn exchange(
        &mut self,
        side: Side,
        request: &Request,
        wait: Option<u64>,
        is_movable: bool,
    ) -> Result<Response, ExchangeError> {
        let backend = self.backends.get_mut(side);
        let backend = backend.ok_or(ConnectionLost::Closed)?;
        let (_outstanding, connection) = (backend.server.load.begin(), &mut backend.connection);
        let timed_wait = wait.map(|sequence| (sequence, self.split.live().reads.causal_wait()));
        let command = self.state.command(request, &self.client.inbound);
        let response = match encode(connection, &mut self.state, &command, self.client.dialect, timed_wait).await {
            Ok(reply) => {
                let exchange = Exchange {
                    client: &mut self.client,
                    connection,
                    request,
                    fleet: &self.split.fleet,
                    silence: (is_movable && side == Side::Replica).then_some(&backend.server.load.silence),
                };
                exchange.run(reply, self.split.clock).await?
            }
            Err(EncodeError::Lost(lost)) => return Err(lost.into()),
            Err(EncodeError::State(why)) => Response::StateRefused(why),
            Err(EncodeError::Rejected((code, text))) => {
                let sent = self.client.send_error(code, &text).await;
                return sent.map(|()| Response::None).map_err(ExchangeError::Client);
            }
        };
        match (&response, wait) {
            (Response::Delivered { .. } | Response::Declined { .. }, Some(sequence)) => {
                backend.server.advance_applied(sequence);
            }
            // A `START TRANSACTION` pipelined after the wait has run and would keep the session on this replica, so
            // that case closes below.
            (Response::Behind, _) if !backend.connection.state.in_transaction() => {}
            (Response::Behind | Response::Killed | Response::Locked(_) | Response::StateRefused(_), _) => {
                self.backends.close(side, &mut self.state);
            }
            _ => {}
        }
        Ok(response)
    }

    /// Updates the session's state from a reply, and queries what the reply left out.
    async fn apply(
        &mut self,
        request: &Request,
        side: Side,
        outcome: &Outcome,
        checksum: Option<Box<Checksum>>,
    ) -> Result<(), SessionEnd> {
        let command = self.state.command(request, &self.client.inbound);
        if let Ok(connection) = self.backends.connection(side) {
            let mut update = Update {
                state: &mut self.state,
                backend: &mut connection.state,
                command: &command,
            };
            update.reply(outcome, checksum);
        }
        let follow_up = required(&self.state, &command, side, outcome);
        self.publish();
        if let Some(follow_up) = follow_up {
            Box::pin(follow_up::run(self, follow_up, request, side, outcome)).await;
        }
        // A connection cannot return to having no default database.
        let replica = self.backends.get(Side::Replica).map(|it| &it.connection.state);
        if self.state.database.is_none() && replica.is_some_and(|it| it.database.is_some() && !it.in_transaction()) {
            self.backends.close(Side::Replica, &mut self.state);
        }
        match outcome.end {
            End::Err { code, .. } if code == CONNECTION_KILLED.0 => Err(SessionEnd::Killed),
            _ => Ok(()),
        }
    }

    /// Adds a reply to the statistics.
    fn record(&self, request: &Request, side: Side, outcome: &Outcome, took: Duration) {
        let (split, Some(backend)) = (&self.split, self.backends.get(side)) else {
            return;
        };
        backend.server.load.record_latency(took);
        if !request.executes() {
            return;
        }
        let sample = Sample {
            shape: request.needs.shape,
            took,
            rows: outcome.rows.max(outcome.affected_rows),
            failed: outcome.end != End::Ok,
            ran_on: match side {
                Side::Primary => RanOn::Primary,
                Side::Replica => RanOn::Replica(backend.number),
            },
            at: Duration::from_millis(split.clock.unix().0),
        };
        let digest = || self.state.digest(&self.state.command(request, &self.client.inbound));
        let live = split.live();
        let thread = usize::try_from(self.info.id).unwrap_or_default() % live.threads.max(1);
        split.digests.record(thread, &sample, || digest().into());
        if took >= live.limits.slow_statement() {
            split.slow.record(SlowStatement {
                at: sample.at,
                took,
                rows: sample.rows,
                session: u64::from(self.info.id),
                node: backend.node().as_str().into(),
                shape: sample.shape,
                text: digest().into(),
            });
        }
    }

    /// Checks a command while a read-only transaction is open on a replica. False if the client has received an error.
    async fn admit_to_read_only(&mut self, request: &Request) -> Result<bool, SessionEnd> {
        match admit(&self.state, &self.state.command(request, &self.client.inbound)) {
            Admission::Run => {}
            Admission::LeaveReplica => self.backends.close(Side::Replica, &mut self.state),
            Admission::Refuse(why) => {
                let router = self.split.name();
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
        if delivered.answered == ReplyProgress::PartialPacket {
            return SessionEnd::Truncated(failure.to_string());
        }
        self.client.sequence = delivered.next;
        let sent = self.send_failure(&failure).await;
        sent.err().unwrap_or_else(|| SessionEnd::Reported(failure.to_string()))
    }

    /// Sends the error that a single server returns for a write in a read-only transaction.
    async fn refuse_write(&mut self) -> Result<(), SessionEnd> {
        if let Ok(replica) = self.backends.connection(Side::Replica)
            && replica.query(REFUSE_WRITE).await.is_err()
        {
            self.backends.lose(Side::Replica, &mut self.state);
        }
        self.state.last = Side::Replica;
        Ok(self.client.send_error(READ_ONLY_TRANSACTION, WRITE_REFUSED).await?)
    }
}
