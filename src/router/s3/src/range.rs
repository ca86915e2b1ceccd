//! Byte ranges of objects, in requests and responses.

use http::header::{CONTENT_LENGTH, CONTENT_RANGE, ETAG};
use http::response::Parts;
use http::{Method, StatusCode};
use serde::{Deserialize, Serialize};

use super::request::RequestInfo;

/// The bytes `start..end` of an object of `size` bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Extent {
    pub(super) start: u64,
    pub(super) end: u64,
    pub(super) size: u64,
}

impl Extent {
    pub(super) const fn whole(size: u64) -> Self {
        Self {
            start: 0,
            end: size,
            size,
        }
    }

    /// The extent in a `GetObject` response. Returns `None` for other responses and for empty objects.
    pub(super) fn of(request_info: &RequestInfo, head: &Parts) -> Option<Self> {
        if request_info.head.method != Method::GET || !request_info.is_for_content() || !head.headers.contains_key(ETAG)
        {
            return None;
        }
        let header = |name| head.headers.get(name)?.to_str().ok();
        let extent = match head.status {
            StatusCode::OK => Self::whole(header(CONTENT_LENGTH)?.parse().ok()?),
            StatusCode::PARTIAL_CONTENT => {
                let (range, size) = header(CONTENT_RANGE)?.strip_prefix("bytes ")?.split_once('/')?;
                Self::parse(range, size.parse().ok()?)?
            }
            _ => return None,
        };
        (!extent.is_empty()).then_some(extent)
    }

    /// Reads `first-last`, `first-` or `-count`. The result is empty if the range is unsatisfiable.
    pub(super) fn parse(range: &str, size: u64) -> Option<Self> {
        let (start, end) = match range.split_once('-')? {
            ("", count) => (size.saturating_sub(count.parse().ok()?), size),
            (first, "") => (first.parse().ok()?, size),
            (first, last) => (
                first.parse().ok()?,
                last.parse::<u64>().ok()?.saturating_add(1).min(size),
            ),
        };
        Some(Self { start, end, size })
    }

    pub(super) const fn len(self) -> u64 {
        self.end.saturating_sub(self.start)
    }

    pub(super) const fn is_empty(self) -> bool {
        self.len() == 0
    }

    pub(super) const fn is_whole(self) -> bool {
        self.len() == self.size
    }

    pub(super) const fn contains(self, other: Self) -> bool {
        self.start <= other.start && other.end <= self.end
    }
}
