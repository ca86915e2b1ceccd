//! Cache keys, and which of them a write invalidates.
//!
//! A key is `METHOD path?query`. The entries for ranges of an object append a space and the range, so that they sort together.

use bytes::Bytes;
use http::Method;
use percent_encoding::percent_decode_str;

use crate::request::{RequestInfo, is_signature_parameter, stored_name};

/// A request that has changed a bucket.
#[derive(Debug)]
pub(super) struct Change<'a> {
    bucket: &'a str,
    scope: Scope,
}

#[derive(Debug)]
enum Scope {
    /// These objects, by the normalised names under which SeaweedFS stores them.
    Objects(Vec<String>),
    Settings,
    Everything,
}

/// The key for a request, without its signature parameters.
pub(super) fn of(method: &Method, request_info: &RequestInfo) -> String {
    let uri = &request_info.head.uri;
    let query = uri.query().unwrap_or_default().split('&');
    let mut query: Vec<&str> = query
        .filter(|pair| !pair.is_empty() && !is_signature_parameter(pair.split('=').next().unwrap_or_default()))
        .collect();
    query.sort_unstable();
    // `b/` is the bucket `b`, but `b/k/` is a folder and not the object `k`.
    let path = match request_info.names() {
        (_, "") => uri.path().trim_end_matches('/'),
        _ => uri.path(),
    };
    format!("{method} {path}?{}", query.join("&"))
}

/// The key without its range.
pub(super) fn base(key: &str) -> &str {
    key.match_indices(' ').nth(1).map_or(key, |(at, _)| &key[..at])
}

/// Bucket, object and query.
pub(super) fn split(key: &str) -> (&str, &str, &str) {
    let target = key.split(' ').nth(1).unwrap_or_default().trim_start_matches('/');
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    let (bucket, object) = path.split_once('/').unwrap_or((path, ""));
    (bucket, object, query)
}

impl<'a> Change<'a> {
    /// `body` is the request's, if it is in memory.
    pub(super) fn of(request_info: &'a RequestInfo, body: Option<&Bytes>) -> Self {
        let (bucket, object) = request_info.names();
        let scope = match request_info.head.method {
            _ if request_info.renames() => Scope::Everything,
            _ if !object.is_empty() => Scope::Objects(vec![stored_name(object)]),
            Method::POST => {
                let deleted = body
                    .filter(|_| request_info.deletes())
                    .and_then(|body| deleted_keys(body));
                deleted.map_or(Scope::Everything, Scope::Objects)
            }
            Method::DELETE if !request_info.has_subresource() => Scope::Everything,
            _ => Scope::Settings,
        };
        Self { bucket, scope }
    }

    /// Whether the response under `key` may have changed. `was_missing` is set if it is a 404.
    pub(super) fn affects(&self, key: &str, was_missing: bool) -> bool {
        let (bucket, object, query) = split(key);
        if bucket != self.bucket {
            return false;
        }
        let tests_existence = key.starts_with("HEAD ") || query.starts_with("location");
        match &self.scope {
            Scope::Everything => true,
            _ if object.is_empty() && (was_missing || tests_existence) => was_missing,
            Scope::Settings => object.is_empty() && !query.contains("list-type=") && !query.contains("prefix="),
            Scope::Objects(names) if object.is_empty() => {
                let prefix = query.split('&').find_map(|pair| pair.strip_prefix("prefix="));
                let prefix = prefix.unwrap_or_default().replace('+', " ");
                let is_folder = percent_decode_str(&prefix).last() == Some(b'/');
                let prefix = stored_name(&prefix);
                let mut rests = names.iter().filter_map(|name| name.strip_prefix(&prefix));
                rests.any(|rest| !is_folder || prefix.is_empty() || rest.is_empty() || rest.starts_with('/'))
            }
            Scope::Objects(names) => names.contains(&stored_name(object)),
        }
    }
}

/// The stored names in a `DeleteObjects` request. Returns `None` if reading them would take an XML parser.
fn deleted_keys(xml: &[u8]) -> Option<Vec<String>> {
    let keys = std::str::from_utf8(xml).ok()?.split("<Key>").skip(1).map(|rest| {
        let (key, _) = rest.split_once("</Key>")?;
        // `stored_name` expects percent-encoding.
        let mut key = key.replace('%', "%25");
        for (entity, encoded) in [("&amp;", "%26"), ("&lt;", "%3C"), ("&gt;", "%3E")] {
            key = key.replace(entity, encoded);
        }
        (!key.contains(['&', '<'])).then(|| stored_name(&key))
    });
    keys.collect::<Option<Vec<_>>>().filter(|keys| !keys.is_empty())
}

#[cfg(test)]
mod tests {
    use http::Request;

    use super::*;

    #[test]
    fn a_write_invalidates_only_affected_entries() {
        let keys = [
            "HEAD /b?",
            "GET /b?list-type=2",
            "GET /b?prefix=m%2F",
            "GET /b/m/a%26? 0-9",
            "GET /c/m/a%26?",
        ];
        for (method, path, body, expected) in [
            ("PUT", "/b/m//a&", "", &[1, 2, 3][..]),
            ("PUT", "/b/m2/a", "", &[1]),
            ("PUT", "/b?versioning", "", &[]),
            ("POST", "/b?delete", "<Key>m/a&amp;</Key>", &[1, 2, 3]),
            ("POST", "/b?delete", "<Key>m/a&#38;</Key>", &[0, 1, 2, 3]),
            ("DELETE", "/b?X-Amz-Signature=1", "", &[0, 1, 2, 3]),
        ] {
            let request = Request::builder().method(method).uri(path).body(()).unwrap();
            let request_info = RequestInfo::new(request.into_parts().0);
            let change = Change::of(&request_info, Some(&body.into()));
            let affected: Vec<usize> = (0..keys.len())
                .filter(|nth| change.affects(keys[*nth], false))
                .collect();
            assert_eq!(affected, expected, "{method} {path} {body}");
            assert!(change.affects("HEAD /b?", true));
        }
    }
}
