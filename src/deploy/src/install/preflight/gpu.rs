//! Checks that pods which request a GPU get the driver, and can load and hold the site's models.

use super::workload::{Workload, amount, container_requests, is_finished, share};
use serde_json::Value;

use super::cluster_state::ClusterState;
use super::finding::{Check, Finding};
use crate::kubernetes::inspect::{images, is_ours, items, name, namespace, selects, text};
use crate::kubernetes::triton::PROGRAM;
use crate::site::quorate_yaml::image;

pub(super) fn check(cluster: ClusterState<'_>, workloads: &[Workload<'_>]) -> Vec<Finding> {
    workloads
        .iter()
        .flat_map(|it| {
            [
                missing_class(cluster, it),
                unused_class(cluster, it),
                other_release(cluster, it),
                larger_triton(cluster, it),
            ]
        })
        .flatten()
        .collect()
}

fn missing_class(cluster: ClusterState<'_>, workload: &Workload<'_>) -> Option<Finding> {
    let class = workload.pod["runtimeClassName"].as_str()?;
    (!cluster.wants("RuntimeClass", class) && cluster.get("RuntimeClass", class).is_none()).then(|| {
        Check::Gpu.blocker(
            format!("{workload} uses the RuntimeClass {class}, which does not exist"),
            "set platform.addons.nvidia, or name one of `kubectl get runtimeclass` as the pool's runtime_class",
        )
    })
}

fn unused_class(cluster: ClusterState<'_>, workload: &Workload<'_>) -> Option<Finding> {
    cluster
        .get("RuntimeClass", "nvidia")
        .filter(|_| workload.pod["runtimeClassName"].is_null())?;
    workload.requests.keys().find(|it| it.starts_with("nvidia.com/"))?;
    let problem = format!("{workload} requests a GPU without the RuntimeClass nvidia, and may get no driver");
    let remedy = "set `runtime_class: nvidia` in the pool";
    // NVIDIA's runtime may be containerd's default, so a pool that already runs this way can still be updated.
    let is_running = cluster
        .all("Pod")
        .any(|pod| selects(workload.object, pod) && pod["spec"]["runtimeClassName"].is_null());
    Some(if is_running {
        Check::Gpu.warning(problem, remedy)
    } else {
        Check::Gpu.blocker(problem, remedy)
    })
}

fn other_release(cluster: ClusterState<'_>, workload: &Workload<'_>) -> Option<Finding> {
    let triton = |pod| images(pod).find(|it| image::program(it) == PROGRAM);
    let own = triton(workload.pod)?;
    let mut others = cluster
        .all("Pod")
        .filter(|it| !is_ours(it))
        .filter_map(|it| triton(&it["spec"]));
    let other = others.find(|it| image::version(it) != image::version(own))?;
    Some(Check::Gpu.warning(
        format!("the site runs {other}; {own} cannot load its TensorRT plans, and may need a newer driver"),
        "to take over its models, use its image for the pool",
    ))
}

/// A kubelet that lacks memory first evicts the pods that use more than they request.
fn larger_triton(cluster: ClusterState<'_>, workload: &Workload<'_>) -> Option<Finding> {
    let own = container_requests(triton_container(workload.pod)?);
    let mut others = cluster.all("Pod").filter(|it| !is_ours(it) && !is_finished(it));
    others.find_map(|pod| {
        let theirs = container_requests(triton_container(&pod["spec"])?);
        let resource = ["memory", "cpu"]
            .into_iter()
            .find(|it| share(&theirs, it) > share(&own, it))?;
        let [theirs, own] = [&theirs, &own].map(|it| amount(resource, share(it, resource)));
        Some(Check::Gpu.warning(
            format!(
                "the site's Triton {}/{} requests {theirs}, and that of {workload} only {own}",
                namespace(pod),
                name(pod)
            ),
            "to take over its models, set the pool's pod.resources, shm_mib and args as it has them",
        ))
    })
}

fn triton_container(pod: &Value) -> Option<&Value> {
    let mut containers = items(&pod["containers"]).iter();
    containers.find(|it| image::program(text(&it["image"])) == PROGRAM)
}
