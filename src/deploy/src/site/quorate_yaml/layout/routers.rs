//! The routers' containers, as sidecars and behind Services.

use quorate_router::S3Cache;

use crate::site::quorate_yaml::{Seaweedfs, Values};

/// The audience of the tokens by which routers get their certificates.
pub(crate) const AUDIENCE: &str = "quorate";
/// Directory for the certificate and the last route table; deleted with the pod.
pub(crate) const RUN: &str = "/run/quorate";
/// Mount point of the router's Secret: its configuration, the CA bundle and its passwords.
pub(crate) const CONFIG_DIR: &str = "/etc/quorate";
/// Directory and file name of the service account token.
pub(crate) const TOKEN_DIR: &str = "/var/run/secrets/quorate";
pub(crate) const TOKEN: &str = "token";
/// The MySQL ports for the primary and for replicas.
pub(crate) const RW: u16 = 3306;
pub(crate) const RO: u16 = 3307;
/// A sidecar's `tunnel` port, which connects directly to the primary.
pub(crate) const TUNNEL: u16 = 3308;
/// Directory for the spools of uploads in progress.
pub(crate) const SPOOL: &str = "/var/spool/quorate";
/// Port of health and metrics.
pub const ADMIN: u16 = 9105;
/// Service account of the routers behind Services.
pub(crate) const ACCOUNT: &str = "quorate-router";

/// The service accounts whose pods may have a router.
pub(crate) fn accounts(values: &Values) -> Vec<String> {
    let own = |account: &str| format!("{}/{account}", values.namespace);
    let filers = values
        .seaweedfs
        .iter()
        .filter(|it| it.store_secret.is_none())
        .map(|it| own(&it.name));
    let applications = values.applications.iter().cloned();
    applications.chain([own(ACCOUNT)]).chain(filers).collect()
}

/// The S3 object cache. Only sidecars have one, because request signatures are not checked when cached objects are
/// served.
pub(crate) fn cache(store: &Seaweedfs, is_sidecar: bool) -> Option<S3Cache> {
    (is_sidecar && !store.cached_buckets.is_empty()).then(|| S3Cache {
        buckets: store.cached_buckets.clone(),
        dir: format!("/var/cache/quorate{}", suffix(store)).into(),
        size_mb: store.cache_gib.map_or(10, |gib| gib.get().into()) * 1024,
    })
}

/// What distinguishes a cluster's cache from those of other clusters.
pub(crate) fn suffix(store: &Seaweedfs) -> String {
    if store.has_default_name() {
        String::new()
    } else {
        format!("-{}", store.name)
    }
}
