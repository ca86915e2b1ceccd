//! The labels of a set of pods, and the objects that select them.

use std::collections::BTreeMap;

use k8s_openapi::api::apps::v1::{DaemonSet, DaemonSetSpec, Deployment, DeploymentSpec, StatefulSet, StatefulSetSpec};
use k8s_openapi::api::core::v1::{
    ConfigMap, PodSpec, PodTemplateSpec, Service, ServiceAccount, ServicePort, ServiceSpec,
};
use k8s_openapi::api::policy::v1::{PodDisruptionBudget, PodDisruptionBudgetSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, ObjectMeta};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use serde_json::Value;

use super::convert::{strings, value};

/// Label of every object.
pub(crate) const PART_OF: &str = "app.kubernetes.io/part-of";
/// Label with the name of an [`App`].
pub(crate) const NAME_LABEL: &str = "app.kubernetes.io/name";
/// Label with the installation stage of a platform object. The data tier's objects do not have it.
pub(crate) const COMPONENT: &str = "quorate.io/platform";
/// Annotation of pods: a digest of the settings that they read only at start, so that a change restarts them.
pub(crate) const SETTINGS: &str = "quorate.io/settings";

/// The pods of one workload. Its objects have its name, unless they are given another.
///
/// Selectors are immutable, so the data tier keeps the form of its first release, which differs from the platform's in a few fields.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct App<'a> {
    pub(crate) name: &'a str,
    /// Unset in the data tier, which gets its namespace from kustomize or Helm.
    namespace: Option<&'a str>,
}

impl<'a> App<'a> {
    /// A part of the platform, or an add-on.
    pub(crate) const fn new(namespace: &'a str, name: &'a str) -> Self {
        let namespace = Some(namespace);
        Self { name, namespace }
    }

    /// A part of the data tier.
    pub(crate) const fn tier(name: &'a str) -> Self {
        Self { name, namespace: None }
    }

    const fn is_tier(self) -> bool {
        self.namespace.is_none()
    }

    pub(crate) fn metadata(self) -> ObjectMeta {
        self.metadata_named(self.name)
    }

    pub(crate) fn metadata_named(self, name: &str) -> ObjectMeta {
        ObjectMeta {
            name: Some(name.to_owned()),
            namespace: self.namespace.map(str::to_owned),
            labels: Some(labels(self.name)),
            ..ObjectMeta::default()
        }
    }

    pub(crate) fn selector(self) -> LabelSelector {
        let mut labels = labels(self.name);
        labels.retain(|key, _| key == NAME_LABEL || !self.is_tier());
        LabelSelector {
            match_labels: Some(labels),
            match_expressions: None,
        }
    }

    /// A Service whose ports lead to the same ports of the pods.
    pub(crate) fn service(self, name: &str, ports: &[(&str, u16)]) -> Service {
        let ports = Vec::from_iter(ports.iter().map(|&(name, number)| (name, number, name)));
        self.service_with_targets(name, &ports)
    }

    /// A Service with the ports `(name, number, name in the pod)`. Only the data tier names its targets.
    pub(crate) fn service_with_targets(self, name: &str, ports: &[(&str, u16, &str)]) -> Service {
        let ports = ports.iter().map(|&(name, number, target)| ServicePort {
            name: Some(name.to_owned()),
            port: number.into(),
            target_port: self.is_tier().then(|| IntOrString::String(target.to_owned())),
            ..ServicePort::default()
        });
        let owner = if self.is_tier() { self } else { App { name, ..self } };
        Service {
            metadata: owner.metadata_named(name),
            spec: Some(ServiceSpec {
                selector: self.selector().match_labels,
                ports: Some(ports.collect()),
                ..ServiceSpec::default()
            }),
            status: None,
        }
    }

    /// A Service that gives every pod a DNS name, ready or not.
    pub(crate) fn headless_service(self, name: &str, ports: &[(&str, u16)]) -> Value {
        let mut service = self.service(name, ports);
        let spec = service.spec.get_or_insert_default();
        (spec.cluster_ip, spec.publish_not_ready_addresses) = (Some("None".to_owned()), Some(true));
        value(&service)
    }

    /// Lets a drain evict one pod at a time.
    pub(crate) fn disruption_budget(self) -> Value {
        value(&PodDisruptionBudget {
            metadata: self.metadata(),
            spec: Some(PodDisruptionBudgetSpec {
                max_unavailable: Some(IntOrString::Int(1)),
                selector: Some(self.selector()),
                unhealthy_pod_eviction_policy: (!self.is_tier()).then(|| "AlwaysAllow".to_owned()),
                min_available: None,
            }),
            status: None,
        })
    }

    pub(crate) fn config_map(self, files: &[(&str, &str)]) -> Value {
        value(&ConfigMap {
            metadata: self.metadata(),
            data: Some(strings(files)),
            ..ConfigMap::default()
        })
    }

    pub(crate) fn template(self, pod: PodSpec) -> PodTemplateSpec {
        template(labels(self.name), pod)
    }

    pub(crate) fn deployment(self, mut spec: DeploymentSpec) -> Value {
        spec.selector = self.selector();
        let (metadata, spec, status) = (self.metadata(), Some(spec), None);
        value(&Deployment { metadata, spec, status })
    }

    pub(crate) fn daemon_set(self, mut spec: DaemonSetSpec) -> Value {
        spec.selector = self.selector();
        let (metadata, spec, status) = (self.metadata(), Some(spec), None);
        value(&DaemonSet { metadata, spec, status })
    }

    pub(crate) fn stateful_set(self, mut spec: StatefulSetSpec) -> Value {
        spec.selector = self.selector();
        let (metadata, spec, status) = (self.metadata(), Some(spec), None);
        let mut set = value(&StatefulSet { metadata, spec, status });
        // Claim templates are immutable too, and the tier's were installed without a type.
        let claims = set["spec"]["volumeClaimTemplates"].as_array_mut();
        let claims = claims.filter(|_| self.is_tier()).into_iter().flatten();
        for claim in claims.filter_map(Value::as_object_mut) {
            claim.retain(|key, _| key != "apiVersion" && key != "kind");
        }
        set
    }
}

pub(crate) fn labels(name: &str) -> BTreeMap<String, String> {
    strings(&[(PART_OF, "quorate"), (NAME_LABEL, name)])
}

/// The metadata of an object that has no namespace.
pub(crate) fn cluster_metadata(name: &str) -> ObjectMeta {
    App::tier(name).metadata()
}

/// A service account. `has_token` is the default for its pods.
pub(crate) fn service_account(metadata: ObjectMeta, has_token: bool) -> Value {
    value(&ServiceAccount {
        metadata,
        automount_service_account_token: (!has_token).then_some(false),
        ..ServiceAccount::default()
    })
}

pub(crate) fn template(labels: BTreeMap<String, String>, pod: PodSpec) -> PodTemplateSpec {
    PodTemplateSpec {
        metadata: Some(ObjectMeta {
            labels: Some(labels),
            ..ObjectMeta::default()
        }),
        spec: Some(pod),
    }
}

pub(crate) fn label(template: &mut PodTemplateSpec, key: &str, text: &str) {
    let labels = template.metadata.get_or_insert_default().labels.get_or_insert_default();
    labels.insert(key.to_owned(), text.to_owned());
}

pub(crate) fn annotate(template: &mut PodTemplateSpec, key: &str, text: &str) {
    let annotations = &mut template.metadata.get_or_insert_default().annotations;
    annotations.get_or_insert_default().insert(key.into(), text.into());
}
