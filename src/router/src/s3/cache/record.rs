//! An answer that is kept: its head in one file, its body in another.

use std::time::Duration;

use http::header::{DATE, ETAG, LAST_MODIFIED};
use http::response::Parts;
use http::{HeaderMap, HeaderName, HeaderValue, StatusCode};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

/// Gateways' clocks differ by less.
const SETTLED: Duration = Duration::from_secs(10);

/// The head of an answer, and whose it is.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Record {
    /// Method, path and query of the request.
    pub(super) key: String,
    status: u16,
    headers: Vec<(String, String)>,
    /// Of the body that is kept, in bytes.
    pub(super) length: u64,
}

impl Record {
    /// None if a header is no text.
    pub(super) fn of(key: String, head: &Parts, length: u64) -> Option<Self> {
        let headers = head.headers.iter().map(|(name, value)| {
            let value = value.to_str().ok()?;
            Some((name.as_str().to_owned(), value.to_owned()))
        });
        Some(Self {
            key,
            status: head.status.as_u16(),
            headers: headers.collect::<Option<_>>()?,
            length,
        })
    }

    pub(super) fn status(&self) -> StatusCode {
        StatusCode::from_u16(self.status).unwrap_or(StatusCode::OK)
    }

    pub(super) fn headers(&self) -> HeaderMap {
        let pairs = self.headers.iter().filter_map(|(name, value)| {
            let name = HeaderName::from_bytes(name.as_bytes()).ok()?;
            Some((name, HeaderValue::from_str(value).ok()?))
        });
        pairs.collect()
    }

    pub(super) fn etag(&self) -> Option<&str> {
        let (_, value) = self.headers.iter().find(|(name, _)| name == ETAG.as_str())?;
        Some(value)
    }

    /// When an object was changed last. Only if it was read long enough after that: a change in the same second would not show.
    pub(super) fn unchanged_since(&self) -> Option<HeaderValue> {
        let headers = self.headers();
        let at = |name| httpdate::parse_http_date(headers.get(name)?.to_str().ok()?).ok();
        let (changed, read) = (at(LAST_MODIFIED)?, at(DATE)?);
        let settled = read.duration_since(changed).is_ok_and(|age| age >= SETTLED);
        headers
            .get(LAST_MODIFIED)
            .filter(|_| settled && self.status() == StatusCode::OK)
            .cloned()
    }

    /// What its files are called.
    pub(super) fn name(&self) -> String {
        let hash = Sha256::digest(self.key.as_bytes());
        hash.iter().take(16).map(|byte| format!("{byte:02x}")).collect()
    }
}
