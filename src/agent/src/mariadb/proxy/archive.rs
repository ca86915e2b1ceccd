//! Serves the backup worker: base backups from any node, and the acknowledged binlog from the open primary.
//!
//! The binlog is read from its files, so a slow worker holds no lock or connection in the server.

use std::io::{self, SeekFrom};
use std::sync::Arc;
use std::time::Duration;

use quorate_api::chain;
use quorate_api::clock::Clock;
use quorate_api::link::{receive, send};
use quorate_mariadb::archive::{Cursor, Excerpt, GtidPosition, Next, Reply, Request};
use quorate_mariadb::parse::event::MAGIC;
use quorate_model::Epoch;
use rustix::net::sockopt::set_tcp_user_timeout;
use tokio::io::{AsyncReadExt as _, AsyncSeekExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;
use tokio::task::spawn_blocking;
use tokio::time::timeout;
use tokio_rustls::server::TlsStream;

use super::gate::AdmissionGate;
use crate::mariadb::rebuild::Donor;
use crate::mariadb::server::{ServerContext, retention};

/// The size of a segment while the archive catches up.
const SEGMENT_BYTES: u64 = 32 * 1024 * 1024;
const COPY_BUFFER_BYTES: usize = 256 * 1024;
/// A worker that sends no request, or accepts no data, for this long is disconnected.
const IDLE_TIMEOUT_MS: u32 = 120_000;

/// Answers requests until the worker disconnects.
pub(super) async fn serve(
    gate: &AdmissionGate,
    donor: &Donor,
    context: &Arc<ServerContext>,
    mut tls: TlsStream<TcpStream>,
    epoch: Epoch,
) -> io::Result<()> {
    let _best_effort = set_tcp_user_timeout(tls.get_ref().0, IDLE_TIMEOUT_MS);
    let mut binlog = Binlog {
        gate,
        context,
        epoch,
        cursor: None,
    };
    loop {
        let request = timeout(
            Duration::from_millis(IDLE_TIMEOUT_MS.into()),
            receive::<Request>(&mut tls),
        )
        .await?;
        let answer = match request.map_err(io::Error::other)? {
            Request::Base => return Box::pin(donor.serve_worker(tls, || gate.is_primary())).await,
            Request::Binlog(position) => binlog.read(position, SEGMENT_BYTES).await,
            Request::Confirm(position) => match binlog.read(position, 0).await {
                Ok((Reply::Binlog { .. }, _)) => Ok((Reply::Current, Vec::new())),
                other => other,
            },
            Request::Retain(position) => {
                let context = context.clone();
                let stored = spawn_blocking(move || retention::store(&context.config.layout, &position)).await?;
                stored.map(|()| (Reply::Retained, Vec::new()))
            }
        };
        let (reply, excerpts) = answer.unwrap_or_else(|error| (Reply::Failed { why: chain(&error) }, Vec::new()));
        send(&mut tls, &reply).await.map_err(io::Error::other)?;
        if !excerpts.is_empty() {
            send_binlog(&mut tls, excerpts).await?;
        }
    }
}

/// One connection's view of the binlog.
struct Binlog<'a> {
    gate: &'a AdmissionGate,
    context: &'a ServerContext,
    epoch: Epoch,
    /// Kept between requests, so that each reads only new events.
    cursor: Option<Cursor>,
}

impl Binlog<'_> {
    async fn read(&mut self, position: GtidPosition, batch_bytes: u64) -> io::Result<(Reply, Vec<Excerpt>)> {
        let context = self.context;
        let cached = self.cursor.take().filter(|cursor| *cursor.position() == position);
        let mut cursor = cached.unwrap_or_else(|| Cursor::new(context.config.layout.binlog_index(), position));
        self.require_primary()?;
        // Not the server's commit position: a cancelled commit is visible before any replica has it.
        let limit = context.durability.reply_barrier.durable_end();
        let now = Clock.unix();
        let (next, cursor) = spawn_blocking(move || (cursor.read(limit, batch_bytes), cursor)).await?;
        // A restart in between would have reset the limit, and may have truncated the files.
        self.require_primary()?;
        self.cursor = Some(cursor);
        Ok(match next.map_err(io::Error::other)? {
            Next::Batch(batch) => {
                let complete_at = (!batch.partial).then_some(now);
                (
                    Reply::Binlog {
                        bytes: batch.bytes,
                        complete_at,
                    },
                    batch.excerpts,
                )
            }
            Next::Current => (Reply::Current, Vec::new()),
            Next::Behind => (Reply::Behind, Vec::new()),
            Next::Discarded(jump) => (Reply::Discarded(jump), Vec::new()),
            Next::Missing => (Reply::Missing, Vec::new()),
        })
    }

    fn require_primary(&self) -> io::Result<()> {
        if self.gate.is_open(self.epoch) {
            return Ok(());
        }
        Err(io::Error::other(format!(
            "the node is not the open primary of epoch {}",
            self.epoch
        )))
    }
}

async fn send_binlog(to: &mut TlsStream<TcpStream>, excerpts: Vec<Excerpt>) -> io::Result<()> {
    to.write_all(&MAGIC).await?;
    for Excerpt { file, format, ranges } in excerpts {
        to.write_all(&format).await?;
        let mut file = tokio::fs::File::from_std(file);
        for range in ranges {
            file.seek(SeekFrom::Start(range.start)).await?;
            let length = range.end - range.start;
            let mut part = BufReader::with_capacity(COPY_BUFFER_BYTES, (&mut file).take(length));
            if tokio::io::copy_buf(&mut part, to).await? != length {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
    }
    to.flush().await
}
