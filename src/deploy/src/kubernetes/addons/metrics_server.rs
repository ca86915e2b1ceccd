//! metrics-server, registered as the aggregated API `metrics.k8s.io`.

use k8s_openapi::api::apps::v1::DeploymentSpec;
use k8s_openapi::api::core::v1::{Container, PodSpec};
use k8s_openapi::kube_aggregator::pkg::apis::apiregistration::v1::{APIService, APIServiceSpec, ServiceReference};
use serde_json::Value;

use super::objects::{NAMESPACE, READ, account, container};
use crate::kubernetes::builders::{
    self, App, cluster_metadata, empty_dir, http_probe, mount, place, ports, role_binding, rule, value, with_scheme,
};
use crate::site::quorate_yaml::platform::MetricsServer;

const NAME: &str = "quorate-metrics-server";
const APP: App<'static> = App::new(NAMESPACE, NAME);
const PORT: u16 = 8443;
const USER: i64 = 65_534;

pub(super) fn objects(settings: &MetricsServer) -> Vec<Value> {
    let rules = vec![
        rule("", &["nodes", "pods"], READ),
        rule("", &["nodes/metrics"], &["get"]),
        rule("authentication.k8s.io", &["tokenreviews"], &["create"]),
        rule("authorization.k8s.io", &["subjectaccessreviews"], &["create"]),
    ];
    let mut objects = account(APP, rules);
    objects.extend([
        role_binding(
            APP.metadata(),
            "extension-apiserver-authentication-reader",
            (NAMESPACE, NAME),
        ),
        value(&APP.service(NAME, &[("https", PORT)])),
        APP.deployment(DeploymentSpec {
            template: APP.template(place(pod(settings), &settings.pod)),
            ..DeploymentSpec::default()
        }),
        value(&api_service()),
    ]);
    objects
}

fn pod(settings: &MetricsServer) -> PodSpec {
    let probe = |path| with_scheme(http_probe(path, "https", 10, 6), "HTTPS");
    let server = Container {
        args: Some(vec![
            format!("--secure-port={PORT}"),
            format!("--kubelet-insecure-tls={}", !settings.verify_kubelets),
            // An offline site may have no DNS records for its nodes.
            "--kubelet-preferred-address-types=InternalIP".to_owned(),
            "--cert-dir=/certificates".to_owned(),
            "--metric-resolution=20s".to_owned(),
        ]),
        ports: Some(ports(&[("https", PORT)])),
        readiness_probe: Some(probe("/readyz")),
        liveness_probe: Some(probe("/livez")),
        volume_mounts: Some(vec![mount("certificates", "/certificates")]),
        ..container(&settings.image)
    };
    PodSpec {
        service_account_name: Some(NAME.to_owned()),
        automount_service_account_token: None,
        priority_class_name: Some("system-cluster-critical".to_owned()),
        ..builders::pod(USER, vec![server], vec![empty_dir("certificates")])
    }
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
