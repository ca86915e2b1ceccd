//! metrics-server, registered as the aggregated API `metrics.k8s.io`.

use k8s_openapi::api::apps::v1::{Deployment, DeploymentSpec};
use k8s_openapi::api::core::v1::{Container, EmptyDirVolumeSource, PodSpec, Volume};
use k8s_openapi::api::rbac::v1::RoleBinding;
use k8s_openapi::kube_aggregator::pkg::apis::apiregistration::v1::{APIService, APIServiceSpec, ServiceReference};
use serde_json::Value;

use super::objects::{MAIN, NAMESPACE, READ, account, cluster_metadata, container, role_ref, rule, subject, template};
use crate::kubernetes::typed::{http_probe, metadata, mount, pod_security, port, selector, service, value};
use crate::site::quorate_yaml::platform::MetricsServer;

const NAME: &str = "quorate-metrics-server";
const PORT: u16 = 8443;
const USER: i64 = 65_534;

pub(super) fn objects(settings: &MetricsServer) -> Vec<Value> {
    let rules = vec![
        rule("", &["nodes", "pods"], READ),
        rule("", &["nodes/metrics"], &["get"]),
        rule("authentication.k8s.io", &["tokenreviews"], &["create"]),
        rule("authorization.k8s.io", &["subjectaccessreviews"], &["create"]),
    ];
    let mut objects = account(NAME, rules);
    objects.extend([
        value(&RoleBinding {
            metadata: metadata(NAMESPACE, NAME),
            role_ref: role_ref("Role", "extension-apiserver-authentication-reader"),
            subjects: Some(vec![subject(NAME)]),
        }),
        value(&service(NAMESPACE, NAME, NAME, &[("https", PORT)])),
        value(&Deployment {
            metadata: metadata(NAMESPACE, NAME),
            spec: Some(DeploymentSpec {
                selector: selector(NAME),
                template: template(NAME, pod_spec(settings)),
                ..DeploymentSpec::default()
            }),
            status: None,
        }),
        value(&api_service()),
    ]);
    objects
}

fn pod_spec(settings: &MetricsServer) -> PodSpec {
    let probe = |path| {
        let mut probe = http_probe(path, "https", 10, 6);
        probe.http_get.get_or_insert_default().scheme = Some("HTTPS".to_owned());
        probe
    };
    let server = Container {
        args: Some(vec![
            format!("--secure-port={PORT}"),
            format!("--kubelet-insecure-tls={}", !settings.verify_kubelets),
            // An offline site may have no DNS records for its nodes.
            "--kubelet-preferred-address-types=InternalIP".to_owned(),
            "--cert-dir=/certificates".to_owned(),
            "--metric-resolution=20s".to_owned(),
        ]),
        ports: Some(vec![port("https", PORT)]),
        readiness_probe: Some(probe("/readyz")),
        liveness_probe: Some(probe("/livez")),
        volume_mounts: Some(vec![mount("certificates", "/certificates")]),
        ..container(&settings.image)
    };
    let mut pod = PodSpec {
        containers: vec![server],
        service_account_name: Some(NAME.to_owned()),
        priority_class_name: Some("system-cluster-critical".to_owned()),
        security_context: Some(pod_security(USER)),
        volumes: Some(vec![Volume {
            name: "certificates".to_owned(),
            empty_dir: Some(EmptyDirVolumeSource::default()),
            ..Volume::default()
        }]),
        ..PodSpec::default()
    };
    settings.pod.apply(&mut pod, MAIN);
    pod
}

fn api_service() -> APIService {
    APIService {
        metadata: cluster_metadata("v1beta1.metrics.k8s.io"),
        spec: Some(APIServiceSpec {
            group: Some("metrics.k8s.io".to_owned()),
            version: Some("v1beta1".to_owned()),
            group_priority_minimum: 100,
            version_priority: 100,
            service: Some(ServiceReference {
                name: Some(NAME.to_owned()),
                namespace: Some(NAMESPACE.to_owned()),
                port: Some(PORT.into()),
            }),
            // The server generates a self-signed certificate at start.
            insecure_skip_tls_verify: Some(true),
            ca_bundle: None,
        }),
        status: None,
    }
}
