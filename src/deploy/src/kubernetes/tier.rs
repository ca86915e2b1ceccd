//! What the pods of the data tier have in common: StatefulSets, Jobs, network policies, probes and certificates.

use k8s_openapi::api::apps::v1::StatefulSetSpec;
use k8s_openapi::api::batch::v1::{Job, JobSpec};
use k8s_openapi::api::core::v1::{Container, PodSpec, Probe, Volume};
use k8s_openapi::api::networking::v1::{NetworkPolicy, NetworkPolicyIngressRule, NetworkPolicyPort, NetworkPolicySpec};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use serde_json::Value;

use super::builders::{
    App, NAME_LABEL, PRIVATE, anti_affinity, data_claim, digest, empty_dir, gpu_toleration, http_probe, item,
    lost_node_tolerations, mount, on_nodes_of, pod, projected_volume, secret_source, secret_volume, strings,
    task_container, template, tolerate, value, with_scheme, words,
};
use crate::site::quorate_yaml::placement::Placement;
use crate::site::quorate_yaml::{Disk, Values};

/// Gives the tier's pods a higher scheduling priority than the applications that depend on them.
pub(super) const PRIORITY_CLASS: &str = "quorate-data";
/// The user of the official MariaDB and Redis images.
pub(super) const MYSQL: i64 = 999;
/// The directory of the volume `program`.
pub(super) const PROGRAM_DIR: &str = "/opt/quorate";
/// The `quorate` binary in that volume.
pub(super) const PROGRAM: &str = "/opt/quorate/quorate";

/// The name of a cluster's ConfigMap and Secret.
pub(super) fn files_name(cluster: &str) -> String {
    format!("quorate-{cluster}")
}

/// A pod that runs `quorate` in a server's image. It also has the volume `tmp`, and `program`, into which an init container copies
/// the binary.
pub(super) fn server_pod(values: &Values, user: i64, main: Container, volumes: Vec<Volume>) -> PodSpec {
    let copy = Container {
        args: Some(words(&["copy-to", PROGRAM_DIR])),
        volume_mounts: Some(vec![mount("program", PROGRAM_DIR)]),
        ..task_container("program", &values.image)
    };
    let volumes = [vec![empty_dir("program"), empty_dir("tmp")], volumes].concat();
    PodSpec {
        init_containers: Some(vec![copy]),
        ..pod(user, vec![main], volumes)
    }
}

/// A StatefulSet whose pods each have their own disk. They run on different nodes, unless `pod` has its own affinity.
///
/// The pods are not evicted from a lost node: a local volume cannot move, and the other pods have taken over long
/// before Kubernetes detects the loss.
pub(super) fn stateful_set(
    app: App<'_>,
    service: &str,
    replicas: u16,
    disk: &Disk,
    mut pod: PodSpec,
) -> StatefulSetSpec {
    pod.affinity.get_or_insert_with(|| anti_affinity(app, true));
    pod.priority_class_name = Some(PRIORITY_CLASS.to_owned());
    // The Service `s3` would set S3_PORT in every pod, which SeaweedFS takes for a setting of its own.
    pod.enable_service_links = Some(false);
    let tolerations = lost_node_tolerations(None).into_iter().chain([gpu_toleration()]);
    StatefulSetSpec {
        service_name: Some(service.to_owned()),
        replicas: Some(replicas.into()),
        pod_management_policy: Some("Parallel".to_owned()),
        min_ready_seconds: Some(5),
        template: app.template(tolerate(pod, tolerations)),
        volume_claim_templates: Some(vec![data_claim(&disk.size, disk.storage_class.as_deref())]),
        ..StatefulSetSpec::default()
    }
}

/// A Job that runs `pod` on a component's nodes until it succeeds. Jobs are immutable, so its name contains a digest of the pod.
pub(super) fn job(name: &str, pod: PodSpec, placement: &Placement) -> Job {
    let mut pod = tolerate(on_nodes_of(pod, placement), [gpu_toleration()]);
    pod.restart_policy = Some("OnFailure".to_owned());
    Job {
        metadata: App::tier(name).metadata_named(&format!("{name}-{}", digest(&value(&pod).to_string()))),
        spec: Some(job_spec(name, pod, 100)),
        status: None,
    }
}

pub(super) fn job_spec(name: &str, pod: PodSpec, retries: i32) -> JobSpec {
    JobSpec {
        backoff_limit: Some(retries),
        template: template(strings(&[(NAME_LABEL, name)]), pod),
        ..JobSpec::default()
    }
}

/// Allows ingress only by these rules. Many networks do not enforce policies, so the ports rely on mutual TLS for protection.
pub(super) fn network_policy(app: App<'_>, rules: Vec<NetworkPolicyIngressRule>) -> Value {
    value(&NetworkPolicy {
        metadata: app.metadata(),
        spec: Some(NetworkPolicySpec {
            pod_selector: Some(app.selector()),
            policy_types: Some(words(&["Ingress"])),
            ingress: Some(rules),
            egress: None,
        }),
    })
}

/// Admits all pods to the ports with these names.
pub(super) fn open<const N: usize>(ports: [&str; N]) -> NetworkPolicyIngressRule {
    let ports = ports.map(|name| tcp(IntOrString::String(name.to_owned())));
    NetworkPolicyIngressRule {
        from: None,
        ports: Some(ports.into()),
    }
}

pub(super) fn tcp(port: IntOrString) -> NetworkPolicyPort {
    NetworkPolicyPort {
        protocol: Some("TCP".to_owned()),
        port: Some(port),
        end_port: None,
    }
}

pub(super) fn probe(path: &str, port: &str, scheme: &str, (period_s, failures): (i32, i32)) -> Probe {
    Probe {
        timeout_seconds: Some(3),
        ..with_scheme(http_probe(path, port, period_s, failures), scheme)
    }
}

/// Adds probes of the `quorate` process; `readiness` is a period and a failure threshold.
///
/// Liveness does not cover a server: one that loads its data, or waits for its primary or its replacement, must not be restarted.
pub(super) fn with_probes(container: Container, port: &str, scheme: &str, readiness: Option<(i32, i32)>) -> Container {
    Container {
        startup_probe: Some(probe("/healthz", port, scheme, (2, 150))),
        liveness_probe: Some(probe("/healthz", port, scheme, (10, 6))),
        readiness_probe: readiness.map(|timing| probe("/readyz", port, scheme, timing)),
        ..container
    }
}

/// The Secret in which cert-manager keeps a pod's certificate.
pub(super) fn issued_secret(pod: &str) -> String {
    format!("quorate-tls-{pod}")
}

/// The volume `secrets` of these pods. Certificates from cert-manager are projected to the same file names as Quorate's own.
pub(super) fn secrets_volume(values: &Values, secret: &str, pods: impl IntoIterator<Item = String>) -> Volume {
    if values.cert_manager.is_none() {
        return secret_volume("secrets", secret, PRIVATE, None);
    }
    let mut sources = vec![secret_source(secret, [])];
    sources.extend(pods.into_iter().map(|pod| {
        let items = ["crt", "key"].map(|end| item(&format!("tls.{end}"), &format!("{pod}.{end}")));
        secret_source(&issued_secret(&pod), items)
    }));
    projected_volume("secrets", PRIVATE, sources)
}
