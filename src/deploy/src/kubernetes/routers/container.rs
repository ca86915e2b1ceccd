//! A router's container, its volumes and the files of its Secret.

use anyhow::Context as _;
use k8s_openapi::api::core::v1::{Container, ServiceAccountTokenProjection, Volume, VolumeProjection};
use quorate_router::S3Cache;

use crate::kubernetes::builders::{
    self, NONROOT, default_seccomp, empty_dir, host_env, mount, ports, projected_volume, read_only, resize, resources,
    scratch_dir, secret_volume, words,
};
use crate::kubernetes::{redis, tier};
use crate::site::quorate_yaml::Values;
use crate::site::quorate_yaml::layout::files::{CA, ROTATIONS, ROUTER};
use crate::site::quorate_yaml::layout::routers::{
    ADMIN, AUDIENCE, CONFIG_DIR, RUN, SPOOL, TOKEN, TOKEN_DIR, cache, suffix,
};
use crate::site::{Site, roles};

/// The name of the port for health and metrics.
pub(crate) const ADMIN_PORT: &str = "quorate-admin";
/// The volume with the router's certificate.
pub(crate) const RUN_VOLUME: &str = "quorate-run";
/// The key of the configuration in its Secret.
pub(crate) const CONFIG_FILE: &str = "router.yaml";

/// The name of the Secret that a group's routers or sidecars mount.
pub(crate) fn secret(group: &str, is_sidecar: bool) -> String {
    let kind = if is_sidecar { "sidecar" } else { "router" };
    format!("quorate-{kind}-{group}")
}

/// The secret files that a router needs, as `PATH` or `KEY=PATH`.
pub(crate) fn credentials(values: &Values, group: &str) -> Vec<String> {
    let mut files = vec![format!("secrets/{CA}"), ROTATIONS.to_owned()];
    files.extend(values.clusters.get(group).map(|_| format!("secrets/{group}/{ROUTER}")));
    files.extend(values.redis.iter().map(redis::router_password_entry));
    files
}

pub(super) fn config(site: &Site, group: &str, is_sidecar: bool) -> anyhow::Result<quorate_router::Config> {
    let mut routers = site.routers.iter();
    let router = routers.find(|it| it.cluster == group && it.is_sidecar == is_sidecar);
    let router = router.with_context(|| format!("the site has no router for `{group}`"))?;
    roles::router(site, router)
}

/// Each cache with the name of its volume.
fn caches(values: &Values, is_sidecar: bool) -> impl Iterator<Item = (String, S3Cache)> {
    let stores = values.seaweedfs.iter();
    stores.filter_map(move |store| Some((format!("quorate-cache{}", suffix(store)), cache(store, is_sidecar)?)))
}

pub(crate) fn container(values: &Values, is_sidecar: bool) -> Container {
    let mut mounts = vec![
        read_only("quorate", CONFIG_DIR),
        mount(RUN_VOLUME, RUN),
        read_only("quorate-token", TOKEN_DIR),
    ];
    mounts.extend(values.seaweedfs.first().map(|_| mount("quorate-spool", SPOOL)));
    mounts.extend(caches(values, is_sidecar).map(|(name, cache)| mount(&name, &cache.dir.to_string_lossy())));
    let config = format!("{CONFIG_DIR}/{CONFIG_FILE}");
    let mut router = Container {
        args: Some(words(&["route", "--config", &config, "--log-format", "json"])),
        env: Some(vec![host_env()]),
        ports: Some(ports(&[(ADMIN_PORT, ADMIN)])),
        // Delays the application's start until the router has its certificate and accepts connections.
        startup_probe: Some(tier::probe("/healthz", ADMIN_PORT, "HTTP", (1, 300))),
        volume_mounts: Some(mounts),
        ..builders::container("quorate", &values.image, resources("20m", "32Mi", "256Mi"))
    };
    if is_sidecar {
        resize(&mut router, &values.sidecar_resources);
    }
    router
}

/// Makes a router independent of the security context of its pod, which belongs to another program.
pub(crate) fn with_own_user(mut router: Container) -> Container {
    let security = router.security_context.get_or_insert_default();
    (security.run_as_non_root, security.run_as_user) = (Some(true), Some(NONROOT));
    security.seccomp_profile = Some(default_seccomp());
    router
}

/// The volumes of [`container`].
pub(crate) fn volumes(values: &Values, secret: &str, is_sidecar: bool) -> Vec<Volume> {
    let mut volumes = vec![
        secret_volume("quorate", secret, None, None),
        scratch_dir(RUN_VOLUME, Some("Memory"), Some("8Mi")),
        token_volume("quorate-token"),
    ];
    if !values.seaweedfs.is_empty() {
        let limit = format!("{}Gi", 2 * values.seaweedfs.len());
        volumes.push(scratch_dir("quorate-spool", None, Some(&limit)));
    }
    volumes.extend(caches(values, is_sidecar).map(|(name, _)| empty_dir(&name)));
    volumes
}

/// The service account token with which a router requests its certificate.
pub(crate) fn token_volume(name: &str) -> Volume {
    let source = VolumeProjection {
        service_account_token: Some(ServiceAccountTokenProjection {
            audience: Some(AUDIENCE.to_owned()),
            expiration_seconds: Some(3600),
            path: TOKEN.to_owned(),
        }),
        ..VolumeProjection::default()
    };
    projected_volume(name, None, vec![source])
}
