//! The text of SeaweedFS findings, refusals and forecasts. Nothing here decides anything.

mod fences;
mod policies;
mod requests;
mod servers;
mod services;
mod steps;
mod volumes;

pub(super) use fences::fenced_hosts_finding;
pub use policies::describe_rules;
pub(super) use requests::{DEFAULT_NAME, warning};

/// Joins names with commas.
fn joined(names: impl IntoIterator<Item = impl ToString>) -> String {
    Vec::from_iter(names.into_iter().map(|name| name.to_string())).join(", ")
}
