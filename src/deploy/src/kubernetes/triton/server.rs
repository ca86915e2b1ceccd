//! Triton's container.

use k8s_openapi::api::core::v1::{Container, EnvVar, Probe, ResourceRequirements, TCPSocketAction};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;

use super::syncer;
use crate::kubernetes::builders::{
    self, env, hooks, http_probe, mount, ports, quantities, read_only, secret_env, words,
};
use crate::kubernetes::workloads::{self, CACHE_PASSWORD, S3_KEY, S3_KEY_ID};
use crate::site::quorate_yaml::layout::platform::{TRITON, TRITON_PORTS};
use crate::site::quorate_yaml::platform::{Platform, ResponseCache, TritonPool};
use crate::site::quorate_yaml::{Redis, Values};

pub(crate) const PROGRAM: &str = "tritonserver";
/// A syncer keeps the serving, the previous and the next version of each model.
const STORED_VERSIONS: u32 = 3;
const PASSWORD_VARIABLE: &str = "TRITONCACHE_REDIS_PASSWORD";

pub(super) fn container(values: &Values, platform: &Platform, pool: &TritonPool) -> Container {
    let mut mounts = vec![mount("tmp", "/tmp"), mount("shm", "/dev/shm")];
    if pool.repository.is_none() {
        mounts.push(read_only(syncer::VOLUME, syncer::DIRECTORY));
    }
    let ready = pool
        .ready_model
        .as_ref()
        .map(|model| format!("/v2/models/{model}/ready"));
    let repository = repository_options(workloads::s3_port(values, platform), pool);
    Container {
        command: Some(command(pool)),
        args: Some([repository, cache_options(values, pool), pool.args.clone()].concat()),
        env: Some(environment(pool)),
        ports: Some(ports(&TRITON_PORTS)),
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
        lifecycle: Some(hooks(None, &["sleep", "5"])),
        volume_mounts: Some(mounts),
        ..builders::container(TRITON, &pool.image, resources(pool))
    }
}

fn resources(pool: &TritonPool) -> ResourceRequirements {
    let mut requests = quantities(&[("cpu", "250m"), ("memory", "2Gi")]);
    if let Some(gib) = pool.models_gib {
        let size = format!("{}Gi", STORED_VERSIONS * u32::from(gib.get()));
        requests.extend(quantities(&[("ephemeral-storage", &size)]));
    }
    ResourceRequirements {
        requests: Some(requests),
        limits: (pool.gpus > 0).then(|| quantities(&[(&pool.gpu_resource, &pool.gpus.to_string())])),
        claims: None,
    }
}

fn command(pool: &TritonPool) -> Vec<String> {
    if pool.gpus > 0 && pool.require_gpu == Some(true) {
        words(&[
            "sh",
            "-c",
            r#"python3 -c "$0" && exec "$@""#,
            include_str!("require_gpu.py"),
            PROGRAM,
        ])
    } else {
        words(&[PROGRAM])
    }
}

fn repository_options(s3_port: u16, pool: &TritonPool) -> Vec<String> {
    let mut options = match pool.location() {
        Some((bucket, prefix)) => words(&[
            &format!("--model-repository=s3://127.0.0.1:{s3_port}/{bucket}/{prefix}"),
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

fn cache_options(values: &Values, pool: &TritonPool) -> Vec<String> {
    if pool.cache == ResponseCache::None {
        return Vec::new();
    }
    let Some(port) = values
        .response_cache()
        .map(Redis::cache_port)
        .filter(|_| pool.uses_redis())
    else {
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

fn environment(pool: &TritonPool) -> Vec<EnvVar> {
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
            secret_env("AWS_ACCESS_KEY_ID", TRITON, S3_KEY_ID),
            secret_env("AWS_SECRET_ACCESS_KEY", TRITON, S3_KEY),
        ]);
    }
    if pool.uses_redis() {
        variables.push(secret_env(PASSWORD_VARIABLE, TRITON, CACHE_PASSWORD));
    }
    variables.retain(|variable| !pool.env.contains_key(&variable.name));
    variables.extend(pool.env.iter().map(|(name, text)| env(name, text)));
    variables
}
