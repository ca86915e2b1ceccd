//! The S3 accounts of the registry and of Triton, whose key a model's code can read.

use std::collections::BTreeSet;

use crate::site::accounts::is_at;
use crate::site::quorate_yaml::implied;
use crate::site::quorate_yaml::layout::platform::{REGISTRY, TRITON};
use crate::site::quorate_yaml::platform::TritonPool;
use crate::site::quorate_yaml::{Seaweedfs, Values};

#[derive(Debug, serde::Serialize)]
pub(crate) struct Account {
    /// Also its access key.
    pub name: &'static str,
    /// In SeaweedFS's form, `ACTION:BUCKET`.
    pub actions: BTreeSet<String>,
    /// The path of its secret key in the tier's folder.
    pub key_file: String,
}

/// The accounts that `store` has besides `app`.
pub(crate) fn of(values: &Values, store: &Seaweedfs) -> Vec<Account> {
    let platform = values.platform.as_ref();
    let Some(platform) = platform.filter(|it| it.has_own_s3_accounts() && implied::store(values, it) == Some(store))
    else {
        return Vec::new();
    };
    // The registry creates its bucket, which needs `Admin`.
    let writes = platform
        .has_registry()
        .then(|| format!("Admin:{}", platform.registry.bucket));
    let polled = platform.pools.values().filter_map(TritonPool::location);
    let reads = polled.flat_map(|(bucket, _)| [format!("Read:{bucket}"), format!("List:{bucket}")]);
    [(REGISTRY, BTreeSet::from_iter(writes)), (TRITON, reads.collect())]
        .into_iter()
        .filter(|(_, actions)| !actions.is_empty())
        .map(|(name, actions)| Account {
            name,
            actions,
            key_file: store.secret_file(&format!("s3.{name}")),
        })
        .collect()
}

/// The buckets of each declared account in `store`: those that it may write, and those that it may only read.
pub(super) fn declared(values: &Values, store: &Seaweedfs) -> Vec<(String, [Vec<String>; 2])> {
    let accounts = values
        .declared_accounts()
        .filter(|it| is_at(it.s3.as_ref(), &store.name));
    accounts
        .map(|it| (it.name, [it.rights.buckets, it.rights.read_buckets]))
        .collect()
}
