//! Keys under which SeaweedFS cannot keep an object. It treats a key as a path, so `x//y` overwrites `x/y`, and `x/` has no content.

use http::Method;
use percent_encoding::percent_decode_str;

use crate::request::{Ask, COPY_SOURCE, Kind};

const ALIAS: &str = "request refused: SeaweedFS normalises a key with a leading or double slash, a backslash, or a segment . or .., \
    and would change another object. Use the key that a listing shows (see s3.allow_unsafe_requests)";
const CONTENT: &str = "request refused: SeaweedFS loses the content of a key that ends in a slash. Use another key, or send an \
    empty directory marker";

/// Why the request must not be forwarded. `body` is known only if it is small.
pub(super) fn objection(ask: &Ask, body: Option<&[u8]>) -> Option<&'static str> {
    if matches!(ask.kind, Kind::Read | Kind::HeadBucket) {
        return None;
    }
    let key = percent_decode_str(ask.names().1).decode_utf8_lossy();
    if key.is_empty() {
        let list = String::from_utf8_lossy(body.filter(|_| ask.deletes())?);
        let mut keys = list.split("<Key>").skip(1).filter_map(|rest| rest.split_once("</Key>"));
        return keys.any(|(key, _)| is_alias(key)).then_some(ALIAS);
    }
    if is_alias(&key) {
        return Some(ALIAS);
    }
    (key.ends_with('/') && has_content(ask)).then_some(CONTENT)
}

fn is_alias(key: &str) -> bool {
    let mut segments = key.strip_suffix('/').unwrap_or(key).split('/');
    key.contains('\\') || segments.any(|segment| matches!(segment, "" | "." | ".."))
}

fn has_content(ask: &Ask) -> bool {
    let header = |name| ask.head.headers.get(name).and_then(|value| value.to_str().ok());
    match ask.kind {
        Kind::Put => {
            header("x-amz-decoded-content-length").map_or_else(|| ask.length() != Some(0), |length| length != "0")
        }
        Kind::Copy => {
            let source = header(COPY_SOURCE).and_then(|source| source.split('?').next());
            percent_decode_str(source.unwrap_or_default()).last() != Some(b'/')
        }
        _ => ask.head.method == Method::POST && ask.parameter("uploads").is_some(),
    }
}
