//! Delivers a reply to the client, merged reply or probe that awaits it.

use std::sync::Arc;

use super::expiry::TtlProbe;
use super::gather::ReplyMerger;
use super::replies::{Reply, ReplyQueue};
use super::scan;

/// The receiver of a reply.
#[derive(Debug)]
pub(crate) enum Recipient {
    /// A client. `number` is the request's position in its reply queue.
    Client { replies: Arc<ReplyQueue>, number: u64 },
    /// One of several requests to different nodes or slots, whose replies are merged into one.
    Part { merger: Arc<ReplyMerger>, part: usize },
    /// A client's `SCAN`, whose cursor must be translated.
    Scan {
        replies: Arc<ReplyQueue>,
        number: u64,
        shard: scan::Shard,
    },
    /// The router, which checks the TTL of a key before a write.
    TtlProbe(Arc<TtlProbe>),
    /// The reply is discarded, as for the router's own requests.
    Discard,
}

impl Recipient {
    /// Passes on the reply.
    pub(crate) fn deliver(&self, reply: Reply<'_>) {
        match self {
            Self::Client { replies, number } => replies.deliver(*number, reply),
            Self::Part { merger, part } => merger.deliver(*part, reply),
            Self::Scan { replies, number, shard } => {
                let translated = shard.translate(reply.bytes());
                replies.deliver(*number, translated.map_or(reply, Reply::Large));
            }
            Self::TtlProbe(probe) => probe.record(reply.bytes()),
            Self::Discard => {}
        }
    }

    /// The client's reply queue; `None` for the router's own requests.
    pub(crate) fn replies(&self) -> Option<&Arc<ReplyQueue>> {
        match self {
            Self::Client { replies, .. } | Self::Scan { replies, .. } => Some(replies),
            Self::Part { merger, .. } => Some(merger.replies()),
            Self::TtlProbe(_) | Self::Discard => None,
        }
    }
}
