//! An Ingress for Triton's inference paths.
//!
//! Triton's management API needs no credentials. The prefix `/v2/models` would expose part of it (`NAME/trace/setting`), so paths are
//! either exact or a regular expression. A controller that takes the expression literally exposes nothing.

use k8s_openapi::api::networking::v1::{
    HTTPIngressPath, HTTPIngressRuleValue, Ingress, IngressBackend, IngressRule, IngressServiceBackend, IngressSpec,
    IngressTLS, ServiceBackendPort,
};

use crate::platform::objects::{metadata, strings};
use crate::platform::settings::IngressSettings;

/// What may follow a model's name. The name alone returns its metadata.
const VERBS: [&str; 4] = ["infer", "generate", "generate_stream", "ready"];
/// For ingress-nginx, F5's NGINX controller and Traefik.
const REGEX_ANNOTATIONS: [(&str, &str); 3] = [
    ("nginx.ingress.kubernetes.io/use-regex", "true"),
    ("nginx.org/path-regex", "case_sensitive"),
    ("traefik.ingress.kubernetes.io/router.pathmatcher", "PathRegexp"),
];
/// NGINX's default of 1 MiB is less than one image tensor.
const SIZE_ANNOTATIONS: [(&str, &str); 2] = [
    ("nginx.ingress.kubernetes.io/proxy-body-size", "64m"),
    ("nginx.org/client-max-body-size", "64m"),
];

pub(super) fn object(namespace: &str, service: &str, settings: &IngressSettings) -> Ingress {
    let mut annotations = strings(&SIZE_ANNOTATIONS);
    let (path_type, paths) = if settings.models.is_empty() {
        annotations.extend(strings(&REGEX_ANNOTATIONS));
        let model = format!("models/[A-Za-z0-9_.-]+(/versions/[0-9]+)?(/({}))?", VERBS.join("|"));
        (
            "ImplementationSpecific",
            vec![format!("/v2/(health/(live|ready)|{model})$")],
        )
    } else {
        ("Exact", exact_paths(&settings.models))
    };
    annotations.extend(settings.annotations.clone());
    let backend = IngressBackend {
        service: Some(IngressServiceBackend {
            name: service.to_owned(),
            port: Some(ServiceBackendPort {
                name: Some("http".to_owned()),
                number: None,
            }),
        }),
        resource: None,
    };
    let paths = paths.into_iter().map(|path| HTTPIngressPath {
        path: Some(path),
        path_type: path_type.to_owned(),
        backend: backend.clone(),
    });
    let tls = settings.tls_secret.as_ref().map(|secret| IngressTLS {
        hosts: Some(Vec::from_iter(settings.host.clone())),
        secret_name: Some(secret.clone()),
    });
    let mut metadata = metadata(namespace, service);
    metadata.annotations = Some(annotations);
    Ingress {
        metadata,
        spec: Some(IngressSpec {
            ingress_class_name: settings.class.clone(),
            rules: Some(vec![IngressRule {
                host: settings.host.clone(),
                http: Some(HTTPIngressRuleValue { paths: paths.collect() }),
            }]),
            tls: tls.map(|tls| vec![tls]),
            default_backend: None,
        }),
        status: None,
    }
}

fn exact_paths(models: &[String]) -> Vec<String> {
    let mut paths = vec!["/v2/health/live".to_owned(), "/v2/health/ready".to_owned()];
    for model in models {
        paths.push(format!("/v2/models/{model}"));
        paths.extend(VERBS.map(|verb| format!("/v2/models/{model}/{verb}")));
    }
    paths.sort();
    paths.dedup();
    paths
}
