//! Derives the lock of a folder that release 0.3.0 or older has generated, from its manifests.
//!
//! The names in this file are those that these releases wrote. They must not follow later changes of the renderers.

use std::path::Path;

use quorate_output::Problem;
use serde_json::Value;

use super::platform::NVIDIA;
use crate::site::lock::{Lock, PlatformLock, read_output, unusable_output};

const SUPERVISOR_CONFIG: &str = "config/supervisor-0.yaml";
const NAMESPACE: &str = "namespace.yaml";
const KUSTOMIZATION: &str = "kustomization.yaml";
const TRITON: &str = "platform/triton.yaml";
const SIDECAR_SECRET: &str = "quorate-sidecar-";

/// The lock of the site that was installed from `dir`. It is empty if nothing was generated there.
pub(super) fn lock(dir: &Path) -> Result<Lock, Problem> {
    let objects = |file: &str| read_output(&dir.join(file), "kind");
    let missing = |file: &str| unusable_output(&dir.join(file), "is missing");
    let Some(supervisor) = read_output(&dir.join(SUPERVISOR_CONFIG), "tokens_file")? else {
        return match objects("supervisors.yaml")? {
            Some(_) => Err(missing(SUPERVISOR_CONFIG)),
            None => Ok(Lock::default()),
        };
    };
    let mut lock = supervisor.first().map(Lock::of_supervisor).unwrap_or_default();
    let required = |file: &str| objects(file)?.ok_or_else(|| missing(file));
    let incomplete = |file: &str| unusable_output(&dir.join(file), "is incomplete");
    let namespace = required(NAMESPACE)?
        .first()
        .and_then(|it| text(&it["metadata"]["name"]));
    lock.namespace = Some(namespace.ok_or_else(|| incomplete(NAMESPACE))?);
    lock.node_local = is_node_local(dir, &lock);
    add_routers_and_accounts(dir, &mut lock);
    let damaged = |name: &str| incomplete(&format!("{name}.yaml"));
    let sets = |name: &str| {
        let mut all = required(&format!("{name}.yaml"))?;
        // Other objects follow the StatefulSets, unless the file is truncated.
        if all
            .last()
            .is_some_and(|it| it["kind"] == "StatefulSet" || it["metadata"]["name"].is_null())
        {
            return Err(damaged(name));
        }
        all.retain(|it| it["kind"] == "StatefulSet");
        Ok(all)
    };
    for (name, redis) in &mut lock.redis {
        let size = |set: &Value| text(set.pointer("/spec/volumeClaimTemplates/0/spec/resources/requests/storage")?);
        redis.disk_size = Some(sets(name)?.iter().find_map(size).ok_or_else(|| damaged(name))?);
    }
    for (name, store) in &mut lock.seaweedfs {
        let sets = sets(name)?;
        let pod = |kind: &str| {
            let set = sets
                .iter()
                .find(|it| it["metadata"]["name"] == format!("{name}-{kind}"));
            set.map(|it| &it["spec"]["template"]["spec"])
                .ok_or_else(|| damaged(name))
        };
        let flags = Vec::from_iter(items(&pod("volume")?["containers"][0]["command"]).filter_map(Value::as_str));
        store.keeps_free_space = flags.iter().any(|it| it.starts_with("-minFreeSpace="));
        store.volumes_in_subdirectory = flags.iter().any(|it| it.starts_with("-dir=/data/"));
        store.database = items(&pod("filer")?["volumes"]).find_map(|it| {
            Some(
                it["secret"]["secretName"]
                    .as_str()?
                    .strip_prefix(SIDECAR_SECRET)?
                    .to_owned(),
            )
        });
    }
    let kustomization =
        read_output(&dir.join(KUSTOMIZATION), "secretGenerator")?.ok_or_else(|| missing(KUSTOMIZATION))?;
    if kustomization
        .iter()
        .flat_map(|it| items(&it["resources"]))
        .any(|it| it == TRITON)
    {
        let objects = required(TRITON)?;
        if !has_its_workloads(&objects) {
            return Err(incomplete(TRITON));
        }
        lock.platform = Some(platform(&objects));
    }
    Ok(lock)
}

/// These are later than the lock file, which can be deleted.
fn add_routers_and_accounts(dir: &Path, lock: &mut Lock) {
    let read = |file: &str, key: &str| read_output(&dir.join(file), key).ok().flatten();
    let objects = read("supervisors.yaml", "kind").unwrap_or_default();
    let mut names = objects.iter().filter_map(|it| it["metadata"]["name"].as_str());
    lock.has_accounts = names.any(|name| name.starts_with("quorate-accounts-"));
    let groups = lock.tier.iter().chain(&lock.mariadb);
    let mut files = groups.flat_map(|it| [format!("config/{it}-router.yaml"), format!("sidecar-{it}/router.yaml")]);
    let router = files.find_map(|file| read(&file, "redis")?.pop()).unwrap_or_default();
    for section in items(&router["redis"]).chain([&router["redis"]]) {
        let first_pod = section["nodes"][0].as_str().and_then(|it| it.split('.').next());
        if let Some(redis) = first_pod.and_then(|it| lock.redis.get_mut(it.strip_suffix("-0")?)) {
            redis.follow_router(section);
        }
    }
}

/// Whether routers or CoreDNS run as a `DaemonSet`. These releases had neither, but a later lock file may have been deleted.
fn is_node_local(dir: &Path, lock: &Lock) -> bool {
    let groups = lock.tier.iter().chain(&lock.mariadb).map(|it| format!("{it}.yaml"));
    let files = groups.chain(["addons/coredns/daemonset.yaml".to_owned()]);
    let objects = files.filter_map(|file| read_output(&dir.join(file), "kind").ok()?);
    objects.flatten().any(|it| it["kind"] == "DaemonSet")
}

/// Whether Triton's file reaches the end of its pools, and the route if a Service leads to it.
fn has_its_workloads(objects: &[Value]) -> bool {
    let has_route = objects
        .iter()
        .any(|it| it["spec"]["selector"]["app.kubernetes.io/name"] == "inference-route");
    let last = if has_route { "DaemonSet" } else { "Deployment" };
    objects.iter().any(|it| it["kind"] == last)
        && objects
            .last()
            .is_some_and(|it| it["spec"]["template"]["spec"]["volumes"].is_array())
}

fn platform(objects: &[Value]) -> PlatformLock {
    let starts_unchecked = |container: &Value| {
        let limits = container["resources"]["limits"].as_object();
        container["command"][0] == "tritonserver" && limits.is_some_and(|it| it.keys().any(|it| it.starts_with(NVIDIA)))
    };
    let unchecked = objects
        .iter()
        .filter(|it| items(&it["spec"]["template"]["spec"]["containers"]).any(starts_unchecked))
        .filter_map(|it| Some(it["metadata"]["name"].as_str()?.strip_prefix("triton-")?.to_owned()));
    PlatformLock {
        route: objects.iter().any(|it| it["kind"] == "DaemonSet"),
        own_s3_accounts: objects
            .iter()
            .any(|it| it["metadata"]["annotations"]["quorate.io/own-s3-accounts"] == "true"),
        pools_without_gpu_check: unchecked.collect(),
    }
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn text(value: &Value) -> Option<String> {
    value.as_str().map(str::to_owned)
}
