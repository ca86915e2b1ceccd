//! The settings of `quorate.yaml` whose defaults come from `quorate.lock`.

use std::fs;
use std::path::Path;

use quorate_output::Problem;

use super::platform::{NVIDIA, Platform};
use super::quantity::Quantity;
use super::{FILE, LOCK_FILE, Seaweedfs, Values, previous, response_cache};
use crate::config::decode;
use crate::site::lock::{Lock, PlatformLock, RedisLock, Removal, SeaweedfsLock};

/// The flags of `weed volume` that keep space free.
const MIN_FREE_FLAGS: [&str; 2] = ["minFreeSpace", "minFreeSpacePercent"];
/// By default, the kubelet evicts pods when less than this share of a node's disk is free.
pub(crate) const EVICTION_PERCENT: u8 = 15;

/// The lock of the site in `dir`, as it was last generated.
pub(super) fn read(dir: &Path) -> Result<Lock, Problem> {
    let lock = Lock::read(&dir.join(LOCK_FILE), || previous::lock(dir))?;
    for (name, redis) in &lock.redis {
        let size = redis.disk_size.clone().unwrap_or_default();
        if !Quantity(size.clone()).amount().is_some_and(|it| it > 0.0) {
            return Err(Problem::usage(
                format!("{LOCK_FILE}: redis.{name}.disk_size is {size:?}"),
                "restore the file, or write the size of that cluster's volume claims, such as 10Gi",
            ));
        }
    }
    Ok(lock)
}

/// Whether the folder's `quorate.yaml` is missing or blank.
pub(crate) fn lacks_settings(dir: &Path) -> bool {
    let path = dir.join(FILE);
    let text = fs::read(&path).and_then(|bytes| decode(&bytes));
    !path.exists() || text.is_ok_and(|it| it.trim().is_empty())
}

/// Fills in `node_local`. It is enabled for a new site, unless the routers are confined to some nodes.
pub(super) fn fill_node_local(values: &mut Values, installed: &Lock) {
    let is_new = installed.namespace.is_none();
    let default = (is_new || installed.node_local) && values.router_pod.node_selector.is_empty();
    values.node_local.get_or_insert(default);
}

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
        let was_unchecked = pool.gpus > 0 && installed.is_some_and(|it| it.pools_without_gpu_check.contains(name));
        pool.require_gpu
            .get_or_insert_with(|| pool.gpu_resource.starts_with(NVIDIA) && !was_unchecked);
    }
}

/// Fills in the unset settings of the Redis and SeaweedFS clusters. Each is enabled for a new cluster.
pub(super) fn fill_engines(values: &mut Values, installed: &Lock) {
    values.has_accounts = installed.has_accounts || !values.accounts.is_empty();
    for redis in values.redis.iter_mut() {
        let installed = installed.redis.get(&redis.name);
        redis
            .keyless_scripts
            .get_or_insert_with(|| RedisLock::keyless_scripts(installed));
        // While that cache is down, a router lets Triton start only if it knows Triton's password.
        let is_new = redis.name != response_cache::NAME && installed.is_none();
        redis
            .router_user
            .get_or_insert_with(|| is_new || installed.is_some_and(|it| it.router_user));
    }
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

/// The lock of a site that is installed from these filled settings. A platform is recorded from its first pool on.
pub(super) fn lock(values: &Values, installed: &Lock) -> Lock {
    let redis = values.redis.iter().map(|it| {
        let lock = RedisLock {
            disk_size: Some(it.disk.size.clone()),
            guards_scripts: it.keyless_scripts == Some(quorate_router::KeylessScripts::Guard),
            router_user: it.has_router_user(),
        };
        (it.name.clone(), lock)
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
    let platform = values
        .platform
        .as_ref()
        .filter(|it| !it.pools.is_empty() || installed.platform.is_some());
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
        node_local: values.is_node_local(),
        mariadb: values.clusters.keys().cloned().collect(),
        redis: redis.collect(),
        seaweedfs: seaweedfs.collect(),
        platform,
        has_accounts: values.has_accounts,
        ..Lock::default()
    }
}

/// Refuses settings that would remove a cluster, or move the filers' metadata, as a side effect. `removed` are the
/// clusters that may go.
pub(super) fn check(dir: &Path, values: &Values, installed: &Lock, removed: &[String]) -> Result<(), Problem> {
    let removal = Removal {
        command: "manifests",
        dir,
        names: removed,
    };
    let (mut next, none) = (lock(values, installed), Lock::default());
    // The defaults would replace every setting, even of a cluster that has the default name.
    if lacks_settings(dir) {
        let keep = format!("restore {FILE} from version control or from a backup");
        return installed.check_removals(&none, &removal, &format!("a missing or empty {FILE}"), &keep);
    }
    // A file that has lost its `namespace` describes other, empty clusters with the same names.
    if let Some(namespace) = installed.namespace.as_ref().filter(|it| **it != values.namespace)
        && values.namespace == Values::default().namespace
    {
        let cause = format!("{FILE}: the change of namespace to `{}`", values.namespace);
        return installed.check_removals(&none, &removal, &cause, &format!("set `namespace: {namespace}`"));
    }
    // The platform's pools decide whether there is a response cache.
    if values.platform.is_some() && !removed.iter().any(|it| it == response_cache::NAME) {
        next.redis.entry(response_cache::NAME.to_owned()).or_default();
    }
    let keep = match &installed.tier {
        Some(tier) if values.tier().is_none() && !values.clusters.contains_key(tier) => format!("add `tier: {tier}`"),
        _ => "list every existing cluster there under its present name".to_owned(),
    };
    installed.check_removals(&next, &removal, FILE, &keep)?;
    check_filer_stores(values, installed)
}

fn check_filer_stores(values: &Values, installed: &Lock) -> Result<(), Problem> {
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
