//! Classifies S3 requests and builds the copies that are sent to gateways.

use std::sync::OnceLock;
use std::time::Duration;

use http::header::{
    AUTHORIZATION, CONNECTION, CONTENT_LENGTH, EXPECT, HeaderName, IF_MATCH, IF_MODIFIED_SINCE, IF_NONE_MATCH,
    IF_UNMODIFIED_SINCE, TE, TRANSFER_ENCODING, UPGRADE,
};
use http::request::Parts;
use http::{HeaderMap, HeaderValue, Method, Request, StatusCode, Version};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use super::payload::Payload;

/// The characters that are percent-encoded in a path.
pub(super) const IN_PATH: &AsciiSet = &NON_ALPHANUMERIC.remove(b'/');
pub(super) const COPY_SOURCE: &str = "x-amz-copy-source";
const RENAME: &str = "renameObject";
/// A condition that always holds.
pub(super) const FAR_FUTURE: HeaderValue = HeaderValue::from_static("Fri, 01 Jan 2100 00:00:00 GMT");
/// Hop-by-hop headers.
static HOP_BY_HOP: [HeaderName; 7] = [
    CONNECTION,
    TE,
    TRANSFER_ENCODING,
    UPGRADE,
    EXPECT,
    HeaderName::from_static("keep-alive"),
    HeaderName::from_static("proxy-connection"),
];
const CONDITIONS: [HeaderName; 4] = [IF_MATCH, IF_MODIFIED_SINCE, IF_NONE_MATCH, IF_UNMODIFIED_SINCE];
/// Query parameters that select something other than an object's content.
const SUBRESOURCES: [&str; 6] = ["acl", "tagging", "retention", "legal-hold", "torrent", "attributes"];

/// Kinds of request that are treated differently.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// Reads an object, its headers or a listing, or otherwise changes nothing.
    Read,
    /// Checks whether a bucket exists.
    HeadBucket,
    /// Uploads a whole object.
    Put,
    /// Copies a whole object within the store.
    Copy,
    /// Uploads one part of a multipart upload.
    Part,
    /// Any other change. It is idempotent, except as described in [`super::completion`].
    OtherWrite,
}

/// A request that may be sent several times.
#[derive(Debug)]
pub(super) struct RequestInfo {
    pub(super) head: Parts,
    pub(super) kind: Kind,
    /// How long its checks at the filers took, before it was sent to a gateway.
    pub(super) checked_in: OnceLock<Duration>,
}

impl RequestInfo {
    pub(super) fn new(head: Parts) -> Self {
        let kind = kind(&head);
        Self {
            head,
            kind,
            checked_in: OnceLock::new(),
        }
    }

    /// The bucket and object names, as they appear in the path. The object name may be empty.
    pub(super) fn names(&self) -> (&str, &str) {
        names(self.head.uri.path())
    }

    /// The path of its object at a filer, encoded for a request.
    pub(super) fn filer_path(&self) -> String {
        let (bucket, key) = self.names();
        format!("/buckets/{bucket}/{}", utf8_percent_encode(&stored_name(key), IN_PATH))
    }

    /// The value of a query parameter, still percent-encoded.
    pub(super) fn parameter(&self, name: &str) -> Option<&str> {
        let mut pairs = self
            .head
            .uri
            .query()?
            .split('&')
            .map(|pair| pair.split_once('=').unwrap_or((pair, "")));
        pairs.find_map(|(found, value)| (found == name).then_some(value))
    }

    /// Whether the query selects something other than the bucket or object itself, such as its tags or one part.
    pub(super) fn has_subresource(&self) -> bool {
        parameters(self.head.uri.query()).any(|name| {
            !matches!(name, "" | "x-id" | "versionId")
                && !name.starts_with("response-")
                && !is_signature_parameter(name)
        })
    }

    /// Whether it addresses the content of an object.
    pub(super) fn is_for_content(&self) -> bool {
        !self.names().1.is_empty() && !self.has_subresource()
    }

    /// Whether it is a `CreateBucket`.
    pub(super) fn creates_bucket(&self) -> bool {
        let (bucket, key) = self.names();
        self.head.method == Method::PUT && !bucket.is_empty() && key.is_empty() && !self.has_subresource()
    }

    /// Whether it replaces a whole object.
    pub(super) const fn overwrites(&self) -> bool {
        matches!(self.kind, Kind::Put | Kind::Copy)
    }

    /// Whether it replaces a whole object, or begins or completes a multipart upload.
    pub(super) fn stores_object(&self) -> bool {
        let is_multipart = || {
            ["uploads", "uploadId"]
                .iter()
                .any(|name| self.parameter(name).is_some())
        };
        self.overwrites() || (self.head.method == Method::POST && is_multipart())
    }

    /// Whether it deletes something: `DELETE`, or `DeleteObjects`.
    pub(super) fn deletes(&self) -> bool {
        let mut names = parameters(self.head.uri.query());
        self.head.method == Method::DELETE || (self.head.method == Method::POST && names.any(|name| name == "delete"))
    }

    /// Whether it renames an object. The old name is in a header.
    pub(super) fn renames(&self) -> bool {
        parameters(self.head.uri.query()).any(|name| name == RENAME)
    }

    /// Whether the store copies an object or part for it, which takes time in proportion to the size.
    pub(super) fn copies(&self) -> bool {
        self.head.headers.contains_key(COPY_SOURCE)
    }

    /// Whether `status` may mean that something is missing. SeaweedFS reports a missing copy source with 400.
    pub(super) fn may_mean_not_found(&self, status: StatusCode) -> bool {
        status == StatusCode::NOT_FOUND || (status == StatusCode::BAD_REQUEST && self.copies())
    }

    /// Whether it is about names and settings only: filers answer it without any volume server.
    pub(super) fn needs_no_volume(&self) -> bool {
        let (_, key) = self.names();
        let mut names = parameters(self.head.uri.query());
        let reads = matches!(self.head.method, Method::GET | Method::HEAD);
        reads && (key.is_empty() || names.any(|name| SUBRESOURCES.contains(&name)))
    }

    /// Whether it lists versions, uploads or parts. Gateways silently omit entries of these that they cannot read.
    pub(super) fn is_possibly_incomplete_listing(&self) -> bool {
        let query = self.head.uri.query().filter(|_| self.head.method == Method::GET);
        parameters(query).any(|name| matches!(name, "versions" | "uploads" | "uploadId"))
    }

    /// Whether it reads an object's current version, rather than a specific version or a multipart upload.
    pub(super) fn reads_latest(&self) -> bool {
        let mut names = parameters(self.head.uri.query());
        self.kind == Kind::Read
            && !self.names().1.is_empty()
            && !names.any(|name| matches!(name, "versionId" | "uploadId"))
    }

    /// Whether it sends content to a volume server. An empty object is only an entry in the filers.
    pub(super) fn stores_data(&self) -> bool {
        matches!(self.kind, Kind::Put | Kind::Part) && self.length() != Some(0)
    }

    /// The length of the body, if it is declared.
    pub(super) fn length(&self) -> Option<u64> {
        if self.head.headers.contains_key(TRANSFER_ENCODING) {
            return None;
        }
        match self.head.headers.get(CONTENT_LENGTH) {
            Some(length) => length.to_str().ok()?.parse().ok(),
            None => Some(0),
        }
    }

    /// Whether the client has set a condition of its own.
    pub(super) fn has_condition(&self) -> bool {
        CONDITIONS.iter().any(|name| self.head.headers.contains_key(name))
    }

    /// Whether the client expects `100 Continue` but gets none, because the request has no body.
    pub(super) fn expects_continue_without_body(&self) -> bool {
        self.head.headers.contains_key(EXPECT) && self.length() == Some(0)
    }

    /// Whether its signature of version 4 covers a header. rclone signs `Expect` when it repeats a part.
    fn is_signed(&self, header: &str) -> bool {
        let authorization = self.head.headers.get(AUTHORIZATION).and_then(|it| it.to_str().ok());
        [authorization, self.head.uri.query()]
            .into_iter()
            .flatten()
            .any(|text| {
                let list = text
                    .split_once("SignedHeaders=")
                    .and_then(|(_, rest)| rest.split([',', '&']).next());
                let list = percent_encoding::percent_decode_str(list.unwrap_or_default()).decode_utf8_lossy();
                list.split(';').any(|name| name.trim() == header)
            })
    }

    /// Builds the request for a gateway. Nothing that a signature covers is changed.
    pub(super) fn request(&self, body: Payload, extra_headers: impl FnOnce(&mut HeaderMap)) -> Request<Payload> {
        let mut request = Request::new(body);
        *request.method_mut() = self.head.method.clone();
        *request.uri_mut() = self.head.uri.clone();
        *request.version_mut() = Version::HTTP_11;
        *request.headers_mut() = self.head.headers.clone();
        remove_hop_by_hop(request.headers_mut(), |name| self.is_signed(name));
        // Without a date newer gateways skip the object's lock, and a compare-and-swap would not exclude other uploads.
        if self.overwrites() && self.has_condition() {
            request.headers_mut().entry(IF_UNMODIFIED_SINCE).or_insert(FAR_FUTURE);
        }
        extra_headers(request.headers_mut());
        request
    }
}

/// Removes the hop-by-hop headers, except those for which `stays` is true.
pub(super) fn remove_hop_by_hop(headers: &mut HeaderMap, stays: impl Fn(&str) -> bool) {
    for name in &HOP_BY_HOP {
        if headers.contains_key(name) && !stays(name.as_str()) {
            headers.remove(name);
        }
    }
}

fn names(path: &str) -> (&str, &str) {
    let path = path.strip_prefix('/').unwrap_or(path);
    path.split_once('/').unwrap_or((path, ""))
}

/// The normalised name under which SeaweedFS stores an object. `name` is part of a request's path.
pub(super) fn stored_name(name: &str) -> String {
    let plain = percent_encoding::percent_decode_str(name).decode_utf8_lossy();
    let mut parts = Vec::new();
    for part in plain.split(['/', '\\']) {
        match part {
            "" | "." => {}
            ".." => drop(parts.pop()),
            part => parts.push(part),
        }
    }
    parts.join("/")
}

/// Whether presigning, with signature version 2 or 4, adds this query parameter.
pub(super) fn is_signature_parameter(name: &str) -> bool {
    let is_amz = name.get(..6).is_some_and(|start| start.eq_ignore_ascii_case("x-amz-"));
    is_amz || matches!(name, "AWSAccessKeyId" | "Signature" | "Expires")
}

/// The names in a query.
fn parameters(query: Option<&str>) -> impl Iterator<Item = &str> {
    query
        .unwrap_or_default()
        .split('&')
        .filter_map(|pair| pair.split('=').next())
}

fn kind(head: &Parts) -> Kind {
    let (bucket, key) = names(head.uri.path());
    match head.method {
        Method::HEAD if !bucket.is_empty() && key.is_empty() => Kind::HeadBucket,
        Method::GET | Method::HEAD | Method::OPTIONS => Kind::Read,
        Method::PUT if !key.is_empty() => match (put(head.uri.query()), head.headers.contains_key(COPY_SOURCE)) {
            (kind, false) => kind,
            (Kind::Put, true) => Kind::Copy,
            (_, true) => Kind::OtherWrite,
        },
        _ => Kind::OtherWrite,
    }
}

fn put(query: Option<&str>) -> Kind {
    let names: Vec<&str> = parameters(query).collect();
    if names.contains(&"uploadId") {
        Kind::Part
    } else if names.contains(&RENAME) || names.iter().any(|name| SUBRESOURCES.contains(name)) {
        Kind::OtherWrite
    } else {
        Kind::Put
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request_info(method: &str, path: &str) -> RequestInfo {
        let request = Request::builder().method(method).uri(path).body(()).unwrap();
        RequestInfo::new(request.into_parts().0)
    }

    #[test]
    fn a_rename_is_never_sent_twice_at_a_time() {
        assert_eq!(request_info("PUT", "/b/new?renameObject").kind, Kind::OtherWrite);
    }

    #[test]
    fn a_conditional_upload_gets_a_date_unless_it_has_one() {
        let date = |info: &RequestInfo| {
            info.request(crate::payload::empty(), |_| {})
                .headers()
                .get(IF_UNMODIFIED_SINCE)
                .cloned()
        };
        let (mut put, own) = (request_info("PUT", "/b/k"), HeaderValue::from_static("own"));
        assert_eq!(date(&put), None);
        put.head.headers.insert(IF_MATCH, own.clone());
        assert_eq!(date(&put), Some(FAR_FUTURE));
        put.head.headers.insert(IF_UNMODIFIED_SINCE, own.clone());
        assert_eq!(date(&put), Some(own));
    }

    #[test]
    fn whole_object_requests_are_distinguished_from_the_rest() {
        for (method, path, kind) in [
            ("PUT", "/b/k", Kind::Put),
            ("PUT", "/b/k/l?x-id=PutObject", Kind::Put),
            ("PUT", "/b/k?partNumber=1&uploadId=2", Kind::Part),
            ("PUT", "/b/k?tagging", Kind::OtherWrite),
            ("PUT", "/b", Kind::OtherWrite),
            ("DELETE", "/b/k", Kind::OtherWrite),
            ("GET", "/b/k", Kind::Read),
            ("HEAD", "/b/k", Kind::Read),
            ("HEAD", "/b", Kind::HeadBucket),
            ("HEAD", "/b/", Kind::HeadBucket),
        ] {
            assert_eq!(request_info(method, path).kind, kind, "{method} {path}");
        }
    }

    #[test]
    fn lists_and_settings_need_no_volume_server() {
        for (method, path, expected) in [
            ("GET", "/b?list-type=2", true),
            ("GET", "/b/k?acl", true),
            ("GET", "/b/k?versionId=1&tagging", true),
            ("GET", "/b/k", false),
            ("PUT", "/b/k?acl", false),
        ] {
            assert_eq!(
                request_info(method, path).needs_no_volume(),
                expected,
                "{method} {path}"
            );
        }
    }

    #[test]
    fn lists_of_objects_are_not_read_twice() {
        for (method, path, expected) in [
            ("GET", "/b?prefix=a&versions", true),
            ("GET", "/b?uploads=", true),
            ("GET", "/b/k?uploadId=1", true),
            ("POST", "/b/k?uploads", false),
            ("GET", "/b?list-type=2&prefix=versions", false),
            ("GET", "/b/k?versionId=1", false),
        ] {
            assert_eq!(
                request_info(method, path).is_possibly_incomplete_listing(),
                expected,
                "{path}"
            );
        }
    }

    /// A write under one spelling must invalidate the cached copy under every other.
    #[test]
    fn all_spellings_of_a_name_mean_one_object() {
        for name in ["a/~b", "a//~b", "/a/%7Eb", "a%5C~b", "a/c/.././~b"] {
            assert_eq!(stored_name(name), "a/~b", "{name}");
        }
    }

    #[test]
    fn signed_request_parts_are_preserved() {
        let request = Request::put("/b/a%2Fb%20c?x=%7e")
            .header("host", "127.0.0.1:8333")
            .header("connection", "close")
            .header("expect", "100-continue")
            .header("x-amz-date", "20261222T000000Z")
            .body(())
            .unwrap();
        let sent = RequestInfo::new(request.into_parts().0).request(super::super::payload::empty(), |_| {});
        assert_eq!(sent.uri().path_and_query().unwrap().as_str(), "/b/a%2Fb%20c?x=%7e");
        let names: Vec<&str> = sent.headers().keys().map(HeaderName::as_str).collect();
        assert_eq!(names, ["host", "x-amz-date"]);
    }
}
