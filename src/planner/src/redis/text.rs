//! Puts the planner's problems, remedies, refusals and reasons into words. Nothing here decides anything.

mod problems;
mod reasons;
mod refusals;
mod responses;

use std::fmt;

use quorate_model::redis::{RedisFinding, Repair};

use super::diagnosis::{Diagnosis, Response};
use super::named_node::NamedNode;

/// Shown in place of a server's reply while [`RestartGrace`](super::RestartGrace) reports a crashed master as busy.
pub(super) const AWAITING_RESTART: &str =
    "it has exited; its replica may lack writes, so its agent gets time to restart it";

impl From<Diagnosis> for RedisFinding {
    fn from(Diagnosis { problem, response }: Diagnosis) -> Self {
        let (code, severity) = problem.classify();
        Self::new(code, severity, problem.to_string(), response.into())
    }
}

impl From<Response> for Repair {
    fn from(response: Response) -> Self {
        match response {
            Response::Steps(steps) => Self::Steps(steps),
            Response::Wait(event) => Self::Wait { why: event.to_string() },
            Response::Operator(remedy) => Self::Operator {
                remedy: remedy.to_string(),
            },
        }
    }
}

impl fmt::Display for NamedNode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.address {
            Some(address) => write!(f, "{address} ({})", self.id),
            None => write!(f, "{}", self.id),
        }
    }
}
