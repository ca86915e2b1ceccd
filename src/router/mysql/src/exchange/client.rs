//! The client side of a session: buffered input, and replies that the router generates itself.

use std::future::pending;
use std::io;
use std::time::Duration;

use bytes::{Buf as _, BytesMut};
use futures_util::FutureExt as _;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, Interest};
use tokio::net::TcpStream;
use tokio::time::sleep;

use crate::auth::rows::ResultSet;
use crate::auth::stream::ClientStream;
use crate::backend::connection::Stream;
use crate::wire::capabilities::ClientProtocol;
use crate::wire::codes::ErrorCode;
use crate::wire::command::{Command, InputScanner};
use crate::wire::forward::ClientOutput;
use crate::wire::ok::Status;
use crate::wire::packet::HEADER_BYTES;
use crate::wire::write::{ColumnType, OkFields, TextResult, put_err, put_ok};

/// Most commands fit into one read of this size.
const READ_BYTES: usize = 4 * 1024;
/// A larger buffer is freed when it is empty.
const KEEP_BYTES: usize = 64 * 1024;
/// How often a socket with unread input is checked for a hangup.
const HANGUP_POLL: Duration = Duration::from_millis(20);

/// A client's connection.
#[derive(Debug)]
pub(crate) struct Client<S> {
    pub(crate) stream: S,
    /// Unprocessed input, starting at a packet header.
    pub(crate) inbound: BytesMut,
    pub(crate) protocol: ClientProtocol,
    /// The sequence id that the client expects: 1, except during a login.
    pub(crate) sequence: u8,
    /// The output to send next; reused for every reply.
    pub(super) output: ClientOutput,
}

impl<S: Stream> Client<S> {
    pub(crate) fn new(stream: S, protocol: ClientProtocol) -> Self {
        Self {
            stream,
            inbound: BytesMut::new(),
            protocol,
            sequence: 1,
            output: ClientOutput::new(),
        }
    }

    /// Reads the available input. Cancel safe.
    pub(crate) async fn fill(&mut self) -> io::Result<()> {
        self.fill_up_to(READ_BYTES).await
    }

    async fn fill_up_to(&mut self, capacity: usize) -> io::Result<()> {
        self.inbound.reserve(capacity);
        match self.stream.read_buf(&mut self.inbound).await? {
            0 => Err(io::ErrorKind::UnexpectedEof.into()),
            _ => Ok(()),
        }
    }

    /// Reads until `len` bytes are buffered.
    pub(crate) async fn fill_to(&mut self, len: usize) -> io::Result<()> {
        while let Some(missing @ 1..) = len.checked_sub(self.inbound.len()) {
            self.fill_up_to(missing.max(READ_BYTES)).await?;
        }
        Ok(())
    }

    /// Resolves when the client disconnects without another command after the first `current` bytes. Cancel safe.
    pub(super) async fn disconnected(&mut self, current: usize) -> io::Error {
        loop {
            match self.inbound.get(current..).and_then(|next| next.get(HEADER_BYTES..)) {
                None | Some([]) => {}
                Some([command]) if *command == Command::Quit.byte() => {}
                // Another command is pipelined, and a server would still execute it.
                Some(_) => return pending().await,
            }
            if let Err(error) = self.fill_up_to(HEADER_BYTES + 1).await {
                return error;
            }
        }
    }

    /// The body of the buffered command of `len` bytes, after its command byte.
    pub(crate) fn body(&self, len: usize) -> &[u8] {
        self.inbound.get(HEADER_BYTES + 1..len).unwrap_or_default()
    }

    /// Like `body`, but including the command byte.
    pub(crate) fn payload(&self, len: usize) -> &[u8] {
        self.inbound.get(HEADER_BYTES..len).unwrap_or_default()
    }

    /// Drops the command at the front of the buffer, and reads the rest of it if it is not `fully_buffered`.
    pub(crate) async fn skip(&mut self, len: usize, fully_buffered: bool) -> io::Result<()> {
        if fully_buffered {
            self.inbound.advance(len.min(self.inbound.len()));
            if self.inbound.is_empty() && self.inbound.capacity() > KEEP_BYTES {
                self.inbound = BytesMut::new();
            }
            return Ok(());
        }
        let mut scanner = InputScanner::command();
        loop {
            let taken = scanner.advance(&mut self.inbound);
            self.inbound.advance(taken.bytes);
            if taken.end {
                return Ok(());
            }
            self.fill().await?;
        }
    }

    /// Frees the buffers of an idle session.
    pub(crate) fn shrink(&mut self) {
        if self.inbound.is_empty() {
            self.inbound = BytesMut::new();
        }
        self.output = ClientOutput::new();
    }

    pub(crate) async fn send(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.stream.write_all(bytes).await?;
        self.stream.flush().await
    }

    /// Sends an OK packet; the sequence id then returns to 1.
    pub(crate) async fn send_ok(&mut self, ok: &OkFields<'_>) -> io::Result<()> {
        let mut out = BytesMut::new();
        put_ok(&mut out, std::mem::replace(&mut self.sequence, 1), ok);
        self.send(&out).await
    }

    /// Sends an OK packet with nothing but status flags.
    pub(crate) async fn send_status(&mut self, status: Status) -> io::Result<()> {
        let ok = OkFields {
            status,
            ..OkFields::default()
        };
        self.send_ok(&ok).await
    }

    /// Sends an ERR packet; the sequence id then returns to 1.
    pub(crate) async fn send_error(&mut self, (code, sqlstate): ErrorCode, text: &str) -> io::Result<()> {
        let mut out = BytesMut::new();
        put_err(&mut out, std::mem::replace(&mut self.sequence, 1), code, sqlstate, text);
        self.send(&out).await
    }

    /// Sends a result set whose columns are all of one type.
    pub(crate) async fn send_table(
        &mut self,
        (columns, values): (&[&str], ColumnType),
        rows: &[Vec<String>],
        status: Status,
    ) -> io::Result<()> {
        let mut out = BytesMut::new();
        let mut result = TextResult::begin(&mut out, self.protocol, 1, status, columns, values);
        for row in rows {
            result.row(&row.iter().map(Some).collect::<Vec<_>>());
        }
        result.end();
        self.send(&out).await
    }

    /// Sends a result set that was read from one of this session's connections.
    pub(crate) async fn send_rows(&mut self, rows: &ResultSet, status: Status) -> io::Result<()> {
        let mut out = BytesMut::new();
        let mut result = TextResult::with_definitions(&mut out, self.protocol, status, &rows.definitions);
        rows.rows.iter().for_each(|row| result.row(row));
        result.end();
        self.send(&out).await
    }
}

impl Client<ClientStream<TcpStream>> {
    /// Resolves when the client has closed its connection, even if unread input remains.
    pub(crate) async fn hung_up(&self) {
        let socket = self.stream.socket();
        let readiness = async || socket.ready(Interest::READABLE).await;
        while readiness().await.is_ok_and(|ready| !ready.is_read_closed()) {
            // Unread input keeps the socket ready.
            sleep(HANGUP_POLL).await;
        }
    }

    /// Whether the client has closed its connection. A command not yet sent to a server is then dropped, because the
    /// client may have retried it elsewhere.
    pub(crate) fn has_hung_up(&self) -> bool {
        let ready = self.stream.socket().ready(Interest::READABLE).now_or_never();
        ready.is_some_and(|ready| !ready.is_ok_and(|ready| !ready.is_read_closed()))
    }
}
