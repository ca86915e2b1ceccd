//! The inference route: a router on every node, behind the Service `triton`.
//!
//! The Service ignores readiness, because a stopped kubelet makes a working router unready, and kube-proxy then drops the node's traffic.
//! It selects by a label instead, which [`crate::install::membership`] sets when a pod listens and clears before it stops.

use k8s_openapi::api::apps::v1::{DaemonSet, DaemonSetSpec, DaemonSetUpdateStrategy, RollingUpdateDaemonSet};
use k8s_openapi::api::core::v1::{
    ConfigMapProjection, Container, EmptyDirVolumeSource, KeyToPath, PodSpec, PodTemplateSpec, Probe,
    ProjectedVolumeSource, SecretProjection, ServiceAccountTokenProjection, Toleration, Volume, VolumeProjection,
};
use k8s_openapi::api::rbac::v1::{PolicyRule, Role, RoleBinding, RoleRef, Subject};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use serde_json::Value;

use super::typed::{
    container_security, http_probe, labels, metadata, mount, pod_security, port, selector, strings, value,
};
use super::workloads::Workload;
use super::workloads::pod;
use super::workloads::pod::{CONFIG_FILE, field_variable, words};

/// The name of its DaemonSet, ConfigMap, service account and Role.
pub(crate) const NAME: &str = crate::site::quorate_yaml::layout::platform::ROUTE;
/// The headless Service of the active pool's pods.
pub(crate) const PODS: &str = "inference-pods";
/// The label that is `true` on the pods that take connections.
pub(crate) const SERVING: &str = "quorate.io/serving";
/// How long the calls of a stopping router may take.
pub(crate) const DRAIN_S: i64 = 60;
/// For the `preStop` hook.
const LEAVE_S: i64 = 45;
const USER: i64 = 65_532;
const ADMIN: &str = "quorate-admin";

/// Where a router's configuration expects its files.
#[derive(Debug)]
pub(crate) struct Identity<'a> {
    /// The Secret with the CA certificate.
    pub secret: &'a str,
    pub ca: &'a str,
    pub token: &'a str,
    pub audience: &'a str,
    pub state_dir: &'a str,
    pub admin_port: u16,
}

pub(crate) fn workload(namespace: &str, image: &str, config: &Value, identity: &Identity<'_>) -> Workload {
    let pod = PodSpec {
        service_account_name: Some(NAME.to_owned()),
        automount_service_account_token: Some(true),
        enable_service_links: Some(false),
        priority_class_name: Some("system-node-critical".to_owned()),
        security_context: Some(pod_security(USER)),
        termination_grace_period_seconds: Some(LEAVE_S + DRAIN_S),
        tolerations: Some(vec![Toleration {
            operator: Some("Exists".to_owned()),
            ..Toleration::default()
        }]),
        containers: vec![container(image, identity)],
        volumes: Some(volumes(identity)),
        ..PodSpec::default()
    };
    let mut pod_labels = labels(NAME);
    // A mesh's proxy would accept connections on behalf of a lost pod.
    pod_labels.extend(strings(&[("sidecar.istio.io/inject", "false")]));
    let spec = DaemonSetSpec {
        selector: selector(NAME),
        update_strategy: Some(DaemonSetUpdateStrategy {
            type_: Some("RollingUpdate".to_owned()),
            rolling_update: Some(RollingUpdateDaemonSet {
                max_surge: Some(IntOrString::Int(1)),
                max_unavailable: Some(IntOrString::Int(0)),
            }),
        }),
        template: PodTemplateSpec {
            metadata: Some(ObjectMeta {
                labels: Some(pod_labels),
                ..ObjectMeta::default()
            }),
            spec: Some(pod),
        },
        ..DaemonSetSpec::default()
    };
    Workload {
        deployment: value(&DaemonSet {
            metadata: metadata(namespace, NAME),
            spec: Some(spec),
            status: None,
        }),
        config: Some(pod::config_map(namespace, NAME, config)),
        others: account(namespace),
    }
}

/// A path's directory and file name.
fn split(path: &str) -> (&str, &str) {
    path.rsplit_once('/').unwrap_or_default()
}

fn container(image: &str, identity: &Identity<'_>) -> Container {
    let (config_dir, _) = split(identity.ca);
    let hook = |verb| pod::pre_stop(&["/quorate", "sidecar", verb]);
    let mut lifecycle = hook("leave-service");
    lifecycle.post_start = hook("join-service").pre_stop;
    Container {
        name: "quorate".to_owned(),
        image: Some(image.to_owned()),
        args: Some(words(&[
            "route",
            "--config",
            &format!("{config_dir}/{CONFIG_FILE}"),
            "--log-format",
            "json",
        ])),
        env: Some(vec![
            field_variable("QUORATE_POD", "metadata.name"),
            field_variable("QUORATE_POD_NAMESPACE", "metadata.namespace"),
            field_variable("QUORATE_SERVING", &format!("metadata.labels['{SERVING}']")),
        ]),
        ports: Some(vec![port(ADMIN, identity.admin_port)]),
        lifecycle: Some(lifecycle),
        // A hung router must not use up the time that a stopping one gets.
        liveness_probe: Some(Probe {
            termination_grace_period_seconds: Some(1),
            ..http_probe("/healthz", ADMIN, 5, 3)
        }),
        resources: Some(pod::resources("100m", "64Mi", Some(("memory", "512Mi")))),
        security_context: Some(container_security()),
        volume_mounts: Some(vec![
            mount("config", config_dir),
            mount("token", split(identity.token).0),
            mount("state", identity.state_dir),
        ]),
        ..Container::default()
    }
}

fn volumes(identity: &Identity<'_>) -> Vec<Volume> {
    let projected = |name: &str, sources| Volume {
        name: name.to_owned(),
        projected: Some(ProjectedVolumeSource {
            sources: Some(sources),
            default_mode: None,
        }),
        ..Volume::default()
    };
    let (_, file) = split(identity.ca);
    let [mut config, mut ca, mut token] = <[VolumeProjection; 3]>::default();
    config.config_map = Some(ConfigMapProjection {
        name: NAME.to_owned(),
        ..ConfigMapProjection::default()
    });
    ca.secret = Some(SecretProjection {
        name: identity.secret.to_owned(),
        items: Some(vec![KeyToPath {
            key: file.to_owned(),
            path: file.to_owned(),
            mode: None,
        }]),
        optional: None,
    });
    token.service_account_token = Some(ServiceAccountTokenProjection {
        audience: Some(identity.audience.to_owned()),
        expiration_seconds: Some(3600),
        path: split(identity.token).1.to_owned(),
    });
    let state = Volume {
        name: "state".to_owned(),
        empty_dir: Some(EmptyDirVolumeSource::default()),
        ..Volume::default()
    };
    vec![
        projected("config", vec![config, ca]),
        projected("token", vec![token]),
        state,
    ]
}

fn account(namespace: &str) -> Vec<Value> {
    let rule = PolicyRule {
        api_groups: Some(words(&[""])),
        resources: Some(words(&["pods"])),
        verbs: words(&["list", "patch"]),
        ..PolicyRule::default()
    };
    let binding = RoleBinding {
        metadata: metadata(namespace, NAME),
        role_ref: RoleRef {
            api_group: "rbac.authorization.k8s.io".to_owned(),
            kind: "Role".to_owned(),
            name: NAME.to_owned(),
        },
        subjects: Some(vec![Subject {
            kind: "ServiceAccount".to_owned(),
            name: NAME.to_owned(),
            namespace: Some(namespace.to_owned()),
            api_group: None,
        }]),
    };
    vec![
        pod::service_account(namespace, NAME),
        value(&Role {
            metadata: metadata(namespace, NAME),
            rules: Some(vec![rule]),
        }),
        value(&binding),
    ]
}
