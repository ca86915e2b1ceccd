//! Paused and deferred actions, in the same form for every engine.

use quorate_model::mariadb::Pause;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Automatic action is paused.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PauseView {
    /// The operator who set it.
    pub by: String,
    /// The reason.
    pub why: String,
    /// When, in milliseconds since 1970.
    pub at_unix_ms: u64,
    /// When it expires, in milliseconds since 1970; none if it lasts until an operator ends it.
    #[serde(default)]
    pub until_unix_ms: Option<u64>,
}

impl From<&Pause> for PauseView {
    fn from(pause: &Pause) -> Self {
        Self {
            by: pause.by.clone(),
            why: pause.why.clone(),
            at_unix_ms: pause.at.0,
            until_unix_ms: pause.until.map(|until| until.0),
        }
    }
}

/// A deferred action.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct HeldBackView {
    /// A description of the action.
    pub what: String,
    /// What it waits for.
    pub waiting_for: String,
    /// Milliseconds until it is abandoned or proceeds anyway; none if it waits indefinitely.
    pub until_ms: Option<u64>,
}
