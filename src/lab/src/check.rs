//! Refuses a lab that cannot run, or that does not match the data in its folder.

use std::collections::BTreeSet;
use std::path::Path;

use quorate_deploy::config::decode;
use quorate_output::Problem;

use super::dir::LabDir;
use super::spec::LabSpec;

/// Longest name of a cluster: its id must fit into a certificate.
const CLUSTER_NAME_MAX: usize = 32;
/// MariaDB nodes of all clusters, and clusters of each other engine: more would not fit into a workstation's memory.
const NODES_MAX: usize = 12;
const CLUSTERS_MAX: usize = 4;
/// Filer stores that live in one filer's directory.
const EMBEDDED_STORES: [&str; 5] = ["leveldb", "leveldb2", "leveldb3", "rocksdb", "sqlite"];

/// Checks the combination of engines and the clusters' names.
pub(super) fn composition(spec: &LabSpec) -> Result<(), Problem> {
    let redis = Vec::from_iter(spec.redis_clusters().into_iter().map(|it| it.name));
    let stores = spec.seaweedfs_clusters();
    names(
        "--cluster",
        &spec.clusters,
        NODES_MAX / usize::from(spec.mariadb.max(1)),
    )?;
    names("--redis-cluster", &redis, CLUSTERS_MAX)?;
    names("--seaweedfs-cluster", &stores, CLUSTERS_MAX)?;
    let mariadb = spec.clusters().into_iter().filter(|_| spec.mariadb > 0);
    let (mariadb, mut seen) = (Vec::from_iter(mariadb.map(|it| it.name)), BTreeSet::new());
    if let Some(name) = mariadb
        .iter()
        .chain(&redis)
        .chain(&stores)
        .find(|name| !seen.insert(*name))
    {
        let remedy = "give them different names with --cluster, --redis-cluster or --seaweedfs-cluster";
        return Err(Problem::usage(format!("two clusters are named `{name}`"), remedy));
    }
    let (what, remedy) = match (spec.mariadb, &spec.engines.filer_store) {
        (0, _) if spec.registry => ("the model registry needs MariaDB", "leave out --mariadb 0"),
        (0, _) if !spec.clusters.is_empty() => (
            "--cluster names a MariaDB cluster, but --mariadb is 0",
            "use --redis-cluster or --seaweedfs-cluster",
        ),
        (0, _) if redis.is_empty() && stores.is_empty() => {
            ("the lab has no engine", "add --redis 6, or leave out --mariadb 0")
        }
        (0, None) if !stores.is_empty() => (
            "SeaweedFS needs a store that its filers share, and the lab has no MariaDB",
            "leave out --mariadb 0, or pass a filer.toml with --filer-store",
        ),
        (_, Some(_)) if stores.len() > 1 => (
            "several SeaweedFS clusters cannot share one --filer-store",
            "leave it out; each cluster then gets a database in the lab's MariaDB",
        ),
        (_, Some(file)) => return filer_store(file).map(drop),
        (_, None) => return Ok(()),
    };
    Err(Problem::usage(what, remedy))
}

fn names(flag: &str, names: &[String], max: usize) -> Result<(), Problem> {
    if names.len() > max {
        let what = format!("{flag} is given {} times; the limit for this lab is {max}", names.len());
        return Err(Problem::usage(what, "name fewer clusters"));
    }
    for name in names {
        let letters = name
            .bytes()
            .all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'));
        if !letters || !name.starts_with(|first: char| first.is_ascii_lowercase()) || name.len() > CLUSTER_NAME_MAX {
            return Err(Problem::usage(
                format!("{flag}: `{name}` is not a valid cluster name"),
                format!("use up to {CLUSTER_NAME_MAX} of a-z, 0-9 and hyphens, starting with a letter"),
            ));
        }
    }
    Ok(())
}

/// Reads a `filer.toml`. Without a shared store each filer would silently keep its own copy of the metadata.
pub(super) fn filer_store(path: &Path) -> Result<String, Problem> {
    let wrong = |what: &str| {
        Problem::usage(
            format!("--filer-store: `{}` {what}", path.display()),
            "pass a filer.toml with `enabled = true` in one section such as [mysql2], [postgres2] or [redis2]",
        )
    };
    let text = std::fs::read(path).and_then(|bytes| decode(&bytes));
    let text = text.map_err(|error| wrong("cannot be read").because(error))?;
    // The error's Display would quote the line, which may hold a password.
    let file = text.parse::<toml::Table>().map_err(|error| {
        let before = error.span().and_then(|span| text.get(..span.start)).unwrap_or_default();
        wrong(&format!(
            "is not valid TOML, line {}: {}",
            before.split('\n').count(),
            error.message()
        ))
    })?;
    let enabled = file
        .iter()
        .filter(|(_, section)| section.get("enabled").and_then(toml::Value::as_bool) == Some(true));
    match Vec::from_iter(enabled.map(|(name, _)| name.to_lowercase())).as_slice() {
        [store] if EMBEDDED_STORES.contains(&store.as_str()) => {
            Err(wrong(&format!("enables {store}, which filers cannot share")))
        }
        [_] => Ok(text),
        stores => Err(wrong(&format!("enables {} stores instead of one", stores.len()))),
    }
}

/// Checks that `wanted` matches the existing lab, whose servers already hold their clusters' data.
pub(super) fn resumes(dir: &LabDir, before: &LabSpec, wanted: &LabSpec) -> Result<(), Problem> {
    if wanted.origin.is_some() && wanted.origin != before.origin {
        return Err(Problem::usage(
            format!(
                "`{}` holds another lab, and --restore and --adopt create a new one",
                dir.path().display()
            ),
            "delete it with `quorate lab down --purge`, or use another folder: --dir DIR",
        ));
    }
    if shape(before) == shape(wanted) {
        return Ok(());
    }
    Err(Problem::usage(
        format!(
            "the lab in `{}` was created with {}",
            dir.path().display(),
            shape(before)
        ),
        "give the same options, delete it with `quorate lab down --purge`, or use another folder: --dir DIR",
    ))
}

/// The flags that decide which server holds which data.
fn shape(spec: &LabSpec) -> String {
    let mut flags = vec![format!(
        "--mariadb {} --routers {} --redis {} --seaweedfs {}",
        spec.mariadb, spec.routers, spec.redis, spec.seaweedfs
    )];
    flags.extend(spec.clusters.iter().map(|name| format!("--cluster {name}")));
    flags.extend(
        spec.redis_clusters()
            .iter()
            .map(|it| format!("--redis-cluster {}", it.name)),
    );
    flags.extend(
        spec.seaweedfs_clusters()
            .iter()
            .map(|name| format!("--seaweedfs-cluster {name}")),
    );
    flags.extend(
        spec.engines
            .seaweedfs_replication
            .iter()
            .map(|code| format!("--seaweedfs-replication {code}")),
    );
    flags.extend(spec.engines.filer_store.iter().map(|_| "--filer-store FILE".to_owned()));
    flags.join(" ")
}
