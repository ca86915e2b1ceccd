//! Sends a queued command, and streams its reply to the client.
//!
//! The replies to the router's own setup statements, which restore session state or wait for a GTID position, come
//! first. The client does not see them.

use std::io::{self, IoSlice};
use std::ops::ControlFlow;

use quorate_api::clock::Clock;
use quorate_model::Moment;
use tokio::io::AsyncWriteExt as _;

use super::client::Client;
use super::error::{Delivered, ExchangeError};
use crate::backend::connection::{Connection, ConnectionLost, Stream};
use crate::backend::internal::SetupOutcome;
use crate::fleet::positions::Fleet;
use crate::fleet::stall_detector::StallDetector;
use crate::session::request::Request;
use crate::session::route::ServerRole;
use crate::wire::checksum::Checksum;
use crate::wire::codes::READ_ONLY_TRANSACTION;
use crate::wire::command::{InputScanner, ReplyShape};
use crate::wire::ok::ERR;
use crate::wire::reply::{Outcome, Progress, Reply};

/// Slices per vectored write.
const SLICES_MAX: usize = 16;
/// `ER_OPTION_PREVENTS_STATEMENT`.
const READ_ONLY_SERVER: u16 = 1290;
/// Error codes for a missing database, column, table, routine, trigger or view, which a replica may not have applied
/// yet.
const MISSING_OBJECT: [u16; 6] = [1049, 1054, 1146, 1305, 1360, 1356];

/// The result of an exchange. Only with `Delivered` and `TookUserLock` can the client have received any output.
#[expect(clippy::large_enum_variant, reason = "a box would be an allocation for each command")]
#[derive(Debug)]
pub(crate) enum Response {
    Delivered {
        outcome: Outcome,
        checksum: Option<Box<Checksum>>,
        /// When the server started the command, after any wait for a position.
        started: Moment,
    },
    /// The command has no reply.
    None,
    /// The replica did not reach the position in time.
    ReplicaBehind,
    /// The wait for the position was killed. The command may still be running.
    Killed,
    /// The replica has refused a write within a read-only transaction.
    ReadOnly,
    /// The replica returned an error that the primary might not. `writes` is set if it refused a write, as by a
    /// function in a view.
    RetryOnPrimary { writes: bool },
    /// Stored code took a user lock on a replica. The lock is released, and the end of the reply is withheld.
    TookUserLock(Delivered),
    /// The server refused part of the session's state.
    StateRefused(String),
}

/// One command in progress.
pub(crate) struct Exchange<'a, C, S> {
    pub(crate) client: &'a mut Client<C>,
    pub(crate) connection: &'a mut Connection<S>,
    pub(crate) request: &'a Request,
    /// Records a commit before the client is notified, because the client may read it through another session at once.
    pub(crate) fleet: &'a Fleet,
    /// Aborts the wait for the first reply byte if the server is unresponsive. Set only if another server could run the
    /// command.
    pub(crate) stall_detector: Option<&'a StallDetector>,
}

impl<C: Stream, S: Stream> Exchange<'_, C, S> {
    /// Runs the command that [`super::encode::encode`] has queued.
    pub(crate) async fn run(mut self, reply: Reply, clock: Clock) -> Result<Response, ExchangeError> {
        let started = match self.stall_detector {
            None => self.start(clock).await?,
            Some(stall_detector) => tokio::select! {
                biased;
                started = self.start(clock) => started?,
                () = stall_detector.timed_out(clock) => return Err(ConnectionLost::Unresponsive.into()),
            },
        };
        let started = match started {
            ControlFlow::Continue(started) => started,
            ControlFlow::Break(response) => return Ok(response),
        };
        let mut delivered = Delivered::NOTHING;
        let is_replica = self.connection.state.server_role == ServerRole::Replica;
        let response = if is_replica && self.request.executes() && self.request.profile.may_run_stored_code() {
            Box::pin(self.deliver_unless_locked(reply, started, &mut delivered)).await
        } else {
            let result = self.deliver(reply, &mut delivered).await;
            result.map(|(outcome, checksum)| Response::Delivered {
                outcome,
                checksum,
                started,
            })
        };
        match response {
            Err(ExchangeError::Server(lost, _)) => Err(ExchangeError::Server(lost, delivered)),
            other => other,
        }
    }

    /// Sends the command and reads the internal replies before it. Returns the command's start time, or why its reply
    /// is withheld.
    async fn start(&mut self, clock: Clock) -> Result<ControlFlow<Response, Moment>, ExchangeError> {
        let request = self.request;
        self.connection.flush().await?;
        if !request.fully_buffered {
            Box::pin(self.upload(&mut InputScanner::command(), request.len)).await?;
        }
        let setup_outcome = if self.connection.state.internal_replies.is_empty() {
            SetupOutcome::Done
        } else {
            self.connection.read_setup_replies().await?
        };
        let started = clock.now();
        let withheld = match setup_outcome {
            SetupOutcome::Killed => return Ok(ControlFlow::Break(Response::Killed)),
            SetupOutcome::Refused(why) => return Ok(ControlFlow::Break(Response::StateRefused(why))),
            _ if request.reply_shape() == ReplyShape::None => return Ok(ControlFlow::Break(Response::None)),
            SetupOutcome::Behind => Some(Response::ReplicaBehind),
            SetupOutcome::Done
                if request.fully_buffered && self.connection.state.server_role == ServerRole::Replica =>
            {
                self.replica_specific_error().await?
            }
            SetupOutcome::Done => None,
        };
        let Some(response) = withheld else {
            return Ok(ControlFlow::Continue(started));
        };
        Box::pin(self.connection.discard(request)).await?;
        Ok(ControlFlow::Break(response))
    }

    /// Bytes of the command that are still at the front of the client's buffer.
    const fn buffered(&self) -> usize {
        if self.request.fully_buffered {
            self.request.len
        } else {
            0
        }
    }

    /// Waits for input from the server, or for the client to disconnect. In that case the caller must close the
    /// connection, so that the server notices and frees its locks.
    pub(super) async fn receive(&mut self) -> Result<(), ExchangeError> {
        let buffered = self.buffered();
        tokio::select! {
            biased;
            filled = self.connection.fill() => Ok(filled?),
            error = self.client.disconnected(buffered) => Err(ExchangeError::Client(error)),
        }
    }

    /// Whether the reply is an error that may be due to the server being a replica.
    async fn replica_specific_error(&mut self) -> Result<Option<Response>, ExchangeError> {
        const HEAD_BYTES: usize = 7;
        while self.connection.inbound.len() < HEAD_BYTES {
            self.receive().await?;
        }
        let Some(&[ERR, low, high]) = self.connection.inbound.get(4..HEAD_BYTES) else {
            return Ok(None);
        };
        let code = u16::from_le_bytes([low, high]);
        if self.connection.state.in_transaction() {
            return Ok((code == READ_ONLY_SERVER).then_some(Response::ReadOnly));
        }
        let writes = code == READ_ONLY_SERVER || code == READ_ONLY_TRANSACTION.0;
        Ok((writes || MISSING_OBJECT.contains(&code)).then_some(Response::RetryOnPrimary { writes }))
    }

    async fn deliver(
        &mut self,
        mut reply: Reply,
        delivered: &mut Delivered,
    ) -> Result<(Outcome, Option<Box<Checksum>>), ExchangeError> {
        if self.connection.inbound.is_empty() {
            self.receive().await?;
        }
        loop {
            self.client.output.clear();
            let advance = reply.advance(&mut self.connection.inbound, &mut self.client.output);
            let advance = advance.map_err(ConnectionLost::protocol)?;
            if let Some(gtid) = reply.committed() {
                self.fleet.acknowledged(gtid.sequence);
            }
            if !self.client.output.is_empty() {
                *delivered = Delivered::of(&reply);
                self.write().await?;
            }
            self.connection.consume(advance.consumed);
            match advance.progress {
                Progress::Done => return Ok(self.connection.finish(reply)),
                Progress::SendFile => {
                    Box::pin(self.upload_file(reply.upload_shift(), delivered)).await?;
                    reply.file_sent();
                }
                Progress::More => {}
            }
            self.receive().await?;
        }
    }

    /// Writes the forwarded output to the client. Gives up when the epoch ends, so that a slow client cannot keep its
    /// connection open.
    async fn write(&mut self) -> Result<(), ExchangeError> {
        let (Client { stream, output, .. }, connection) = (&mut *self.client, &*self.connection);
        let sending = async {
            if let Some((start, end)) = output.only_range() {
                let bytes = connection.inbound.get(start..end).unwrap_or_default();
                stream.write_all(bytes).await?;
            } else {
                let mut written = 0;
                while written < output.len() {
                    let mut slices = [IoSlice::new(&[]); SLICES_MAX];
                    let filled = output.slices(&connection.inbound, written, &mut slices);
                    match stream.write_vectored(slices.get(..filled).unwrap_or_default()).await? {
                        0 => return Err(io::ErrorKind::WriteZero.into()),
                        more => written = written.saturating_add(more),
                    }
                }
            }
            stream.flush().await
        };
        tokio::select! {
            biased;
            sent = sending => sent.map_err(ExchangeError::Client),
            () = connection.epoch_ended() => Err(ConnectionLost::Epoch(connection.epoch).into()),
        }
    }

    /// Streams the file of a `LOAD DATA LOCAL`. The command stays at the front of the client's buffer.
    async fn upload_file(&mut self, shift: u8, delivered: &mut Delivered) -> Result<(), ExchangeError> {
        let mut file = InputScanner::file(shift);
        let rest = self.client.inbound.split_off(self.buffered());
        let command = std::mem::replace(&mut self.client.inbound, rest);
        let sent = self.upload(&mut file, 0).await;
        let rest = std::mem::replace(&mut self.client.inbound, command);
        self.client.inbound.extend_from_slice(&rest);
        delivered.next_sequence = file.last_sequence().wrapping_sub(shift).wrapping_add(1);
        sent
    }

    /// Streams the client's input to the server until `scanner` ends, except the first `sent` bytes. If the server is lost, the rest
    /// is read and dropped, because only then does the client read an error.
    async fn upload(&mut self, scanner: &mut InputScanner, mut sent: usize) -> Result<(), ExchangeError> {
        let (client, connection) = (&mut *self.client, &mut *self.connection);
        let mut lost = None;
        loop {
            let taken = scanner.advance(&mut client.inbound);
            let bytes = client.inbound.split_to(taken.bytes);
            if lost.is_none() {
                let unsent = bytes.get(sent.min(bytes.len())..).unwrap_or_default();
                sent = sent.saturating_sub(bytes.len());
                connection.state.outbound.extend_from_slice(unsent);
                lost = connection.flush().await.err();
            }
            if taken.end {
                return lost.map_or(Ok(()), |lost| Err(lost.into()));
            }
            tokio::select! {
                filled = client.fill() => filled.map_err(ExchangeError::Client)?,
                () = connection.epoch_ended(), if lost.is_none() => lost = Some(ConnectionLost::Epoch(connection.epoch)),
            }
        }
    }
}
