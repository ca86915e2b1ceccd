//! Checks that pods which request a GPU get the driver, and can load the site's models.

use super::workload::Workload;
use super::{Check, Finding, Site};
use crate::kubernetes::inspect::{images, is_ours, selects};
use crate::kubernetes::triton::PROGRAM;
use crate::site::quorate_yaml::image;

pub(super) fn check(site: Site<'_>, workloads: &[Workload<'_>]) -> Vec<Finding> {
    workloads
        .iter()
        .flat_map(|it| [missing_class(site, it), unused_class(site, it), other_release(site, it)])
        .flatten()
        .collect()
}

fn missing_class(site: Site<'_>, workload: &Workload<'_>) -> Option<Finding> {
    let class = workload.pod["runtimeClassName"].as_str()?;
    (!site.wants("RuntimeClass", class) && site.get("RuntimeClass", class).is_none()).then(|| {
        Check::Gpu.blocker(
            format!("{workload} uses the RuntimeClass {class}, which does not exist"),
            "set platform.addons.nvidia, or name one of `kubectl get runtimeclass` as the pool's runtime_class",
        )
    })
}

fn unused_class(site: Site<'_>, workload: &Workload<'_>) -> Option<Finding> {
    site.get("RuntimeClass", "nvidia")
        .filter(|_| workload.pod["runtimeClassName"].is_null())?;
    workload.requests.keys().find(|it| it.starts_with("nvidia.com/"))?;
    let problem = format!("{workload} requests a GPU without the RuntimeClass nvidia, and may get no driver");
    let remedy = "set `runtime_class: nvidia` in the pool";
    // NVIDIA's runtime may be containerd's default, so a pool that already runs this way can still be updated.
    let is_running = site
        .all("Pod")
        .any(|pod| selects(workload.object, pod) && pod["spec"]["runtimeClassName"].is_null());
    Some(if is_running {
        Check::Gpu.warning(problem, remedy)
    } else {
        Check::Gpu.blocker(problem, remedy)
    })
}

fn other_release(site: Site<'_>, workload: &Workload<'_>) -> Option<Finding> {
    let triton = |pod| images(pod).find(|it| image::program(it) == PROGRAM);
    let own = triton(workload.pod)?;
    let mut others = site
        .all("Pod")
        .filter(|it| !is_ours(it))
        .filter_map(|it| triton(&it["spec"]));
    let other = others.find(|it| image::version(it) != image::version(own))?;
    Some(Check::Gpu.warning(
        format!("the site runs {other}; {own} cannot load its TensorRT plans, and may need a newer driver"),
        "to take over its models, use its image for the pool",
    ))
}
