//! The error for a setting that parses but cannot work, and the checks that the sections share.

use std::fmt::Display;

use quorate_output::Problem;

use super::FILE;
use super::placement::Placement;

/// The length of a DNS label.
pub(super) const MAX_LABEL: usize = 63;
const MAX_DOMAIN: usize = 253;
/// Names of other files and objects, which a cluster's would overwrite.
pub(super) const RESERVED_NAMES: [&str; 13] = [
    "answers",
    "kustomization",
    "namespace",
    "pki",
    "quorate",
    "redis",
    "root",
    "s3",
    "seaweedfs",
    "supervisor",
    "supervisors",
    "token",
    "values",
];

/// `problem` has the key and its value, and `remedy` what to write instead.
pub(super) fn wrong(problem: impl Display, remedy: &str) -> Result<(), Problem> {
    Err(Problem::usage(format!("{FILE}: {problem}"), remedy))
}

/// Here and in the following checks, keys are relative to `platform`.
pub(super) fn require(holds: bool, problem: &str, remedy: &str) -> Result<(), Problem> {
    if holds {
        return Ok(());
    }
    wrong(format!("platform.{problem}"), remedy)
}

pub(super) fn check_pod(path: &str, pod: &Placement) -> Result<(), Problem> {
    pod.check()
        .or_else(|error| wrong(format!("platform.{path}.pod.{} is invalid", error.key), &error.problem))
}

pub(super) fn check_name(path: &str, name: Option<&str>) -> Result<(), Problem> {
    name.map_or(Ok(()), |name| {
        require(
            is_domain(name),
            &format!("{path} is {name:?}"),
            "use a-z, 0-9, inner dots and hyphens",
        )
    })
}

pub(super) fn is_label(text: &str) -> bool {
    text.len() <= MAX_LABEL && is_segment(text)
}

pub(super) fn is_domain(text: &str) -> bool {
    text.len() <= MAX_DOMAIN && text.split('.').all(is_label)
}

/// Unlike DNS, Kubernetes does not limit the length of a segment.
pub(super) fn is_object_name(text: &str) -> bool {
    text.split('.').all(is_segment)
}

fn is_segment(text: &str) -> bool {
    let letters = text.bytes().all(|it| matches!(it, b'a'..=b'z' | b'0'..=b'9' | b'-'));
    letters && !text.is_empty() && text.trim_matches('-') == text
}
