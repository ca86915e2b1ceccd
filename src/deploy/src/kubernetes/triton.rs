//! Triton pools, and the Service that leads to the active one.

mod ingress;
mod server;
mod syncer;

use k8s_openapi::api::core::v1::Service;
use serde_json::Value;

pub(crate) use self::server::PROGRAM;
use super::builders::{App, empty_dir, label, place, scratch_dir, service_account, strings, value};
use super::route;
use super::routers::container::RUN_VOLUME;
use super::routers::sidecar;
use super::workloads::{self, CACHE_PASSWORD};
pub(crate) use crate::site::quorate_yaml::layout::platform::TRITON as NAME;
use crate::site::quorate_yaml::layout::platform::{SYNCER_TOKEN, TRITON_PORTS as PORTS, secret_path};
use crate::site::quorate_yaml::layout::redis::PASSWORD;
use crate::site::quorate_yaml::platform::{Platform, TritonPool};
use crate::site::quorate_yaml::{Values, implied};

/// The annotation of the service account from which release 0.3.0 reads `own_s3_accounts` after a rollback.
const OWN_S3_ACCOUNTS: &str = "quorate.io/own-s3-accounts";

pub(super) fn objects(values: &Values, platform: &Platform) -> Vec<Value> {
    let mut objects = shared(platform);
    for (name, pool) in &platform.pools {
        objects.extend(pool_objects(values, platform, name, pool));
    }
    objects
}

/// The files of the Secret that all pools share.
pub(super) fn secret_files(values: &Values, platform: &Platform) -> Vec<String> {
    let mut files = Vec::from_iter(platform.has_registry().then(|| secret_path(SYNCER_TOKEN)));
    if platform.pools.values().any(|pool| pool.repository.is_some()) {
        files.extend(workloads::s3_key_entries(values, platform, NAME));
    }
    if platform.pools.values().any(TritonPool::uses_redis) {
        let cache = values.response_cache();
        files.extend(cache.map(|cache| format!("{CACHE_PASSWORD}={}", cache.secret_file(PASSWORD))));
    }
    files
}

/// The objects that all pools share.
fn shared(platform: &Platform) -> Vec<Value> {
    let Some(active) = platform.active_pool().map(deployment_name) else {
        return Vec::new();
    };
    let pods = App::new(&platform.namespace, &active);
    let mut account = App::new(&platform.namespace, NAME).metadata();
    if platform.has_own_s3_accounts() {
        account.annotations = Some(strings(&[(OWN_S3_ACCOUNTS, "true")]));
    }
    let mut objects = vec![
        service_account(account, false),
        value(&front(platform, NAME, pods, &PORTS)),
    ];
    if platform.has_route() {
        objects.push(pods.headless_service(route::PODS, &PORTS));
    }
    if let Some(settings) = &platform.ingress {
        objects.push(value(&ingress::http(platform, NAME, settings)));
        if settings.grpc {
            // Traefik takes a backend's protocol from its Service.
            let mut grpc = front(platform, ingress::GRPC, pods, &[PORTS[1]]);
            let annotations = grpc.metadata.annotations.get_or_insert_default();
            annotations.extend(strings(&[ingress::GRPC_SERVICE_ANNOTATION]));
            objects.extend([value(&grpc), value(&ingress::grpc(platform, settings))]);
        }
    }
    objects
}

/// A Service that leads to the router on the client's node, or without the route to `pods`.
fn front(platform: &Platform, name: &str, pods: App<'_>, ports: &[(&str, u16)]) -> Service {
    if !platform.has_route() {
        return pods.service(name, ports);
    }
    let mut front = App::new(&platform.namespace, route::NAME).service(name, ports);
    front.metadata.annotations = Some(strings(&[ingress::CLUSTER_IP_SERVICE_ANNOTATION]));
    super::node_local::service(front)
}

/// The name of a pool's Deployment and Service.
pub(crate) fn deployment_name(pool: &str) -> String {
    format!("{NAME}-{pool}")
}

fn pool_objects(values: &Values, platform: &Platform, pool_name: &str, pool: &TritonPool) -> Vec<Value> {
    let name = &deployment_name(pool_name);
    let app = App::new(&platform.namespace, name);
    let mut containers = vec![server::container(values, platform, pool)];
    let shm = scratch_dir("shm", Some("Memory"), Some(&format!("{}Mi", pool.shm_mib)));
    let mut volumes = vec![empty_dir("tmp"), shm];
    if pool.repository.is_none() {
        containers.push(syncer::container(values));
        volumes.push(empty_dir(syncer::VOLUME));
        volumes.extend(workloads::config_volumes(name, NAME));
    }
    let mut pod = workloads::pod(app, NAME, containers, volumes);
    let from_addon = (pool.gpus > 0 && platform.addons.nvidia.is_some()).then(|| "nvidia".to_owned());
    pod.runtime_class_name = pool.runtime_class.clone().or(from_addon);
    // The preStop hook, then Triton's 30 s for requests in flight.
    pod.termination_grace_period_seconds = Some(45);
    // There may be no spare GPU.
    let surge = pool.gpus == 0 && pool.replicas == 1;
    let mut spec = workloads::deployment(app, NAME, pool.replicas, surge, place(pod, &pool.pod));
    label(&mut spec.template, "quorate.io/pool", pool_name);
    if platform.has_route() {
        // The routers must find a new pod before the next one stops. The add-on's CoreDNS has no cache; kubeadm's has one of 30 s.
        spec.min_ready_seconds = Some(if platform.addons.coredns.is_some() { 3 } else { 35 });
    }
    if pool.sidecar {
        sidecar::add_to_template(&mut spec.template, values, implied::router_group(values, platform));
        // The router's certificate stays on disk. After a reboot, a router without one would hold Triton back until a supervisor responds.
        let volumes = spec
            .template
            .spec
            .iter_mut()
            .flat_map(|pod| pod.volumes.iter_mut().flatten());
        for volume in volumes.filter(|it| it.name == RUN_VOLUME) {
            *volume = empty_dir(RUN_VOLUME);
        }
    }
    let mut objects = vec![value(&app.service(name, &PORTS)), app.disruption_budget()];
    if pool.repository.is_none() {
        let config = syncer::config(values, platform, pool_name, pool);
        objects.push(workloads::config_map(app, &config, &mut spec.template));
    }
    objects.push(app.deployment(spec));
    objects
}
