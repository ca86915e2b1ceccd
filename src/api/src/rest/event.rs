//! `GET /v1/events` and `GET /v1/events/stream`.

use quorate_model::legacy;
use quorate_model::mariadb::EventKind;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::EngineView;

/// Selects events.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct EventQuery {
    /// A cluster's name. The default is all clusters that the token may read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<String>,
    /// Return only events after this log index; by default the newest ones. At most 2^53 - 1. An index beyond the end
    /// of the log returns no events, because the responding supervisor may lag behind the one that served the previous
    /// page.
    #[param(maximum = 9007199254740991_u64)]
    pub after: Option<u64>,
    /// The maximum number of events: 1 to 1000, by default 100.
    #[param(minimum = 1, maximum = 1000)]
    pub limit: Option<u16>,
}

impl EventQuery {
    /// The largest integer that every JSON client reads exactly.
    const AFTER_MAX: u64 = (1 << 53) - 1;

    /// The parameter that is out of bounds, and what is allowed.
    #[must_use]
    pub fn out_of_bounds(&self) -> Option<(String, &'static str)> {
        let limit = self.limit.filter(|limit| !(1..=1000).contains(limit));
        let after = self.after.filter(|after| *after > Self::AFTER_MAX);
        let after = after.map(|after| {
            (
                format!("after is {after}"),
                "use the index of an event, or a page's `next`",
            )
        });
        limit
            .map(|limit| (format!("limit is {limit}"), "use 1 to 1000"))
            .or(after)
    }
}

/// One page of events.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct EventPage {
    /// Oldest first.
    pub events: Vec<EventView>,
    /// Pass as `after` for the next page.
    pub next: u64,
    /// Events between `after` and the first one here are no longer kept.
    pub gap: bool,
    /// The clusters that were searched, as `ENGINE/NAME`. Redis and SeaweedFS have events from log format 3 on.
    #[serde(default)]
    pub clusters: Vec<String>,
}

/// One committed decision.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct EventView {
    /// Log index.
    pub index: u64,
    /// When it was proposed, in milliseconds since 1970.
    pub at_unix_ms: u64,
    /// `planner` or an operator.
    pub by: String,
    /// The operation's key.
    pub operation: String,
    /// The epoch after it; 0 for Redis and SeaweedFS.
    pub epoch: u64,
    /// Stable kind, for example `begin`.
    pub kind: String,
    /// A description of the event.
    pub what: String,
    /// The cluster's engine. None for the supervisors' own events, and from supervisors older than 0.2.0.
    #[serde(default)]
    pub engine: Option<EngineView>,
    /// The cluster's name, likewise.
    #[serde(default)]
    pub cluster: Option<String>,
    /// The node that the event is about, if it is about one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
}

impl EventView {
    /// Whether this is an event of `kind` about `node`.
    #[must_use]
    pub fn is_about(&self, kind: EventKind, node: &str) -> bool {
        self.kind == kind.as_str()
            && match &self.node {
                Some(named) => named == node,
                // Older supervisors do not send the node.
                None => legacy::event_node(&self.kind, &self.what).is_some_and(|named| named.as_str() == node),
            }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn cancellation(node: Option<&str>, what: &str) -> EventView {
        let event = json!({"index": 1, "at_unix_ms": 0, "by": "", "operation": "", "epoch": 1,
            "kind": "rebuild_cancelled", "what": what, "node": node});
        serde_json::from_value(event).unwrap()
    }

    #[test]
    fn the_text_is_read_only_if_the_supervisor_sent_no_node() {
        let text = "rebuild of m1 called off: test";
        let (current, older) = (cancellation(Some("m2"), text), cancellation(None, text));
        assert!(current.is_about(EventKind::RebuildCancelled, "m2"));
        assert!(!current.is_about(EventKind::RebuildCancelled, "m1"));
        assert!(!current.is_about(EventKind::NodeRegistered, "m2"));
        assert!(older.is_about(EventKind::RebuildCancelled, "m1"));
    }
}
