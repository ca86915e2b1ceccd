//! Recognises a `CopyObject` with the directive `REPLACE` whose result would be wrong.
//!
//! Before 4.30, a copy keeps its source's `Content-Type` and other system metadata. Unless it is a copy onto itself, it
//! also keeps the user metadata and tags that the request does not name. The router compares the request with the source's
//! entry, and forwards the copies for which that makes no difference.

use std::collections::BTreeSet;

use http::HeaderMap;
use http::header::CONTENT_TYPE;
use percent_encoding::percent_decode_str;
use serde_json::Value;

use super::filers::attribute;

pub(super) const FIXED_IN: (u32, u32) = (4, 30);
/// The system metadata besides `Content-Type`, by the names of the attributes and headers.
const SYSTEM_METADATA: [&str; 5] = [
    "Cache-Control",
    "Content-Disposition",
    "Content-Encoding",
    "Content-Language",
    "Expires",
];
const USER_METADATA_PREFIX: &str = "x-amz-meta-";
const TAG_PREFIX: &str = "X-Amz-Tagging-";

/// Why a copy with these headers must not be forwarded, given its source's entry.
pub(super) fn refusal_reason(headers: &HeaderMap, source: &Value, is_self_copy: bool) -> Option<String> {
    let kept = wrongly_kept(headers, source, is_self_copy)?;
    Some(format!(
        "request refused: before SeaweedFS 4.30, this copy would keep its source's {kept} in spite of the directive \
         REPLACE. Upload the object again with the new values, or upgrade SeaweedFS."
    ))
}

fn replaces(headers: &HeaderMap, what: &str) -> bool {
    headers
        .get(format!("x-amz-{what}-directive"))
        .is_some_and(|it| it == "REPLACE")
}

/// Names something of the source that the copy would have, although the request replaces it.
///
/// A request without `Content-Type` keeps the source's, where Amazon S3 would set its default. Clients do not ask for that.
fn wrongly_kept(headers: &HeaderMap, source: &Value, is_self_copy: bool) -> Option<&'static str> {
    let content_type = source.get("Mime")?.as_str()?;
    let header = |name: &str| Some(String::from_utf8_lossy(headers.get(name)?.as_bytes()).into_owned());
    let attributes = source.get("Extended").and_then(Value::as_object);
    let inherited = || {
        attributes
            .into_iter()
            .flat_map(|it| it.keys())
            .filter(|_| !is_self_copy)
    };
    if replaces(headers, "metadata") {
        if header(CONTENT_TYPE.as_str()).is_some_and(|it| it != effective_type(content_type)) {
            return Some("Content-Type");
        }
        if let Some(name) = SYSTEM_METADATA
            .iter()
            .find(|name| header(name) != attribute(source, name))
        {
            return Some(name);
        }
        let mut names = inherited().map(|name| name.to_ascii_lowercase());
        if names.any(|name| name.starts_with(USER_METADATA_PREFIX) && !headers.contains_key(&name)) {
            return Some("user metadata");
        }
    }
    let tags = header("x-amz-tagging").unwrap_or_default().replace('+', " ");
    let names = tags.split('&').filter_map(|pair| pair.split('=').next());
    let names: BTreeSet<_> = names.map(|name| percent_decode_str(name).decode_utf8_lossy()).collect();
    let mut kept_tags = inherited().filter_map(|name| name.strip_prefix(TAG_PREFIX));
    (replaces(headers, "tagging") && kept_tags.any(|name| name != "Count" && !names.contains(name))).then_some("tags")
}

/// The type that gateways return for an entry.
fn effective_type(stored: &str) -> &str {
    if stored.is_empty() {
        "application/octet-stream"
    } else {
        stored
    }
}

#[cfg(test)]
mod tests {
    use http::HeaderName;
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_copy_that_would_keep_something_is_refused() {
        let source = json!({"Mime": "text/plain", "Extended": {"X-Amz-Meta-A": "MQ==", "X-Amz-Tagging-t 1": "MQ=="}});
        let (metadata, tagging) = (
            ("x-amz-metadata-directive", "REPLACE"),
            ("x-amz-tagging-directive", "REPLACE"),
        );
        let same_name = ("x-amz-meta-a", "2");
        for (headers, is_self_copy, expected) in [
            (&[metadata, same_name, ("x-amz-meta-b", "3")][..], false, None),
            (&[metadata, same_name, ("content-type", "text/plain")], false, None),
            (&[metadata], true, None),
            (&[metadata], false, Some("user metadata")),
            (&[metadata, ("content-type", "text/html")], true, Some("Content-Type")),
            (
                &[metadata, same_name, ("cache-control", "no-store")],
                false,
                Some("Cache-Control"),
            ),
            (
                &[tagging, ("x-amz-tagging", "t+1=2&u=3"), ("content-type", "a/b")],
                false,
                None,
            ),
            (&[tagging, ("x-amz-tagging", "u=3")], false, Some("tags")),
        ] {
            let map = headers
                .iter()
                .map(|(name, value)| (HeaderName::from_static(name), value.parse().unwrap()));
            assert_eq!(
                wrongly_kept(&map.collect(), &source, is_self_copy),
                expected,
                "{headers:?}"
            );
        }
    }
}
