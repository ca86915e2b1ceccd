//! Checks the `platform` section against the data tier, and adds the settings that it implies.

use quorate_output::Problem;

use super::layout::platform::{REGISTRY, ROUTE, TRITON};
use super::platform::{Platform, TritonPool};
use super::validation::wrong;
use super::{Seaweedfs, Values};

/// Validates the section, and adds the service accounts, cached buckets and response cache that it implies.
pub(crate) fn resolve(values: &mut Values) -> Result<(), Problem> {
    let Some(platform) = values.platform.clone() else {
        return Ok(());
    };
    check(values, &platform)?;
    let account = |name: &str| format!("{}/{name}", platform.namespace);
    if !values.applications.contains(&account("*")) {
        for name in [REGISTRY, TRITON]
            .into_iter()
            .chain(platform.has_route().then_some(ROUTE))
        {
            add(&mut values.applications, account(name));
        }
    }
    // A polling Triton unloads its models when S3 is unavailable.
    let name = store(values, &platform).map(|store| store.name.clone());
    if let Some(store) = values
        .seaweedfs
        .iter_mut()
        .find(|store| Some(&store.name) == name.as_ref())
    {
        for (bucket, _) in platform.pools.values().filter_map(TritonPool::location) {
            add(&mut store.cached_buckets, bucket.to_owned());
        }
    }
    if platform.pools.values().any(TritonPool::uses_redis) {
        values.add_response_cache()?;
    }
    Ok(())
}

fn add(list: &mut Vec<String>, entry: String) {
    if !list.contains(&entry) {
        list.push(entry);
    }
}

/// The group of the platform's sidecars: its MariaDB cluster, if the tier has any.
pub(crate) fn router_group<'a>(values: &'a Values, platform: &'a Platform) -> &'a str {
    let database = platform.database.as_ref().or_else(|| values.clusters.keys().next());
    database
        .map(String::as_str)
        .or_else(|| values.tier())
        .unwrap_or_default()
}

/// The SeaweedFS cluster with the models.
pub(crate) fn store<'a>(values: &'a Values, platform: &Platform) -> Option<&'a Seaweedfs> {
    values
        .seaweedfs
        .iter()
        .find(|store| platform.seaweedfs.as_ref().is_none_or(|name| *name == store.name))
}

fn check(values: &Values, platform: &Platform) -> Result<(), Problem> {
    platform.check()?;
    if platform.namespace == values.namespace {
        return wrong(
            format!("platform.namespace is `{}`, the tier's own", platform.namespace),
            "use a separate namespace for applications",
        );
    }
    let databases: Vec<&str> = values.clusters.keys().map(String::as_str).collect();
    let stores: Vec<&str> = values.seaweedfs.iter().map(|store| store.name.as_str()).collect();
    if !platform.pools.is_empty() && stores.is_empty() {
        return wrong(
            "platform needs SeaweedFS for its models",
            "add `seaweedfs: {}` at the top level",
        );
    }
    check_choice("database", platform.database.as_deref(), &databases)?;
    check_choice("seaweedfs", platform.seaweedfs.as_deref(), &stores)?;
    if !platform.has_registry() {
        return Ok(());
    }
    let bucket = &platform.registry.bucket;
    let mut names = values
        .router_groups()
        .chain(stores)
        .chain(values.redis.iter().map(|it| it.name.as_str()));
    let (problem, remedy) = if databases.is_empty() {
        (
            "the model registry needs MariaDB".to_owned(),
            "add a cluster to `clusters`, or give every pool a `repository`",
        )
    } else if values.routers == 0 {
        (
            "routers is 0".to_owned(),
            "use 1 or more: the model registry's database is created through them",
        )
    } else if names.any(|name| name == REGISTRY) {
        (
            format!("a cluster is named `{REGISTRY}`, which the platform reserves"),
            "choose another name",
        )
    } else if store(values, platform).is_some_and(|store| store.cached_buckets.contains(bucket)) {
        (
            format!("cached_buckets has `{bucket}`, the model registry's bucket"),
            "remove it: syncers keep their own copies",
        )
    } else {
        return Ok(());
    };
    wrong(problem, remedy)
}

/// There is no default among several clusters: adding one could move the registry away from its data.
fn check_choice(key: &str, chosen: Option<&str>, names: &[&str]) -> Result<(), Problem> {
    let problem = match chosen {
        Some(name) if !names.contains(&name) => format!("platform.{key} is {name:?}"),
        None if names.len() > 1 => format!("platform.{key} is not set, and the tier has several clusters"),
        _ => return Ok(()),
    };
    let remedy = if names.is_empty() {
        "remove it".to_owned()
    } else {
        format!("name one of: {}", names.join(", "))
    };
    wrong(problem, &remedy)
}
