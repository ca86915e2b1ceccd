//! NVIDIA's device plugin, which advertises `nvidia.com/gpu`, and the RuntimeClass that gives containers the driver.

use k8s_openapi::api::core::v1::{Container, PodSpec, Toleration};
use k8s_openapi::api::node::v1::RuntimeClass;
use serde_json::Value;

use super::objects::{MAIN, cluster_metadata, container, daemon_set, host_path, template};
use crate::kubernetes::typed::{mount, strings, value};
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
    let mut pod = PodSpec {
        containers: vec![plugin],
        volumes: Some(vec![host_path("sockets", SOCKETS)]),
        runtime_class_name: Some(RUNTIME.to_owned()),
        priority_class_name: Some("system-node-critical".to_owned()),
        automount_service_account_token: Some(false),
        tolerations: Some(vec![Toleration {
            key: Some("nvidia.com/gpu".to_owned()),
            operator: Some("Exists".to_owned()),
            ..Toleration::default()
        }]),
        ..PodSpec::default()
    };
    settings.pod.apply(&mut pod, MAIN);
    pod.node_selector
        .get_or_insert_with(|| strings(&[("accelerator", "nvidia")]));
    let class = RuntimeClass {
        metadata: cluster_metadata(RUNTIME),
        handler: RUNTIME.to_owned(),
        ..RuntimeClass::default()
    };
    [value(&class), daemon_set(DEVICE_PLUGIN, template(DEVICE_PLUGIN, pod))]
}
