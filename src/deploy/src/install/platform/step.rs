//! The plan that a `platform` command prints.

use serde::Serialize;
use serde_json::Value;

use crate::kubernetes::inspect::{namespace, reference};

/// One entry of a command's plan.
#[derive(Debug, Serialize)]
pub(super) struct Step {
    pub(super) action: &'static str,
    pub(super) target: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(super) detail: String,
}

impl Step {
    pub(super) fn new(action: &'static str, target: impl Into<String>) -> Self {
        Self {
            action,
            target: target.into(),
            detail: String::new(),
        }
    }

    pub(super) fn on(action: &'static str, object: &Value) -> Self {
        match namespace(object) {
            "" => Self::new(action, reference(object)),
            within => Self::new(action, format!("{within}/{}", reference(object))),
        }
    }
}
