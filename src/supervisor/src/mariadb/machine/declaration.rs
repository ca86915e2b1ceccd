//! Decides whether to commit the cluster declaration (`spec`) in this supervisor's configuration file.
//!
//! Rule: a majority of the supervisors must have the same declaration, compared by hash (`spec_digest`), and it must
//! include the primary, the previous primary (`deposed`) and every ack set member.

use quorate_model::cluster::EngineKind;
use quorate_model::{Finding, FindingCode, NodeId, Severity};

use super::Machine;
use crate::runner::{config_differs_finding, majority};

impl Machine {
    /// Whether the file differs from the committed declaration, and may replace it.
    pub(super) fn is_declaration_due(&self) -> bool {
        self.differs_from_committed() && self.has_majority() && self.omitted_node().is_none()
    }

    /// A finding that explains why a supervisor's file is not in force.
    #[must_use]
    pub fn declaration_finding(&self) -> Option<Finding> {
        let me = &self.settings.me;
        let finding = |code: FindingCode, problem, remedy| Finding {
            code,
            severity: Severity::Warning,
            problem,
            lost_guarantee: "none: the agreed nodes and policy stay in force".to_owned(),
            remedy,
        };
        if let Some(node) = self.omitted_node().filter(|_| self.differs_from_committed()) {
            return Some(finding(
                FindingCode::ConfigRefused,
                format!(
                    "the configuration of supervisor {me} is not applied: it leaves out {node}, which holds acknowledged writes"
                ),
                format!(
                    "put {node} back, or stop its agent: the configuration is applied once {node} is neither primary nor in the ack set"
                ),
            ));
        }
        let voters = self.observed.voters.iter();
        let differing = voters.filter(|(_, entry)| entry.value.spec_digest != self.settings.spec_digest);
        config_differs_finding(
            EngineKind::Mariadb,
            &self.settings.spec.name,
            me,
            differing.map(|(voter, _)| voter),
        )
    }

    fn differs_from_committed(&self) -> bool {
        self.settings.spec_digest.is_some() && self.state.spec.as_ref() != Some(&self.settings.spec)
    }

    /// Whether a majority of the supervisors has the same declaration. This keeps leaders with different files from
    /// undoing each other's.
    fn has_majority(&self) -> bool {
        let others = self.observed.voters.values().map(|entry| &entry.value.spec_digest);
        let own = &self.settings.spec_digest;
        majority([own].into_iter().chain(others), self.settings.supervisors) == Some(own)
    }

    /// A node that holds acknowledged writes and that the file omits.
    fn omitted_node(&self) -> Option<&NodeId> {
        let state = &self.state;
        let mut needed = state.ack_set.keys().chain(&state.primary).chain(&state.deposed);
        needed.find(|node| !self.settings.spec.nodes.contains_key(node))
    }
}
