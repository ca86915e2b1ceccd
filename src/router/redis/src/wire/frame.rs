//! Finds the boundaries of RESP replies and classifies them.

use bytes::{Buf as _, BytesMut};

use super::{FrameLength, Malformed, line, number};

/// Longest single value, as Redis allows it (`proto-max-bulk-len`).
const VALUE_MAX: i64 = 512 * 1024 * 1024;

/// Finds the end of a reply incrementally, without scanning any bytes twice.
#[derive(Debug, Default)]
pub(crate) struct Framer {
    at: usize,
    /// The number of elements still expected, including nested ones.
    expected_elements: u64,
    /// No line ends between `at` and this offset.
    searched: usize,
}

impl Framer {
    /// The extent of the first reply in `bytes`. Until it is complete, each call must pass the same bytes with more
    /// appended.
    pub(crate) fn measure(&mut self, bytes: &[u8]) -> Result<FrameLength, Malformed> {
        if self.expected_elements == 0 {
            *self = Self {
                expected_elements: 1,
                ..Self::default()
            };
        }
        while self.expected_elements > 0 {
            let Some(kind) = bytes.get(self.at) else {
                return Ok(FrameLength::Missing(1));
            };
            if matches!(kind, b'+' | b'-' | b':' | b'_' | b'#' | b',' | b'(') {
                let Some(next) = self.line_end(bytes)? else {
                    return Ok(FrameLength::Missing(1));
                };
                self.finish_element(next, 0);
                continue;
            }
            let Some((text, next)) = line(bytes, self.at + 1)? else {
                return Ok(FrameLength::Missing(1));
            };
            match kind {
                b'$' | b'!' | b'=' => {
                    let length = length(text, VALUE_MAX)?;
                    // A nil has no payload.
                    let end = length.map_or(next, |length| next + length + 2);
                    if bytes.len() < end {
                        return Ok(FrameLength::Missing(end - bytes.len()));
                    }
                    self.finish_element(end, 0);
                }
                b'*' | b'~' | b'>' => self.finish_element(next, elements(text)?),
                b'%' => self.finish_element(next, 2 * elements(text)?),
                // Attributes precede the actual reply, which counts as one more element.
                b'|' => self.finish_element(next, 1 + 2 * elements(text)?),
                _ => return Err(Malformed("unknown type of reply")),
            }
        }
        Ok(FrameLength::Whole(std::mem::take(&mut self.at)))
    }

    /// Where the line at `at` ends. A script may return a status or an error that is as long as any value.
    fn line_end(&mut self, bytes: &[u8]) -> Result<Option<usize>, Malformed> {
        let from = self.searched.max(self.at + 1);
        let mut pairs = bytes.get(from..).unwrap_or_default().windows(2);
        if let Some(end) = pairs.position(|pair| matches!(pair, [b'\r', b'\n'])) {
            return Ok(Some(from + end + 2));
        }
        self.searched = bytes.len().saturating_sub(1);
        if i64::try_from(bytes.len() - self.at).is_ok_and(|length| length <= VALUE_MAX) {
            Ok(None)
        } else {
            Err(Malformed("too big a line"))
        }
    }

    fn finish_element(&mut self, next: usize, more: u64) {
        self.at = next;
        self.expected_elements = (self.expected_elements - 1).saturating_add(more);
    }
}

/// Drops a frame of any size as it arrives.
#[derive(Debug, Default)]
pub(crate) struct FrameSkipper {
    framer: Framer,
    /// Bytes of a bulk string that are still to be dropped.
    left: usize,
}

impl FrameSkipper {
    /// Removes what `input` has of the frame. Returns true at its end; the next call begins another one.
    pub(crate) fn skip(&mut self, input: &mut BytesMut) -> Result<bool, Malformed> {
        loop {
            if self.left > 0 {
                let present = self.left.min(input.len());
                input.advance(present);
                self.left -= present;
                if self.left > 0 || self.framer.expected_elements == 0 {
                    return Ok(self.left == 0);
                }
            }
            let missing = match self.framer.measure(input)? {
                FrameLength::Whole(length) => {
                    input.advance(length);
                    return Ok(true);
                }
                FrameLength::Missing(missing) => missing,
            };
            let measured = std::mem::take(&mut self.framer.at);
            input.advance(measured);
            self.framer.searched = self.framer.searched.saturating_sub(measured);
            if !matches!(input.first(), Some(b'$' | b'!' | b'=')) || line(input, 1)?.is_none() {
                return Ok(false);
            }
            self.left = input.len() + missing;
            self.framer.finish_element(0, 0);
        }
    }
}

fn length(text: &[u8], max: i64) -> Result<Option<usize>, Malformed> {
    let length = number(text).filter(|length| *length <= max);
    let length = length.ok_or(Malformed("invalid length"))?;
    Ok(usize::try_from(length).ok())
}

fn elements(text: &[u8]) -> Result<u64, Malformed> {
    Ok(length(text, i64::from(u32::MAX))?.map_or(0, |count| count as u64))
}

/// The encoded elements of a complete aggregate reply; `None` for any other type.
pub(crate) fn elements_of(reply: &[u8]) -> Option<Vec<&[u8]>> {
    if !matches!(reply.first()?, b'*' | b'~' | b'>' | b'%') {
        return None;
    }
    let (_, mut rest) = reply.split_at(reply.iter().position(|byte| *byte == b'\n')? + 1);
    let mut found = Vec::new();
    while !rest.is_empty() {
        let Ok(FrameLength::Whole(length)) = Framer::default().measure(rest) else {
            return None;
        };
        let (element, after) = rest.split_at_checked(length)?;
        found.push(element);
        rest = after;
    }
    Some(found)
}

/// Whether a whole reply is an error.
pub(crate) fn is_error(reply: &[u8]) -> bool {
    reply.starts_with(b"-")
}

/// Whether a whole reply is one that some read gives for a key that does not exist: an error, or nothing but empty values.
pub(crate) fn may_mean_absent(reply: &[u8]) -> bool {
    let is_empty = |line: &[u8]| {
        matches!(
            line.strip_suffix(b"\r").unwrap_or(line),
            // `0` is the cursor at the end of a scan.
            [] | b"$-1" | b"_" | b":0" | b":-1" | b":-2" | b"$0" | b"+none" | b"$1" | b"0" | [b'*' | b'%' | b'~', ..]
        )
    };
    is_error(reply) || reply.split(|byte| *byte == b'\n').all(is_empty)
}

/// The value of an integer reply.
pub(crate) fn integer(reply: &[u8]) -> Option<i64> {
    number(reply.strip_prefix(b":")?.trim_ascii_end())
}

/// The payload of a status, error or string reply.
pub(crate) fn text(reply: &[u8]) -> Option<&[u8]> {
    match reply.split_first()? {
        (b'+' | b'-', text) => Some(text.trim_ascii_end()),
        (b'$' | b'=', _) => {
            let start = reply.iter().position(|byte| *byte == b'\n')? + 1;
            reply.get(start..reply.len().checked_sub(2)?)
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const REPLIES: [&[u8]; 15] = [
        b"+OK\r\n",
        b"-ERR no\r\n",
        b":12\r\n",
        b"$5\r\nhello\r\n",
        b"$0\r\n\r\n",
        b"$-1\r\n",
        b"*-1\r\n",
        b"*0\r\n",
        b"*2\r\n$1\r\na\r\n*2\r\n:1\r\n$-1\r\n",
        b"%1\r\n+a\r\n*1\r\n_\r\n",
        b"~2\r\n#t\r\n,1.5\r\n",
        b"|1\r\n+ttl\r\n:3\r\n$1\r\nx\r\n",
        b">2\r\n+message\r\n=5\r\ntxt:a\r\n",
        b"*1\r\n|1\r\n+a\r\n+b\r\n:1\r\n",
        b"(123456789012345678901234567890\r\n",
    ];

    #[test]
    fn the_length_of_each_reply_is_measured() {
        for reply in REPLIES {
            let mut followed = reply.to_vec();
            followed.extend(b"+next\r\n");
            let extent = Framer::default().measure(&followed);
            assert_eq!(extent, Ok(FrameLength::Whole(reply.len())), "{}", reply.escape_ascii());
        }
    }

    #[test]
    fn skipping_ends_with_the_frame_however_it_is_split() {
        let mut skipper = FrameSkipper::default();
        for reply in REPLIES {
            for size in 1..=reply.len() {
                let stream = [reply, b"+next\r\n"].concat();
                let (mut chunks, mut input) = (stream.chunks(size), BytesMut::new());
                while !skipper.skip(&mut input).unwrap() {
                    input.extend_from_slice(chunks.next().unwrap());
                }
                input.extend(chunks.flatten());
                assert_eq!(input, "+next\r\n", "{} in chunks of {size}", reply.escape_ascii());
            }
        }
    }

    #[test]
    fn a_partial_value_reports_the_missing_length() {
        assert_eq!(Framer::default().measure(b"$100\r\nab"), Ok(FrameLength::Missing(100)));
        assert!(Framer::default().measure(b"$600000000\r\n").is_err());
        assert!(Framer::default().measure(b"HTTP/1.1 400\r\n").is_err());
    }

    #[test]
    fn replies_with_any_value_do_not_mean_absent() {
        for reply in ["$1\r\n1\r\n", "*2\r\n$-1\r\n$2\r\n00\r\n", ":1\r\n", "+string\r\n"] {
            assert!(!may_mean_absent(reply.as_bytes()), "{reply:?}");
        }
        assert!(may_mean_absent(b"%0\r\n") && may_mean_absent(b"*2\r\n_\r\n_\r\n"));
    }

    #[test]
    fn arrays_are_split_into_their_elements() {
        let elements = elements_of(b"*3\r\n$1\r\na\r\n*1\r\n:1\r\n$-1\r\n").unwrap();
        assert_eq!(elements, [b"$1\r\na\r\n".as_slice(), b"*1\r\n:1\r\n", b"$-1\r\n"]);
        assert_eq!(elements_of(b"+OK\r\n"), None);
        assert_eq!((integer(b":-7\r\n"), integer(b"+7\r\n")), (Some(-7), None));
        assert_eq!(
            (text(b"$2\r\nab\r\n"), text(b"+ab\r\n")),
            (Some(&b"ab"[..]), Some(&b"ab"[..]))
        );
    }
}
