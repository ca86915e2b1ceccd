//! Decides whether a statement runs on the primary or a replica; `EXPLAIN ROUTE` uses the same function.
//!
//! Inputs: the statement's routing requirements and effects (`StatementProfile`), and the session's transaction state
//! and pins. Rule: transaction state outranks hints, and hints outrank the classifier. Invariant: no hint sends a write
//! to a replica.

use super::needs::{Effect, HintTarget, InReadOnlyTransaction, Placement, StatementProfile};
use super::pins::{Pin, Pins};
use crate::sql::verdict::Facts;

/// One of a session's two server connections.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ServerRole {
    /// The primary.
    Primary,
    /// A replica, or the primary if none is eligible.
    Replica,
}

/// The session state that affects routing.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RoutingState<'a> {
    /// A transaction is open on the primary.
    pub(crate) in_primary_transaction: bool,
    /// A read-only transaction is open on a replica.
    pub(crate) in_replica_transaction: bool,
    /// When off, every statement is in a transaction.
    pub(crate) autocommit: bool,
    /// `SET TRANSACTION` ran on the primary, and the transaction that it applies to has not ended.
    pub(crate) has_characteristics: bool,
    pub(crate) pins: &'a Pins,
    /// Where the last statement ran.
    pub(crate) last_server_role: ServerRole,
}

/// A routing decision.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct RouteDecision {
    pub(crate) server_role: ServerRole,
    /// A node by the hash of its name, if a hint named one.
    pub(crate) node: Option<u64>,
    /// The reason, for display.
    pub(crate) why: &'static str,
}

/// Routes one statement by the rule in the module documentation.
pub(crate) fn decide_route(profile: &StatementProfile, routing_state: &RoutingState<'_>) -> RouteDecision {
    let primary = |why| RouteDecision {
        server_role: ServerRole::Primary,
        node: None,
        why,
    };
    let replica = |why| RouteDecision {
        server_role: ServerRole::Replica,
        node: None,
        why,
    };
    if routing_state.in_replica_transaction {
        return match profile.in_read_only_transaction {
            InReadOnlyTransaction::End => primary("ends the read-only transaction on the replica"),
            InReadOnlyTransaction::Outside => {
                primary("runs on the primary, outside the read-only transaction on the replica")
            }
            InReadOnlyTransaction::Inside | InReadOnlyTransaction::MultiStatement => {
                replica("a read-only transaction is open on a replica")
            }
        };
    }
    if routing_state.in_primary_transaction {
        return primary("a transaction is open");
    }
    if !routing_state.autocommit {
        return primary("autocommit is off");
    }
    if routing_state.has_characteristics {
        return primary("SET TRANSACTION waits there for its transaction");
    }
    if let Some(placement) = profile.hints.placement {
        return route_by_hint(placement, profile, routing_state);
    }
    match profile.placement {
        Placement::SameAsPrevious
            if routing_state.last_server_role == ServerRole::Replica
                && reads_pinned_variable(profile, routing_state.pins) =>
        {
            primary(Pin::UserVariable.name())
        }
        Placement::Primary if profile.effect == Effect::Begin && profile.read_only => {
            match routing_state.pins.first() {
                // Any statement of the transaction may use or release the pinned state.
                Some(pin) => primary(pin.name()),
                None => replica("a read-only transaction"),
            }
        }
        Placement::Primary => primary(profile.why),
        Placement::SameAsPrevious => RouteDecision {
            server_role: routing_state.last_server_role,
            node: None,
            why: profile.why,
        },
        Placement::Anywhere => match blocking_pin(profile, routing_state.pins) {
            Some(pin) => primary(pin.name()),
            None => replica(profile.why),
        },
    }
}

/// The pin for which a read must go to the primary.
fn blocking_pin(profile: &StatementProfile, pins: &Pins) -> Option<Pin> {
    if pins.is_empty() {
        return None;
    }
    pins.first_forcing_primary()
        .or_else(|| reads_pinned_variable(profile, pins).then_some(Pin::UserVariable))
}

/// Whether it may read a user variable that exists only on the primary; elsewhere it would be NULL.
fn reads_pinned_variable(profile: &StatementProfile, pins: &Pins) -> bool {
    pins.has(Pin::UserVariable) && profile.facts.has(Facts::READS_USER_VARIABLES)
}

fn route_by_hint(placement: HintTarget, profile: &StatementProfile, routing_state: &RoutingState<'_>) -> RouteDecision {
    let reads = profile.effect == Effect::Read || profile.effect == Effect::Begin && profile.read_only;
    let writes = !reads || profile.facts.has(Facts::MAY_WRITE);
    let to = |server_role, node, why| RouteDecision { server_role, node, why };
    let begins = profile.effect == Effect::Begin;
    match placement {
        HintTarget::Primary => to(ServerRole::Primary, None, "requested by a hint"),
        _ if begins && !routing_state.pins.is_empty() => {
            to(ServerRole::Primary, None, "a pin applies to the whole transaction")
        }
        _ if reads_pinned_variable(profile, routing_state.pins) => {
            to(ServerRole::Primary, None, Pin::UserVariable.name())
        }
        _ if writes => to(ServerRole::Primary, None, "a hint cannot send a write to a replica"),
        HintTarget::Replica => to(ServerRole::Replica, None, "requested by a hint"),
        HintTarget::Last => to(routing_state.last_server_role, None, "requested by a hint"),
        HintTarget::Node(node) => to(ServerRole::Replica, Some(node), "a hint names the node"),
    }
}

#[cfg(test)]
#[path = "route_test.rs"]
mod tests;
