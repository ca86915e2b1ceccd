//! Settings that are enabled for a new platform, but stay disabled in a folder that was generated without them.

use std::path::Path;

use super::DIR;
use crate::manifests::previous::documents;
use crate::platform::Platform;
use crate::platform::inspect::{items, kind, name};
use crate::platform::workloads::triton;

/// The annotation of Triton's service account that records `own_s3_accounts`.
pub(super) const OWN_S3_ACCOUNTS: &str = "quorate.io/own-s3-accounts";

/// Fills in those of these settings that `quorate.yaml` does not set.
pub(in crate::manifests) fn fill(platform: &mut Platform, dir: &Path) {
    let file = dir.join(DIR).join("triton.yaml");
    let (is_new, previous) = (!file.exists(), documents(&file));
    let had_route = previous.iter().any(|it| kind(it) == "DaemonSet");
    let had_accounts = previous
        .iter()
        .any(|it| it["metadata"]["annotations"][OWN_S3_ACCOUNTS] == "true");
    platform.route.get_or_insert(is_new || had_route);
    platform.own_s3_accounts.get_or_insert(is_new || had_accounts);
    for (pool_name, pool) in &mut platform.pools {
        let was_unchecked = previous
            .iter()
            .filter(|it| name(it) == triton::deployment_name(pool_name))
            .flat_map(|it| items(&it["spec"]["template"]["spec"]["containers"]))
            .any(|it| it["command"][0] == triton::PROGRAM && !it["resources"]["limits"][&pool.gpu_resource].is_null());
        pool.require_gpu
            .get_or_insert_with(|| pool.gpu_resource.starts_with("nvidia.com/") && !was_unchecked);
    }
}
