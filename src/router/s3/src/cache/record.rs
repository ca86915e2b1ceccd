//! A cached response, stored as one file for its header and one for its body.

use std::time::Duration;

use http::header::{CONTENT_LENGTH, CONTENT_RANGE, DATE, ETAG, LAST_MODIFIED};
use http::response::Parts;
use http::{HeaderMap, HeaderName, HeaderValue, StatusCode};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::range::Extent;

/// An upper bound on the clock skew between gateways.
const CLOCK_SKEW_MAX: Duration = Duration::from_secs(10);

/// The record of a cached response: its status, headers and key, kept in a JSON file beside its body.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct CacheEntry {
    /// Method, path and query of the request.
    pub(super) key: String,
    status: u16,
    headers: Vec<(String, String)>,
    /// The length of the cached body, in bytes.
    pub(super) length: u64,
    /// Set if the body is only a range of the object. The body ends with that range; status and headers describe the whole object.
    pub(super) range: Option<Extent>,
    #[serde(default)]
    pub(super) integrity: Integrity,
    /// The bucket's [repair marker](super::repairs), a value that each repair changes, before the request was sent;
    /// `None` if it was unknown.
    pub(super) repair_marker: Option<String>,
}

/// Whether a body was compared with its `ETag`.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Integrity {
    /// Other ranges of the object are missing, or an earlier release wrote the entry.
    #[default]
    Pending,
    Verified,
    /// The `ETag` is not a content hash, or verification is off.
    Unverifiable,
}

impl CacheEntry {
    /// Returns `None` if a header value is not UTF-8.
    pub(super) fn of(key: String, head: &Parts, length: u64) -> Option<Self> {
        let headers = head.headers.iter().map(|(name, value)| {
            let value = std::str::from_utf8(value.as_bytes()).ok()?;
            Some((name.as_str().to_owned(), value.to_owned()))
        });
        Some(Self {
            key,
            status: head.status.as_u16(),
            headers: headers.collect::<Option<_>>()?,
            length,
            range: None,
            integrity: Integrity::Pending,
            repair_marker: None,
        })
    }

    /// Declares the body to be this extent of an object.
    pub(super) fn set_extent(&mut self, extent: Extent) {
        self.describe_whole(extent.size);
        if !extent.is_whole() {
            self.key = format!(
                "{} {}-{} {}",
                self.key,
                extent.start,
                extent.end,
                self.etag().unwrap_or_default()
            );
            self.range = Some(extent);
        }
    }

    /// Takes the headers of a newer response for the same content.
    pub(super) fn refresh(&mut self, head: &Parts) {
        if let Some(newer) = Self::of(String::new(), head, 0) {
            self.headers = newer.headers;
            if self.status() == StatusCode::OK {
                self.describe_whole(self.extent().size);
            }
        }
    }

    fn describe_whole(&mut self, size: u64) {
        self.status = StatusCode::OK.as_u16();
        self.headers
            .retain(|(name, _)| name != CONTENT_RANGE.as_str() && name != CONTENT_LENGTH.as_str());
        self.headers.push((CONTENT_LENGTH.to_string(), size.to_string()));
    }

    pub(super) fn extent(&self) -> Extent {
        self.range.unwrap_or_else(|| Extent::whole(self.length))
    }

    /// Where the object's byte `at` is in the body file.
    pub(super) fn file_offset(&self, at: u64) -> u64 {
        (at + self.length).saturating_sub(self.extent().end)
    }

    pub(super) fn has_same_content(&self, other: &Self) -> bool {
        (self.status, self.etag()) == (other.status, other.etag())
    }

    /// Whether the body is verified, or cannot be and would be evicted by a repair.
    pub(super) const fn is_trusted(&self) -> bool {
        match self.integrity {
            Integrity::Verified => true,
            Integrity::Unverifiable => self.repair_marker.is_some(),
            Integrity::Pending => false,
        }
    }

    /// Whether it is unverified content from before the repair that left this marker.
    pub(super) fn is_unverified_before_repair(&self, marker: &str) -> bool {
        let is_content = self.length > 0 && self.etag().is_some();
        is_content
            && self.integrity != Integrity::Verified
            && self.repair_marker.as_deref().unwrap_or_default() != marker
    }

    pub(super) fn status(&self) -> StatusCode {
        StatusCode::from_u16(self.status).unwrap_or(StatusCode::OK)
    }

    pub(super) fn headers(&self) -> HeaderMap {
        let pairs = self.headers.iter().filter_map(|(name, value)| {
            let name = HeaderName::from_bytes(name.as_bytes()).ok()?;
            Some((name, HeaderValue::from_bytes(value.as_bytes()).ok()?))
        });
        pairs.collect()
    }

    pub(super) fn etag(&self) -> Option<&str> {
        let (_, value) = self.headers.iter().find(|(name, _)| name == ETAG.as_str())?;
        Some(value)
    }

    /// The object's `Last-Modified`, if it was read long enough afterwards. Otherwise a change within the same second
    /// could go unnoticed.
    pub(super) fn unchanged_since(&self) -> Option<HeaderValue> {
        let headers = self.headers();
        let at = |name| httpdate::parse_http_date(headers.get(name)?.to_str().ok()?).ok();
        let (changed, read) = (at(LAST_MODIFIED)?, at(DATE)?);
        let settled = read.duration_since(changed).is_ok_and(|age| age >= CLOCK_SKEW_MAX);
        headers
            .get(LAST_MODIFIED)
            .filter(|_| settled && self.status() == StatusCode::OK)
            .cloned()
    }

    /// The base name of its files.
    pub(super) fn name(&self) -> String {
        let hash = Sha256::digest(self.key.as_bytes());
        hash.iter().take(16).map(|byte| format!("{byte:02x}")).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn metadata_that_is_not_ascii_is_kept() {
        let response = http::Response::builder().header("x-amz-meta-note", "größe".as_bytes());
        let (head, ()) = response.body(()).unwrap().into_parts();
        assert_eq!(CacheEntry::of(String::new(), &head, 0).unwrap().headers(), head.headers);
    }

    #[test]
    fn an_entry_of_an_earlier_release_loads_as_unverified() {
        let text = r#"{"key":"GET /b/k?","status":200,"headers":[["etag","e"]],"length":9}"#;
        let record: CacheEntry = serde_json::from_str(text).unwrap();
        assert_eq!(record.extent(), Extent::whole(9));
        assert!(
            !record.is_trusted()
                && !record.is_unverified_before_repair("")
                && record.is_unverified_before_repair("repaired")
        );
    }
}
