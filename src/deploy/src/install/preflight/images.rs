//! Checks that each image is on every node that may run it.

use std::collections::BTreeMap;

use serde_json::Value;

use super::cluster_state::names;
use super::finding::{Check, Finding};
use super::workload::{Workload, is_extended, thousandths};
use crate::kubernetes::inspect::{items, name, text};

/// By default a kubelet reports only its largest images, up to this number.
const REPORTED_MAX: usize = 50;

pub(super) fn check(workloads: &[Workload<'_>]) -> Vec<Finding> {
    let mut missing = BTreeMap::<&str, BTreeMap<&str, &Value>>::new();
    for workload in workloads.iter().filter(|it| it.replicas > 0) {
        let nodes = candidates(workload);
        for container in items(&workload.pod["initContainers"])
            .iter()
            .chain(items(&workload.pod["containers"]))
        {
            let image = text(&container["image"]);
            let lacking = nodes.iter().filter(|node| !has_image(node, image));
            missing
                .entry(image)
                .or_default()
                .extend(lacking.map(|&node| (name(node), node)));
        }
    }
    let mut findings = Vec::new();
    for (image, nodes) in missing {
        let (unknown, absent): (Vec<&Value>, Vec<&Value>) = nodes
            .into_values()
            .partition(|node| items(&node["status"]["images"]).len() == REPORTED_MAX);
        if !absent.is_empty() {
            findings.push(Check::Images.blocker(
                format!("{image} is missing on {}", names(&absent)),
                "run ./fetch-images and ./load-images; if the nodes pull from a registry, use --skip images",
            ));
        }
        if !unknown.is_empty() {
            findings.push(Check::Images.warning(
                format!(
                    "{image} is not among the {REPORTED_MAX} images reported by {}",
                    names(&unknown)
                ),
                "check with `crictl images` there",
            ));
        }
    }
    findings
}

/// Leaves out the nodes without the workload's devices, unless no node advertises them yet.
fn candidates<'a>(workload: &Workload<'a>) -> Vec<&'a Value> {
    let mut nodes = workload.nodes.clone();
    for resource in workload.requests.keys().filter(|it| is_extended(it)) {
        nodes.retain(|node| thousandths(&node["status"]["allocatable"][*resource]) > 0);
    }
    if nodes.is_empty() {
        workload.nodes.clone()
    } else {
        nodes
    }
}

fn has_image(node: &Value, image: &str) -> bool {
    let wanted = normalize(image);
    let mut reported = items(&node["status"]["images"])
        .iter()
        .flat_map(|it| items(&it["names"]));
    reported.any(|it| normalize(text(it)) == wanted)
}

/// The repository without Docker Hub's implicit prefix, and the digest or else the tag.
fn normalize(image: &str) -> (&str, &str) {
    let image = image.strip_prefix("docker.io/").unwrap_or(image);
    let image = image.strip_prefix("library/").unwrap_or(image);
    let (tagged, digest) = image
        .split_once('@')
        .map_or((image, None), |(tagged, digest)| (tagged, Some(digest)));
    let (repository, tag) = tagged
        .rsplit_once(':')
        .filter(|(_, tag)| !tag.contains('/'))
        .unwrap_or((tagged, "latest"));
    (repository, digest.unwrap_or(tag))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spellings_of_one_image_are_equal() {
        for (short, full) in [
            ("mariadb:10.11", "docker.io/library/mariadb:10.11"),
            ("host:5000/redis", "host:5000/redis:latest"),
            ("a/b:1@sha256:0f", "docker.io/a/b@sha256:0f"),
        ] {
            assert_eq!(normalize(short), normalize(full));
        }
        assert_ne!(normalize("redis:7.0"), normalize("redis:7.2"));
        assert_ne!(normalize("redis:7.0"), normalize("localhost/redis:7.0"));
    }
}
