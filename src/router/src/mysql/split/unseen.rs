//! Replies that the client does not see: to what the router says itself, and to what another server answers in the end.

use super::backend::{Backend, Silent};
use super::codes::{ErrorCode, QUERY_INTERRUPTED, UNKNOWN_ERROR};
use super::job::{Job, Wire};
use super::stop::Stop;
use crate::mysql::wire::checksum::Checksum;
use crate::mysql::wire::command::{Command, ReplyShape};
use crate::mysql::wire::forward::Forward;
use crate::mysql::wire::packet::Malformed;
use crate::mysql::wire::reply::{End as ReplyEnd, Outcome, Progress, Reply};
use crate::mysql::wire::write::put_command;

/// What a silent reply says.
pub(super) enum Swallowed {
    Fine,
    Behind,
    /// Somebody killed it, and so what it was for.
    Killed,
    Refused(String),
}

pub(super) async fn swallow(backend: &mut Backend, silent: Silent) -> Result<Swallowed, Stop> {
    let reply = Reply::swallowed(ReplyShape::ResultSets, backend.caches_metadata());
    let outcome = finish(backend, reply).await?;
    if let ReplyEnd::Err { code, .. } = outcome.end {
        if code == QUERY_INTERRUPTED.0 && matches!(silent, Silent::Wait(_)) {
            return Ok(Swallowed::Killed);
        }
        let text = outcome.message.as_deref().unwrap_or_default();
        return Ok(Swallowed::Refused(format!("{text} ({code})")));
    }
    match silent {
        Silent::Setup => Ok(Swallowed::Fine),
        Silent::Wait(sequence) if outcome.first.and_then(|first| first.number()) == Some(0) => {
            backend.server.raise(sequence);
            Ok(Swallowed::Fine)
        }
        Silent::Wait(_) => Ok(Swallowed::Behind),
    }
}

/// Reads the replies to what brings a connection up to its session's state. A refusal is told only after all of them, so
/// that nothing unread is left.
pub(super) async fn settle(backend: &mut Backend) -> Result<Result<(), String>, Stop> {
    let mut settled = Ok(());
    while let Some(silent) = backend.silent.pop_front() {
        if let Swallowed::Refused(why) = swallow(backend, silent).await? {
            settled = settled.and(Err(why));
        }
    }
    Ok(settled)
}

/// Reads the reply to a job that the client does not get from this server.
pub(super) async fn discard(backend: &mut Backend, job: &Job) -> Result<(), Stop> {
    let reply = Reply::swallowed(job.shape(), backend.caches_metadata());
    let Wire::Statement(own) = job.wire else {
        return finish(backend, reply).await.map(drop);
    };
    let outcome = finish(backend, reply.gathering(true)).await?;
    backend.untold(own, &outcome);
    Ok(())
}

/// Reads a reply to its end and keeps it from the client.
pub(super) async fn finish(backend: &mut Backend, reply: Reply) -> Result<Outcome, Stop> {
    finish_checked(backend, reply).await.map(|(outcome, _)| outcome)
}

/// As [`finish`], with the checksum that was lent to the reply.
pub(super) async fn finish_checked(
    backend: &mut Backend,
    mut reply: Reply,
) -> Result<(Outcome, Option<Box<Checksum>>), Stop> {
    let mut nothing = Forward::new();
    loop {
        if backend.inbound.is_empty() {
            backend.fill().await?;
        }
        let advance = reply
            .advance(&mut backend.inbound, &mut nothing)
            .map_err(Stop::Malformed)?;
        nothing.clear();
        backend.consume(advance.consumed);
        match advance.progress {
            Progress::Done => {
                let (outcome, sum) = reply.finish();
                backend.took(&outcome);
                return Ok((outcome, sum));
            }
            Progress::More => backend.fill().await?,
            Progress::SendFile => return Err(Stop::Malformed(Malformed("an unexpected request for a local file"))),
        }
    }
}

/// What a server says in place of an OK.
pub(super) type Refusal = (ErrorCode, String);

/// Sends a statement of the router's own behind what is due before it. A refusal is the server's own.
pub(super) async fn say(backend: &mut Backend, text: &[u8]) -> Result<Result<Outcome, Refusal>, Stop> {
    put_command(&mut backend.outbound, 0, &[&[Command::Query.byte()], text]);
    backend.flush().await?;
    let settled = settle(backend).await?;
    let reply = Reply::swallowed(ReplyShape::ResultSets, backend.caches_metadata());
    let outcome = finish(backend, reply).await?;
    if let Err(why) = settled {
        return Ok(Err((UNKNOWN_ERROR, why)));
    }
    Ok(match outcome.end {
        ReplyEnd::Ok => Ok(outcome),
        ReplyEnd::Err { code, sqlstate } => {
            let text = outcome.message.map_or_else(String::new, String::from);
            Err(((code, sqlstate), text))
        }
    })
}
