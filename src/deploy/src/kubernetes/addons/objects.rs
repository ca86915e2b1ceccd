//! What the add-ons have in common.

use k8s_openapi::api::apps::v1::DaemonSetSpec;
use k8s_openapi::api::core::v1::{Container, HostPathVolumeSource, PodTemplateSpec, Volume};
use k8s_openapi::api::rbac::v1::PolicyRule;
use serde_json::Value;

use crate::kubernetes::builders::{self, App, cluster_metadata, cluster_role, resources, service_account, volume};

/// The namespace of the add-ons' pods. Some need host paths, which the platform's namespaces forbid.
pub(crate) const NAMESPACE: &str = "kube-system";
pub(super) const READ: &[&str] = &["get", "list", "watch"];

/// An add-on's only container.
pub(super) fn container(image: &str) -> Container {
    Container {
        image_pull_policy: Some("IfNotPresent".to_owned()),
        ..builders::container("main", image, resources("20m", "64Mi", "512Mi"))
    }
}

pub(super) fn host_path(name: &str, path: &str) -> Volume {
    Volume {
        host_path: Some(HostPathVolumeSource {
            path: path.to_owned(),
            type_: Some("DirectoryOrCreate".to_owned()),
        }),
        ..volume(name)
    }
}

pub(super) fn daemon_set(app: App<'_>, template: PodTemplateSpec) -> Value {
    app.daemon_set(DaemonSetSpec {
        template,
        ..DaemonSetSpec::default()
    })
}

/// A ServiceAccount with these cluster-wide permissions.
pub(super) fn account(app: App<'_>, rules: Vec<PolicyRule>) -> Vec<Value> {
    let mut objects = vec![service_account(app.metadata(), true)];
    objects.extend(cluster_role(cluster_metadata(app.name), (NAMESPACE, app.name), rules));
    objects
}
