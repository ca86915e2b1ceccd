//! The router's own queries on a session's connection, and other replies that are not forwarded to the client.

use tokio::io::{AsyncReadExt as _, join, sink};

use super::connection::{Connection, ConnectionLost, Stream};
use crate::auth::rows::{QueryError, ResultSet, result_set};
use crate::session::backend_state::InternalReply;
use crate::session::request::{Encoding, Request};
use crate::wire::checksum::Checksum;
use crate::wire::codes::{ErrorCode, QUERY_INTERRUPTED, UNKNOWN_ERROR};
use crate::wire::command::{Command, ReplyShape};
use crate::wire::forward::ClientOutput;
use crate::wire::packet::Malformed;
use crate::wire::reply::{End, Outcome, Progress, Reply};
use crate::wire::write::put_command;

/// A server's error, with its message.
pub(crate) type Refusal = (ErrorCode, String);

/// The result of the internal commands that precede a client's.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum SetupOutcome {
    Done,
    /// The replica did not reach the position in time.
    Behind,
    /// The wait for the position was killed; later replies are unread.
    Killed,
    /// The server refused part of the session's state.
    Refused(String),
}

impl<S: Stream> Connection<S> {
    /// Reads the replies to the queued internal commands, which must have been sent.
    pub(crate) async fn read_setup_replies(&mut self) -> Result<SetupOutcome, ConnectionLost> {
        let mut result = SetupOutcome::Done;
        while let Some(expected) = self.state.internal_replies.pop_front() {
            let outcome = self.read_internal_reply(ReplyShape::ResultSets).await?;
            let is_wait = expected == InternalReply::Wait;
            match outcome.end {
                End::Err { code, .. } if is_wait && code == QUERY_INTERRUPTED.0 => return Ok(SetupOutcome::Killed),
                _ if matches!(result, SetupOutcome::Refused(_)) => {}
                End::Err { code, .. } => {
                    let text = outcome.message.as_deref().unwrap_or_default();
                    result = SetupOutcome::Refused(format!("{text} ({code})"));
                }
                End::Ok if is_wait && outcome.first_value.and_then(|it| it.number()) != Some(0) => {
                    result = SetupOutcome::Behind;
                }
                End::Ok => {}
            }
        }
        Ok(result)
    }

    /// Sends the queued commands and reads the replies to the internal ones. Returns the first refusal.
    pub(crate) async fn run_queued_commands(&mut self) -> Result<Option<String>, ConnectionLost> {
        self.flush().await?;
        Ok(match self.read_setup_replies().await? {
            SetupOutcome::Refused(why) => Some(why),
            SetupOutcome::Done | SetupOutcome::Behind | SetupOutcome::Killed => None,
        })
    }

    /// Runs an internal statement, and keeps the first value of its result.
    pub(crate) async fn query(&mut self, sql: &[u8]) -> Result<Result<Outcome, Refusal>, ConnectionLost> {
        self.put_query(sql);
        let refused = self.run_queued_commands().await?;
        let outcome = self.read_internal_reply(ReplyShape::ResultSets).await?;
        Ok(match (refused, outcome.end) {
            (Some(why), _) => Err((UNKNOWN_ERROR, why)),
            (None, End::Ok) => Ok(outcome),
            (None, End::Err { code, sqlstate }) => Err(((code, sqlstate), outcome.message.unwrap_or_default().into())),
        })
    }

    /// Runs an internal statement, and keeps its whole result.
    pub(crate) async fn rows(&mut self, sql: &[u8]) -> Result<Result<ResultSet, Refusal>, ConnectionLost> {
        self.put_query(sql);
        let refused = self.run_queued_commands().await?;
        let result = self.next_rows().await?;
        Ok(refused.map_or(result, |why| Err((UNKNOWN_ERROR, why))))
    }

    /// Reads the next reply as one result set.
    pub(crate) async fn next_rows(&mut self) -> Result<Result<ResultSet, Refusal>, ConnectionLost> {
        let buffered = self.inbound.split();
        let mut unread = &*buffered;
        let mut input = join((&mut unread).chain(&mut self.stream), sink());
        let result = tokio::select! {
            biased;
            result = result_set(&mut input) => result,
            () = self.epoch_end.cancelled() => return Err(ConnectionLost::Epoch(self.epoch)),
        };
        self.inbound.extend_from_slice(unread);
        match result {
            Ok(rows) => Ok(Ok(rows)),
            Err(QueryError::Refused(error)) => {
                let text = String::from_utf8_lossy(&error.message).into_owned();
                Ok(Err(((error.code, error.state), text)))
            }
            Err(error) => Err(ConnectionLost::Broken(std::io::Error::other(error))),
        }
    }

    /// Queues a statement whose reply the caller reads.
    pub(crate) fn put_query(&mut self, sql: &[u8]) {
        put_command(&mut self.state.outbound, 0, &[&[Command::Query.byte()], sql]);
    }

    /// Reads the reply to a client's request that another server will answer.
    pub(crate) async fn discard(&mut self, request: &Request) -> Result<(), ConnectionLost> {
        let Encoding::Statement(id) = request.encoding else {
            return self.read_internal_reply(request.reply_shape()).await.map(drop);
        };
        let reply = Reply::internal(request.reply_shape(), self.state.caches_metadata).capturing_definitions(true);
        let (outcome, _) = self.read_reply(reply).await?;
        self.state.reply_withheld(id, &outcome);
        Ok(())
    }

    async fn read_internal_reply(&mut self, shape: ReplyShape) -> Result<Outcome, ConnectionLost> {
        let reply = Reply::internal(shape, self.state.caches_metadata);
        Ok(self.read_reply(reply).await?.0)
    }

    /// Reads a reply to its end without forwarding it to the client.
    pub(crate) async fn read_reply(
        &mut self,
        mut reply: Reply,
    ) -> Result<(Outcome, Option<Box<Checksum>>), ConnectionLost> {
        let mut unused_output = ClientOutput::new();
        if self.inbound.is_empty() {
            self.fill().await?;
        }
        loop {
            let advance = reply.advance(&mut self.inbound, &mut unused_output);
            let advance = advance.map_err(ConnectionLost::protocol)?;
            self.consume(advance.consumed);
            match advance.progress {
                Progress::Done => return Ok(self.finish(reply)),
                Progress::More => self.fill().await?,
                Progress::SendFile => {
                    let error = Malformed("an unexpected request for a local file");
                    return Err(ConnectionLost::protocol(error));
                }
            }
        }
    }

    /// Finishes a complete reply and stores its status flags.
    pub(crate) fn finish(&mut self, reply: Reply) -> (Outcome, Option<Box<Checksum>>) {
        let (outcome, checksum) = reply.finish();
        self.state.status = outcome.status.unwrap_or(self.state.status);
        (outcome, checksum)
    }
}
