//! An incremental parser for client requests.

use bytes::{Bytes, BytesMut};
use quorate_model::redis::Arguments;

use super::compose::command;
use super::{FrameLength, Malformed, inline_line, line, number};

/// Limits on the number of arguments and on the length of one, as in Redis.
const ARGS_MAX: i64 = 1024 * 1024;
const ARG_BYTES_MAX: i64 = 512 * 1024 * 1024;
/// Longest request: what Redis lets a client send before it is served (`client-query-buffer-limit`).
const REQUEST_MAX: usize = 1024 * 1024 * 1024;

/// The start and end offsets of an argument.
type Span = (u32, u32);

/// An encoded request with the offsets of its arguments.
#[derive(Debug, Clone, Default)]
pub(crate) struct Request {
    /// The bytes that are forwarded to a server.
    pub(crate) bytes: Bytes,
    words: Vec<Span>,
}

impl Request {
    /// The command's name.
    pub(crate) fn name(&self) -> &[u8] {
        self.get(0).unwrap_or_default()
    }

    /// The argument at index `at`; the command name is at 0.
    pub(crate) fn get(&self, at: usize) -> Option<&[u8]> {
        let (start, end) = *self.words.get(at)?;
        self.bytes.get(start as usize..end as usize)
    }

    /// The number of arguments, including the command name.
    pub(crate) fn len(&self) -> usize {
        self.words.len()
    }

    /// The arguments from index `at` on.
    pub(crate) fn from(&self, at: usize) -> impl Iterator<Item = &[u8]> {
        (at..self.len()).filter_map(|at| self.get(at))
    }

    /// Whether the argument at `at` equals `word`, ignoring case.
    pub(crate) fn arg_is(&self, at: usize, word: &str) -> bool {
        self.get(at)
            .is_some_and(|found| found.eq_ignore_ascii_case(word.as_bytes()))
    }

    /// A copy with one argument replaced.
    pub(crate) fn with(&self, at: usize, word: &[u8]) -> Self {
        let words = self.from(0).enumerate();
        Self::of(
            &words
                .map(|(nth, own)| if nth == at { word } else { own })
                .collect::<Vec<_>>(),
        )
    }

    /// Encodes a request from its arguments.
    pub(crate) fn of(words: &[&[u8]]) -> Self {
        Self::read(&command(words)).unwrap_or_default()
    }

    /// Parses one complete request.
    pub(crate) fn read(bytes: &Bytes) -> Option<Self> {
        let mut reader = Reader::default();
        match reader.measure(bytes) {
            Ok(FrameLength::Whole(_)) => Some(reader.take(bytes.clone())),
            _ => None,
        }
    }
}

impl Arguments for Request {
    fn count(&self) -> usize {
        self.len()
    }

    fn word(&self, at: usize) -> Option<&[u8]> {
        self.get(at)
    }
}

/// Parses requests incrementally, without scanning an argument twice.
#[derive(Debug, Default)]
pub(crate) struct Reader {
    at: usize,
    /// The number of arguments still expected; `None` until the array header has arrived.
    left: Option<i64>,
    words: Vec<Span>,
}

impl Reader {
    /// Takes the next request from `input`, or returns the minimum number of missing bytes.
    pub(crate) fn next(&mut self, input: &mut BytesMut) -> Result<Result<Request, usize>, Malformed> {
        loop {
            // Inline commands come from people and from some health checks.
            if self.left.is_none() && input.first().is_some_and(|byte| *byte != b'*') {
                let Some((text, end)) = inline_line(input, 0)? else {
                    return Ok(Err(1));
                };
                let request = inline(text)?;
                drop(input.split_to(end));
                match request {
                    Some(request) => return Ok(Ok(request)),
                    None => continue,
                }
            }
            match self.measure(input)? {
                FrameLength::Missing(more) => return Ok(Err(more)),
                FrameLength::Whole(length) => {
                    let bytes = input.split_to(length).freeze();
                    let request = self.take(bytes);
                    // An empty list is no request.
                    if request.len() > 0 {
                        return Ok(Ok(request));
                    }
                }
            }
        }
    }

    /// Gives a request's memory back, to be used for the next one.
    pub(crate) fn reuse(&mut self, request: Request) {
        if self.left.is_none() && self.words.capacity() < request.words.capacity() {
            self.words = request.words;
            self.words.clear();
        }
    }

    fn take(&mut self, bytes: Bytes) -> Request {
        (self.at, self.left) = (0, None);
        Request {
            bytes,
            words: std::mem::take(&mut self.words),
        }
    }

    fn measure(&mut self, bytes: &[u8]) -> Result<FrameLength, Malformed> {
        let mut left = match self.left {
            Some(left) => left,
            None => {
                let Some((text, next)) = line(bytes, 1)? else {
                    return Ok(FrameLength::Missing(1));
                };
                let count = number(text).filter(|count| *count <= ARGS_MAX);
                self.at = next;
                count.ok_or(Malformed("invalid multibulk length"))?
            }
        };
        while left > 0 {
            self.left = Some(left);
            match bytes.get(self.at) {
                None => return Ok(FrameLength::Missing(1)),
                Some(b'$') => {}
                Some(_) => return Err(Malformed("expected '$'")),
            }
            let Some((text, start)) = line(bytes, self.at + 1)? else {
                return Ok(FrameLength::Missing(1));
            };
            let length = number(text).filter(|length| (0..=ARG_BYTES_MAX).contains(length));
            let length = length.and_then(|length| usize::try_from(length).ok());
            let end = start + length.ok_or(Malformed("invalid bulk length"))?;
            if end > REQUEST_MAX {
                return Err(Malformed("too big a request"));
            }
            if bytes.len() < end + 2 {
                return Ok(FrameLength::Missing(end + 2 - bytes.len()));
            }
            if bytes.get(end..end + 2) != Some(b"\r\n") {
                return Err(Malformed("expected CRLF"));
            }
            if let (Ok(start), Ok(end)) = (u32::try_from(start), u32::try_from(end)) {
                self.words.push((start, end));
            }
            self.at = end + 2;
            left -= 1;
        }
        Ok(FrameLength::Whole(self.at))
    }
}

/// Parses an inline command. Arguments may be quoted, with backslash escapes inside the quotes.
fn inline(text: &[u8]) -> Result<Option<Request>, Malformed> {
    let unbalanced = Malformed("unbalanced quotes in request");
    let mut words: Vec<Vec<u8>> = Vec::new();
    let mut rest = text.trim_ascii();
    while let Some(first) = rest.first().copied() {
        let mut word = Vec::new();
        if matches!(first, b'"' | b'\'') {
            rest = rest.get(1..).unwrap_or_default();
            loop {
                let (byte, after) = rest.split_first().ok_or_else(|| unbalanced.clone())?;
                rest = after;
                match byte {
                    byte if *byte == first => break,
                    b'\\' => {
                        let (byte, after) = rest.split_first().ok_or_else(|| unbalanced.clone())?;
                        rest = after;
                        word.push(match byte {
                            b'n' => b'\n',
                            b'r' => b'\r',
                            b't' => b'\t',
                            other => *other,
                        });
                    }
                    byte => word.push(*byte),
                }
            }
            if rest.first().is_some_and(|byte| !byte.is_ascii_whitespace()) {
                return Err(unbalanced);
            }
        } else {
            let end = rest.iter().position(u8::is_ascii_whitespace).unwrap_or(rest.len());
            let (plain, after) = rest.split_at(end);
            word.extend_from_slice(plain);
            rest = after;
        }
        words.push(word);
        rest = rest.trim_ascii_start();
    }
    let words: Vec<&[u8]> = words.iter().map(Vec::as_slice).collect();
    Ok((!words.is_empty()).then(|| Request::of(&words)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn all(reader: &mut Reader, input: &mut BytesMut) -> Vec<Vec<Vec<u8>>> {
        let mut found = Vec::new();
        while let Ok(Ok(request)) = reader.next(input) {
            found.push(request.from(0).map(<[u8]>::to_vec).collect());
            reader.reuse(request);
        }
        found
    }

    #[test]
    fn typed_commands_are_sent_on_as_clients_send_them() {
        let mut input = BytesMut::from("\r\nSET a  \"1 \\\"2\"\r\n*0\r\nPING\n");
        let requests = all(&mut Reader::default(), &mut input);
        assert_eq!(
            requests,
            [
                vec![b"SET".to_vec(), b"a".to_vec(), b"1 \"2".to_vec()],
                vec![b"PING".to_vec()]
            ]
        );
        assert_eq!(Request::of(&[b"GET", b"a"]).bytes, "*2\r\n$3\r\nGET\r\n$1\r\na\r\n");
    }

    #[test]
    fn a_malformed_request_ends_with_the_servers_error_text() {
        for (sent, expected) in [
            ("SET a \"b\r\n", "Protocol error: unbalanced quotes in request"),
            ("*x\r\n", "Protocol error: invalid multibulk length"),
            ("*1\r\n:1\r\n", "Protocol error: expected '$'"),
            ("*1\n$4\nPING\n", "Protocol error: expected CRLF"),
            ("*1\r\n$04\r\n", "Protocol error: invalid bulk length"),
            ("*1\r\n$-1\r\n", "Protocol error: invalid bulk length"),
            ("*1\r\n$999999999999\r\n", "Protocol error: invalid bulk length"),
        ] {
            let error = Reader::default().next(&mut BytesMut::from(sent)).unwrap_err();
            assert_eq!(error.to_string(), expected);
        }
    }
}
