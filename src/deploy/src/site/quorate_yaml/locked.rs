//! The settings of `quorate.yaml` whose defaults come from `quorate.lock`.

use quorate_output::Problem;

use super::platform::Platform;
use super::{FILE, Seaweedfs, Values};
use crate::site::lock::{Lock, PlatformLock, RedisLock, SeaweedfsLock};

/// The prefix of the resources that NVIDIA's device plugin advertises.
pub(super) const NVIDIA: &str = "nvidia.com/";
/// The flags of `weed volume` that keep space free.
const MIN_FREE_FLAGS: [&str; 2] = ["minFreeSpace", "minFreeSpacePercent"];
/// By default, the kubelet evicts pods when less than this share of a node's disk is free.
pub(crate) const EVICTION_PERCENT: u8 = 15;

/// Fills in the platform's unset settings. They are enabled for a new platform.
pub(super) fn fill_platform(platform: &mut Platform, installed: &Lock) {
    let installed = installed.platform.as_ref();
    platform
        .route
        .get_or_insert_with(|| installed.is_none_or(|it| it.route));
    platform
        .own_s3_accounts
        .get_or_insert_with(|| installed.is_none_or(|it| it.own_s3_accounts));
    for (name, pool) in &mut platform.pools {
        let was_unchecked = installed.is_some_and(|it| it.pools_without_gpu_check.contains(name));
        pool.require_gpu
            .get_or_insert_with(|| pool.gpu_resource.starts_with(NVIDIA) && !was_unchecked);
    }
}

/// Fills in the unset settings of the Redis and SeaweedFS clusters. Each is enabled for a new cluster.
pub(super) fn fill_engines(values: &mut Values, installed: &Lock) {
    for redis in values.redis.iter_mut().filter(|it| it.disk.size.is_empty()) {
        let size = installed.redis.get(&redis.name).and_then(|it| it.disk_size.clone());
        redis.disk.size = size.unwrap_or_default();
    }
    for store in values.seaweedfs.iter_mut() {
        let installed = installed.seaweedfs.get(&store.name);
        store.locked_default_policy = installed.map(|it| it.default_policy);
        store.has_volumes_in_root = installed.is_some_and(|it| !it.volumes_in_subdirectory);
        if !MIN_FREE_FLAGS.iter().any(|flag| has_volume_flag(store, flag))
            && installed.is_none_or(|it| it.keeps_free_space)
        {
            let flags = store.settings.entry("volume".to_owned()).or_default();
            flags.insert(MIN_FREE_FLAGS[0].to_owned(), EVICTION_PERCENT.to_string());
        }
    }
}

fn has_volume_flag(store: &Seaweedfs, flag: &str) -> bool {
    store.settings.get("volume").is_some_and(|it| it.contains_key(flag))
}

/// The lock of a site that is installed from these filled settings.
pub(super) fn lock(values: &Values) -> Lock {
    let redis = values.redis.iter().map(|it| {
        let disk_size = Some(it.disk.size.clone());
        (it.name.clone(), RedisLock { disk_size })
    });
    let seaweedfs = values.seaweedfs.iter().map(|it| {
        let lock = SeaweedfsLock {
            default_policy: it.has_default_policy(),
            keeps_free_space: has_volume_flag(it, MIN_FREE_FLAGS[0]),
            volumes_in_subdirectory: !it.has_volumes_in_root,
            database: values.filer_database(it).map(str::to_owned),
        };
        (it.name.clone(), lock)
    });
    let platform = values.platform.as_ref().filter(|it| !it.pools.is_empty());
    let platform = platform.map(|platform| {
        let pools = platform.pools.iter();
        let unchecked =
            pools.filter(|(_, it)| it.gpus > 0 && it.gpu_resource.starts_with(NVIDIA) && it.require_gpu == Some(false));
        PlatformLock {
            route: platform.has_route(),
            own_s3_accounts: platform.has_own_s3_accounts(),
            pools_without_gpu_check: unchecked.map(|(name, _)| name.clone()).collect(),
        }
    });
    Lock {
        namespace: Some(values.namespace.clone()),
        tier: values.tier().map(str::to_owned),
        mariadb: values.clusters.keys().cloned().collect(),
        redis: redis.collect(),
        seaweedfs: seaweedfs.collect(),
        platform,
        ..Lock::default()
    }
}

/// Refuses settings that would remove a cluster, or move the filers' metadata, as a side effect. `removed` are the
/// clusters that may go.
pub(super) fn check(values: &Values, installed: &Lock, removed: &[String]) -> Result<(), Problem> {
    let (command, next) = ("quorate manifests DIR", lock(values));
    // A file that has lost its `namespace` describes other, empty clusters with the same names.
    if let Some(namespace) = installed.namespace.as_ref().filter(|it| **it != values.namespace)
        && values.namespace == Values::default().namespace
    {
        let checked = installed.check_removals(&Lock::default(), removed, FILE, command);
        checked.map_err(|mut problem| {
            problem.remedy = format!("set `namespace: {namespace}`, and {}", problem.remedy);
            problem
        })?;
    }
    installed.check_removals(&next, removed, FILE, command)?;
    for (path, store) in values.seaweedfs.with_paths("seaweedfs") {
        let present = installed.seaweedfs.get(&store.name).and_then(|it| it.database.as_ref());
        if store.database.is_none()
            && let Some(next) = values.filer_database(store)
            && let Some(present) = present.filter(|present| *present != next)
        {
            return Err(Problem::usage(
                format!(
                    "{FILE}: the filer store of `{}` would change from `{present}` to `{next}`, which has none of its objects",
                    store.name
                ),
                format!("set {path}.database to `{present}`. If the site was never installed, set it to `{next}`"),
            ));
        }
    }
    Ok(())
}
