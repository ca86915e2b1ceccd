//! Checks a plan against the safety invariants in docs/protocol.md.
//!
//! The audit reads only the plan and its inputs, and shares no code with the planner, so one bug is unlikely to affect
//! both.

mod changes;
mod defect;
mod findings;
mod invariant;
mod orders;
mod rebuilds;
mod safety;
mod seed;
mod text;

use quorate_model::Moment;
use quorate_model::mariadb::{Observations, Plan, State};

use findings::{AuditInput, Violations};

pub use defect::{Defect, EpochStep};
pub use findings::Violation;
pub use invariant::Invariant;

/// Returns every invariant violation in the plan. A plan with any violation must not be executed.
#[must_use]
pub fn audit(plan: &Plan, state: &State, observed: &Observations, now: Moment) -> Vec<Violation> {
    let input = AuditInput {
        plan,
        state,
        observed,
        now,
    };
    let mut violations = Violations::default();
    orders::check(&input, &mut violations);
    changes::check(&input, &mut violations);
    violations.0
}
