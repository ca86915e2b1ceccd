//! Known bugs and limits of the running SeaweedFS release, for `quorate doctor`.

use quorate_api::rest::{SeverityView, TroubleView};
use quorate_model::{Finding, FindingCode, Severity};
use quorate_seaweedfs::Client;

/// The first release in which the tests have seen a gateway return to a bucket's earlier settings.
const LATE_EVENTS_SEEN_IN: (u32, u32) = (4, 53);
/// The advice of every finding here, and of the manual.
const ADVICE: &str = "run SeaweedFS 4.18 with agents and routers";

/// The release that fixes each bug, in ascending order. Agents and routers guard against all but the presigned links.
const BUGS: [((u32, u32), &str); 5] = [
    (
        (4, 24),
        "a volume server deletes its copy of a volume after a read error",
    ),
    ((4, 30), "a copy can ignore `MetadataDirective=REPLACE`"),
    (
        (4, 35),
        "a presigned link of signature version 2 fails for a key with a space or a non-ASCII letter",
    ),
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

fn remedy(section: &str) -> String {
    format!("{ADVICE}; see docs/seaweedfs.md#{section}")
}

/// A finding for a release that should not be used.
pub(super) fn finding(version: (u32, u32)) -> Option<Finding> {
    if !((4, 21)..=(4, 37)).contains(&version) {
        return outdated(version).or_else(|| unsupported(version));
    }
    let problem = format!(
        "gateways of version {} cannot read a volume after repairs have moved all its copies, until they are restarted",
        name(version)
    );
    Some(Finding::new(
        FindingCode::VersionUnsafe,
        Severity::Warning,
        problem,
        remedy("versions"),
    ))
}

/// A notice for a release older than the default one.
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
        Finding::new(
            FindingCode::VersionOutdated,
            Severity::Notice,
            problem.join("; "),
            remedy("upgrade-from-355"),
        )
    })
}

/// A notice for a release newer than the default one. It is no warning, because a downgrade is untested, and a site
/// that runs it would never be healthy again.
fn unsupported(version: (u32, u32)) -> Option<Finding> {
    (version > Client::TESTED_VERSION).then(|| {
        let mut problem = format!("version {} is not supported", name(version));
        if version >= LATE_EVENTS_SEEN_IN {
            problem += ": for two minutes after versioning is changed, a gateway can still use the earlier setting";
        }
        Finding::new(
            FindingCode::VersionUnsafe,
            Severity::Notice,
            problem,
            remedy("versions"),
        )
    })
}

/// A finding (`TroubleView`) that lists the `BUGS` of this release.
pub(super) fn advisory(version: (u32, u32)) -> Option<TroubleView> {
    let open = BUGS.iter().filter(|(fixed, _)| version < *fixed);
    let bugs = Vec::from_iter(open.map(|(fixed, bug)| format!("{bug} (fixed in {})", name(*fixed))));
    (!bugs.is_empty()).then(|| TroubleView {
        code: FindingCode::GatewaysVersion,
        severity: SeverityView::Notice,
        problem: format!("in version {}, {}", name(version), bugs.join("; ")),
        repair: remedy("versions"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_release_after_the_default_one_is_flagged() {
        let (notice, warning) = (Some(Severity::Notice), Some(Severity::Warning));
        assert_eq!(
            [18, 20, 21, 37, 38, 52, 53, 56].map(|minor| finding((4, minor)).map(|it| it.severity)),
            [None, notice, warning, warning, notice, notice, notice, notice]
        );
        let names_versioning = |minor| finding((4, minor)).is_some_and(|it| it.problem.contains("versioning"));
        assert_eq!([52, 53].map(names_versioning), [false, true]);
    }

    #[test]
    fn every_finding_gives_the_advice_of_the_manual() {
        let manual = include_str!("../../../../docs/seaweedfs.md").replace("**", "");
        assert!(manual.to_lowercase().contains(&ADVICE.to_lowercase()));
        assert!(ADVICE.contains(&name(Client::TESTED_VERSION)));
        for version in [(3, 55)].into_iter().chain((0..60).map(|minor| (4, minor))) {
            let remedies = finding(version).map(|it| it.remedy).into_iter();
            for remedy in remedies.chain(advisory(version).map(|it| it.repair)) {
                assert!(remedy.starts_with(ADVICE), "{version:?}: {remedy}");
            }
        }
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
        assert_eq!(
            [18, 24, 39, 40, 41].map(bugs),
            [Some(5), Some(4), Some(2), Some(1), None]
        );
    }
}
