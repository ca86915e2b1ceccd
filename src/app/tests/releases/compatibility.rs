//! Every item in a release's `surface.txt` still exists, and nothing that was optional is required.

use std::path::Path;
use std::sync::LazyLock;

use crate::surface::{self, Surface};
use crate::{BINARY, RELEASES, read};

/// Both event kinds became `routers_admitted` in 419b4bb8, before this check existed. Do not add to this list.
const KNOWN_BREAKS: [(&str, &str); 2] = [
    ("c280cad", "removed: event router_admitted"),
    ("c280cad", "removed: event router_removed"),
];

const KINDS: [&str; 14] = [
    "argument", "cli-json", "command", "config", "env", "event", "exit", "finding", "flag", "json", "metric",
    "request", "route", "value",
];

static CURRENT: LazyLock<Surface> = LazyLock::new(|| {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    surface::of(Path::new(BINARY), &root).unwrap()
});

/// The differences that break a user of `release`.
fn breaking_changes(release: &Surface, current: &Surface) -> Vec<String> {
    let removed = release.difference(current);
    let removed = removed.filter(|item| !item.starts_with("requires "));
    let required = current.difference(release).filter_map(|item| {
        let (owner, name) = item.strip_prefix("requires ")?.split_once(": ")?;
        release
            .contains(owner)
            .then(|| format!("now required: {name} in {owner}"))
    });
    removed.map(|item| format!("removed: {item}")).chain(required).collect()
}

fn surface_of(text: &str) -> Surface {
    text.lines().map(str::to_owned).collect()
}

#[test]
fn the_public_surface_of_every_release_still_exists() {
    let mut broken = Vec::new();
    for commit in RELEASES {
        let release = surface_of(&read(commit, "surface.txt"));
        for kind in KINDS {
            let is_recorded = release.iter().any(|item| item.split(' ').next() == Some(kind));
            assert!(is_recorded, "{commit}/surface.txt has no item of kind `{kind}`");
        }
        let changes = breaking_changes(&release, &CURRENT).into_iter();
        let changes = changes.filter(|change| !KNOWN_BREAKS.contains(&(commit, change)));
        broken.extend(changes.map(|change| format!("{commit}: {change}")));
    }
    assert!(
        broken.is_empty(),
        "these changes break users of a release. Restore each item, or, if it only moved in the source, adjust the \
         patterns in tests/releases/surface/source.rs:\n{}",
        broken.join("\n")
    );
}

#[test]
fn removals_and_new_requirements_are_breaking() {
    let release = surface_of("command quorate a\nflag quorate a --x\nflag quorate a --y\nconfig agent");
    let current = surface_of(
        "command quorate a\nflag quorate a --x\nconfig agent\nrequires command quorate a: --x\nrequires config agent: new",
    );
    let expected = [
        "removed: flag quorate a --y",
        "now required: --x in command quorate a",
        "now required: new in config agent",
    ];
    assert_eq!(breaking_changes(&release, &current), expected);
}

#[test]
fn additions_and_dropped_requirements_are_not_breaking() {
    let release = surface_of("config agent\nconfig agent node\nrequires config agent: node");
    let current = surface_of("config agent\nconfig agent node\nconfig agent new\nrequires config agent new: key");
    assert_eq!(breaking_changes(&release, &current), [""; 0]);
}
