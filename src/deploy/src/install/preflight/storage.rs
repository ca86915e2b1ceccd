//! Checks that every volume claim can be bound.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::cluster_state::ClusterState;
use super::finding::{Check, Finding};
use super::workload::{Workload, matches_affinity, thousandths};
use crate::kubernetes::inspect::{find, items, name, namespace, text};

const DEFAULT_CLASS: &str = "storageclass.kubernetes.io/is-default-class";
const NO_PROVISIONER: &str = "kubernetes.io/no-provisioner";
const ADD_VOLUMES: &str = "add volumes, for example with `COUNT=16 ./local-volumes NODE... | kubectl apply -f -`";

/// Unbound claims of one workload that have the same spec.
struct Claims<'a> {
    workload: &'a Workload<'a>,
    spec: &'a Value,
    names: Vec<String>,
}

pub(super) fn check(cluster: ClusterState<'_>, workloads: &[Workload<'_>]) -> Vec<Finding> {
    let mut findings = Vec::new();
    // For each class without a provisioner: the number of claims, and the volumes that fit any of them.
    let mut totals = BTreeMap::<&str, (usize, BTreeSet<&str>)>::new();
    for workload in workloads {
        for claims in unbound(cluster, workload, &mut findings) {
            findings.extend(released(cluster, &claims));
            match class(cluster, &claims) {
                Err(finding) => findings.push(finding),
                Ok(Some(class)) if workload.has_enough_nodes() => {
                    let volumes = available(cluster, &claims, class);
                    if let Some(finding) = too_few(&claims, class, &volumes) {
                        findings.push(finding);
                        continue;
                    }
                    let total = totals.entry(class).or_default();
                    total.0 += claims.names.len();
                    total.1.extend(volumes.into_iter().map(name));
                }
                Ok(_) => {}
            }
        }
    }
    for (class, (needed, volumes)) in totals {
        if needed > volumes.len() {
            let problem = format!(
                "the storage class {class} has {} usable volumes for {needed} claims",
                volumes.len()
            );
            findings.push(Check::Storage.blocker(problem, ADD_VOLUMES));
        }
    }
    findings
}

/// The nodes on which the volumes of a workload's pod with this ordinal are, or can be bound. Claims that cannot be
/// served at all are left to [`check`], and restrict nothing.
pub(super) fn reachable_nodes<'a>(
    cluster: ClusterState<'a>,
    workload: &Workload<'a>,
    ordinal: usize,
) -> Vec<&'a Value> {
    let mut nodes = workload.nodes.clone();
    let templates = items(&workload.object["spec"]["volumeClaimTemplates"]).iter();
    let mut own = Vec::from_iter(templates.map(|it| claim_name(it, workload, ordinal)));
    own.extend(mounted(workload).map(str::to_owned));
    for claim in &own {
        let claim = find_claim(cluster.present, workload, claim);
        if let Some(volume) = claim.and_then(|it| cluster.get("PersistentVolume", it["spec"]["volumeName"].as_str()?)) {
            nodes.retain(|node| reaches(node, volume));
        }
    }
    let unbound = unbound(cluster, workload, &mut Vec::new());
    for claims in unbound
        .iter()
        .filter(|it| it.names.iter().any(|name| own.contains(name)))
    {
        if let Ok(Some(class)) = class(cluster, claims) {
            let volumes = available(cluster, claims, class);
            if too_few(claims, class, &volumes).is_none() {
                nodes.retain(|node| volumes.iter().any(|it| reaches(node, it)));
            }
        }
    }
    nodes
}

fn claim_name(template: &Value, workload: &Workload<'_>, ordinal: usize) -> String {
    format!("{}-{}-{ordinal}", name(template), name(workload.object))
}

fn mounted<'a>(workload: &Workload<'a>) -> impl Iterator<Item = &'a str> + use<'a> {
    let volumes = items(&workload.pod["volumes"]).iter();
    volumes.filter_map(|it| it["persistentVolumeClaim"]["claimName"].as_str())
}

fn find_claim<'a>(objects: &'a [Value], workload: &Workload<'_>, claim: &str) -> Option<&'a Value> {
    let metadata = json!({"name": claim, "namespace": namespace(workload.object)});
    find(objects, &json!({"kind": "PersistentVolumeClaim", "metadata": metadata}))
}

fn unbound<'a>(cluster: ClusterState<'a>, workload: &'a Workload<'a>, findings: &mut Vec<Finding>) -> Vec<Claims<'a>> {
    let within = namespace(workload.object);
    let lookup = |objects: &'a [Value], claim: &str| find_claim(objects, workload, claim);
    let mut all = Vec::new();
    let mut add = |claim: &'a Value, mut names: Vec<String>| {
        names.retain(|it| lookup(cluster.present, it).is_none_or(|live| live["status"]["phase"] != "Bound"));
        let spec = &claim["spec"];
        if !names.is_empty() && spec["volumeName"].is_null() {
            all.push(Claims { workload, spec, names });
        }
    };
    for template in items(&workload.object["spec"]["volumeClaimTemplates"]) {
        let names = (0..workload.replicas).map(|ordinal| claim_name(template, workload, ordinal));
        add(template, names.collect());
    }
    for claim in mounted(workload) {
        match lookup(cluster.wanted, claim).or_else(|| lookup(cluster.present, claim)) {
            Some(object) => add(object, vec![claim.to_owned()]),
            None => findings.push(Check::Storage.blocker(
                format!("{workload} mounts the claim {within}/{claim}, which does not exist"),
                "create it; for backups, platform.addons.nfs can",
            )),
        }
    }
    all
}

/// The class whose existing volumes must serve the claims, or `None` if it provisions them.
fn class<'a>(cluster: ClusterState<'a>, claims: &Claims<'a>) -> Result<Option<&'a str>, Finding> {
    let default = cluster
        .all("StorageClass")
        .filter(|it| it["metadata"]["annotations"][DEFAULT_CLASS] == "true")
        .max_by_key(|&it| text(&it["metadata"]["creationTimestamp"]));
    let class = claims.spec["storageClassName"]
        .as_str()
        .or_else(|| default.map(name))
        .unwrap_or_default();
    let remedy = "set disk.storage_class to one of `kubectl get storageclass`, or run `./local-volumes NODE... | kubectl apply -f -`";
    match cluster.get("StorageClass", class).map(|it| text(&it["provisioner"])) {
        Some(NO_PROVISIONER) => Ok(Some(class)),
        Some(provisioner) if provisioner.contains("nfs") && claims.workload.object["kind"] == "StatefulSet" => {
            let problem = format!("the storage class {class} is on NFS ({provisioner}); databases need local disks");
            Err(Check::Storage.blocker(problem, remedy))
        }
        Some(_) => Ok(None),
        // Static volumes bind by class name, even without a StorageClass object.
        None if !available(cluster, claims, class).is_empty() => Ok(Some(class)),
        None if class.is_empty() => Err(Check::Storage.blocker("the cluster has no default storage class", remedy)),
        None => Err(Check::Storage.blocker(format!("the storage class {class} does not exist"), remedy)),
    }
}

fn available<'a>(cluster: ClusterState<'a>, claims: &Claims<'_>, class: &str) -> Vec<&'a Value> {
    let size = thousandths(&claims.spec["resources"]["requests"]["storage"]);
    cluster
        .all("PersistentVolume")
        .filter(|it| text(&it["spec"]["storageClassName"]) == class)
        .filter(|it| {
            it["spec"]["claimRef"].is_null() || (is_reserved(it, claims) && it["status"]["phase"] != "Released")
        })
        .filter(|it| thousandths(&it["spec"]["capacity"]["storage"]) >= size)
        .filter(|it| claims.workload.nodes.iter().any(|node| reaches(node, it)))
        .collect()
}

fn is_reserved(volume: &Value, claims: &Claims<'_>) -> bool {
    let claim = &volume["spec"]["claimRef"];
    claim["namespace"] == namespace(claims.workload.object) && claims.names.iter().any(|it| claim["name"] == *it)
}

fn reaches(node: &Value, volume: &Value) -> bool {
    matches_affinity(node, &volume["spec"]["nodeAffinity"]["required"])
}

fn too_few(claims: &Claims<'_>, class: &str, volumes: &[&Value]) -> Option<Finding> {
    let (workload, needed) = (claims.workload, claims.names.len());
    let (usable, spread) = if workload.one_per_node {
        let nodes = workload
            .nodes
            .iter()
            .filter(|node| volumes.iter().any(|it| reaches(node, it)));
        (nodes.count().min(volumes.len()), " on different nodes")
    } else {
        (volumes.len(), "")
    };
    let size = text(&claims.spec["resources"]["requests"]["storage"]);
    let problem =
        format!("{workload} needs {needed} volumes of {size}{spread}; the storage class {class} has {usable}");
    (usable < needed).then(|| Check::Storage.blocker(problem, ADD_VOLUMES))
}

fn released(cluster: ClusterState<'_>, claims: &Claims<'_>) -> Option<Finding> {
    let volume = cluster
        .all("PersistentVolume")
        .find(|it| it["status"]["phase"] == "Released" && is_reserved(it, claims))?;
    Some(Check::Storage.warning(
        format!(
            "{} gets an empty volume, but the released volume {} has its earlier data",
            claims.workload,
            name(volume)
        ),
        "to reuse that data, follow \"Uninstall\" in docs/kubernetes.md first",
    ))
}
