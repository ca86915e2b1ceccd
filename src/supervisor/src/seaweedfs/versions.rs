//! Known data-loss bugs of the SeaweedFS release that the gateways run, for `doctor`.

use quorate_api::rest::{SeverityView, TroubleView};

/// The release that fixes each bug, in ascending order. The router's `s3::hazard` refuses the same requests.
const BUGS: [((u32, u32), &str); 2] = [
    (
        (4, 40),
        "changing the ACL or tags of a nested key can overwrite another object",
    ),
    (
        (4, 41),
        "copying an object onto itself in a versioned bucket can destroy it",
    ),
];

pub(super) fn advisory(version: (u32, u32)) -> Option<TroubleView> {
    let name = |(major, minor): (u32, u32)| format!("{major}.{minor:02}");
    let open = BUGS.iter().filter(|(fixed, _)| version < *fixed);
    let (target, _) = open.clone().next_back()?;
    let bugs: Vec<String> = open
        .map(|(fixed, bug)| format!("{bug} (fixed in {})", name(*fixed)))
        .collect();
    Some(TroubleView {
        code: "gateways.version".to_owned(),
        severity: SeverityView::Notice,
        problem: format!("in version {}, {}", name(version), bugs.join(", and ")),
        repair: format!(
            "send S3 requests only through routers, which refuse these; to use them, upgrade SeaweedFS to {} or later",
            name(*target)
        ),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_unfixed_bugs_are_reported() {
        let bugs = |minor| advisory((4, minor)).map(|it| it.problem.matches("fixed in").count());
        assert_eq!([18, 39, 40, 41].map(bugs), [Some(2), Some(2), Some(1), None]);
    }
}
