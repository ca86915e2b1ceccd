//! The parameters of a listing request.
//!
//! The gateway authorises a request by its prefix, and the router then lists that prefix. Rule: a query that the two
//! could read differently is refused.

use std::collections::BTreeMap;

use http::Method;
use percent_encoding::percent_decode_str;

use super::marker::Marker;
use super::versions;
use crate::request::{RequestInfo, is_signature_parameter};

/// The default page size.
const MAX_KEYS_DEFAULT: usize = 1000;
/// A larger `max-keys` gets pages of this size. Gateways allow more than Amazon S3's 1000, and clients may rely on it.
const PAGE_KEYS_MAX: usize = 10_000;
/// The longest prefix, delimiter or marker, in bytes. A key has up to 1024.
const VALUE_BYTES_MAX: usize = 4096;
/// Parameters that make a `GET` of a bucket another operation. A gateway's response decides about all others.
const SUBRESOURCES: [&str; 13] = [
    "acl",
    "cors",
    "encryption",
    "lifecycle",
    "location",
    "object-lock",
    "ownershipControls",
    "policy",
    "publicAccessBlock",
    "requestPayment",
    "tagging",
    "uploads",
    "versioning",
];

/// The three listing operations.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Operation {
    ListObjects,
    ListObjectsV2,
    ListObjectVersions,
}

/// A listing request, decoded. An absent parameter is empty.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Query {
    pub(super) operation: Operation,
    pub(super) bucket: String,
    pub(super) prefix: String,
    pub(super) delimiter: String,
    /// `marker`, `start-after` or `key-marker`, as the client sent it.
    pub(super) marker: String,
    pub(super) version_id_marker: String,
    pub(super) continuation_token: Option<String>,
    pub(super) max_keys: usize,
    pub(super) encodes_keys: bool,
    pub(super) wants_owner: bool,
}

/// Why a listing request gets `400 InvalidArgument`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum InvalidQuery {
    #[error("the query has a repeated parameter, an unescaped semicolon or percent sign, or text that is not UTF-8")]
    Ambiguous,
    #[error("a prefix, delimiter or marker is longer than {VALUE_BYTES_MAX} bytes")]
    TooLong,
    #[error("max-keys must be an integer from 0 to 2147483647")]
    MaxKeys,
    #[error("encoding-type must be url")]
    EncodingType,
    #[error("version-id-marker must be a version id, and needs a key-marker")]
    VersionIdMarker,
}

impl Query {
    /// Returns `None` unless the request may be a listing.
    pub(crate) fn of(request_info: &RequestInfo) -> Option<Result<Self, InvalidQuery>> {
        let (bucket, key) = request_info.names();
        let bucket = percent_decode_str(bucket).decode_utf8().ok()?;
        let is_bucket = bucket.starts_with(|first: char| first.is_ascii_alphanumeric())
            && bucket
                .bytes()
                .all(|it| it.is_ascii_alphanumeric() || b"-._".contains(&it));
        let has_subresource = || SUBRESOURCES.iter().any(|name| request_info.parameter(name).is_some());
        if request_info.head.method != Method::GET || !is_bucket || !key.is_empty() || has_subresource() {
            return None;
        }
        Some(Self::parse(&bucket, request_info.head.uri.query().unwrap_or_default()))
    }

    pub(super) fn parse(bucket: &str, query: &str) -> Result<Self, InvalidQuery> {
        let parameters = parameters(query)?;
        let value = |name| parameters.get(name).map_or("", String::as_str);
        let text = |name| match value(name) {
            long if long.len() > VALUE_BYTES_MAX => Err(InvalidQuery::TooLong),
            text => Ok(text.to_owned()),
        };
        let (operation, marker) = if value("list-type") == "2" {
            (Operation::ListObjectsV2, "start-after")
        } else if parameters.contains_key("versions") {
            (Operation::ListObjectVersions, "key-marker")
        } else {
            (Operation::ListObjects, "marker")
        };
        let has_token = operation == Operation::ListObjectsV2 && parameters.contains_key("continuation-token");
        let version_id_marker = match value("version-id-marker") {
            id if id.is_empty() || operation != Operation::ListObjectVersions => "",
            id if versions::is_id(id) && !value(marker).is_empty() => id,
            _ => return Err(InvalidQuery::VersionIdMarker),
        };
        Ok(Self {
            operation,
            bucket: bucket.to_owned(),
            prefix: text("prefix")?,
            delimiter: text("delimiter")?,
            marker: text(marker)?,
            version_id_marker: version_id_marker.to_owned(),
            continuation_token: has_token.then(|| text("continuation-token")).transpose()?,
            max_keys: max_keys(value("max-keys"))?,
            encodes_keys: match value("encoding-type") {
                "" => false,
                "url" => true,
                _ => return Err(InvalidQuery::EncodingType),
            },
            wants_owner: operation != Operation::ListObjectsV2 || value("fetch-owner") == "true",
        })
    }

    /// The position after which the page begins.
    pub(super) fn start(&self) -> Marker {
        match self.continuation_token.as_deref() {
            None | Some("") => Marker::from_text(&self.marker, &self.version_id_marker),
            Some(token) => Marker::from_token(token),
        }
    }

    /// The most keys, versions and common prefixes in the page.
    pub(super) fn page_size(&self) -> usize {
        self.max_keys.min(PAGE_KEYS_MAX)
    }

    /// The common prefix into which the delimiter rolls a key up.
    pub(super) fn common_prefix<'a>(&self, key: &'a str) -> Option<&'a str> {
        let rest = key.strip_prefix(&self.prefix).filter(|_| !self.delimiter.is_empty())?;
        key.get(..self.prefix.len() + rest.find(&self.delimiter)? + self.delimiter.len())
    }
}

fn max_keys(text: &str) -> Result<usize, InvalidQuery> {
    if text.is_empty() {
        return Ok(MAX_KEYS_DEFAULT);
    }
    let count = text.parse::<i32>().ok().and_then(|count| usize::try_from(count).ok());
    count.ok_or(InvalidQuery::MaxKeys)
}

fn parameters(query: &str) -> Result<BTreeMap<String, String>, InvalidQuery> {
    let mut parameters = BTreeMap::new();
    for pair in query.split('&').filter(|pair| !pair.is_empty()) {
        let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
        if !is_signature_parameter(name) && parameters.insert(decode(name)?, decode(value)?).is_some() {
            return Err(InvalidQuery::Ambiguous);
        }
    }
    Ok(parameters)
}

/// A gateway ignores a parameter that has a semicolon or an incomplete escape.
fn decode(text: &str) -> Result<String, InvalidQuery> {
    let is_escape = |rest: &str| rest.bytes().take(2).filter(u8::is_ascii_hexdigit).count() == 2;
    if text.contains(';') || !text.split('%').skip(1).all(is_escape) {
        return Err(InvalidQuery::Ambiguous);
    }
    let text = text.replace('+', " ");
    let decoded = percent_decode_str(&text).decode_utf8();
    decoded.map(Into::into).map_err(|_| InvalidQuery::Ambiguous)
}

#[cfg(test)]
mod tests {
    use http::Request;

    use super::*;

    fn of(method: &str, path: &str) -> Option<Result<Query, InvalidQuery>> {
        let request = Request::builder().method(method).uri(path).body(()).unwrap();
        Query::of(&RequestInfo::new(request.into_parts().0))
    }

    #[test]
    fn listings_are_distinguished_from_other_requests() {
        for (method, path, expected) in [
            ("GET", "/b", Some(Operation::ListObjects)),
            ("GET", "/b/?prefix=acl", Some(Operation::ListObjects)),
            ("GET", "/b?versions&list-type=2", Some(Operation::ListObjectsV2)),
            ("GET", "/b?versions=", Some(Operation::ListObjectVersions)),
            ("GET", "/b?location", None),
            ("GET", "/b/k?list-type=2", None),
            ("GET", "/b%2F..%2Fc", None),
            ("GET", "/..", None),
            ("GET", "/", None),
            ("HEAD", "/b", None),
        ] {
            let operation = of(method, path).map(|query| query.unwrap().operation);
            assert_eq!(operation, expected, "{method} {path}");
        }
    }

    #[test]
    fn a_query_that_a_gateway_could_read_differently_is_refused() {
        for query in [
            "prefix=public/&prefix=secret/",
            "prefix=public/&%70refix=secret/",
            "prefix=secret;",
            "prefix=secret%2",
            "prefix=%FF",
        ] {
            assert_eq!(Query::parse("b", query), Err(InvalidQuery::Ambiguous), "{query}");
        }
        let query = Query::parse("b", "prefix=a+b%2B%3B&X-Amz-SignedHeaders=host;date").unwrap();
        assert_eq!(query.prefix, "a b+;");
    }

    #[test]
    fn invalid_values_are_refused() {
        for (query, expected) in [
            ("max-keys=-1", InvalidQuery::MaxKeys),
            ("versions&max-keys=ten", InvalidQuery::MaxKeys),
            ("encoding-type=base64", InvalidQuery::EncodingType),
            ("versions&version-id-marker=null", InvalidQuery::VersionIdMarker),
            (
                "versions&key-marker=k&version-id-marker=../x",
                InvalidQuery::VersionIdMarker,
            ),
            (&format!("marker={}", "k".repeat(5000)), InvalidQuery::TooLong),
        ] {
            assert_eq!(Query::parse("b", query), Err(expected), "{query}");
        }
    }
}
