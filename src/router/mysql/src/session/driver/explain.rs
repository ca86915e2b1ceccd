//! Builds the result of `EXPLAIN ROUTE`.

use quorate_router_core::fleet_metrics::PrimaryReadReason;

use super::reads::ReadRouter;
use crate::fleet::choose::{Choice, evaluate_replicas};
use crate::fleet::show::TextTable;
use crate::session::route::{ServerRole, decide_route};
use crate::sql::classify::classify;
use crate::sql::verdict::Facts;

/// Where a statement would be routed at present, and why each replica is or is not eligible.
pub(super) fn explain(reads: &ReadRouter<'_>, statement: &[u8]) -> TextTable {
    let classification = classify(statement, reads.state.dialect);
    let profile = reads.state.profile(statement, &classification);
    let decision = decide_route(&profile, &reads.backends.routing_state(reads.state));
    let config = reads.listener.config();
    let view = reads.listener.fleet.view();
    let request = reads.requirements(&profile, &config, 0);
    let choice = match decision.server_role {
        ServerRole::Primary => None,
        ServerRole::Replica => Some(match reads.required_replica(&decision, &profile) {
            Some(backend) => Choice::Replica {
                server: backend.server.clone(),
                caught_up: true,
            },
            None => reads.choose(&view, &request, &decision, &profile),
        }),
    };
    let mut rows: Vec<Vec<String>> = Vec::new();
    let mut row = |item: &str, value: String| rows.push(vec![item.to_owned(), value]);
    row("class", classification.class.name().to_owned());
    row("reason", decision.why.to_owned());
    let facts: Vec<_> = classification.facts.names().collect();
    if !facts.is_empty() {
        row("facts", facts.join(", "));
    }
    if let Some(refused) = classification.hint.and_then(|hint| hint.refused) {
        row("hint", refused.to_owned());
    }
    let preferred = reads.prefers_primary(&profile);
    let preferred =
        preferred.filter(|_| view.primary.is_some() && reads.required_replica(&decision, &profile).is_none());
    let target = match &choice {
        Some(Choice::Replica { .. }) if preferred == Some(PrimaryReadReason::ShortStatement) => {
            "primary, since that is faster than waiting for a replica (`reads.light_ms`)".to_owned()
        }
        Some(Choice::Replica { .. }) if preferred.is_some() && profile.facts.has(Facts::READS_SERVER_SETTING) => {
            "primary, since it reads a server setting".to_owned()
        }
        Some(Choice::Replica { .. }) if preferred.is_some() => {
            "primary, since the isolation level is below REPEATABLE READ".to_owned()
        }
        Some(Choice::Replica { server, caught_up }) => {
            let wait = if *caught_up {
                ""
            } else {
                ", after a wait for the session's position"
            };
            format!("replica {}{wait}", server.node())
        }
        Some(Choice::Primary(reason)) => format!("primary, since {}", reason.text()),
        Some(Choice::Unavailable) if reads.only_replicas(&profile) => {
            "held until a replica is fit, since `reads.primary` is `never`".to_owned()
        }
        Some(Choice::Unavailable) | None => "primary".to_owned(),
    };
    let primary = view.primary.as_ref().map_or_else(
        || "none is open: statements are held".to_owned(),
        |primary| primary.node().to_string(),
    );
    row("target", target);
    row("primary", primary);
    row("epoch", view.epoch.to_string());
    row(
        "causal reads",
        format!("{}, must see 0-1-{}", reads.state.causal.name(), request.min_sequence),
    );
    for evaluation in evaluate_replicas(&view, &request) {
        row(&format!("replica {}", evaluation.node), evaluation.to_string());
    }
    (vec!["item", "value"], rows)
}
