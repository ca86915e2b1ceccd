//! Applies a component's `pod` settings to the tier's pod specs.

use serde_json::{Value, json};

use crate::site::quorate_yaml::placement::{Placement, Resources};

/// Adds the node selector and tolerations, and sets the resources of the first container.
pub(super) fn place(mut pod: Value, placement: &Placement) -> Value {
    resize(&mut pod["containers"][0], &placement.resources);
    on_nodes_of(pod, placement)
}

/// Adds only the node selector and tolerations: for a component's Jobs.
pub(super) fn on_nodes_of(mut pod: Value, placement: &Placement) -> Value {
    if !placement.node_selector.is_empty() {
        pod["nodeSelector"] = json!(placement.node_selector);
    }
    // Kubernetes takes `tolerationSeconds` from the first match, so the user's come first.
    let defaults = pod["tolerations"].take();
    tolerate(&mut pod, placement.tolerations.iter().map(|it| json!(it)));
    tolerate(&mut pod, defaults.as_array().into_iter().flatten().cloned());
    pod
}

/// Appends tolerations.
pub(super) fn tolerate(pod: &mut Value, tolerations: impl IntoIterator<Item = Value>) {
    let present = pod["tolerations"].as_array().cloned().unwrap_or_default();
    pod["tolerations"] = present.into_iter().chain(tolerations).collect();
}

/// Overrides a container's requests and limits.
pub(super) fn resize(container: &mut Value, resources: &Resources) {
    if !resources.is_empty() {
        let defaults = serde_json::from_value(container["resources"].take()).unwrap_or_default();
        container["resources"] = json!(resources.over(defaults));
    }
}
