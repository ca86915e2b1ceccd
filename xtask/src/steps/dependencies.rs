//! Checks which crates may depend on which.
//!
//! `docs/architecture.md` describes the crates. The table covers direct dependencies only: normal, build and dev.
//! Banned crates are searched for in the whole resolved graph.

use std::collections::BTreeSet;
use std::process::Stdio;

use anyhow::Context as _;
use cargo_metadata::{MetadataCommand, Package};

use crate::context::Context;
use crate::outcome::Outcome;

/// A crate of the workspace and the crates of the workspace it may depend on.
const ALLOWED_DEPENDENCIES: [(&str, &[&str]); 28] = [
    (TEST_KIT, &[]),
    ("quorate-model", &[]),
    ("quorate-fs", &[]),
    ("quorate-sql", &[]),
    ("quorate-binlog", &["quorate-model"]),
    ("quorate-dns", &["quorate-fs"]),
    ("quorate-planner", &["quorate-model"]),
    (
        "quorate-api",
        &["quorate-binlog", "quorate-dns", "quorate-fs", "quorate-model"],
    ),
    (
        "quorate-mariadb",
        &["quorate-binlog", "quorate-fs", "quorate-model", "quorate-sql"],
    ),
    ("quorate-kubernetes", &[]),
    ("quorate-redis", &["quorate-dns", "quorate-fs", "quorate-model"]),
    ("quorate-seaweedfs", &["quorate-dns", "quorate-model"]),
    ("quorate-raft", &["quorate-dns", "quorate-fs", "quorate-model"]),
    (
        "quorate-router-core",
        &["quorate-api", "quorate-dns", "quorate-fs", "quorate-model"],
    ),
    (
        "quorate-router-mysql",
        &[
            "quorate-api",
            "quorate-binlog",
            "quorate-dns",
            "quorate-model",
            "quorate-router-core",
            "quorate-sql",
        ],
    ),
    (
        "quorate-router-redis",
        &[
            "quorate-api",
            "quorate-dns",
            "quorate-model",
            "quorate-redis",
            "quorate-router-core",
        ],
    ),
    (
        "quorate-router-inference",
        &["quorate-api", "quorate-dns", "quorate-model", "quorate-router-core"],
    ),
    (
        "quorate-router-s3",
        &[
            "quorate-api",
            "quorate-dns",
            "quorate-fs",
            "quorate-model",
            "quorate-router-core",
        ],
    ),
    (
        "quorate-router",
        &[
            "quorate-api",
            "quorate-model",
            "quorate-router-core",
            "quorate-router-mysql",
            "quorate-router-redis",
            "quorate-router-s3",
            "quorate-router-inference",
        ],
    ),
    ("quorate-output", &["quorate-api", "quorate-backup", "quorate-model"]),
    (
        "quorate-deploy",
        &[
            "quorate-agent",
            "quorate-api",
            "quorate-backup",
            "quorate-fs",
            "quorate-kubernetes",
            "quorate-mariadb",
            "quorate-model",
            "quorate-output",
            "quorate-planner",
            "quorate-redis",
            "quorate-registry",
            "quorate-router",
            "quorate-seaweedfs",
            "quorate-sql",
            "quorate-supervisor",
        ],
    ),
    (
        "quorate-lab",
        &[
            "quorate-agent",
            "quorate-api",
            "quorate-backup",
            "quorate-deploy",
            "quorate-mariadb",
            "quorate-model",
            "quorate-output",
            "quorate-redis",
            "quorate-registry",
            "quorate-router",
            "quorate-seaweedfs",
            "quorate-supervisor",
        ],
    ),
    (
        "quorate-agent",
        &[
            "quorate-api",
            "quorate-dns",
            "quorate-fs",
            "quorate-mariadb",
            "quorate-model",
            "quorate-planner",
            "quorate-redis",
            "quorate-seaweedfs",
            "quorate-sql",
        ],
    ),
    (
        "quorate-supervisor",
        &[
            "quorate-api",
            "quorate-dns",
            "quorate-fs",
            "quorate-kubernetes",
            "quorate-mariadb",
            "quorate-model",
            "quorate-planner",
            "quorate-raft",
            "quorate-redis",
            "quorate-seaweedfs",
        ],
    ),
    ("quorate-copy", &["quorate-sql"]),
    (
        "quorate-backup",
        &[
            "quorate-api",
            "quorate-binlog",
            "quorate-copy",
            "quorate-dns",
            "quorate-fs",
            "quorate-mariadb",
            "quorate-model",
            "quorate-planner",
            "quorate-redis",
            "quorate-seaweedfs",
            "quorate-sql",
        ],
    ),
    (
        "quorate-adopt",
        &[
            "quorate-api",
            "quorate-binlog",
            "quorate-copy",
            "quorate-dns",
            "quorate-fs",
            "quorate-mariadb",
            "quorate-model",
            "quorate-sql",
        ],
    ),
    (
        "quorate-registry",
        &["quorate-api", "quorate-fs", "quorate-model", "quorate-sql"],
    ),
];

/// Any crate may have it as a dev-dependency.
const TEST_KIT: &str = "quorate-testkit";

/// The crates that compose the program, and the tools. They may depend on any workspace crate.
const UNRESTRICTED: [&str; 6] = [
    "quorate",
    "quorate-cli",
    "quorate-chaos",
    "quorate-s3-client",
    "quorate-sim",
    "xtask",
];

/// Pure crates, and the only external crates that they may use outside tests.
const PURE: [(&str, &[&str]); 3] = [
    ("quorate-model", &["serde", "thiserror"]),
    ("quorate-planner", &["serde", "thiserror"]),
    ("quorate-binlog", &["crc32fast"]),
];

/// External crates, and the only workspace crates that may depend on them.
const OWNED: [(&str, &[&str]); 6] = [
    ("openraft", &["quorate-raft"]),
    ("redb", &["quorate-raft"]),
    ("redis", &["quorate-redis"]),
    ("tonic", &["quorate-seaweedfs", "quorate-registry"]),
    ("kube", &["quorate-kubernetes"]),
    ("k8s-openapi", &["quorate-kubernetes", "quorate-deploy"]),
];

/// The entries of `OWNED` that any crate's tests may use as clients.
const CLIENTS: [&str; 1] = ["redis"];

/// Crates that must not be in the graph of the build target, and why.
const BANNED: [(&str, &str); 10] = [
    (
        "ring",
        "a second provider beside aws-lc-rs makes rustls refuse to choose",
    ),
    ("openssl", "rustls with aws-lc-rs is the only TLS"),
    ("openssl-sys", "rustls with aws-lc-rs is the only TLS"),
    ("native-tls", "rustls with aws-lc-rs is the only TLS"),
    ("serde_yaml", "deprecated; serde-saphyr"),
    ("serde_yml", "unsound; serde-saphyr"),
    ("figment", "stalled; clap over a serde struct"),
    ("bincode", "abandoned; serde_json"),
    ("async-std", "discontinued; tokio"),
    ("sled", "unmaintained; redb"),
];

pub(super) fn run(context: &Context) -> anyhow::Result<Outcome> {
    let metadata = MetadataCommand::new()
        .cargo_path(context.cargo_path())
        .current_dir(context.root())
        .no_deps()
        .other_options(["--locked".to_owned()])
        .exec()?;
    let mut findings = Vec::new();
    for package in metadata.workspace_packages() {
        findings.extend(check_package(&Dependencies::of(package)));
    }
    findings.extend(check_graph(&resolved(context)?));
    let note = format!("{} crates of ours", metadata.workspace_members.len());
    Ok(Outcome::from_findings(findings, note))
}

/// The direct dependencies of one workspace crate, split into workspace and external crates.
#[derive(Debug, Clone, Default)]
struct Dependencies {
    name: String,
    ours: BTreeSet<String>,
    foreign: BTreeSet<String>,
    foreign_in_tests: BTreeSet<String>,
}

impl Dependencies {
    fn of(package: &Package) -> Self {
        let mut links = Self {
            name: package.name.to_string(),
            ..Self::default()
        };
        for dependency in &package.dependencies {
            let name = dependency.name.clone();
            let in_tests = dependency.kind == cargo_metadata::DependencyKind::Development;
            if in_tests && name == TEST_KIT {
                continue;
            }
            if dependency.path.is_some() {
                links.ours.insert(name);
            } else if in_tests {
                links.foreign_in_tests.insert(name);
            } else {
                links.foreign.insert(name);
            }
        }
        links
    }
}

fn check_package(links: &Dependencies) -> Vec<String> {
    let name = links.name.as_str();
    if UNRESTRICTED.contains(&name) {
        return owned(links);
    }
    let Some((_, allowed)) = ALLOWED_DEPENDENCIES.iter().find(|(from, _)| *from == name) else {
        return vec![format!(
            "{name} has no place in the table of allowed arrows; give it one here and in the design"
        )];
    };
    let mut findings = owned(links);
    for target in links.ours.iter().filter(|target| !allowed.contains(&target.as_str())) {
        findings.push(format!(
            "{name} -> {target} is not an allowed arrow (allowed: {})",
            allowed.join(", ")
        ));
    }
    if let Some((_, allowed)) = PURE.iter().find(|(pure, _)| *pure == name) {
        for foreign in links
            .foreign
            .iter()
            .filter(|foreign| !allowed.contains(&foreign.as_str()))
        {
            findings.push(format!(
                "{name} -> {foreign}: a pure crate names only {}",
                allowed.join(", ")
            ));
        }
    }
    findings
}

fn owned(links: &Dependencies) -> Vec<String> {
    OWNED
        .iter()
        .filter(|(foreign, owners)| {
            let in_tests = links.foreign_in_tests.contains(*foreign) && !CLIENTS.contains(foreign);
            !owners.contains(&links.name.as_str()) && (links.foreign.contains(*foreign) || in_tests)
        })
        .map(|(foreign, owners)| format!("{} -> {foreign}: only {} may name it", links.name, owners.join(" or ")))
        .collect()
}

/// Names of all packages that take part in a build for this machine.
///
/// From `cargo tree`: the graph of `cargo metadata` also holds optional crates that nothing switches on.
fn resolved(context: &Context) -> anyhow::Result<BTreeSet<String>> {
    let mut command = context.cargo(&["tree", "--locked", "--workspace", "--edges", "normal,build,dev"]);
    command
        .args(["--prefix", "none", "--format", "{p}"])
        .stderr(Stdio::inherit());
    let output = command.output().context("starting cargo tree")?;
    anyhow::ensure!(output.status.success(), "cargo tree failed; see above");
    Ok(names(&String::from_utf8_lossy(&output.stdout)))
}

/// `serde v1.0.229 (proc-macro) (*)` is `serde`.
fn names(tree: &str) -> BTreeSet<String> {
    tree.lines()
        .filter_map(|line| line.split_whitespace().next())
        .map(ToOwned::to_owned)
        .collect()
}

fn check_graph(packages: &BTreeSet<String>) -> Vec<String> {
    BANNED
        .iter()
        .filter(|(name, _)| packages.contains(*name))
        .map(|(name, why)| {
            format!("{name} is in the dependency graph: {why} (`cargo tree --invert {name}` shows the way)")
        })
        .collect()
}

#[cfg(test)]
mod unit {
    use super::*;

    fn links(name: &str, ours: &[&str], foreign: &[&str]) -> Dependencies {
        let set = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect();
        Dependencies {
            name: name.to_owned(),
            ours: set(ours),
            foreign: set(foreign),
            ..Dependencies::default()
        }
    }

    #[test]
    fn allowed_arrows_pass() {
        assert!(check_package(&links("quorate-router", &["quorate-api", "quorate-model"], &["tokio"])).is_empty());
        assert!(check_package(&links("quorate-chaos", &["quorate-router", "quorate-raft"], &[])).is_empty());
    }

    #[test]
    fn the_router_never_depends_on_consensus_or_engines() {
        let found = check_package(&links(
            "quorate-router",
            &["quorate-raft", "quorate-mariadb", "quorate-planner"],
            &[],
        ));
        assert_eq!(found.len(), 3, "{found:?}");
        assert!(found[0].starts_with("quorate-router -> quorate-mariadb is not an allowed arrow"));
    }

    #[test]
    fn pure_crates_name_no_runtime() {
        let found = check_package(&links("quorate-planner", &["quorate-model"], &["tokio"]));
        assert_eq!(
            found,
            ["quorate-planner -> tokio: a pure crate names only serde, thiserror"]
        );
    }

    #[test]
    fn openraft_has_one_owner_even_in_tests() {
        assert!(check_package(&links("quorate-raft", &["quorate-model"], &["openraft"])).is_empty());
        let mut chaos = links("quorate-chaos", &[], &[]);
        chaos.foreign_in_tests.insert("openraft".to_owned());
        assert_eq!(
            check_package(&chaos),
            ["quorate-chaos -> openraft: only quorate-raft may name it"]
        );
    }

    #[test]
    fn a_new_crate_must_be_placed() {
        assert_eq!(check_package(&links("quorate-unplaced", &[], &[])).len(), 1);
    }

    #[test]
    fn banned_crates_are_found_anywhere_in_the_graph() {
        assert!(check_graph(&names("serde v1.0.1\naws-lc-rs v1.2.3 (*)\n\n")).is_empty());
        assert_eq!(check_graph(&names("serde v1.0.1\nring v0.17.14 (*)\n")).len(), 1);
    }
}
