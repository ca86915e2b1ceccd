//! The input and output types of the audit.

use quorate_model::mariadb::{AgentReport, Observations, Plan, State};
use quorate_model::{Moment, NodeId};

use super::defect::Defect;
use super::invariant::Invariant;

/// An invariant that a plan violates.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Violation {
    /// The invariant.
    pub invariant: Invariant,
    /// How the plan violates it.
    pub what: Defect,
}

/// The plan under audit with its inputs.
#[derive(Debug, Clone, Copy)]
pub(super) struct AuditInput<'a> {
    pub(super) plan: &'a Plan,
    pub(super) state: &'a State,
    pub(super) observed: &'a Observations,
    pub(super) now: Moment,
}

/// The violations found so far.
#[derive(Debug, Default)]
pub(super) struct Violations(pub(super) Vec<Violation>);

impl Violations {
    pub(super) fn require(&mut self, holds: bool, invariant: Invariant, what: impl FnOnce() -> Defect) {
        if !holds {
            self.0.push(Violation {
                invariant,
                what: what(),
            });
        }
    }
}

pub(super) fn report<'a>(input: &AuditInput<'a>, node: &NodeId) -> Option<&'a AgentReport> {
    input.observed.agents.get(node).map(|observed| &observed.value)
}
