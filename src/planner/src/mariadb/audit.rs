//! A second reading of the invariants, from scratch: it reads the plan and its inputs, and shares no code with what made it.

mod changes;
mod findings;
mod orders;
mod rebuilds;
mod safety;
mod seed;

use quorate_model::Moment;
use quorate_model::mariadb::{Observations, Plan, State};

use findings::{Case, Findings};

pub use findings::Violation;

/// Every way in which the plan breaks an invariant; one is enough not to carry it out.
#[must_use]
pub fn audit(plan: &Plan, state: &State, seen: &Observations, now: Moment) -> Vec<Violation> {
    let case = Case { plan, state, seen, now };
    let mut findings = Findings::default();
    orders::check(&case, &mut findings);
    changes::check(&case, &mut findings);
    findings.0
}
