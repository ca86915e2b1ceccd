//! The platform's tokens and passwords, and the Secrets that hold them.

use std::path::Path;

use super::{accounts, bootstrap};
use crate::credentials::password;
use crate::credentials::replace_private;
use crate::kubernetes::chart::Generated;
use crate::kubernetes::workloads::{CACHE_PASSWORD, DATABASE_PASSWORD, S3_KEY, SYNCER_TOKEN};
use crate::kubernetes::{redis, routers, seaweedfs, sidecar};
use crate::kubernetes::{registry, triton};
use crate::site::quorate_yaml::Values;
use crate::site::quorate_yaml::implied;
use crate::site::quorate_yaml::layout::platform::{originals, secret_path as file};
use crate::site::quorate_yaml::platform::Platform;
use crate::site::quorate_yaml::platform::TritonPool;

fn has_registry(values: &Values) -> bool {
    values.platform.as_ref().is_some_and(Platform::has_registry)
}

/// Generates the missing files in the tier's folder `dir`.
pub(crate) fn ensure(dir: &Path, values: &Values) -> anyhow::Result<()> {
    if !has_registry(values) {
        return Ok(());
    }
    for path in originals(values) {
        password(&dir.join(path))?;
    }
    let script = bootstrap::script(&password(&dir.join(file(DATABASE_PASSWORD)))?);
    replace_private(&dir.join(file(bootstrap::SCRIPT)), script.as_bytes())
}

/// The Secrets. Those in the platform's namespace are copies: the tier's namespace has every original.
pub(crate) fn generated(values: &Values) -> Vec<Generated> {
    let Some(platform) = &values.platform else {
        return Vec::new();
    };
    let copy = |name: &str, files: Vec<String>| Generated {
        namespace: Some(platform.namespace.clone()),
        ..Generated::new(name, files)
    };
    let group = implied::router_group(values, platform);
    let router_files = sidecar::files(values, group).into_iter();
    let router_files = router_files.map(|name| sidecar::folder(group).join(name).display().to_string());
    let mut secrets = vec![copy(&routers::secret(group, true), router_files.collect())];
    let s3 = |name: &str| {
        let store = implied::store(values, platform)?;
        let own = accounts::of(values, store).into_iter().find(|it| it.name == name);
        Some(format!(
            "{S3_KEY}={}",
            own.map_or_else(|| store.secret_file(seaweedfs::KEY), |it| it.key_file)
        ))
    };
    let mut triton_files = Vec::new();
    if platform.has_registry() {
        let files = || originals(values).into_iter();
        secrets.push(Generated::new(
            bootstrap::SECRET,
            files().chain([file(bootstrap::SCRIPT)]),
        ));
        secrets.push(copy(registry::NAME, files().chain(s3(registry::NAME)).collect()));
        triton_files.push(file(SYNCER_TOKEN));
    }
    triton_files.extend(s3(triton::NAME).filter(|_| platform.pools.values().any(|pool| pool.repository.is_some())));
    let cache = values
        .response_cache()
        .filter(|_| platform.pools.values().any(TritonPool::uses_redis));
    triton_files.extend(cache.map(|cache| format!("{CACHE_PASSWORD}={}", cache.secret_file(redis::PASSWORD))));
    if !triton_files.is_empty() {
        secrets.push(copy(triton::NAME, triton_files));
    }
    secrets
}
