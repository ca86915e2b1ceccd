//! Services that lead only to a pod on the client's own node, so that the loss of a machine breaks no connection of another.
//!
//! Such a Service ignores readiness: a stopped kubelet makes a working pod unready, and kube-proxy would then drop the
//! node's traffic. It selects by the label [`SERVING`] instead.

use k8s_openapi::api::apps::v1::{DaemonSetSpec, DaemonSetUpdateStrategy, RollingUpdateDaemonSet};
use k8s_openapi::api::core::v1::{PodTemplateSpec, Service};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
pub(crate) use quorate_kubernetes::SERVING;
use serde_json::Value;

use super::builders::{App, strings};

/// Confines a Service to the serving pod on the client's node.
pub(super) fn service(mut service: Service) -> Service {
    let spec = service.spec.get_or_insert_default();
    let selector = spec.selector.get_or_insert_default();
    selector.extend(strings(&[(SERVING, "true")]));
    (spec.internal_traffic_policy, spec.publish_not_ready_addresses) = (Some("Local".to_owned()), Some(true));
    service
}

/// Whether a Service, in its JSON form, is confined to the client's node.
pub(crate) fn is_local(service: &Value) -> bool {
    service["spec"]["internalTrafficPolicy"] == "Local"
}

/// A `DaemonSet` that stops a node's pod only after its successor has been ready for `min_ready_seconds`.
pub(super) fn daemon_set(app: App<'_>, template: PodTemplateSpec, min_ready_seconds: Option<i32>) -> Value {
    app.daemon_set(DaemonSetSpec {
        update_strategy: Some(DaemonSetUpdateStrategy {
            type_: Some("RollingUpdate".to_owned()),
            rolling_update: Some(RollingUpdateDaemonSet {
                max_surge: Some(IntOrString::Int(1)),
                max_unavailable: Some(IntOrString::Int(0)),
            }),
        }),
        min_ready_seconds,
        template,
        ..DaemonSetSpec::default()
    })
}
