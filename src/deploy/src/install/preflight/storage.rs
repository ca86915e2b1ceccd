//! Checks that every volume claim can be bound.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::workload::{Workload, matches_affinity, thousandths};
use super::{Check, Finding, Site};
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

pub(super) fn check(site: Site<'_>, workloads: &[Workload<'_>]) -> Vec<Finding> {
    let mut findings = Vec::new();
    // For each class without a provisioner: the number of claims, and the volumes that fit any of them.
    let mut totals = BTreeMap::<&str, (usize, BTreeSet<&str>)>::new();
    for workload in workloads {
        for claims in unbound(site, workload, &mut findings) {
            findings.extend(released(site, &claims));
            match class(site, &claims) {
                Err(finding) => findings.push(finding),
                Ok(Some(class)) if workload.has_enough_nodes() => {
                    let volumes = available(site, &claims, class);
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

fn unbound<'a>(site: Site<'a>, workload: &'a Workload<'a>, findings: &mut Vec<Finding>) -> Vec<Claims<'a>> {
    let within = namespace(workload.object);
    let lookup = |objects: &'a [Value], claim: &str| {
        find(
            objects,
            &json!({"kind": "PersistentVolumeClaim", "metadata": {"name": claim, "namespace": within}}),
        )
    };
    let mut all = Vec::new();
    let mut add = |claim: &'a Value, mut names: Vec<String>| {
        names.retain(|it| lookup(site.present, it).is_none_or(|live| live["status"]["phase"] != "Bound"));
        let spec = &claim["spec"];
        if !names.is_empty() && spec["volumeName"].is_null() {
            all.push(Claims { workload, spec, names });
        }
    };
    for template in items(&workload.object["spec"]["volumeClaimTemplates"]) {
        let names =
            (0..workload.replicas).map(|ordinal| format!("{}-{}-{ordinal}", name(template), name(workload.object)));
        add(template, names.collect());
    }
    let mounted = items(&workload.pod["volumes"]).iter();
    for claim in mounted.filter_map(|it| it["persistentVolumeClaim"]["claimName"].as_str()) {
        match lookup(site.wanted, claim).or_else(|| lookup(site.present, claim)) {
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
fn class<'a>(site: Site<'a>, claims: &Claims<'a>) -> Result<Option<&'a str>, Finding> {
    let default = site
        .all("StorageClass")
        .filter(|it| it["metadata"]["annotations"][DEFAULT_CLASS] == "true")
        .max_by_key(|&it| text(&it["metadata"]["creationTimestamp"]));
    let class = claims.spec["storageClassName"]
        .as_str()
        .or_else(|| default.map(name))
        .unwrap_or_default();
    let remedy = "set disk.storage_class to one of `kubectl get storageclass`, or run `./local-volumes NODE... | kubectl apply -f -`";
    match site.get("StorageClass", class).map(|it| text(&it["provisioner"])) {
        Some(NO_PROVISIONER) => Ok(Some(class)),
        Some(provisioner) if provisioner.contains("nfs") && claims.workload.object["kind"] == "StatefulSet" => {
            let problem = format!("the storage class {class} is on NFS ({provisioner}); databases need local disks");
            Err(Check::Storage.blocker(problem, remedy))
        }
        Some(_) => Ok(None),
        // Static volumes bind by class name, even without a StorageClass object.
        None if !available(site, claims, class).is_empty() => Ok(Some(class)),
        None if class.is_empty() => Err(Check::Storage.blocker("the cluster has no default storage class", remedy)),
        None => Err(Check::Storage.blocker(format!("the storage class {class} does not exist"), remedy)),
    }
}

fn available<'a>(site: Site<'a>, claims: &Claims<'_>, class: &str) -> Vec<&'a Value> {
    let size = thousandths(&claims.spec["resources"]["requests"]["storage"]);
    site.all("PersistentVolume")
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

fn released(site: Site<'_>, claims: &Claims<'_>) -> Option<Finding> {
    let volume = site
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
