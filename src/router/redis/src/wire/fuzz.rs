//! Fuzzes the reply framer and the request reader with valid and damaged streams, split at arbitrary points.
//!
//! The `redis` crate is the reference parser. `cargo test` runs a few hundred cases; `make fuzz` runs for a given time.

use bytes::BytesMut;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::{Index, select};
use redis::{Value, parse_redis_value};

use super::frame::{Framer, elements_of, integer, text};
use super::request::{Reader, Request};
use super::{FrameLength, LINE_MAX, Malformed};

/// The most that a parser may request its caller to reserve: the longest value and its line end.
const RESERVE_MAX: usize = 512 * 1024 * 1024 + 2;

/// Tokens to insert: RESP syntax, and numbers at the limits.
const TOKENS: [&str; 22] = [
    "\r",
    "\n",
    "\r\n",
    "*",
    "$",
    "%",
    "|",
    "+",
    "-",
    "0",
    "1",
    " ",
    "\"",
    "\\",
    "-1",
    "*0\r\n",
    "$0\r\n",
    "536870912",
    "536870913",
    "4294967295",
    "999999999999999999",
    "18446744073709551616",
];

/// One change of a stream.
#[derive(Debug, Clone)]
enum Damage {
    Replace(u8),
    Insert(&'static str),
    Remove(usize),
    Repeat(usize),
    Truncate,
    /// A line around the longest that is allowed.
    Stretch(usize),
}

fn damage() -> impl Strategy<Value = Damage> {
    prop_oneof![
        20 => any::<u8>().prop_map(Damage::Replace),
        60 => select(&TOKENS[..]).prop_map(Damage::Insert),
        40 => (1_usize..4).prop_map(Damage::Remove),
        10 => (1_usize..40).prop_map(Damage::Repeat),
        5 => Just(Damage::Truncate),
        1 => (LINE_MAX - 8..LINE_MAX + 8).prop_map(Damage::Stretch),
    ]
}

/// Valid messages one after the other, with up to three changes.
fn damaged(message: impl Strategy<Value = Vec<u8>>) -> impl Strategy<Value = Vec<u8>> {
    (vec(message, 1..4), vec((any::<Index>(), damage()), 1..4)).prop_map(|(messages, changes)| {
        let mut bytes = messages.concat();
        for (at, damage) in changes {
            let at = at.index(bytes.len() + 1);
            let upto = |length: usize| (at + length).min(bytes.len());
            let (end, new) = match damage {
                Damage::Replace(byte) => (upto(1), vec![byte]),
                Damage::Insert(token) => (at, token.as_bytes().to_vec()),
                Damage::Remove(length) => (upto(length), Vec::new()),
                Damage::Repeat(length) => (at, bytes[at..upto(length)].to_vec()),
                Damage::Truncate => (bytes.len(), Vec::new()),
                Damage::Stretch(length) => (at, vec![b'7'; length]),
            };
            bytes.splice(at..end, new);
        }
        bytes
    })
}

/// How many bytes of a stream have arrived at each read: byte by byte, or at these places. The last is all of them.
fn arrivals(length: usize, cuts: &[Index]) -> Vec<usize> {
    if cuts.is_empty() && length < 1000 {
        return (0..=length).collect();
    }
    let mut ends: Vec<usize> = cuts.iter().map(|cut| cut.index(length + 1)).chain([length]).collect();
    ends.sort_unstable();
    ends
}

fn cuts() -> impl Strategy<Value = Vec<Index>> {
    vec(any::<Index>(), 0..5)
}

/// Any bytes, with many that look like RESP.
fn word() -> impl Strategy<Value = Vec<u8>> {
    vec(prop_oneof![any::<u8>(), select(&b"\r\n*$1"[..])], 0..14)
}

fn bulk(kind: char, value: &[u8]) -> Vec<u8> {
    [format!("{kind}{}\r\n", value.len()).as_bytes(), value, b"\r\n"].concat()
}

fn aggregate(kind: char, count: usize, elements: &[Vec<u8>]) -> Vec<u8> {
    [format!("{kind}{count}\r\n").into_bytes(), elements.concat()].concat()
}

/// A reply of any type of RESP2 and RESP3.
fn reply() -> impl Strategy<Value = Vec<u8>> {
    let fixed = [
        "+OK",
        "-ERR no",
        "$-1",
        "*-1",
        "_",
        "#t",
        ",-1.5",
        ",inf",
        "(123456789012345678901234567890",
    ];
    let leaf = prop_oneof![
        100 => select(fixed.to_vec()).prop_map(|line| format!("{line}\r\n").into_bytes()),
        50 => any::<i64>().prop_map(|number| format!(":{number}\r\n").into_bytes()),
        100 => word().prop_map(|value| bulk('$', &value)),
        20 => word().prop_map(|value| bulk('!', &value)),
        20 => word().prop_map(|value| bulk('=', &[b"txt:", &value[..]].concat())),
        // A script may return a status or an error of any length.
        1 => (LINE_MAX - 8..LINE_MAX + 8).prop_map(|length| format!("+{}\r\n", "x".repeat(length)).into_bytes()),
    ];
    leaf.prop_recursive(4, 16, 4, |inner| {
        (select(&['*', '~', '%', '|', '>'][..]), vec(inner, 0..5)).prop_map(|(kind, mut elements)| {
            let pairs = elements.len() / 2;
            match kind {
                '%' => aggregate(kind, pairs, &elements[..2 * pairs]),
                '|' => [aggregate(kind, pairs, &elements[..2 * pairs]), bulk('$', b"the reply")].concat(),
                _ => {
                    if kind == '>' {
                        elements.insert(0, bulk('$', b"message"));
                    }
                    aggregate(kind, elements.len(), &elements)
                }
            }
        })
    })
}

fn words() -> impl Strategy<Value = Vec<Vec<u8>>> {
    vec(word(), 1..5)
}

fn packed(words: &[Vec<u8>]) -> Vec<u8> {
    redis::Cmd::new().arg(words).get_packed_command()
}

fn request() -> impl Strategy<Value = Vec<u8>> {
    let inline = ["PING\r\n", "SET a \"b \\\" c\"\r\n", "get 'a'\n", "\r\n", "*-1\r\n"];
    prop_oneof![
        4 => words().prop_map(|words| packed(&words)),
        1 => select(inline.to_vec()).prop_map(|line| line.as_bytes().to_vec()),
    ]
}

/// The replies of a stream, and the error that ends it.
fn frames<'a>(stream: &'a [u8], arrivals: &[usize]) -> (Vec<&'a [u8]>, Option<Malformed>) {
    let (mut framer, mut start, mut minimum_end, mut found) = (Framer::default(), 0, 0, Vec::new());
    for &end in arrivals {
        loop {
            match framer.measure(&stream[start..end]) {
                Ok(FrameLength::Whole(length)) => {
                    found.push(&stream[start..start + length]);
                    start += length;
                    assert!(
                        length > 0 && start >= minimum_end,
                        "the frame is shorter than the reported minimum"
                    );
                }
                Ok(FrameLength::Missing(more)) => {
                    assert!((1..=RESERVE_MAX).contains(&more), "{more} bytes are missing");
                    minimum_end = end + more;
                    break;
                }
                Err(error) => return (found, Some(error)),
            }
        }
    }
    (found, None)
}

/// The requests of a stream, and the error that ends it.
fn requests(stream: &[u8], arrivals: &[usize]) -> (Vec<Vec<Vec<u8>>>, Option<Malformed>) {
    let (mut reader, mut input, mut start, mut found) = (Reader::default(), BytesMut::new(), 0, Vec::new());
    for &end in arrivals {
        input.extend_from_slice(&stream[start..end]);
        start = end;
        loop {
            match reader.next(&mut input) {
                Ok(Ok(request)) => {
                    found.push(checked(&request));
                    reader.reuse(request);
                }
                Ok(Err(more)) => {
                    assert!((1..=RESERVE_MAX).contains(&more), "{more} bytes are missing");
                    let is_inline = input.first() != Some(&b'*');
                    assert!(!is_inline || input.len() < LINE_MAX, "a line without an end is kept");
                    break;
                }
                Err(error) => return (found, Some(error)),
            }
        }
    }
    (found, None)
}

/// Returns a request's arguments, after checking that a server would parse exactly these from its bytes. The bytes go
/// to a shared connection.
fn checked(request: &Request) -> Vec<Vec<u8>> {
    let words: Vec<Vec<u8>> = request.from(0).map(<[u8]>::to_vec).collect();
    assert!(!words.is_empty());
    assert_eq!(
        request.bytes,
        packed(&words),
        "it is not sent on as client libraries write it"
    );
    let values = words.iter().cloned().map(Value::BulkString).collect();
    assert_eq!(parse_redis_value(&request.bytes).unwrap(), Value::Array(values));
    words
}

proptest! {
    #[test]
    fn valid_replies_are_found_in_any_pieces(replies in vec(reply(), 1..4), cuts in cuts()) {
        let stream = replies.concat();
        let (found, error) = frames(&stream, &arrivals(stream.len(), &cuts));
        prop_assert_eq!(error, None);
        prop_assert_eq!(&found, &replies);
        for reply in found {
            let value = parse_redis_value(reply).unwrap();
            if let Value::Array(values) | Value::Set(values) = value {
                let elements = elements_of(reply).unwrap().into_iter();
                let elements: Vec<Value> = elements.map(|element| parse_redis_value(element).unwrap()).collect();
                prop_assert_eq!(elements, values);
            } else if let Value::BulkString(value) = value {
                prop_assert_eq!(text(reply), Some(&value[..]));
            }
        }
    }

    #[test]
    fn damaged_replies_end_where_the_redis_crate_ends_them(stream in damaged(reply()), cuts in cuts()) {
        let whole = frames(&stream, &[stream.len()]);
        prop_assert_eq!(&frames(&stream, &arrivals(stream.len(), &cuts)), &whole);
        let mut rest = &stream[..];
        for reply in whole.0 {
            let _ = (elements_of(reply), text(reply));
            if let Ok(value) = parse_redis_value(rest) {
                prop_assert!(parse_redis_value(reply).is_ok(), "it ends too early");
                prop_assert!(parse_redis_value(&reply[..reply.len() - 1]).is_err(), "it ends too late");
                prop_assert!(integer(reply).is_none_or(|number| value == Value::Int(number)));
            }
            rest = &rest[reply.len()..];
        }
    }

    #[test]
    fn valid_requests_are_found_in_any_pieces(sent in vec(words(), 1..5), cuts in cuts()) {
        let stream: Vec<u8> = sent.iter().flat_map(|words| packed(words)).collect();
        prop_assert_eq!(requests(&stream, &arrivals(stream.len(), &cuts)), (sent, None));
    }

    #[test]
    fn damaged_requests_never_reach_a_server(stream in damaged(request()), cuts in cuts()) {
        let whole = requests(&stream, &[stream.len()]);
        prop_assert_eq!(requests(&stream, &arrivals(stream.len(), &cuts)), whole);
    }
}
