//! Keys under which SeaweedFS cannot keep an object. It treats a key as a path, so `x//y` overwrites `x/y`, and `x/` has no content.

use http::Method;
use percent_encoding::percent_decode_str;

use crate::request::{COPY_SOURCE, Kind, RequestInfo};

const ALIAS_MESSAGE: &str = "request refused: SeaweedFS normalises a key with a leading or double slash, a backslash, or a segment . or .., \
    and would change another object. Use the key that a listing shows (see s3.allow_unsafe_requests)";
const DIRECTORY_CONTENT_MESSAGE: &str = "request refused: SeaweedFS loses the content of a key that ends in a slash. Use another key, or send an \
    empty directory marker";
pub(super) const LEAVES_BUCKET_MESSAGE: &str = "request refused: a key or an id has a segment . or .., with which SeaweedFS could \
    reach another bucket. A DeleteObjects list must be plain XML, without CDATA, and smaller than 8 MiB";
/// More than 1,000 keys of 1,024 bytes take, even if every byte is escaped.
pub(super) const LIST_BYTES_MAX: usize = 8 << 20;
const UPLOADS_MESSAGE: &str = "request refused: SeaweedFS keeps multipart uploads in the directory .uploads, which would replace \
    this object. Use another key";

/// Why the request must not be forwarded. `body` is known only if it is small.
pub(super) fn refusal_reason(request_info: &RequestInfo, body: Option<&[u8]>) -> Option<&'static str> {
    if matches!(request_info.kind, Kind::Read | Kind::HeadBucket) {
        return None;
    }
    let key = percent_decode_str(request_info.names().1).decode_utf8_lossy();
    if key.is_empty() {
        let list = String::from_utf8_lossy(body.filter(|_| request_info.deletes())?);
        return listed_keys(&list).any(is_alias).then_some(ALIAS_MESSAGE);
    }
    if is_alias(&key) {
        return Some(ALIAS_MESSAGE);
    }
    if key == ".uploads" && request_info.stores_object() {
        return Some(UPLOADS_MESSAGE);
    }
    (key.ends_with('/') && has_content(request_info)).then_some(DIRECTORY_CONTENT_MESSAGE)
}

/// Whether it is a `DeleteObjects`.
pub(super) fn deletes_list(request_info: &RequestInfo) -> bool {
    request_info.head.method == Method::POST && request_info.deletes()
}

/// Whether a name that no policy sees could lead out of the request's bucket: a key or version id in the `list` of a
/// `DeleteObjects`, or an id in the query. SeaweedFS before 4.34 makes paths of them.
pub(super) fn may_leave_bucket(request_info: &RequestInfo, list: &[u8]) -> bool {
    let query = request_info.head.uri.query().unwrap_or_default();
    let mut pairs = query.split('&').filter_map(|pair| pair.split_once('='));
    let has_path_as_id = pairs.any(|(name, value)| {
        let [name, value] = [name, value].map(|it| percent_decode_str(it).decode_utf8_lossy());
        matches!(&*name, "uploadId" | "versionId") && climbs(&value)
    });
    has_path_as_id || (deletes_list(request_info) && (list.len() >= LIST_BYTES_MAX || list_climbs(list)))
}

fn climbs(path: &str) -> bool {
    path.split(['/', '\\']).any(|segment| segment == "..")
}

/// Judges all text of the XML, so that no spelling of an element's name hides a key. Markup can split `..` in two, so a
/// single dot counts too. No client writes CDATA, comments or references to a dot or a slash.
fn list_climbs(xml: &[u8]) -> bool {
    let xml = String::from_utf8_lossy(xml);
    let hides_separator = xml.split("&#").skip(1).any(|rest| {
        let digits = rest.split(';').next().unwrap_or_default();
        let code = digits
            .strip_prefix('x')
            .map_or_else(|| digits.parse(), |hex| u32::from_str_radix(hex, 16));
        code.ok()
            .and_then(char::from_u32)
            .is_none_or(|it| matches!(it, '.' | '/' | '\\'))
    });
    let mut segments = xml.split(['<', '>', '/', '\\']);
    hides_separator || xml.contains("<!") || segments.any(|segment| matches!(segment, "." | ".."))
}

/// The keys of a `DeleteObjects` request. There are none for other requests, or if the body is not in memory.
pub(super) fn deleted_by(request_info: &RequestInfo, body: Option<&[u8]>) -> Vec<String> {
    let body = body.filter(|_| request_info.deletes() && request_info.names().1.is_empty());
    let xml = String::from_utf8_lossy(body.unwrap_or_default());
    listed_keys(&xml).map(unescape).collect()
}

/// The keys of a `DeleteObjects` request, still escaped for XML.
fn listed_keys(xml: &str) -> impl Iterator<Item = &str> {
    let keys = xml.split("<Key>").skip(1);
    keys.filter_map(|rest| Some(rest.split_once("</Key>")?.0))
}

/// Replaces the references that clients write for the special characters of XML.
fn unescape(key: &str) -> String {
    let references = [
        ("&lt;", "<"),
        ("&gt;", ">"),
        ("&quot;", "\""),
        ("&#34;", "\""),
        ("&apos;", "'"),
        ("&#39;", "'"),
        ("&amp;", "&"),
    ];
    let replace = |key: String, (reference, character)| key.replace::<&str>(reference, character);
    references.into_iter().fold(key.to_owned(), replace)
}

fn is_alias(key: &str) -> bool {
    let mut segments = key.strip_suffix('/').unwrap_or(key).split('/');
    key.contains('\\') || segments.any(|segment| matches!(segment, "" | "." | ".."))
}

fn has_content(request_info: &RequestInfo) -> bool {
    let header = |name| {
        request_info
            .head
            .headers
            .get(name)
            .and_then(|value| value.to_str().ok())
    };
    match request_info.kind {
        Kind::Put => header("x-amz-decoded-content-length")
            .map_or_else(|| request_info.length() != Some(0), |length| length != "0"),
        Kind::Copy => {
            let source = header(COPY_SOURCE).and_then(|source| source.split('?').next());
            percent_decode_str(source.unwrap_or_default()).last() != Some(b'/')
        }
        _ => request_info.head.method == Method::POST && request_info.parameter("uploads").is_some(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_spelling_of_a_parent_directory_passes_in_a_list_of_keys() {
        let list = |key: &str| {
            format!("<?xml version=\"1.0\"?><Delete xmlns=\"http://a.b/c/\"><Object>{key}</Object></Delete>")
        };
        for key in [
            "<Key>a..b/.c/d.</Key>",
            "<Key>a&amp;&#39;&#xD;</Key><VersionId>null</VersionId>",
        ] {
            assert!(!list_climbs(list(key).as_bytes()), "{key}");
        }
        for key in [
            "<Key>../other/k</Key>",
            "<s:Key a='b'>a\\..\\..\\other</s:Key>",
            "<Key>&#46;&#x2E;/other</Key>",
            "<Key>..&#47;other</Key>",
            "<Key>.<a/>./other</Key>",
            "<Key><![CDATA[../other]]></Key>",
            "<Key>k</Key><VersionId>x/../../../other/k</VersionId>",
        ] {
            assert!(list_climbs(list(key).as_bytes()), "{key}");
        }
    }
}
