//! Reframes the binlog stream for a client. A client that requested semi-sync expects a two-byte header in each event.

use super::login::payload_len;

/// A packet of this size is continued by the next one.
const MAX_PACKET_LEN: usize = 0xff_ffff;
/// First byte of a packet that holds an event, and not an error or the end.
const EVENT: u8 = 0;
/// The semi-sync header that follows the first byte: the magic number, and a flag that requests no acknowledgement.
const SEMI_SYNC_HEADER: [u8; 2] = [0xef, 0];

/// Repacketizes the event stream, inserting [`SEMI_SYNC_HEADER`] into each event if the client expects semi-sync.
#[derive(Debug)]
pub(super) struct EventReframer {
    semi_sync: bool,
    /// Size of a full packet.
    max_packet_len: usize,
    header: Vec<u8>,
    /// Remaining bytes of the server's current packet.
    input_remaining: usize,
    /// Whether the next byte is the first of an event, an error or the end.
    at_event_start: bool,
    /// Payload bytes that the server has announced and that no output packet covers yet.
    unframed_len: usize,
    /// The part of `unframed_len` that has already arrived.
    buffered: Vec<u8>,
    /// Remaining bytes of the current output packet.
    output_remaining: usize,
    /// Whether the current output packet is the last of its event.
    is_last_output_packet: bool,
    /// Sequence number of the next output packet.
    next_sequence: u8,
    /// How many more packets were output than the server sent, modulo 256.
    sequence_offset: u8,
    finished: bool,
}

impl EventReframer {
    pub(super) const fn new(semi_sync: bool) -> Self {
        Self::with_packets_of(MAX_PACKET_LEN, semi_sync)
    }

    const fn with_packets_of(max_packet_len: usize, semi_sync: bool) -> Self {
        Self {
            semi_sync,
            max_packet_len,
            header: Vec::new(),
            input_remaining: 0,
            at_event_start: true,
            unframed_len: 0,
            buffered: Vec::new(),
            output_remaining: 0,
            is_last_output_packet: false,
            next_sequence: 0,
            sequence_offset: 0,
            finished: false,
        }
    }

    /// Whether the server's final EOF or error packet has been forwarded completely.
    pub(super) const fn is_finished(&self) -> bool {
        self.finished && self.at_event_start
    }

    /// Reframes `input` and appends the result to `out`.
    pub(super) fn reframe(&mut self, mut input: &[u8], out: &mut Vec<u8>) {
        while !input.is_empty() {
            if self.header.len() < 4 {
                let (head, rest) = input.split_at(input.len().min(4 - self.header.len()));
                self.header.extend_from_slice(head);
                input = rest;
                if self.header.len() < 4 {
                    return;
                }
                self.begin(out);
            }
            let (payload, rest) = input.split_at(input.len().min(self.input_remaining));
            input = rest;
            self.input_remaining -= payload.len();
            self.payload(payload, out);
            if self.input_remaining == 0 {
                self.finish(out);
            }
        }
    }

    /// Whether the server's current packet is the last of its event.
    fn is_last(&self) -> bool {
        payload_len(&self.header) < self.max_packet_len
    }

    /// Handles the header of a server packet.
    fn begin(&mut self, out: &mut Vec<u8>) {
        self.input_remaining = payload_len(&self.header);
        self.unframed_len += self.input_remaining;
        if self.at_event_start {
            self.next_sequence = self.header[3].wrapping_add(self.sequence_offset);
        } else {
            let buffered = std::mem::take(&mut self.buffered);
            self.put(&buffered, out);
        }
    }

    fn payload(&mut self, payload: &[u8], out: &mut Vec<u8>) {
        let Some((first, rest)) = payload.split_first().filter(|_| self.at_event_start) else {
            return self.put(payload, out);
        };
        self.at_event_start = false;
        self.finished = *first != EVENT;
        if self.semi_sync && !self.finished {
            self.unframed_len += SEMI_SYNC_HEADER.len();
            self.put(&[EVENT], out);
            self.put(&SEMI_SYNC_HEADER, out);
        } else {
            self.put(&[*first], out);
        }
        self.put(rest, out);
    }

    /// Appends payload to the output packets. It is buffered until the size of the next packet is known.
    fn put(&mut self, mut payload: &[u8], out: &mut Vec<u8>) {
        while !payload.is_empty() {
            if self.output_remaining == 0 && !self.start_output_packet(out) {
                self.buffered.extend_from_slice(payload);
                return;
            }
            let (now, later) = payload.split_at(payload.len().min(self.output_remaining));
            out.extend_from_slice(now);
            payload = later;
            self.output_remaining -= now.len();
        }
    }

    /// Writes the header of the next output packet. Returns false if its size is not known yet.
    fn start_output_packet(&mut self, out: &mut Vec<u8>) -> bool {
        if self.unframed_len < self.max_packet_len && !self.is_last() {
            return false;
        }
        self.output_remaining = self.unframed_len.min(self.max_packet_len);
        self.is_last_output_packet = self.output_remaining < self.max_packet_len;
        self.unframed_len -= self.output_remaining;
        out.extend(self.output_remaining.to_le_bytes().iter().take(3));
        out.push(self.next_sequence);
        self.next_sequence = self.next_sequence.wrapping_add(1);
        true
    }

    /// Handles the end of a server packet, which may also end an event.
    fn finish(&mut self, out: &mut Vec<u8>) {
        if self.is_last() {
            if !self.is_last_output_packet {
                // A full packet is followed by another one, by an empty one if need be.
                self.start_output_packet(out);
            }
            self.sequence_offset = self.next_sequence.wrapping_sub(self.header[3]).wrapping_sub(1);
            self.at_event_start = true;
            self.is_last_output_packet = false;
        }
        self.header.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SMALL: usize = 7;

    fn packets(payload: &[u8], seq: &mut u8, out: &mut Vec<u8>) {
        let mut rest = payload;
        loop {
            let (now, later) = rest.split_at(rest.len().min(SMALL));
            out.extend([u8::try_from(now.len()).unwrap(), 0, 0, *seq]);
            out.extend(now);
            *seq = seq.wrapping_add(1);
            rest = later;
            if now.len() < SMALL {
                return;
            }
        }
    }

    #[test]
    fn events_of_any_size_get_their_mark_and_stay_whole() {
        let (mut server, mut reader, mut plain) = (Vec::new(), Vec::new(), Vec::new());
        let (mut from, mut to) = (250, 250);
        for len in (0..40).chain([3, 90, 6, 4, 5]) {
            let event: Vec<u8> = (0..len).collect();
            packets(&event, &mut from, &mut server);
            let mut semi_sync = event.clone();
            if len > 0 {
                semi_sync.splice(1..1, SEMI_SYNC_HEADER);
            }
            packets(&semi_sync, &mut to, &mut reader);
        }
        plain.extend(&server);
        for piece in [1, 2, 3, 5, 11, 5000] {
            for (semi_sync, wanted) in [(true, &reader), (false, &plain)] {
                let (mut events, mut out) = (EventReframer::with_packets_of(SMALL, semi_sync), Vec::new());
                for piece in server.chunks(piece) {
                    events.reframe(piece, &mut out);
                }
                assert_eq!(&out, wanted, "in pieces of {piece}, marked: {semi_sync}");
                assert!(!events.is_finished());
            }
        }
    }

    #[test]
    fn an_error_passes_as_it_is_and_ends_the_stream() {
        let error = b"\x03\0\0\x01\xff\x10\x04";
        for semi_sync in [true, false] {
            let (mut events, mut out) = (EventReframer::new(semi_sync), Vec::new());
            events.reframe(&error[..5], &mut out);
            assert!(!events.is_finished());
            events.reframe(&error[5..], &mut out);
            assert!(events.is_finished());
            assert_eq!(out, error);
        }
    }
}
