//! The socket and reply queue of a `BackendConnection`, owned by its task.

use std::collections::VecDeque;
use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::{Bytes, BytesMut};
use quorate_model::Moment;
use tokio::io::AsyncReadExt as _;

use super::budget::MIB;
use super::dial::{ConnectionLoss, NodeConnection};
use super::map::SlotMap;
use super::node::Node;
use super::refused::RejectedRequests;
use super::ticket::RoutedRequest;
use super::wire::FrameLength;
use super::wire::compose::error;
use super::wire::frame::{FrameSkipper, Framer};
use super::wire::outgoing::OutputBuffer;
use super::wire::socket::READ_SIZE;

/// A request that has been queued or sent, and awaits its reply.
#[derive(Debug)]
pub(super) struct PendingRequest {
    pub(super) routed: RoutedRequest,
    pub(super) bytes: usize,
    /// The number of replies to skip before this request's own. `first_error` holds the first error among the client's
    /// commands.
    pub(super) replies_to_skip: u32,
    pub(super) first_error: Option<Bytes>,
}

/// The state of the task that drives one shared connection.
pub(super) struct ConnectionTask {
    pub(super) connection: NodeConnection,
    pub(super) out: OutputBuffer,
    /// Unanswered requests, each with the offset of its first byte in the output stream.
    pub(super) pending: VecDeque<(u64, PendingRequest)>,
    pub(super) rejected_requests: RejectedRequests,
    /// Bytes queued since the connection was opened.
    pub(super) queued_bytes: u64,
    /// Bytes written to the socket. A request that starts at or after this offset has certainly not been executed.
    pub(super) written: u64,
    /// Since when a reply has been outstanding, to the precision of the heartbeat.
    pub(super) silent_since: Option<Moment>,
    /// Replies arrived after a long silence, and are withheld until a new topology poll confirms the master.
    pub(super) has_withheld_replies: bool,
    /// Bytes were received since the last heartbeat.
    pub(super) has_received: bool,
    pub(super) last_used: Moment,
    pub(super) map: Arc<SlotMap>,
    /// When the map first showed that the node is no longer a master.
    pub(super) replaced_at: Option<Moment>,
    /// Set while a reply that is too large is dropped.
    oversized: Option<FrameSkipper>,
}

impl ConnectionTask {
    pub(super) fn new(connection: NodeConnection, now: Moment) -> Self {
        Self {
            connection,
            out: OutputBuffer::shared(),
            pending: VecDeque::new(),
            rejected_requests: RejectedRequests::default(),
            queued_bytes: 0,
            written: 0,
            silent_since: None,
            has_withheld_replies: false,
            has_received: false,
            last_used: now,
            map: Arc::default(),
            replaced_at: None,
            oversized: None,
        }
    }

    /// Records when `map` stops listing the node as a master.
    pub(super) fn check_still_master(&mut self, node: &Node, map: &Arc<SlotMap>, now: Moment) {
        if Arc::ptr_eq(map, &self.map) {
            return;
        }
        self.map = Arc::clone(map);
        if map.has_master(node) {
            self.replaced_at = None;
        } else if self.replaced_at.is_none() {
            self.replaced_at = Some(now);
        }
    }

    /// The length of the first reply in the input, once it is complete. One that exceeds `limit` bytes is replaced by an error.
    #[inline]
    pub(super) fn next_reply(&mut self, limit: usize) -> Result<Option<usize>, ConnectionLoss> {
        if self.oversized.is_none() {
            match self.connection.framer.measure(&self.connection.input)? {
                FrameLength::Whole(length) if length <= limit => return Ok(Some(length)),
                FrameLength::Missing(more) if self.connection.input.len() + more <= limit => {
                    self.connection.input.reserve(more);
                    return Ok(None);
                }
                FrameLength::Whole(_) | FrameLength::Missing(_) => self.connection.framer = Framer::default(),
            }
        }
        self.skip_reply(limit)
    }

    #[cold]
    fn skip_reply(&mut self, limit: usize) -> Result<Option<usize>, ConnectionLoss> {
        if !self
            .oversized
            .get_or_insert_default()
            .skip(&mut self.connection.input)?
        {
            return Ok(None);
        }
        let reply = error(&format!(
            "ERR the command was executed, but its reply exceeds the router's limit of {} MiB \
             (`redis.client_buffer_mib`). Read less at once, or raise the limit",
            limit / MIB
        ));
        let mut input = BytesMut::from(&reply[..]);
        input.extend_from_slice(&self.connection.input);
        (self.connection.input, self.oversized) = (input, None);
        Ok(Some(reply.len()))
    }

    pub(super) fn write(&mut self, cx: &mut Context<'_>) -> Result<bool, ConnectionLoss> {
        let written = self.connection.stream.send(&mut self.out, cx)?;
        self.written += written as u64;
        Ok(written > 0)
    }

    /// Returns whether any bytes were read. After a short read the socket is known to be empty, which saves a system
    /// call.
    pub(super) fn read(&mut self, cx: &mut Context<'_>) -> Result<bool, ConnectionLoss> {
        self.connection.input.reserve(READ_SIZE);
        let reading = std::pin::pin!(self.connection.stream.read_buf(&mut self.connection.input));
        match reading.poll(cx) {
            Poll::Pending => Ok(false),
            Poll::Ready(Ok(0)) => Err(ConnectionLoss::Gone("it closed the connection".to_owned())),
            Poll::Ready(Ok(_)) => Ok(true),
            Poll::Ready(Err(error)) => Err(error.into()),
        }
    }
}
