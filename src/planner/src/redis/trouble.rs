//! How a trouble is told.

use quorate_model::Severity;
use quorate_model::redis::{NodeId, Repair, Trouble};

use super::picture::Picture;

pub(super) fn trouble(code: &str, severity: Severity, problem: String, repair: Repair) -> Trouble {
    Trouble {
        code: code.to_owned(),
        severity,
        problem,
        repair,
    }
}

/// A node as people know it.
pub(super) fn named(picture: &Picture<'_>, node: &NodeId) -> String {
    let address = picture.address(node);
    address.map_or_else(|| node.to_string(), |address| format!("{address} ({node})"))
}
