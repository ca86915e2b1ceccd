//! Triton pools, and the Service that leads to the active one.

mod ingress;
mod syncer;

use k8s_openapi::api::core::v1::{
    Container, EmptyDirVolumeSource, EnvVar, EnvVarSource, Probe, SecretKeySelector, Service, TCPSocketAction, Volume,
    VolumeMount,
};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use serde_json::Value;

use super::route;
use super::typed::{container_security, disruption_budget, env, http_probe, mount, port, service, strings, value};
use super::workloads::pod;
use super::workloads::pod::{Replicas, words};
use super::workloads::{CACHE_PASSWORD, S3_KEY, Tier, Workload};
use crate::site::quorate_yaml::platform::{Platform, ResponseCache, TritonPool};

/// The name of the container, and of the Service, Ingress, service account and Secret that all pools share.
pub(crate) const NAME: &str = crate::site::quorate_yaml::layout::platform::TRITON;
pub(crate) const PROGRAM: &str = "tritonserver";
pub(crate) const PORTS: [(&str, u16); 3] = [("http", 8000), ("grpc", 8001), ("metrics", 8002)];
/// A syncer keeps the serving, the previous and the next version of each model.
const STORED_VERSIONS: u32 = 3;
const PASSWORD_VARIABLE: &str = "TRITONCACHE_REDIS_PASSWORD";

/// The objects that all pools share.
#[must_use]
pub(crate) fn shared(platform: &Platform) -> Vec<Value> {
    let namespace = &platform.namespace;
    let Some(active) = platform.active_pool() else {
        return Vec::new();
    };
    let pods = deployment_name(active);
    let mut objects = vec![
        pod::service_account(namespace, NAME),
        value(&front(platform, NAME, &pods, &PORTS)),
    ];
    if platform.has_route() {
        let mut headless = service(namespace, route::PODS, &pods, &PORTS);
        let spec = headless.spec.get_or_insert_default();
        (spec.cluster_ip, spec.publish_not_ready_addresses) = (Some("None".to_owned()), Some(true));
        objects.push(value(&headless));
    }
    if let Some(settings) = &platform.ingress {
        objects.push(value(&ingress::http(platform, NAME, settings)));
        if settings.grpc {
            // Traefik takes a backend's protocol from its Service.
            let mut grpc = front(platform, ingress::GRPC, &pods, &[PORTS[1]]);
            grpc.metadata
                .annotations
                .get_or_insert_default()
                .extend(strings(&[ingress::GRPC_SERVICE_ANNOTATION]));
            objects.extend([value(&grpc), value(&ingress::grpc(platform, settings))]);
        }
    }
    objects
}

/// A Service that leads to the router on the client's node, or without the route to `pods`.
fn front(platform: &Platform, name: &str, pods: &str, ports: &[(&str, u16)]) -> Service {
    if !platform.has_route() {
        return service(&platform.namespace, name, pods, ports);
    }
    let mut front = service(&platform.namespace, name, route::NAME, ports);
    front.metadata.annotations = Some(strings(&[ingress::CLUSTER_IP_SERVICE_ANNOTATION]));
    let spec = front.spec.get_or_insert_default();
    spec.selector
        .get_or_insert_default()
        .extend(strings(&[(route::SERVING, "true")]));
    (spec.internal_traffic_policy, spec.publish_not_ready_addresses) = (Some("Local".to_owned()), Some(true));
    front
}

/// The name of a pool's Deployment and Service.
#[must_use]
pub(crate) fn deployment_name(pool: &str) -> String {
    format!("{NAME}-{pool}")
}

/// The objects of one pool.
#[must_use]
pub(crate) fn workload(platform: &Platform, tier: &Tier<'_>, pool_name: &str, pool: &TritonPool) -> Workload {
    let (namespace, name) = (&platform.namespace, &deployment_name(pool_name));
    let mut containers = vec![container(platform, tier, pool)];
    if let Some(gib) = pool.models_gib {
        let requests = containers[0]
            .resources
            .get_or_insert_default()
            .requests
            .get_or_insert_default();
        requests.insert(
            "ephemeral-storage".to_owned(),
            Quantity(format!("{}Gi", STORED_VERSIONS * u32::from(gib.get()))),
        );
    }
    let mut volumes = vec![empty_dir("tmp", None), empty_dir("shm", Some(pool.shm_mib))];
    let mut config = None;
    if pool.repository.is_none() {
        containers.push(syncer::container(tier));
        volumes.push(empty_dir(syncer::VOLUME, None));
        volumes.extend(pod::config_volumes(name, NAME));
        config = Some(pod::config_map(
            namespace,
            name,
            &syncer::config(namespace, pool_name, pool, tier),
        ));
    }
    let mut spec = pod::spec(name, NAME, containers, volumes);
    let from_addon = (pool.gpus > 0 && platform.addons.nvidia.is_some()).then(|| "nvidia".to_owned());
    spec.runtime_class_name = pool.runtime_class.clone().or(from_addon);
    // The preStop hook, then Triton's 30 s for requests in flight.
    spec.termination_grace_period_seconds = Some(45);
    pool.pod.apply(&mut spec, NAME);
    let replicas = Replicas {
        namespace,
        name,
        labels: &[("app.kubernetes.io/component", NAME), ("quorate.io/pool", pool_name)],
        count: pool.replicas,
        // There may be no spare GPU.
        surge: pool.gpus == 0 && pool.replicas == 1,
    };
    let mut deployment = replicas.deployment(spec);
    if platform.has_route() {
        // The routers must find a new pod before the next one stops. The add-on's CoreDNS has no cache; kubeadm's has one of 30 s.
        deployment["spec"]["minReadySeconds"] = if platform.addons.coredns.is_some() { 3 } else { 35 }.into();
    }
    Workload {
        deployment,
        config,
        others: vec![
            value(&service(namespace, name, name, &PORTS)),
            value(&disruption_budget(namespace, name)),
        ],
    }
}

fn container(platform: &Platform, tier: &Tier<'_>, pool: &TritonPool) -> Container {
    let mut mounts = vec![mount("tmp", "/tmp"), mount("shm", "/dev/shm")];
    if pool.repository.is_none() {
        mounts.push(VolumeMount {
            read_only: Some(true),
            ..mount(syncer::VOLUME, syncer::DIRECTORY)
        });
    }
    let ready = pool
        .ready_model
        .as_ref()
        .map(|model| format!("/v2/models/{model}/ready"));
    let gpus = pool.gpus.to_string();
    let limit = (pool.gpus > 0).then_some((pool.gpu_resource.as_str(), gpus.as_str()));
    Container {
        name: NAME.to_owned(),
        image: Some(pool.image.clone()),
        command: Some(command(pool)),
        args: Some(
            [
                repository_options(tier, pool),
                cache_options(tier, pool),
                pool.args.clone(),
            ]
            .concat(),
        ),
        env: Some(environment(platform, pool)),
        ports: Some(PORTS.map(|(name, number)| port(name, number)).into()),
        // Triton listens once it has loaded its models. If it found no repository, it stays up but never becomes live, and the liveness
        // probe must restart it.
        startup_probe: Some(Probe {
            tcp_socket: Some(TCPSocketAction {
                port: IntOrString::String("http".to_owned()),
                host: None,
            }),
            period_seconds: Some(2),
            failure_threshold: Some(900),
            ..Probe::default()
        }),
        liveness_probe: Some(http_probe("/v2/health/live", "http", 10, 6)),
        readiness_probe: Some(http_probe(ready.as_deref().unwrap_or("/v2/health/ready"), "http", 3, 3)),
        // Keeps serving until every node has removed the pod from its Services.
        lifecycle: Some(pod::pre_stop(&["sleep", "5"])),
        resources: Some(pod::resources("250m", "2Gi", limit)),
        security_context: Some(container_security()),
        volume_mounts: Some(mounts),
        ..Container::default()
    }
}

fn command(pool: &TritonPool) -> Vec<String> {
    if pool.gpus > 0 && pool.require_gpu == Some(true) {
        words(&[
            "sh",
            "-c",
            r#"python3 -c "$0" && exec "$@""#,
            include_str!("triton/require_gpu.py"),
            PROGRAM,
        ])
    } else {
        words(&[PROGRAM])
    }
}

fn repository_options(tier: &Tier<'_>, pool: &TritonPool) -> Vec<String> {
    let mut options = match pool.location() {
        Some((bucket, prefix)) => words(&[
            &format!("--model-repository=s3://127.0.0.1:{}/{bucket}/{prefix}", tier.s3_port),
            "--model-control-mode=poll",
            // One broken model must not keep a restarted server from serving the others.
            "--exit-on-error=false",
        ]),
        None => words(&[
            &format!("--model-repository={}", syncer::DIRECTORY),
            "--model-control-mode=explicit",
        ]),
    };
    // Strict readiness fails during every load, and permanently after a failed one.
    options.push("--strict-readiness=false".to_owned());
    options
}

fn cache_options(tier: &Tier<'_>, pool: &TritonPool) -> Vec<String> {
    if pool.cache == ResponseCache::None {
        return Vec::new();
    }
    let Some(port) = tier.cache_port.filter(|_| pool.uses_redis()) else {
        return vec![format!("--cache-config=local,size={}", u64::from(pool.cache_mib) << 20)];
    };
    // Without timeouts, a stalled router stalls inference.
    let mut settings = words(&[
        "host=127.0.0.1",
        &format!("port={port}"),
        "pool_size=16",
        "connect_timeout=200",
        "socket_timeout=200",
        "wait_timeout=200",
    ]);
    if pool.needs_password_argument() {
        settings.push(format!("password=$({PASSWORD_VARIABLE})"));
    }
    settings
        .iter()
        .map(|setting| format!("--cache-config=redis,{setting}"))
        .collect()
}

fn environment(platform: &Platform, pool: &TritonPool) -> Vec<EnvVar> {
    let mut variables = vec![
        // Otherwise the AWS SDK calls the cloud metadata address.
        env("AWS_EC2_METADATA_DISABLED", "true"),
        env("GRPC_DNS_RESOLVER", "native"),
        env("HOME", "/tmp"),
        env("ORT_DISABLE_TELEMETRY", "1"),
    ];
    if pool.repository.is_some() {
        variables.extend([
            env("AWS_DEFAULT_REGION", "us-east-1"),
            env("AWS_ACCESS_KEY_ID", platform.s3_account(NAME)),
            secret_variable("AWS_SECRET_ACCESS_KEY", S3_KEY),
        ]);
    }
    if pool.uses_redis() {
        variables.push(secret_variable(PASSWORD_VARIABLE, CACHE_PASSWORD));
    }
    variables.retain(|variable| !pool.env.contains_key(&variable.name));
    variables.extend(pool.env.iter().map(|(name, text)| env(name, text)));
    variables
}

fn secret_variable(name: &str, key: &str) -> EnvVar {
    EnvVar {
        name: name.to_owned(),
        value: None,
        value_from: Some(EnvVarSource {
            secret_key_ref: Some(SecretKeySelector {
                name: NAME.to_owned(),
                key: key.to_owned(),
                optional: None,
            }),
            ..EnvVarSource::default()
        }),
    }
}

fn empty_dir(name: &str, memory_mib: Option<u32>) -> Volume {
    Volume {
        name: name.to_owned(),
        empty_dir: Some(EmptyDirVolumeSource {
            medium: memory_mib.map(|_| "Memory".to_owned()),
            size_limit: memory_mib.map(|mib| Quantity(format!("{mib}Mi"))),
        }),
        ..Volume::default()
    }
}
