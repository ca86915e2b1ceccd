//! One command to one server, and its reply to the client: cut-through, with what the router asks for itself ahead.

use std::io::{self, IoSlice};

use tokio::io::AsyncWriteExt as _;

use super::backend::{Backend, Lost};
use super::client::Client;
use super::codes::READ_ONLY_TRANSACTION;
use super::job::Job;
use super::session::{Broken, Session};
use super::stop::{Given, Stop, lost};
use super::unseen::{Swallowed, discard, swallow};
use crate::mysql::fleet::positions::Fleet;
use crate::mysql::session::route::Side;
use crate::mysql::sql::verdict::Facts;
use crate::mysql::wire::checksum::Checksum;
use crate::mysql::wire::command::{ReplyShape, Upstream};
use crate::mysql::wire::forward::Forward;
use crate::mysql::wire::ok::{ERR, Status};
use crate::mysql::wire::reply::{Outcome, Progress, Reply};

/// Pieces written at once; more are written by turns.
const SLICES_MAX: usize = 16;

/// `ER_OPTION_PREVENTS_STATEMENT`: the server is read-only.
const READ_ONLY: u16 = 1290;
/// `ER_CANT_EXECUTE_IN_READ_ONLY_TRANSACTION`: its connection is, for accounts that may write on a read-only server.
const ONLY_READS: u16 = READ_ONLY_TRANSACTION.0;
/// What may be due to a replica's being one: it does not write, and what is not there: database, column, table, routine, trigger, field.
const REPLICA_ERRORS: [u16; 8] = [READ_ONLY, ONLY_READS, 1049, 1054, 1146, 1305, 1360, 1356];

/// What became of a command.
#[expect(clippy::large_enum_variant, reason = "a box would be an allocation for each command")]
#[derive(Debug)]
pub(super) enum Answer {
    /// The client has its reply.
    Passed(Outcome, Option<Box<Checksum>>),
    /// There is none.
    Silent,
    /// The replica was behind; the client has nothing yet.
    Behind,
    /// Somebody has killed the wait ahead of a read, which is still under way there; the client has nothing yet.
    Killed,
    /// The replica does not write, and the client has asked for a transaction that does not: nothing was given to it yet.
    ReadOnly,
    /// The replica has answered with an error that the primary may not have; the client has nothing yet.
    Declined {
        /// What its text does not say: a view's function may write.
        hidden: Facts,
    },
    /// The server refused a piece of the session's state; the client has nothing yet.
    StateRefused(String),
}

impl Session {
    /// Sends what is in the server's `outbound`, deals with the silent replies, and passes the reply to `job` on.
    pub(super) async fn exchange(&mut self, side: Side, job: &Job, reply: Reply) -> Result<Answer, Broken> {
        let Self {
            client,
            primary,
            replica,
            forward,
            split,
            state,
            ..
        } = self;
        let backend = match side {
            Side::Primary => primary.as_deref_mut(),
            Side::Replica => replica.as_deref_mut(),
        };
        let Some(backend) = backend else {
            return Err(lost(side, Lost::Closed, Given::default()));
        };
        let before = |error| lost(side, error, Given::default());
        backend.flush().await.map_err(before)?;
        if !job.whole {
            let sent = upload(client, backend, &mut Upstream::command(), job.len).await;
            sent.map_err(|stop| stop.broken(side))?;
        }
        let mut behind = false;
        while let Some(silent) = backend.silent.pop_front() {
            match swallow(backend, silent).await.map_err(|stop| stop.broken(side))? {
                Swallowed::Fine => {}
                Swallowed::Behind => behind = true,
                Swallowed::Killed => return Ok(Answer::Killed),
                Swallowed::Refused(why) => return Ok(Answer::StateRefused(why)),
            }
        }
        state.running_since = split.clock.now();
        if job.shape() == ReplyShape::None {
            return Ok(Answer::Silent);
        }
        if behind {
            discard(backend, job).await.map_err(|stop| stop.broken(side))?;
            // A `START TRANSACTION` behind the wait has run, and would keep the session's reads on this replica.
            if backend.status.any(Status::IN_TRANS) {
                self.drop_backend(side);
            }
            return Ok(Answer::Behind);
        }
        if job.whole && side == Side::Replica {
            let reading = backend.status.any(Status::IN_TRANS);
            let code = error(backend).await.map_err(before)?;
            let answer = match code {
                Some(READ_ONLY) if reading => Some(Answer::ReadOnly),
                Some(code) if !reading && REPLICA_ERRORS.contains(&code) => Some(declined(code)),
                Some(_) | None => None,
            };
            if let Some(answer) = answer {
                discard(backend, job).await.map_err(|stop| stop.broken(side))?;
                return Ok(answer);
            }
        }
        let mut passing = Passing {
            client,
            backend,
            forward,
            fleet: &split.fleet,
            given: Given::default(),
            kept: if job.whole { job.len } else { 0 },
        };
        let passed = passing.pass(reply).await;
        let given = passing.given;
        passed
            .map(|(outcome, sum)| Answer::Passed(outcome, sum))
            .map_err(|stop| stop.broken_after(side, given))
    }
}

/// One reply on its way.
struct Passing<'a> {
    client: &'a mut Client,
    backend: &'a mut Backend,
    forward: &'a mut Forward,
    fleet: &'a Fleet,
    given: Given,
    /// Bytes of the command at the front of the client's buffer.
    kept: usize,
}

impl Passing<'_> {
    async fn pass(&mut self, mut reply: Reply) -> Result<(Outcome, Option<Box<Checksum>>), Stop> {
        loop {
            if self.backend.inbound.is_empty() {
                self.backend.fill().await?;
            }
            self.forward.clear();
            let advance = reply
                .advance(&mut self.backend.inbound, self.forward)
                .map_err(Stop::Malformed)?;
            // Before the client knows: it may ask for it through another session at once.
            if let Some(gtid) = reply.committed() {
                self.fleet.acknowledged(gtid.sequence);
            }
            if !self.forward.is_empty() {
                self.given = Given {
                    packets: true,
                    torn: !reply.is_between_packets(),
                    next: reply.next_sequence(),
                };
                write(self.client, self.backend, self.forward).await?;
            }
            self.backend.consume(advance.consumed);
            match advance.progress {
                Progress::Done => {
                    let (outcome, sum) = reply.finish();
                    self.backend.took(&outcome);
                    return Ok((outcome, sum));
                }
                Progress::SendFile => {
                    let shift = reply.upload_shift();
                    let mut file = Upstream::file(shift);
                    // The command is still in front: it is wanted again when all is over.
                    let behind = self.client.inbound.split_off(self.kept);
                    let command = std::mem::replace(&mut self.client.inbound, behind);
                    let sent = upload(self.client, self.backend, &mut file, 0).await;
                    let behind = std::mem::replace(&mut self.client.inbound, command);
                    self.client.inbound.extend_from_slice(&behind);
                    self.given.next = file.last_sequence().wrapping_sub(shift).wrapping_add(1);
                    sent?;
                    reply.file_sent();
                }
                Progress::More if self.backend.inbound.is_empty() => {}
                Progress::More => self.backend.fill().await?,
            }
        }
    }
}

/// What a replica's refusal says of a statement.
const fn declined(code: u16) -> Answer {
    let writes = matches!(code, READ_ONLY | ONLY_READS);
    Answer::Declined {
        hidden: if writes { Facts::MAY_WRITE } else { Facts::NONE },
    }
}

/// The error that the server answers with, if it does. An error that may be due to its being a replica is not passed on: a
/// view that calls a function writes, or a definition has not arrived yet; then the primary's answer counts.
async fn error(backend: &mut Backend) -> Result<Option<u16>, Lost> {
    const HEAD_BYTES: usize = 7;
    while backend.inbound.len() < HEAD_BYTES {
        backend.fill().await?;
    }
    Ok(match backend.inbound.get(4..HEAD_BYTES) {
        Some(&[ERR, low, high]) => Some(u16::from_le_bytes([low, high])),
        _ => None,
    })
}

/// Writes all pieces to the client. A client that is slow to take them must not keep an ended epoch's server.
async fn write(client: &mut Client, backend: &Backend, forward: &Forward) -> Result<(), Stop> {
    let sending = async {
        if let Some((start, end)) = forward.only_range() {
            let bytes = backend.inbound.get(start..end).unwrap_or_default();
            client.stream.write_all(bytes).await?;
        } else {
            let mut written = 0;
            while written < forward.len() {
                let mut slices = [IoSlice::new(&[]); SLICES_MAX];
                let filled = forward.slices(&backend.inbound, written, &mut slices);
                let slices = slices.get(..filled).unwrap_or_default();
                match client.stream.write_vectored(slices).await? {
                    0 => return Err(io::ErrorKind::WriteZero.into()),
                    more => written = written.saturating_add(more),
                }
            }
        }
        client.stream.flush().await
    };
    tokio::select! {
        biased;
        sent = sending => sent.map_err(Stop::Client),
        () = backend.ended() => Err(Stop::Server(Lost::Epoch(backend.epoch))),
    }
}

/// Passes what the client sends on to the server until `upstream` ends. `sent` bytes at the front of the client's buffer
/// were sent already. If the server is lost meanwhile, the rest is taken and dropped: only then does the client listen.
async fn upload(client: &mut Client, backend: &mut Backend, upstream: &mut Upstream, sent: usize) -> Result<(), Stop> {
    let mut skip = sent;
    let mut lost = None;
    loop {
        let taken = upstream.advance(&mut client.inbound);
        let bytes = client.inbound.split_to(taken.bytes);
        if lost.is_none() {
            let fresh = bytes.get(skip.min(bytes.len())..).unwrap_or_default();
            skip = skip.saturating_sub(bytes.len());
            backend.outbound.extend_from_slice(fresh);
            lost = backend.flush().await.err();
        }
        if taken.end {
            return lost.map_or(Ok(()), |lost| Err(Stop::Server(lost)));
        }
        tokio::select! {
            filled = client.fill() => filled.map_err(Stop::Client)?,
            () = backend.ended(), if lost.is_none() => lost = Some(Lost::Epoch(backend.epoch)),
        }
    }
}
