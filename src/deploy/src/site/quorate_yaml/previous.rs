//! Derives the lock of a folder that release 0.3.0 or older has generated, from its manifests.
//!
//! The names in this file are those that these releases wrote. They must not follow later changes of the renderers.

use std::path::Path;

use quorate_output::Problem;
use serde_json::Value;

use super::locked::NVIDIA;
use crate::site::lock::{Lock, PlatformLock, read_output, unusable_output};

const SUPERVISOR_CONFIG: &str = "config/supervisor-0.yaml";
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
    let namespace = objects("namespace.yaml")?.unwrap_or_default();
    lock.namespace = namespace.first().and_then(|it| text(&it["metadata"]["name"]));
    // These releases removed a group of routers, with its MariaDB cluster, once its file was deleted.
    let is_kept = |group: &String| dir.join(format!("{group}.yaml")).exists();
    lock.tier = lock.tier.filter(is_kept);
    lock.mariadb.retain(is_kept);
    let sets = |name: &str| {
        let file = format!("{name}.yaml");
        let mut all = objects(&file)?.ok_or_else(|| missing(&file))?;
        all.retain(|it| it["kind"] == "StatefulSet");
        Ok::<_, Problem>(all)
    };
    let damaged = |name: &str| unusable_output(&dir.join(format!("{name}.yaml")), "is incomplete");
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
    lock.platform = objects("platform/triton.yaml")?.map(|it| platform(&it));
    Ok(lock)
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
