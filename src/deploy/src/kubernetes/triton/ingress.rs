//! An Ingress for Triton's inference paths.
//!
//! Triton's management API needs no credentials. The prefix `/v2/models` would expose part of it (`NAME/trace/setting`), so paths are
//! exact, a regular expression, or a prefix that ends with a verb. A controller that takes the expression literally exposes nothing.

use std::collections::BTreeMap;

use k8s_openapi::api::networking::v1::{
    HTTPIngressPath, HTTPIngressRuleValue, Ingress, IngressBackend, IngressRule, IngressServiceBackend, IngressSpec,
    IngressTLS, ServiceBackendPort,
};

use crate::kubernetes::builders::{App, strings};
use crate::site::quorate_yaml::platform::{IngressSettings, Platform};

const EXACT: &str = "Exact";
/// NGINX matches such a path as a prefix. Some releases of ingress-nginx refuse a dot in any other kind.
const CONTROLLER_DEFINED: &str = "ImplementationSpecific";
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

/// Controllers otherwise dial the routers of all nodes, including a lost one.
const CLUSTER_IP_ANNOTATIONS: [(&str, &str); 2] = [
    ("nginx.ingress.kubernetes.io/service-upstream", "true"),
    ("nginx.org/use-cluster-ip", "true"),
];
pub(crate) const CLUSTER_IP_SERVICE_ANNOTATION: (&str, &str) =
    ("traefik.ingress.kubernetes.io/service.nativelb", "true");

/// The name of the Ingress and the Service for gRPC.
pub(crate) const GRPC: &str = "inference-grpc";
/// No other method begins with one of these, so a controller may match them as prefixes.
const GRPC_METHODS: [&str; 7] = [
    "ModelInfer",
    "ModelStreamInfer",
    "ModelMetadata",
    "ModelReady",
    "ServerLive",
    "ServerMetadata",
    "ServerReady",
];
const GRPC_ANNOTATIONS: [(&str, &str); 2] = [
    ("nginx.ingress.kubernetes.io/backend-protocol", "GRPC"),
    ("traefik.ingress.kubernetes.io/router.pathmatcher", "Path"),
];
pub(crate) const GRPC_SERVICE_ANNOTATION: (&str, &str) = ("traefik.ingress.kubernetes.io/service.serversscheme", "h2c");

/// The paths that lead to one port of a Service, whose name the Ingress gets.
struct Rule<'a> {
    service: &'a str,
    port: &'a str,
    /// Each with its `pathType`.
    paths: Vec<(String, &'static str)>,
    annotations: BTreeMap<String, String>,
}

pub(crate) fn grpc(platform: &Platform, settings: &IngressSettings) -> Ingress {
    let rule = Rule {
        service: GRPC,
        port: "grpc",
        paths: GRPC_METHODS
            .map(|method| (format!("/inference.GRPCInferenceService/{method}"), CONTROLLER_DEFINED))
            .into(),
        annotations: strings(&GRPC_ANNOTATIONS),
    };
    object(platform, settings, rule)
}

pub(crate) fn http(platform: &Platform, service: &str, settings: &IngressSettings) -> Ingress {
    let mut annotations = BTreeMap::new();
    let paths = if settings.models.is_empty() {
        annotations.extend(strings(&REGEX_ANNOTATIONS));
        let model = format!("models/[A-Za-z0-9_.-]+(/versions/[0-9]+)?(/({}))?", VERBS.join("|"));
        vec![(format!("/v2/(health/(live|ready)|{model})$"), CONTROLLER_DEFINED)]
    } else {
        listed_paths(settings)
    };
    object(
        platform,
        settings,
        Rule {
            service,
            port: "http",
            paths,
            annotations,
        },
    )
}

fn object(platform: &Platform, settings: &IngressSettings, rule: Rule<'_>) -> Ingress {
    let Rule {
        service,
        port,
        paths,
        mut annotations,
    } = rule;
    annotations.extend(strings(&SIZE_ANNOTATIONS));
    if platform.has_route() {
        annotations.extend(strings(&CLUSTER_IP_ANNOTATIONS));
    }
    annotations.extend(settings.annotations.clone());
    let backend = IngressBackend {
        service: Some(IngressServiceBackend {
            name: service.to_owned(),
            port: Some(ServiceBackendPort {
                name: Some(port.to_owned()),
                number: None,
            }),
        }),
        resource: None,
    };
    let paths = paths.into_iter().map(|(path, path_type)| HTTPIngressPath {
        path: Some(path),
        path_type: path_type.to_owned(),
        backend: backend.clone(),
    });
    let tls = settings.tls_secret.as_ref().map(|secret| IngressTLS {
        hosts: Some(Vec::from_iter(settings.host.clone())),
        secret_name: Some(secret.clone()),
    });
    let mut metadata = App::new(&platform.namespace, service).metadata();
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

fn listed_paths(settings: &IngressSettings) -> Vec<(String, &'static str)> {
    let may_be_nginx = settings.class.as_ref().is_none_or(|it| it.contains("nginx"));
    let mut paths = Vec::from(["live", "ready"].map(|it| (format!("/v2/health/{it}"), EXACT)));
    for model in &settings.models {
        let verbs = VERBS.map(|verb| format!("/v2/models/{model}/{verb}"));
        if may_be_nginx && model.contains('.') {
            // The metadata is left out: as a prefix, its path would expose the model's trace settings.
            paths.extend(verbs.map(|it| (it, CONTROLLER_DEFINED)));
        } else {
            paths.push((format!("/v2/models/{model}"), EXACT));
            paths.extend(verbs.map(|it| (it, EXACT)));
        }
    }
    paths.sort();
    paths.dedup();
    paths
}

#[cfg(test)]
mod tests {
    use super::*;

    fn paths(class: &str) -> Vec<(String, &'static str)> {
        listed_paths(&serde_saphyr::from_str(&format!("{{class: {class}, models: [bert.v2, plain]}}")).unwrap())
    }

    #[test]
    fn nginx_gets_no_dot_in_an_exact_path_and_no_prefix_of_a_management_path() {
        for paths in ["nginx", "null"].map(paths) {
            assert!(paths.iter().all(|(path, kind)| path.contains('.') != (*kind == EXACT)));
            let exposes = |url: &str| {
                let mut paths = paths.iter();
                paths.any(|(path, kind)| url == path || (*kind != EXACT && url.starts_with(path)))
            };
            assert!(exposes("/v2/models/bert.v2/infer") && exposes("/v2/models/plain"));
            for url in ["bert.v2/trace/setting", "bert.v2/config", "bert.v2-private/infer"] {
                assert!(!exposes(&format!("/v2/models/{url}")), "{url}");
            }
        }
    }

    #[test]
    fn other_controllers_get_only_exact_paths() {
        let paths = paths("traefik");
        assert!(paths.iter().all(|(_, kind)| *kind == EXACT));
        assert!(paths.contains(&("/v2/models/bert.v2".to_owned(), EXACT)));
    }
}
