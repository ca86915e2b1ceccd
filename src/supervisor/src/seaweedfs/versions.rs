//! Known bugs and limits of the running SeaweedFS release, for `quorate doctor`.

use quorate_api::rest::{SeverityView, TroubleView};
use quorate_model::{Finding, FindingCode, Severity};
use quorate_seaweedfs::Client;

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

/// The limitations of the versions before each release.
const LIMITS: [((u32, u32), &str); 4] = [
    (
        (3, 58),
        "a copy of an empty volume can lose a changed replication setting",
    ),
    ((3, 74), "a volume's read-only mark is lost at a restart"),
    ((4, 1), "a gateway uses one filer and fails with it"),
    ((4, 16), "reads can fail right after a master election"),
];

fn name((major, minor): (u32, u32)) -> String {
    format!("{major}.{minor:02}")
}

/// A finding for a release that should not be used.
pub(super) fn finding(version: (u32, u32)) -> Option<Finding> {
    if !((4, 21)..=(4, 37)).contains(&version) {
        return outdated(version);
    }
    let problem = format!(
        "gateways of version {} cannot read a volume after repairs have moved all its copies",
        name(version)
    );
    let remedy = "restart the gateways after such a repair, and avoid 4.21 to 4.37; see docs/seaweedfs.md#versions";
    Some(Finding::new(
        FindingCode::VersionUnsafe,
        Severity::Warning,
        problem,
        remedy.to_owned(),
    ))
}

/// A notice for a release older than the tested one.
fn outdated(version: (u32, u32)) -> Option<Finding> {
    (version < Client::TESTED_VERSION).then(|| {
        let tested = name(Client::TESTED_VERSION);
        let mut problem = vec![format!("version {} is older than the tested {tested}", name(version))];
        problem.extend(
            LIMITS
                .iter()
                .filter(|(fixed, _)| version < *fixed)
                .map(|(_, limit)| (*limit).to_owned()),
        );
        let remedy = format!("upgrade SeaweedFS to {tested}; see docs/seaweedfs.md#upgrade-from-355");
        Finding::new(
            FindingCode::VersionOutdated,
            Severity::Notice,
            problem.join("; "),
            remedy,
        )
    })
}

/// A finding (`TroubleView`) that lists the `BUGS` of this release.
pub(super) fn advisory(version: (u32, u32)) -> Option<TroubleView> {
    let open = BUGS.iter().filter(|(fixed, _)| version < *fixed);
    let (target, _) = open.clone().next_back()?;
    let bugs: Vec<String> = open
        .map(|(fixed, bug)| format!("{bug} (fixed in {})", name(*fixed)))
        .collect();
    Some(TroubleView {
        code: FindingCode::GatewaysVersion,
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
    fn releases_with_stale_volume_locations_are_flagged() {
        assert_eq!(
            [18, 20, 21, 37, 38].map(|minor| finding((4, minor)).is_some()),
            [false, false, true, true, false]
        );
    }

    #[test]
    fn an_old_release_is_reported_with_its_limits() {
        let limits = |version| outdated(version).map(|it| it.problem.matches(';').count());
        assert_eq!(
            [(3, 55), (4, 1), (4, 17), (4, 18)].map(limits),
            [Some(4), Some(1), Some(0), None]
        );
    }

    #[test]
    fn only_unfixed_bugs_are_reported() {
        let bugs = |minor| advisory((4, minor)).map(|it| it.problem.matches("fixed in").count());
        assert_eq!([18, 39, 40, 41].map(bugs), [Some(2), Some(2), Some(1), None]);
    }
}
