//! The backup worker's Deployment.
//!
//! The worker runs in the MariaDB image, beside one router per MariaDB cluster and a scratch Redis server. It keeps no state,
//! so Kubernetes can move it when its node is lost.

pub(super) mod files;
mod repository;
mod restore;

use k8s_openapi::api::apps::v1::{DeploymentSpec, DeploymentStrategy};
use k8s_openapi::api::core::v1::{Container, PersistentVolumeClaimTemplate, PodSpec, Volume};
use serde_json::Value;

pub use self::restore::restore_jobs;
use super::builders::{
    App, SETTINGS, annotate, append, claim, container, digest, empty_dir, gpu_toleration, host_env,
    lost_node_tolerations, mount, place, ports, resources, scratch_dir, tolerate, volume, words,
};
use super::files::Files;
use super::redis;
use super::routers::container::{self as router, ADMIN_PORT};
use super::routers::sidecar::DEFAULT_CONTAINER;
use super::tier::{self, PROGRAM, PROGRAM_DIR};
use crate::site::quorate_yaml::layout::backup::{CONFIG, REDIS_DIR, SAVED, router_file, router_groups};
use crate::site::quorate_yaml::layout::pods::{DATA, METRICS, SECRETS};
use crate::site::quorate_yaml::layout::routers::ACCOUNT;
use crate::site::quorate_yaml::{Backup, Disk, Values};
use crate::site::{Site, roles};

const APP: App<'static> = App::tier(Backup::NAME);
/// How long the pod stays on a lost node. The archive stops meanwhile, and Kubernetes' default is five minutes.
const EVICTION_S: i64 = 20;

/// Adds the configurations of the worker and its routers to `files`, and returns its objects.
pub(super) fn render(site: &Site, values: &Values, files: &mut Files) -> anyhow::Result<Vec<Value>> {
    let (Some(worker), Some(backup)) = (&site.backup, &values.backup) else {
        return Ok(Vec::new());
    };
    let mut settings = files.config("config/backup.yaml", &roles::backup(site, worker)?)?;
    for router in &worker.routers {
        let file = format!("config/{}", router_file(&router.cluster));
        settings += &files.config(file, &roles::router(site, router)?)?;
    }
    let mut template = APP.template(pod(values, backup));
    annotate(&mut template, SETTINGS, &digest(&settings));
    annotate(&mut template, DEFAULT_CONTAINER, Backup::NAME);
    let deployment = APP.deployment(DeploymentSpec {
        replicas: Some(1),
        strategy: Some(DeploymentStrategy {
            type_: Some("Recreate".to_owned()),
            rolling_update: None,
        }),
        template,
        ..DeploymentSpec::default()
    });
    let policy = tier::network_policy(APP, vec![tier::open(["metrics", ADMIN_PORT])]);
    Ok(vec![policy, deployment])
}

fn pod(values: &Values, backup: &Backup) -> PodSpec {
    let image = values.clusters.values().next().map_or(&values.image, |it| &it.image);
    let limit = format!("{}Mi", backup.memory_mib);
    let worker = Container {
        command: Some(repository::command(words(&["backup", "serve", "--log-format=json"]))),
        env: Some(vec![host_env()]),
        ports: Some(ports(&[("metrics", METRICS)])),
        ..container(Backup::NAME, image, resources("100m", "256Mi", &limit))
    };
    // No readiness probe: no Service leads here, and an unavailable repository must not block an upgrade.
    let worker = tier::with_probes(worker, "metrics", "HTTP", None);
    let volumes = vec![
        (DATA, scratch(&backup.scratch)),
        (
            SECRETS,
            tier::secrets_volume(values, Backup::FILES, [Backup::NAME.to_owned()]),
        ),
        (SAVED, files::saved_volume(values, backup)),
    ];
    let mut pod = repository::pod(values, backup, worker, volumes);
    pod.service_account_name = Some(ACCOUNT.to_owned());
    for (index, group) in router_groups(values) {
        add_router(&mut pod, values, index, group);
    }
    add_redis(&mut pod, values);
    let tolerations = [gpu_toleration()].into_iter();
    tolerate(
        place(pod, &backup.pod),
        tolerations.chain(lost_node_tolerations(Some(EVICTION_S))),
    )
}

fn scratch(disk: &Disk) -> Volume {
    let Some(class) = &disk.storage_class else {
        return scratch_dir("scratch", None, Some(&disk.size));
    };
    let mut volume = volume("scratch");
    volume.ephemeral.get_or_insert_default().volume_claim_template = Some(PersistentVolumeClaimTemplate {
        metadata: None,
        spec: claim(&disk.size, Some(class)),
    });
    volume
}

/// Adds a router with the sidecars' credentials, and a configuration and volumes of its own.
fn add_router(pod: &mut PodSpec, values: &Values, index: u32, group: &str) {
    let config = format!("--config={CONFIG}/{}", router_file(group));
    let mut volumes = router::volumes(values, &router::secret(group, true), false);
    let mut router = Container {
        name: format!("router-{group}"),
        args: Some(words(&["route", &config, "--log-format=json"])),
        ..router::with_own_user(router::container(values, false))
    };
    let mounts = router.volume_mounts.get_or_insert_default();
    let names = volumes.iter_mut().map(|it| &mut it.name);
    for name in names.chain(mounts.iter_mut().map(|it| &mut it.name)) {
        *name += &format!("-{index}");
    }
    mounts.push(mount("config", CONFIG));
    // Only the first router has an admin port.
    if index > 0 {
        (router.ports, router.startup_probe) = (None, None);
    }
    append(&mut pod.volumes, volumes);
    pod.containers.push(router);
}

/// Adds the server that loads snapshots for drills and restores, one shard at a time. It shares a directory with the worker.
fn add_redis(pod: &mut PodSpec, values: &Values) {
    let (Some(first), Some(worker)) = (values.redis.first(), pod.containers.first_mut()) else {
        return;
    };
    append(&mut worker.volume_mounts, [mount("redis", REDIS_DIR)]);
    append(&mut pod.volumes, [empty_dir("redis")]);
    let limit = format!("{}Mi", values.redis.iter().map(|it| it.memory_mib).fold(64, u32::max));
    let mut command = vec![PROGRAM, "sidecar", "redis-server"];
    command.extend(values.redis.iter().any(|it| it.modules).then_some(redis::MODULES));
    let socket = format!("{REDIS_DIR}/redis.sock");
    let args = [
        words(&["--", "--port", "0", "--unixsocket", &socket, "--unixsocketperm", "770"]),
        words(&["--dir", REDIS_DIR, "--dbfilename", "dump.rdb", "--save", ""]),
        words(&["--appendonly", "no", "--enable-debug-command", "local"]),
    ];
    pod.containers.push(Container {
        command: Some(words(&command)),
        args: Some(args.concat()),
        volume_mounts: Some(vec![mount("redis", REDIS_DIR), mount("program", PROGRAM_DIR)]),
        ..container("redis", &first.image, resources("10m", "32Mi", &limit))
    });
}
