//! `GET /v1/doctor`: the findings that weaken a guarantee.

use quorate_model::{Finding, FindingCode};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{ForecastView, SeverityView};

/// Findings of every node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct DoctorView {
    /// The worst severity found; none if there are no findings.
    pub worst: Option<SeverityView>,
    /// Findings about the cluster as a whole.
    pub cluster: Vec<FindingView>,
    /// The findings of each node.
    pub nodes: Vec<NodeFindings>,
    /// What would happen if the primary's machine were lost now.
    pub forecast: ForecastView,
}

/// One node's findings.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NodeFindings {
    /// The node.
    pub node: String,
    /// Milliseconds since its last report; none if it never reported.
    #[serde(rename = "heard_ms")]
    pub report_age_ms: Option<u64>,
    /// Its findings, worst first.
    pub findings: Vec<FindingView>,
}

/// One problem that affects a guarantee.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct FindingView {
    /// Stable code.
    #[schema(value_type = String)]
    pub code: FindingCode,
    /// The severity.
    pub severity: SeverityView,
    /// What was found and what was expected.
    pub problem: String,
    /// The guarantee that is lost.
    pub lost_guarantee: String,
    /// The recommended action.
    pub remedy: String,
}

impl From<&Finding> for FindingView {
    fn from(finding: &Finding) -> Self {
        Self {
            code: finding.code.clone(),
            severity: finding.severity.into(),
            problem: finding.problem.clone(),
            lost_guarantee: finding.lost_guarantee.clone(),
            remedy: finding.remedy.clone(),
        }
    }
}
