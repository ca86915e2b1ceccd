//! The output for the client: ranges of the received chunk, and packets that the router generates.

use std::io::IoSlice;

use super::packet::{HEADER_BYTES, header_bytes, saturating_u32};

#[derive(Debug, Clone, Copy)]
struct Segment {
    generated: bool,
    start: usize,
    end: usize,
}

/// An ordered list of segments for `write_vectored`. It is reused, so that nothing is allocated per packet.
///
/// All ranges refer to the caller's buffer.
#[derive(Debug, Default)]
pub(crate) struct ClientOutput {
    segments: Vec<Segment>,
    scratch: Vec<u8>,
    length: usize,
}

impl ClientOutput {
    /// An empty list.
    pub(crate) fn new() -> Self {
        Self::default()
    }

    /// Empties the list and keeps its memory. Call it after everything is written and before the buffer is used again.
    pub(crate) fn clear(&mut self) {
        self.segments.clear();
        self.scratch.clear();
        self.length = 0;
    }

    /// The total number of bytes.
    pub(crate) const fn len(&self) -> usize {
        self.length
    }

    /// Whether there is nothing to write.
    pub(crate) const fn is_empty(&self) -> bool {
        self.length == 0
    }

    /// The range of the buffer to write, if the output is exactly one such range.
    pub(crate) fn only_range(&self) -> Option<(usize, usize)> {
        match self.segments.as_slice() {
            [
                Segment {
                    generated: false,
                    start,
                    end,
                },
            ] => Some((*start, *end)),
            _ => None,
        }
    }

    /// Fills `out` with the output after the first `written` bytes, and returns the number of slices filled.
    ///
    /// `buffer` is the caller's buffer, as the reply parser left it.
    pub(crate) fn slices<'a>(&'a self, buffer: &'a [u8], written: usize, out: &mut [IoSlice<'a>]) -> usize {
        let mut skip = written;
        let mut filled = 0_usize;
        let mut slots = out.iter_mut();
        for segment in &self.segments {
            let bytes = self.bytes(buffer, *segment);
            let Some((_, rest)) = bytes.split_at_checked(skip) else {
                skip = skip.saturating_sub(bytes.len());
                continue;
            };
            skip = 0;
            if rest.is_empty() {
                continue;
            }
            let Some(slot) = slots.next() else { break };
            *slot = IoSlice::new(rest);
            filled = filled.saturating_add(1);
        }
        filled
    }

    fn bytes<'a>(&'a self, buffer: &'a [u8], segment: Segment) -> &'a [u8] {
        let from = if segment.generated { &self.scratch } else { buffer };
        from.get(segment.start..segment.end).unwrap_or_default()
    }

    /// Appends `start..end` of the current chunk.
    pub(super) fn push_range(&mut self, start: usize, end: usize) {
        if start < end {
            self.push(Segment {
                generated: false,
                start,
                end,
            });
        }
    }

    /// Appends a packet whose payload `fill` writes.
    pub(super) fn packet(&mut self, sequence: u8, fill: impl FnOnce(&mut Vec<u8>)) {
        let start = self.scratch.len();
        let body = start.saturating_add(HEADER_BYTES);
        self.scratch.extend_from_slice(&[0; HEADER_BYTES]);
        fill(&mut self.scratch);
        let end = self.scratch.len();
        let header = header_bytes(saturating_u32(end.saturating_sub(body)), sequence);
        if let Some(slot) = self.scratch.get_mut(start..body) {
            slot.copy_from_slice(&header);
        }
        self.push(Segment {
            generated: true,
            start,
            end,
        });
    }

    fn push(&mut self, segment: Segment) {
        self.length = self.length.saturating_add(segment.end.saturating_sub(segment.start));
        if let Some(last) = self.segments.last_mut()
            && last.generated == segment.generated
            && last.end == segment.start
        {
            last.end = segment.end;
            return;
        }
        self.segments.push(segment);
    }
}
