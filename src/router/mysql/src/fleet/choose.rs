//! Chooses the server for a read.
//!
//! Inputs: a [`FleetView`] and a [`ReadRequest`]; there is no I/O. Rule: a replica is eligible if its lag was measured
//! recently and is within the bound, and it has not just failed. The cheapest eligible server wins, where cost is
//! queued statements times latency; near-equal ones take turns. A session keeps its server unless another is much
//! cheaper, because moving costs a connection and a replay of its state. Invariant: an ineligible replica is never
//! chosen.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use quorate_model::{Moment, NodeId};
use quorate_router_core::config::{ReadPrimary, Reads};
use quorate_router_core::fleet_metrics::PrimaryReadReason;

use super::positions::{FleetView, Server};

/// Poll intervals after which a lag measurement expires; two polls may be lost.
const LAG_TTL_POLLS: u32 = 3;
/// Minimum lifetime of a lag measurement, since a busy machine delays polls.
const LAG_TTL_MIN: Duration = Duration::from_millis(500);
/// Costs within a quarter of the lowest count as equal, which absorbs latency jitter.
const TIE_RATIO: (u64, u64) = (5, 4);
/// The factor by which another server must be cheaper than the attached one.
const SWITCH_FACTOR: u64 = 2;
/// How long a session keeps a replica that it has changed to. Under load, costs swing by more than [`SWITCH_FACTOR`] between two statements,
/// and each change costs a reset and three statements.
const SWITCH_COOLDOWN: Duration = Duration::from_secs(1);
/// Lower latencies are noise of the router's machine. Also used for a server without measurements.
const LATENCY_FLOOR_US: u64 = 200;

/// The requirements of one read.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ReadRequest<'a> {
    pub(crate) now: Moment,
    /// Highest sequence number that the read must see; 0 for none.
    pub(crate) min_sequence: u64,
    pub(crate) max_lag: Duration,
    /// The monitor's poll interval.
    pub(crate) poll_interval: Duration,
    pub(crate) primary: ReadPrimary,
    /// The node to which the session has a read connection.
    pub(crate) attached: Option<&'a NodeId>,
    /// When the session last changed from one replica to another.
    pub(crate) last_switch: Option<Moment>,
    /// The router's round-robin counter, which breaks ties.
    pub(crate) round_robin: usize,
}

/// The chosen server.
#[derive(Debug, Clone)]
pub(crate) enum Choice {
    /// This replica. Unless it has `caught_up` with the required sequence number, the read must first wait for it.
    Replica { server: Arc<Server>, caught_up: bool },
    /// The primary.
    Primary(PrimaryReason),
    /// No server is eligible at present.
    Unavailable,
}

/// Why a read goes to the primary. Used as a metric label.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PrimaryReason {
    /// The route table lists no replica.
    NoReplicas,
    /// No replica is eligible, and at least one has too much or unknown lag.
    Lag,
    /// Every replica has just failed.
    Failed,
    /// The primary shares the reads and was chosen like a replica.
    Shared,
}

/// Why a replica is not eligible.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Ineligible {
    /// A connection or connection attempt failed recently.
    Failed,
    /// Its lag has no recent measurement.
    LagUnknown,
    /// Its lag exceeds the bound.
    Lag { lag: Duration, bound: Duration },
}

/// The evaluation of one replica, for `EXPLAIN ROUTE`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Evaluation {
    pub(crate) node: NodeId,
    pub(crate) ineligible: Option<Ineligible>,
    /// Its cost; lower is better.
    pub(crate) cost: u64,
    /// Whether its known position has reached the required sequence number.
    pub(crate) caught_up: bool,
    pub(crate) outstanding: u32,
    pub(crate) latency: Duration,
    pub(crate) lag: Option<Duration>,
}

impl ReadRequest<'_> {
    /// A read with no required position, no attached server and the configured limits.
    pub(crate) const fn unconstrained(now: Moment, reads: &Reads) -> Self {
        Self {
            now,
            min_sequence: 0,
            max_lag: reads.max_lag(),
            poll_interval: reads.monitor_interval(),
            primary: reads.primary,
            attached: None,
            last_switch: None,
            round_robin: 0,
        }
    }
}

/// Checks whether `server` is eligible for this read.
pub(crate) fn check_eligible(server: &Server, request: &ReadRequest<'_>) -> Result<(), Ineligible> {
    if server.load.failed_recently(request.now) {
        return Err(Ineligible::Failed);
    }
    let lag_ttl = (request.poll_interval * LAG_TTL_POLLS).max(LAG_TTL_MIN);
    match server.lag() {
        Some(measured) if request.now.since(measured.at) > lag_ttl => Err(Ineligible::LagUnknown),
        None => Err(Ineligible::LagUnknown),
        Some(measured) if measured.lag > request.max_lag => Err(Ineligible::Lag {
            lag: measured.lag,
            bound: request.max_lag,
        }),
        Some(_) => Ok(()),
    }
}

/// The estimated time of a read: latency times (running statements + this read + a wait, if one is needed).
fn cost(server: &Server, min_sequence: u64) -> u64 {
    let wait = u64::from(server.applied() < min_sequence);
    let statements = u64::from(server.load.outstanding())
        .saturating_add(1)
        .saturating_add(wait);
    let latency = u64::try_from(server.load.latency().as_micros()).unwrap_or(u64::MAX);
    statements.saturating_mul(latency.max(LATENCY_FLOOR_US))
}

/// Chooses the server, without allocating.
pub(crate) fn choose(view: &FleetView, request: &ReadRequest<'_>) -> Choice {
    let shared = match request.primary {
        ReadPrimary::Share => view
            .primary
            .as_ref()
            .filter(|primary| !primary.load.failed_recently(request.now)),
        ReadPrimary::Never | ReadPrimary::Fallback => None,
    };
    let eligible = || {
        view.replicas
            .iter()
            .filter(|server| check_eligible(server, request).is_ok())
            .chain(shared)
    };
    let Some(lowest) = eligible().map(|server| cost(server, request.min_sequence)).min() else {
        return fallback(view, request);
    };
    let attached = eligible().find(|server| Some(server.node()) == request.attached);
    let just_switched = request
        .last_switch
        .is_some_and(|last_switch| request.now.since(last_switch) < SWITCH_COOLDOWN);
    let kept = attached
        .filter(|server| just_switched || cost(server, request.min_sequence) <= lowest.saturating_mul(SWITCH_FACTOR));
    let near_lowest = |server: &&Arc<Server>| {
        cost(server, request.min_sequence).saturating_mul(TIE_RATIO.1) <= lowest.saturating_mul(TIE_RATIO.0)
    };
    let server = kept.or_else(|| {
        // Costs change concurrently, so no server may be near `lowest` any more. Any eligible one is taken then.
        let ties = eligible().filter(near_lowest).count();
        let round_robin = request.round_robin.checked_rem(ties).unwrap_or_default();
        eligible()
            .filter(near_lowest)
            .nth(round_robin)
            .or_else(|| eligible().next())
    });
    match (server, shared) {
        (Some(server), Some(primary)) if Arc::ptr_eq(server, primary) => Choice::Primary(PrimaryReason::Shared),
        (Some(server), _) => Choice::Replica {
            server: server.clone(),
            caught_up: server.applied() >= request.min_sequence,
        },
        (None, _) => fallback(view, request),
    }
}

/// The choice when no replica is eligible.
fn fallback(view: &FleetView, request: &ReadRequest<'_>) -> Choice {
    let reason = if view.replicas.is_empty() {
        PrimaryReason::NoReplicas
    } else if view
        .replicas
        .iter()
        .all(|server| check_eligible(server, request) == Err(Ineligible::Failed))
    {
        PrimaryReason::Failed
    } else {
        PrimaryReason::Lag
    };
    let allowed = request.primary != ReadPrimary::Never || reason == PrimaryReason::NoReplicas;
    if view.primary.is_some() && allowed {
        Choice::Primary(reason)
    } else {
        Choice::Unavailable
    }
}

/// Evaluates each replica as [`choose`] does, for display.
pub(crate) fn evaluate_replicas(view: &FleetView, request: &ReadRequest<'_>) -> Vec<Evaluation> {
    view.replicas
        .iter()
        .map(|server| Evaluation {
            node: server.node().clone(),
            ineligible: check_eligible(server, request).err(),
            cost: cost(server, request.min_sequence),
            caught_up: server.applied() >= request.min_sequence,
            outstanding: server.load.outstanding(),
            latency: server.load.latency(),
            lag: server.lag().map(|measured| measured.lag),
        })
        .collect()
}

impl PrimaryReason {
    /// The metric label.
    pub(crate) const fn metric_label(self) -> PrimaryReadReason {
        match self {
            Self::NoReplicas => PrimaryReadReason::NoReplicas,
            Self::Lag => PrimaryReadReason::Lag,
            Self::Failed => PrimaryReadReason::Failed,
            Self::Shared => PrimaryReadReason::Shared,
        }
    }

    /// The reason, for display.
    pub(crate) const fn text(self) -> &'static str {
        match self {
            Self::NoReplicas => "the route table names no replica",
            Self::Lag => "no replica is within the lag bound",
            Self::Failed => "every replica has just failed",
            Self::Shared => "the primary shares the reads",
        }
    }
}

impl fmt::Display for Ineligible {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Failed => f.write_str("a connection to it failed a moment ago"),
            Self::LagUnknown => f.write_str("its lag was not measured recently"),
            Self::Lag { lag, bound } => {
                write!(f, "{} ms behind, more than {} ms", lag.as_millis(), bound.as_millis())
            }
        }
    }
}

impl fmt::Display for Evaluation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.ineligible {
            Some(ineligible) => write!(f, "{} is not read: {ineligible}", self.node),
            None => write!(
                f,
                "{} is fit: cost {} ({} running, {} us to answer{})",
                self.node,
                self.cost,
                self.outstanding,
                self.latency.as_micros(),
                if self.caught_up { "" } else { ", a wait goes ahead" }
            ),
        }
    }
}

#[cfg(test)]
#[path = "choose_test.rs"]
mod tests;
