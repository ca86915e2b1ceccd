//! `GET /v1/availability`.

use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::Service;

/// Selects a month.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct AvailabilityQuery {
    /// The month in UTC, as `YYYY-MM`; by default the current one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub month: Option<String>,
}

/// The availability in one month.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct AvailabilityView {
    /// The month in UTC, as `YYYY-MM`.
    pub month: String,
    /// The target, in percent.
    pub target_percent: f64,
    /// The services that had begun to serve by the end of the month.
    pub services: Vec<ServiceAvailability>,
}

/// The availability of one service. The period is the month, from the service's first record until now.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct ServiceAvailability {
    /// The service.
    pub service: Service,
    /// The start of the period, in milliseconds since 1970.
    pub from_unix_ms: u64,
    /// The share of the period in which the service is known to have been up, in percent.
    pub percent: f64,
    /// The time in which it was up, in milliseconds.
    pub up_ms: u64,
    /// The time in outages.
    pub down_ms: u64,
    /// The time that no supervisor could judge.
    pub unknown_ms: u64,
    /// The downtime that the target allows in the whole month, less `down_ms`. Negative once it is exceeded.
    pub budget_left_ms: i64,
    /// The outages, oldest first.
    pub outages: Vec<OutageView>,
}

/// A time of over a second in which requests failed or waited, or would have.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct OutageView {
    /// Its start, in milliseconds since 1970.
    pub start_unix_ms: u64,
    /// Its length in milliseconds.
    pub length_ms: u64,
    /// Its cause.
    pub cause: String,
}
