//! Reframes the binlog stream for a client. A client that requested semi-sync expects a two-byte header in each event.

use super::login::payload_len;

/// A packet of this size is continued by the next one.
const FULL: usize = 0xff_ffff;
/// First byte of a packet that holds an event, and not an error or the end.
const EVENT: u8 = 0;
/// The semi-sync header that follows the first byte: the magic number, and a flag that requests no acknowledgement.
const SEMI_SYNC_HEADER: [u8; 2] = [0xef, 0];

/// Repacketizes the event stream, inserting [`SEMI_SYNC_HEADER`] into each event if the client expects semi-sync.
#[derive(Debug)]
pub(super) struct EventReframer {
    semi_sync: bool,
    /// Size of a full packet.
    full: usize,
    header: Vec<u8>,
    /// Remaining bytes of the server's current packet.
    left: usize,
    /// Whether the next byte is the first of an event, an error or the end.
    at_event_start: bool,
    /// Payload bytes that the server has announced and that no output packet covers yet.
    due: usize,
    /// The part of `due` that has already arrived.
    held: Vec<u8>,
    /// Remaining bytes of the current output packet.
    room: usize,
    /// Whether the current output packet is the last of its event.
    closing: bool,
    /// Sequence number of the next output packet.
    next: u8,
    /// How many more packets were output than the server sent, modulo 256.
    extra: u8,
    over: bool,
}

impl EventReframer {
    pub(super) const fn new(semi_sync: bool) -> Self {
        Self::with_packets_of(FULL, semi_sync)
    }

    const fn with_packets_of(full: usize, semi_sync: bool) -> Self {
        Self {
            semi_sync,
            full,
            header: Vec::new(),
            left: 0,
            at_event_start: true,
            due: 0,
            held: Vec::new(),
            room: 0,
            closing: false,
            next: 0,
            extra: 0,
            over: false,
        }
    }

    /// Whether the server's final EOF or error packet has been forwarded completely.
    pub(super) const fn is_over(&self) -> bool {
        self.over && self.at_event_start
    }

    /// Reframes `input` and appends the result to `out`.
    pub(super) fn pass(&mut self, mut input: &[u8], out: &mut Vec<u8>) {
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
            let (payload, rest) = input.split_at(input.len().min(self.left));
            input = rest;
            self.left -= payload.len();
            self.payload(payload, out);
            if self.left == 0 {
                self.finish(out);
            }
        }
    }

    /// Whether the server's current packet is the last of its event.
    fn is_last(&self) -> bool {
        payload_len(&self.header) < self.full
    }

    /// Handles the header of a server packet.
    fn begin(&mut self, out: &mut Vec<u8>) {
        self.left = payload_len(&self.header);
        self.due += self.left;
        if self.at_event_start {
            self.next = self.header[3].wrapping_add(self.extra);
        } else {
            let held = std::mem::take(&mut self.held);
            self.put(&held, out);
        }
    }

    fn payload(&mut self, payload: &[u8], out: &mut Vec<u8>) {
        let Some((first, rest)) = payload.split_first().filter(|_| self.at_event_start) else {
            return self.put(payload, out);
        };
        self.at_event_start = false;
        self.over = *first != EVENT;
        if self.semi_sync && !self.over {
            self.due += SEMI_SYNC_HEADER.len();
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
            if self.room == 0 && !self.open(out) {
                self.held.extend_from_slice(payload);
                return;
            }
            let (now, later) = payload.split_at(payload.len().min(self.room));
            out.extend_from_slice(now);
            payload = later;
            self.room -= now.len();
        }
    }

    /// Writes the header of the next output packet. Returns false if its size is not known yet.
    fn open(&mut self, out: &mut Vec<u8>) -> bool {
        if self.due < self.full && !self.is_last() {
            return false;
        }
        self.room = self.due.min(self.full);
        self.closing = self.room < self.full;
        self.due -= self.room;
        out.extend(self.room.to_le_bytes().iter().take(3));
        out.push(self.next);
        self.next = self.next.wrapping_add(1);
        true
    }

    /// Handles the end of a server packet, which may also end an event.
    fn finish(&mut self, out: &mut Vec<u8>) {
        if self.is_last() {
            if !self.closing {
                // A full packet is followed by another one, by an empty one if need be.
                self.open(out);
            }
            self.extra = self.next.wrapping_sub(self.header[3]).wrapping_sub(1);
            self.at_event_start = true;
            self.closing = false;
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
                    events.pass(piece, &mut out);
                }
                assert_eq!(&out, wanted, "in pieces of {piece}, marked: {semi_sync}");
                assert!(!events.is_over());
            }
        }
    }

    #[test]
    fn an_error_passes_as_it_is_and_ends_the_stream() {
        let error = b"\x03\0\0\x01\xff\x10\x04";
        for semi_sync in [true, false] {
            let (mut events, mut out) = (EventReframer::new(semi_sync), Vec::new());
            events.pass(&error[..5], &mut out);
            assert!(!events.is_over());
            events.pass(&error[5..], &mut out);
            assert!(events.is_over());
            assert_eq!(out, error);
        }
    }
}
