//! NVIDIA's device plugin, which advertises `nvidia.com/gpu`, and the RuntimeClass that gives containers the driver.

use k8s_openapi::api::core::v1::{Container, PodSpec};
use k8s_openapi::api::node::v1::RuntimeClass;
use serde_json::Value;

use super::objects::{NAMESPACE, container, daemon_set, host_path};
use crate::kubernetes::builders::{App, cluster_metadata, mount, place, strings, toleration, value};
use crate::site::quorate_yaml::platform::Nvidia;

pub(crate) const DEVICE_PLUGIN: &str = "quorate-nvidia-device-plugin";
/// The RuntimeClass, and the handler that `nvidia-ctk runtime configure` adds to containerd.
const RUNTIME: &str = "nvidia";
/// The plugin registers with the kubelet through a socket here.
const SOCKETS: &str = "/var/lib/kubelet/device-plugins";

pub(super) fn objects(settings: &Nvidia) -> [Value; 2] {
    let mut plugin = Container {
        volume_mounts: Some(vec![mount("sockets", SOCKETS)]),
        ..container(&settings.image)
    };
    // NVIDIA's runtime adds the driver's libraries to the root file system.
    plugin
        .security_context
        .get_or_insert_default()
        .read_only_root_filesystem = None;
    let pod = PodSpec {
        containers: vec![plugin],
        volumes: Some(vec![host_path("sockets", SOCKETS)]),
        runtime_class_name: Some(RUNTIME.to_owned()),
        priority_class_name: Some("system-node-critical".to_owned()),
        automount_service_account_token: Some(false),
        tolerations: Some(vec![toleration(Some("nvidia.com/gpu"), None)]),
        ..PodSpec::default()
    };
    let mut pod = place(pod, &settings.pod);
    pod.node_selector
        .get_or_insert_with(|| strings(&[("accelerator", "nvidia")]));
    let class = RuntimeClass {
        metadata: cluster_metadata(RUNTIME),
        handler: RUNTIME.to_owned(),
        ..RuntimeClass::default()
    };
    let app = App::new(NAMESPACE, DEVICE_PLUGIN);
    [value(&class), daemon_set(app, app.template(pod))]
}
