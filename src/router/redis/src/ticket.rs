//! A request in flight, with its destination, retry class, deadline and recipient.

use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_model::Moment;

use super::durability::{DurabilityRule, ReplicationBarrier};
use super::expiry::DefaultTtl;
use super::miss::Fallback;
use super::node::Node;
use super::recipient::Recipient;
use super::replies::Reply;
use super::scripts::is_script_error;
use super::wire::compose::error;
use super::wire::request::Request;
use super::wire::server_error::{ServerError, is_retryable_rejection};

/// How often a request's deadline may be extended after its master was lost.
const RENEWALS: u8 = 3;
/// The minimum time that a request gets to find the next master.
const RENEWAL_PERIOD: Duration = Duration::from_secs(3);

/// A request in flight.
#[derive(Debug)]
pub(crate) struct RoutedRequest {
    pub(crate) request: Bytes,
    pub(crate) destination: Destination,
    pub(crate) retry: Retry,
    /// The deadline for finding a master.
    pub(crate) deadline: Moment,
    /// Remaining deadline extensions.
    renewals: u8,
    pub(crate) recipient: Recipient,
    /// The number of replies to skip before the final one, because a transaction is sent as one request.
    pub(crate) replies_to_skip: u32,
    /// The request or its reply may be large, so it uses a separate connection.
    pub(crate) has_large_values: bool,
    /// On the `redis.cache` listener, the reply to give instead of parking the request, such as a miss.
    pub(crate) fallback: Option<Fallback>,
    /// Keys that get a TTL once it has been executed.
    pub(crate) default_ttl: Option<Box<DefaultTtl>>,
    /// It is parked, and its client's later requests wait for it.
    is_parked: bool,
    /// When it was first parked; zero if never.
    pub(crate) first_parked: Moment,
    /// Why it was parked last.
    pub(crate) park_reason: ParkReason,
    pub(crate) durability: DurabilityRule,
    /// The replication barrier that must confirm the last attempt of a replicated write.
    pub(crate) replication_barrier: Option<Arc<ReplicationBarrier>>,
    /// An earlier attempt of this replicated write may have been executed.
    pub(crate) in_doubt: bool,
}

/// Why a request is parked.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ParkReason {
    /// No master serves it.
    NoMaster,
    /// The master refuses writes until it has a replica, or can write its files.
    NoReplica,
    /// It was redirected to a node whose address the cluster has lost.
    AddressLost,
    /// Its slot is moving, and not all of its keys are at one master.
    PartiallyMigrated,
}

/// A request's destination.
#[derive(Debug, Clone)]
pub(crate) enum Destination {
    /// The owner of a slot.
    Slot(u16),
    /// A replica of that owner, or the owner itself.
    ReplicaOf(u16),
    /// Any master. The same number selects the same master while the masters are unchanged.
    AnyMaster(usize),
    /// This node, and only it.
    Node(Arc<Node>),
}

/// Whether a request may be retried when its outcome is unknown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Retry {
    /// It is read-only.
    ReadOnly,
    /// It is an idempotent write.
    Idempotent,
    /// A retry could apply it twice.
    Never,
}

impl RoutedRequest {
    /// Creates a request with the deadline `deadline`.
    pub(crate) const fn new(
        request: Bytes,
        destination: Destination,
        retry: Retry,
        deadline: Moment,
        recipient: Recipient,
    ) -> Self {
        Self {
            request,
            destination,
            retry,
            deadline,
            renewals: RENEWALS,
            recipient,
            replies_to_skip: 0,
            has_large_values: false,
            fallback: None,
            default_ttl: None,
            is_parked: false,
            first_parked: Moment::ZERO,
            park_reason: ParkReason::NoMaster,
            durability: DurabilityRule::Off,
            replication_barrier: None,
            in_doubt: false,
        }
    }

    /// Whether it may change a key, so that `WAIT` must know its master.
    pub(crate) const fn writes(&self) -> bool {
        matches!(
            (&self.destination, self.retry),
            (Destination::Slot(_), Retry::Idempotent | Retry::Never)
        )
    }

    /// Whether it only publishes a message, which also works on a replica.
    pub(crate) fn publishes(&self) -> bool {
        Request::read(&self.request)
            .is_some_and(|request| request.arg_is(0, "publish") || request.arg_is(0, "spublish"))
    }

    /// The slot of its keys.
    pub(crate) const fn slot(&self) -> Option<u16> {
        match self.destination {
            Destination::Slot(slot) | Destination::ReplicaOf(slot) => Some(slot),
            Destination::AnyMaster(_) | Destination::Node(_) => None,
        }
    }

    /// Whether `reply` shows that the request was not executed, and should be retried elsewhere or later.
    pub(crate) fn is_redirected(&self, reply: &[u8]) -> bool {
        is_retryable_rejection(reply) && !is_script_error(&self.request, reply)
    }

    /// As `is_redirected`, excluding `ASK`, which is followed at once instead of waiting for a poll.
    pub(crate) fn must_wait(&self, reply: &[u8]) -> bool {
        self.is_redirected(reply) && !matches!(ServerError::of(reply), Some(ServerError::Ask(_)))
    }

    /// Delivers the reply.
    pub(crate) fn answer(mut self, reply: Reply<'_>) {
        self.clear_parked();
        self.recipient.deliver(reply);
    }

    /// Fails the request with the error `why`. It becomes `UNCERTAIN` if an earlier attempt or another part of a
    /// replicated write may have been executed.
    pub(crate) fn refuse(self, why: &str) {
        let is_part = self.durability == DurabilityRule::Write && matches!(self.recipient, Recipient::Part { .. });
        if self.in_doubt || is_part {
            self.fail_uncertain(format_args!(
                "the command may have been executed, in whole or in part: {why}"
            ));
        } else {
            self.answer(Reply::Small(&error(why)));
        }
    }

    /// Fails a request that may have been executed, with the error code `UNCERTAIN`.
    pub(crate) fn fail_uncertain(self, why: impl Display) {
        self.answer(Reply::Small(&error(&format!("UNCERTAIN {why}"))));
    }

    /// Fails a request whose deadline has passed.
    pub(crate) fn expire(self) {
        let missing = match (&self.destination, self.park_reason) {
            (Destination::Slot(slot), ParkReason::AddressLost) => {
                format!("slot {slot} is redirected to a node without an address (noaddr)")
            }
            (Destination::Slot(slot), ParkReason::PartiallyMigrated) => {
                format!("slot {slot} is partially migrated, and no master has all these keys")
            }
            (Destination::Slot(slot) | Destination::ReplicaOf(slot), _) => format!("no master serves slot {slot}"),
            (Destination::AnyMaster(_) | Destination::Node(_), _) => "no master answers".to_owned(),
        };
        self.refuse(&format!("CLUSTERDOWN {missing}; `quorate status` says why"));
    }

    /// Extends the deadline to at least `RENEWAL_PERIOD` from now, after the request's master was lost. Works at most
    /// `RENEWALS` times.
    pub(crate) fn extend_deadline(&mut self, now: Moment) {
        if let Some(left) = self.renewals.checked_sub(1) {
            (self.renewals, self.deadline) = (left, self.deadline.max(now.after(RENEWAL_PERIOD)));
        }
    }

    /// Marks the request as parked, so that its client's later requests wait for it.
    pub(crate) fn mark_parked(&mut self) {
        if !self.is_parked {
            self.is_parked = true;
            if let Some(replies) = self.recipient.replies() {
                replies.count_parked(true);
            }
        }
    }

    /// Marks the request as no longer parked, so that its client's later requests may be sent.
    pub(crate) fn clear_parked(&mut self) {
        if self.is_parked {
            self.is_parked = false;
            if let Some(replies) = self.recipient.replies() {
                replies.count_parked(false);
            }
        }
    }
}
