//! The socket and reply queue of a [`Line`], owned by its task.

use std::collections::VecDeque;
use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::{Bytes, BytesMut};
use quorate_model::Moment;
use tokio::io::AsyncReadExt as _;

use super::budget::MIB;
use super::dial::{Alone, Lost};
use super::map::{Map, Node};
use super::refused::Refused;
use super::ticket::Ticket;
use super::wire::Extent;
use super::wire::compose::error;
use super::wire::frame::{Framer, Skipper};
use super::wire::outgoing::Outgoing;
use super::wire::socket::READ;

/// A request that has been queued or sent, and awaits its reply.
#[derive(Debug)]
pub(super) struct Asked {
    pub(super) ticket: Ticket,
    pub(super) bytes: usize,
    /// The number of replies to skip before this request's own. `trouble` holds the first error among the client's
    /// commands.
    pub(super) before: u32,
    pub(super) trouble: Option<Bytes>,
}

/// The state of the task that drives one shared connection.
pub(super) struct Carrier {
    pub(super) alone: Alone,
    pub(super) out: Outgoing,
    /// Unanswered requests, each with the offset of its first byte in the output stream.
    pub(super) asked: VecDeque<(u64, Asked)>,
    pub(super) refused: Refused,
    /// Bytes queued since the connection was opened.
    pub(super) pushed: u64,
    /// Bytes written to the socket. A request that starts at or after this offset has certainly not been executed.
    pub(super) written: u64,
    /// Since when a reply has been outstanding, to the precision of the heartbeat.
    pub(super) silent: Option<Moment>,
    /// Replies arrived after a long silence, and are withheld until the master is confirmed.
    pub(super) doubted: bool,
    /// Bytes were received since the last heartbeat.
    pub(super) heard: bool,
    pub(super) used: Moment,
    pub(super) map: Arc<Map>,
    /// When the map first showed that the node is no longer a master.
    pub(super) replaced: Option<Moment>,
    /// Set while a reply that is too large is dropped.
    oversized: Option<Skipper>,
}

impl Carrier {
    pub(super) fn new(alone: Alone, now: Moment) -> Self {
        Self {
            alone,
            out: Outgoing::shared(),
            asked: VecDeque::new(),
            refused: Refused::default(),
            pushed: 0,
            written: 0,
            silent: None,
            doubted: false,
            heard: false,
            used: now,
            map: Arc::default(),
            replaced: None,
            oversized: None,
        }
    }

    /// Records when `map` stops listing the node as a master.
    pub(super) fn look_at_map(&mut self, node: &Node, map: &Arc<Map>, now: Moment) {
        if Arc::ptr_eq(map, &self.map) {
            return;
        }
        self.map = Arc::clone(map);
        if map.has_master(node) {
            self.replaced = None;
        } else if self.replaced.is_none() {
            self.replaced = Some(now);
        }
    }

    /// The length of the first reply in the input, once it is complete. One that exceeds `limit` bytes is replaced by an error.
    #[inline]
    pub(super) fn next_reply(&mut self, limit: usize) -> Result<Option<usize>, Lost> {
        if self.oversized.is_none() {
            match self.alone.framer.measure(&self.alone.input)? {
                Extent::Whole(length) if length <= limit => return Ok(Some(length)),
                Extent::Missing(more) if self.alone.input.len() + more <= limit => {
                    self.alone.input.reserve(more);
                    return Ok(None);
                }
                Extent::Whole(_) | Extent::Missing(_) => self.alone.framer = Framer::default(),
            }
        }
        self.skip_reply(limit)
    }

    #[cold]
    fn skip_reply(&mut self, limit: usize) -> Result<Option<usize>, Lost> {
        if !self.oversized.get_or_insert_default().skip(&mut self.alone.input)? {
            return Ok(None);
        }
        let reply = error(&format!(
            "ERR the command was executed, but its reply exceeds the router's limit of {} MiB \
             (`redis.client_buffer_mib`). Read less at once, or raise the limit",
            limit / MIB
        ));
        let mut input = BytesMut::from(&reply[..]);
        input.extend_from_slice(&self.alone.input);
        (self.alone.input, self.oversized) = (input, None);
        Ok(Some(reply.len()))
    }

    pub(super) fn write(&mut self, cx: &mut Context<'_>) -> Result<bool, Lost> {
        let written = self.alone.stream.send(&mut self.out, cx)?;
        self.written += written as u64;
        Ok(written > 0)
    }

    /// Returns whether any bytes were read. After a short read the socket is known to be empty, which saves a system
    /// call.
    pub(super) fn read(&mut self, cx: &mut Context<'_>) -> Result<bool, Lost> {
        self.alone.input.reserve(READ);
        let reading = std::pin::pin!(self.alone.stream.read_buf(&mut self.alone.input));
        match reading.poll(cx) {
            Poll::Pending => Ok(false),
            Poll::Ready(Ok(0)) => Err(Lost::Gone("it closed the connection".to_owned())),
            Poll::Ready(Ok(_)) => Ok(true),
            Poll::Ready(Err(error)) => Err(error.into()),
        }
    }
}
