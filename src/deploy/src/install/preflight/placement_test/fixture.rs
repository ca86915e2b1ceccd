//! The overlay `ai-platform` and the reference site, for tests.

use std::fs;
use std::path::Path;
use std::sync::LazyLock;

use serde_json::{Value, json};

use crate::config::kubectl_yaml;
use crate::install::preflight::workload::{requests, share};
use crate::install::preflight::{Check, ClusterState, Report, check};
use crate::kubernetes;
use crate::kubernetes::inspect::{is_workload, items, kind, name};

pub(super) const WORKERS: [&str; 3] = ["cpu1", "gpu1", "gpu2"];
pub(super) const GIB: u64 = 1024;
pub(super) const MIB: u64 = 1000 << 20;

/// The workloads and the priority class that the overlay's settings generate.
pub(super) static OVERLAY: LazyLock<Vec<Value>> = LazyLock::new(|| {
    let settings = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../manifests/overlays/ai-platform/quorate.yaml");
    let dir = tempfile::tempdir().unwrap();
    fs::copy(settings, dir.path().join("quorate.yaml")).unwrap();
    let values = kubernetes::write(dir.path(), &[]).unwrap();
    let parse = |file: &Path| kubectl_yaml::parse(&fs::read_to_string(file).unwrap()).unwrap();
    let mut objects = parse(&dir.path().join("addons/objects.yaml"));
    for file in items(&parse(&dir.path().join("kustomization.yaml"))[0]["resources"]) {
        objects.extend(parse(&dir.path().join(file.as_str().unwrap())));
    }
    objects.retain(|it| is_workload(it) || kind(it) == "PriorityClass");
    for object in objects.iter_mut().filter(|it| it["metadata"]["namespace"].is_null()) {
        object["metadata"]["namespace"] = values.namespace.as_str().into();
    }
    objects
});

pub(super) struct Fixture {
    pub(super) present: Vec<Value>,
    pub(super) wanted: Vec<Value>,
    pub(super) restarted: Vec<Value>,
}

impl Fixture {
    /// Each of the `WORKERS` has a pod `filler-NODE` that leaves so many MiB free.
    pub(super) fn new(free: [u64; 3]) -> Self {
        let class = |name, value| json!({"kind": "PriorityClass", "metadata": {"name": name}, "value": value});
        let mut site = Self {
            present: vec![
                class("system-node-critical", 2_000_001_000),
                class("system-cluster-critical", 2_000_000_000),
            ],
            wanted: OVERLAY.clone(),
            restarted: Vec::new(),
        };
        site.join("cp", 2 * GIB);
        site.object("cp")["spec"] = json!({"taints": [{"key": "control-plane", "effect": "NoSchedule"}]});
        for (node, free) in WORKERS.into_iter().zip(free) {
            site.join(node, free);
        }
        site
    }

    /// The workers are full after the install, but for `spare` MiB.
    pub(super) fn installed(spare: u64) -> Self {
        let mut site = Self::new([30 * GIB; 3]);
        for object in OVERLAY.iter().filter(|it| is_workload(it)) {
            site.start(object);
        }
        for node in WORKERS {
            let pods = site.present.iter().filter(|it| it["spec"]["nodeName"] == node);
            let ours = pods.filter(|it| !name(it).starts_with("filler"));
            let used: u64 = ours.map(|it| share(&requests(&it["spec"]), "memory") / MIB).sum();
            site.leave(node, used + spare);
        }
        site
    }

    pub(super) fn join(&mut self, node: &str, free: u64) {
        let gpus = u8::from(node.starts_with("gpu"));
        self.present.push(json!({
            "kind": "Node", "metadata": {"name": node, "labels": {"host": node, "accelerator": if gpus > 0 { "nvidia" } else { "" }}},
            "status": {
                "conditions": [{"type": "Ready", "status": "True"}],
                "allocatable": {"memory": "64Gi", "cpu": "8", "pods": "110", "ephemeral-storage": "1Ti", "nvidia.com/gpu": gpus},
            },
        }));
        self.present.push(json!({
            "kind": "Pod", "metadata": {"name": format!("filler-{node}"), "namespace": "shop"},
            "spec": {"nodeName": node, "priority": 0, "containers": [{}]},
        }));
        self.leave(node, free);
    }

    pub(super) fn leave(&mut self, node: &str, free: u64) {
        self.filler(node)["containers"][0]["resources"]["requests"]["memory"] = format!("{}Mi", 64 * GIB - free).into();
    }

    /// Adds the workload with ready pods on the workers in turn, and with their local volumes.
    fn start(&mut self, object: &Value) {
        let mut live = object.clone();
        let template = &object["spec"]["template"];
        let mut nodes = WORKERS.to_vec();
        nodes.retain(|it| template["spec"]["nodeSelector"].is_null() || it.starts_with("gpu"));
        let count = match kind(object) {
            "Job" => 0,
            "DaemonSet" => nodes.len(),
            _ => object["spec"]["replicas"].as_u64().unwrap_or(1) as usize,
        };
        live["status"]["conditions"] =
            json!([{"type": if count == 0 { "Complete" } else { "Available" }, "status": "True"}]);
        self.present.push(live);
        for (nth, node) in nodes.into_iter().cycle().take(count).enumerate() {
            let (pod, within) = (format!("{}-{nth}", name(object)), &object["metadata"]["namespace"]);
            let mut spec = template["spec"].clone();
            spec["nodeName"] = node.into();
            spec["priority"] = if spec["priorityClassName"].is_null() {
                0
            } else {
                1_000_000
            }
            .into();
            let (claim, labels) = (format!("data-{pod}"), &template["metadata"]["labels"]);
            self.present.extend([
                json!({
                    "kind": "Pod", "metadata": {"name": pod, "namespace": within, "labels": labels},
                    "spec": spec, "status": {"conditions": [{"type": "Ready", "status": "True"}]},
                }),
                json!({
                    "kind": "PersistentVolumeClaim", "metadata": {"name": claim, "namespace": within},
                    "spec": {"volumeName": claim}, "status": {"phase": "Bound"},
                }),
                volume(&claim, node, &json!({"name": claim})),
            ]);
        }
    }

    pub(super) fn object(&mut self, named: &str) -> &mut Value {
        let mut all = self.wanted.iter_mut().chain(&mut self.present);
        all.find(|it| name(it) == named).unwrap()
    }

    pub(super) fn filler(&mut self, node: &str) -> &mut Value {
        &mut self.object(&format!("filler-{node}"))["spec"]
    }

    pub(super) fn restart(&mut self, workload: &str) {
        let object = self.object(workload).clone();
        self.restarted.push(object);
    }

    pub(super) fn resize(&mut self, workload: &str, mib: u64) {
        let container = &mut self.object(workload)["spec"]["template"]["spec"]["containers"][0];
        container["resources"]["requests"]["memory"] = format!("{mib}Mi").into();
        self.restart(workload);
    }

    /// Only the findings about capacity.
    pub(super) fn report(&self) -> Report {
        let mut report = check(ClusterState {
            version: "v1.28.2",
            cluster_domain: "cluster.local",
            present: &self.present,
            wanted: &self.wanted,
            restarted: &self.restarted,
            has_open_volume_servers: false,
        });
        report
            .findings
            .retain(|it| [Check::Nodes, Check::Eviction].contains(&it.check));
        report
    }

    #[track_caller]
    pub(super) fn assert_fits(&self) {
        let report = self.report();
        assert!(report.findings.is_empty(), "{report:#?}");
        assert!(report.nodes.iter().all(|it| it.memory_mib.needs <= it.memory_mib.has));
    }

    #[track_caller]
    pub(super) fn assert_evicts(&self, problem: &str) {
        let report = self.report();
        let mut evictions = report.findings.iter().filter(|it| it.check == Check::Eviction);
        assert!(
            evictions.any(|it| it.blocks() && it.problem.contains(problem)),
            "{report:#?}"
        );
    }
}

pub(super) fn volume(name: &str, node: &str, claim: &Value) -> Value {
    let term = json!({"matchExpressions": [{"key": "host", "operator": "In", "values": [node]}]});
    json!({
        "kind": "PersistentVolume", "metadata": {"name": name},
        "spec": {"claimRef": claim, "capacity": {"storage": "1Ti"}, "nodeAffinity": {"required": {"nodeSelectorTerms": [term]}}},
    })
}
