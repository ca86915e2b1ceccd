//! The checks of names and pods that the sections of `platform` share.

use super::invalid::Invalid;
use super::placement::Placement;

/// The length of a DNS label.
pub(crate) const MAX_LABEL: usize = 63;
const MAX_DOMAIN: usize = 253;

pub(crate) fn require(holds: bool, problem: &str, remedy: &str) -> Result<(), Invalid> {
    holds
        .then_some(())
        .ok_or_else(|| Invalid::new(format!("platform.{problem}"), remedy))
}

pub(crate) fn check_pod(path: &str, pod: &Placement) -> Result<(), Invalid> {
    pod.check()
        .map_err(|error| Invalid::new(format!("platform.{path}.pod.{} is invalid", error.key), error.problem))
}

pub(crate) fn check_name(path: &str, name: Option<&str>) -> Result<(), Invalid> {
    name.map_or(Ok(()), |name| {
        require(
            is_domain(name),
            &format!("{path} is {name:?}"),
            "use a-z, 0-9, inner dots and hyphens",
        )
    })
}

pub(crate) fn is_label(text: &str) -> bool {
    (1..=MAX_LABEL).contains(&text.len())
        && text.trim_matches('-') == text
        && text.bytes().all(|it| matches!(it, b'a'..=b'z' | b'0'..=b'9' | b'-'))
}

pub(crate) fn is_domain(text: &str) -> bool {
    text.len() <= MAX_DOMAIN && text.split('.').all(is_label)
}
