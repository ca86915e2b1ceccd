//! A cursor over one chunk of a reply, which builds the client's output.

use super::super::forward::ClientOutput;
use super::super::packet::{HEADER_BYTES, header, shift_sequence};

/// A chunk, with the offsets up to which it has been read and forwarded.
#[derive(Debug)]
pub(super) struct ChunkCursor<'a> {
    pub(super) chunk: &'a mut [u8],
    pub(super) at: usize,
    forwarded: usize,
    forward: &'a mut ClientOutput,
    is_internal: bool,
}

impl<'a> ChunkCursor<'a> {
    pub(super) fn new(chunk: &'a mut [u8], forward: &'a mut ClientOutput, is_internal: bool) -> Self {
        Self {
            chunk,
            at: 0,
            forwarded: 0,
            forward,
            is_internal,
        }
    }

    /// The unread bytes.
    pub(super) fn rest(&self) -> &[u8] {
        self.chunk.get(self.at..).unwrap_or_default()
    }

    /// Header of the next packet.
    pub(super) fn header(&self) -> Option<(u32, u8)> {
        header(self.rest())
    }

    /// First byte of the next packet's payload.
    pub(super) fn first(&self) -> Option<u8> {
        self.rest().get(HEADER_BYTES).copied()
    }

    /// Payload of the next packet if it is whole.
    pub(super) fn payload(&self, length: u32) -> Option<&[u8]> {
        let (_, body) = self.rest().split_at_checked(HEADER_BYTES)?;
        body.get(..length as usize)
    }

    /// Like `payload`, but mutable.
    pub(super) fn payload_mut(&mut self, length: u32) -> Option<&mut [u8]> {
        let start = self.at.saturating_add(HEADER_BYTES);
        let end = start.saturating_add(length as usize);
        self.chunk.get_mut(start..end)
    }

    /// Consumes the current header; the packet is forwarded with its sequence id shifted.
    pub(super) fn forward_header(&mut self, shift: u8) {
        shift_sequence(self.chunk, self.at, shift);
        self.at = self.at.saturating_add(HEADER_BYTES);
    }

    /// Consumes the current packet, and outputs the payload that `fill` writes instead.
    pub(super) fn replace(&mut self, length: u32, sequence: u8, fill: impl FnOnce(&[u8], &mut Vec<u8>)) {
        self.flush();
        let start = self.at.saturating_add(HEADER_BYTES);
        let end = start.saturating_add(length as usize);
        let payload = self.chunk.get(start..end).unwrap_or_default();
        if !self.is_internal {
            self.forward.packet(sequence, |out| fill(payload, out));
        }
        self.at = end.min(self.chunk.len());
        self.forwarded = self.at;
    }

    /// Inserts a generated packet before the current one.
    pub(super) fn insert(&mut self, sequence: u8, payload: &[u8]) {
        self.flush();
        if !self.is_internal {
            self.forward.packet(sequence, |out| out.extend_from_slice(payload));
        }
    }

    /// Adds the bytes read since the last call to the output.
    pub(super) fn flush(&mut self) {
        if !self.is_internal {
            self.forward.push_range(self.forwarded, self.at);
        }
        self.forwarded = self.at;
    }
}
