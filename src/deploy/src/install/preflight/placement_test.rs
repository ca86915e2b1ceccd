//! Installs the overlay `ai-platform` on the reference site, whose workers have more or less room.

use std::fs;
use std::path::Path;
use std::sync::LazyLock;

use serde_json::{Value, json};

use super::workload::{requests, share};
use super::{Check, ClusterState, Report};
use crate::config::kubectl_yaml;
use crate::kubernetes;
use crate::kubernetes::inspect::{is_workload, items, kind, name};

const WORKERS: [&str; 3] = ["cpu1", "gpu1", "gpu2"];
const GIB: u64 = 1024;
const MIB: u64 = 1000 << 20;
/// What is allocatable on a machine of 16 GB.
const SMALL_WORKER: u64 = 15 * GIB;

/// The workloads and the priority class that the overlay's settings generate.
static OVERLAY: LazyLock<Vec<Value>> = LazyLock::new(|| {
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

struct Fixture {
    present: Vec<Value>,
    wanted: Vec<Value>,
    restarted: Vec<Value>,
}

impl Fixture {
    /// Each of the `WORKERS` has a pod `filler-NODE` that leaves so many MiB free.
    fn new(free: [u64; 3]) -> Self {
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
    fn installed(spare: u64) -> Self {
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

    fn join(&mut self, node: &str, free: u64) {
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

    fn leave(&mut self, node: &str, free: u64) {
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

    fn object(&mut self, named: &str) -> &mut Value {
        let mut all = self.wanted.iter_mut().chain(&mut self.present);
        all.find(|it| name(it) == named).unwrap()
    }

    fn filler(&mut self, node: &str) -> &mut Value {
        &mut self.object(&format!("filler-{node}"))["spec"]
    }

    fn restart(&mut self, workload: &str) {
        let object = self.object(workload).clone();
        self.restarted.push(object);
    }

    fn resize(&mut self, workload: &str, mib: u64) {
        let container = &mut self.object(workload)["spec"]["template"]["spec"]["containers"][0];
        container["resources"]["requests"]["memory"] = format!("{mib}Mi").into();
        self.restart(workload);
    }

    /// Only the findings about capacity.
    fn report(&self) -> Report {
        let mut report = super::check(ClusterState {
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
    fn assert_fits(&self) {
        let report = self.report();
        assert!(report.findings.is_empty(), "{report:#?}");
        assert!(report.nodes.iter().all(|it| it.memory_mib.needs <= it.memory_mib.has));
    }

    #[track_caller]
    fn assert_evicts(&self, problem: &str) {
        let report = self.report();
        let mut evictions = report.findings.iter().filter(|it| it.check == Check::Eviction);
        assert!(
            evictions.any(|it| it.blocks() && it.problem.contains(problem)),
            "{report:#?}"
        );
    }
}

fn volume(name: &str, node: &str, claim: &Value) -> Value {
    let term = json!({"matchExpressions": [{"key": "host", "operator": "In", "values": [node]}]});
    json!({
        "kind": "PersistentVolume", "metadata": {"name": name},
        "spec": {"claimRef": claim, "capacity": {"storage": "1Ti"}, "nodeAffinity": {"required": {"nodeSelectorTerms": [term]}}},
    })
}

#[test]
fn the_overlay_requests_at_most_24_gib() {
    let total = OVERLAY.iter().filter(|it| is_workload(it)).map(|it| {
        let pod = &it["spec"]["template"]["spec"];
        let pods = match kind(it) {
            "DaemonSet" if pod["nodeSelector"].is_null() => 4,
            "DaemonSet" => 2,
            _ => it["spec"]["replicas"].as_u64().unwrap_or(1),
        };
        pods * share(&requests(pod), "memory") / MIB
    });
    let total: u64 = total.sum();
    assert!(total <= 24 * GIB, "{total} MiB");
    let guide = include_str!("../../../../../docs/platform.md");
    let stated = format!("| {:.1} GiB |", total as f64 / 1024.0);
    assert!(guide.contains(&stated), "docs/platform.md lacks the total {stated}");
}

#[test]
fn the_overlay_fits_workers_of_16_gb_beside_the_old_servers() {
    // The old Triton has 4 GiB on each GPU worker, and the old databases 4 GiB on every worker.
    let mut site = Fixture::new([SMALL_WORKER - 4 * GIB, SMALL_WORKER - 8 * GIB, SMALL_WORKER - 8 * GIB]);
    site.object("triton-default")["spec"]["replicas"] = 0.into();
    site.assert_fits();
    site.object("triton-default")["spec"]["replicas"] = 2.into();
    for node in WORKERS {
        site.leave(node, SMALL_WORKER - 4 * GIB);
    }
    site.assert_fits();
}

#[test]
fn the_memory_that_the_guide_asks_for_suffices_also_without_one_worker() {
    let free = [8 * GIB, 10 * GIB, 10 * GIB];
    Fixture::new(free).assert_fits();
    for lost in WORKERS {
        let mut site = Fixture::new(free);
        site.present.retain(|it| name(it) != lost);
        // The pods with a local volume, and a Triton without a GPU, wait for their node.
        for object in site.wanted.iter_mut().filter(|it| is_workload(it)) {
            let replicas = object["spec"]["replicas"].as_u64().unwrap_or(1);
            if !object["spec"]["volumeClaimTemplates"].is_null() && replicas >= 3 {
                object["spec"]["replicas"] = (replicas / 3 * 2).into();
            } else if name(object) == "triton-default" && lost != "cpu1" {
                object["spec"]["replicas"] = 1.into();
            }
        }
        site.assert_fits();
    }
}

#[test]
fn one_small_worker_blocks_the_install_however_large_the_others_are() {
    let site = Fixture::new([5 * GIB, 30 * GIB, 30 * GIB]);
    site.assert_evicts("has 5120 MiB of memory");
    site.assert_evicts("shop/filler-cpu1");
    let report = site.report();
    assert_eq!(report.findings.len(), 1, "{report:#?}");
    let short = report.nodes.iter().filter(|it| it.memory_mib.needs > it.memory_mib.has);
    assert_eq!(Vec::from_iter(short.map(|it| it.name.as_str())), ["cpu1"]);
}

#[test]
fn more_free_memory_never_turns_a_pass_into_a_refusal() {
    let verdicts = (0..64).map(|step| {
        Fixture::new([step * 128, 30 * GIB, 30 * GIB])
            .report()
            .findings
            .is_empty()
    });
    let verdicts = Vec::from_iter(verdicts);
    assert!(verdicts.is_sorted() && verdicts.contains(&true), "{verdicts:?}");
}

#[test]
fn a_full_worker_is_harmless_while_three_others_have_room_and_volumes() {
    let mut site = Fixture::new([512, 30 * GIB, 30 * GIB]);
    site.join("cpu2", 30 * GIB);
    site.assert_fits();
    for node in WORKERS {
        site.present
            .extend((0..12).map(|nth| volume(&format!("{node}-{nth}"), node, &Value::Null)));
    }
    site.assert_evicts("shop/filler-cpu1");
}

#[test]
fn a_daemon_set_evicts_also_on_the_control_plane_and_on_a_cordoned_node() {
    let mut site = Fixture::new([30 * GIB; 3]);
    site.leave("cp", 100);
    site.assert_evicts("daemonset/inference-route can evict pods such as shop/filler-cp");
    site.leave("cp", 128);
    site.assert_fits();
    site.join("cpu2", 0);
    site.object("cpu2")["spec"]["unschedulable"] = true.into();
    site.assert_evicts("shop/filler-cpu2");
}

#[test]
fn cpu_and_the_number_of_pods_are_limits_too() {
    let mut site = Fixture::new([30 * GIB; 3]);
    site.filler("gpu1")["containers"][0]["resources"]["requests"]["cpu"] = "7400m".into();
    site.assert_evicts("has 0.6 cpu");
    let mut site = Fixture::new([30 * GIB; 3]);
    site.object("gpu1")["status"]["allocatable"]["pods"] = "6".into();
    site.assert_evicts("has 5 pods");
}

#[test]
fn init_containers_sidecars_and_overhead_count_as_for_the_scheduler() {
    let container = |mib: u64| json!({"resources": {"requests": {"memory": format!("{mib}Mi")}}});
    let mut sidecar = container(10);
    sidecar["restartPolicy"] = "Always".into();
    for (init, expected) in [
        (json!([container(50)]), 101),
        (json!([container(500), sidecar]), 501),
        (json!([sidecar, container(500)]), 511),
        (json!([sidecar, container(50)]), 111),
    ] {
        let pod = json!({"initContainers": init, "containers": [container(100)], "overhead": {"memory": "1Mi"}});
        assert_eq!(share(&requests(&pod), "memory") / MIB, expected, "{init}");
    }
}

#[test]
fn only_running_pods_of_lower_priority_are_evicted() {
    let mut site = Fixture::new([3 * GIB, 30 * GIB, 30 * GIB]);
    site.wanted.retain(|it| name(it) != "quorate-fluent-bit");
    site.filler("cpu1")["priority"] = 2_000_001_000.into();
    let findings = site.report().findings;
    assert!(
        matches!(&findings[..], [it] if it.check == Check::Nodes && it.blocks()),
        "{findings:#?}"
    );
    site.object("filler-cpu1")["status"]["phase"] = "Succeeded".into();
    site.assert_fits();
}

#[test]
fn triton_takes_a_gpu_from_a_pod_below_the_default_priority() {
    let mut site = Fixture::new([30 * GIB; 3]);
    site.wanted.retain(|it| !name(it).contains("device-plugin"));
    site.filler("gpu2")["containers"][0]["resources"]["limits"]["nvidia.com/gpu"] = 1.into();
    assert!(site.report().findings.is_empty(), "the check `gpu` reports it");
    site.present
        .push(json!({"kind": "PriorityClass", "globalDefault": true, "value": 10}));
    site.assert_evicts("deployment/triton-default can evict pods such as shop/filler-gpu2");
}

#[test]
fn a_repeated_or_interrupted_install_counts_no_pod_twice() {
    let mut site = Fixture::installed(0);
    site.assert_fits();
    site.present.retain(|it| name(it) != "mariadb-1");
    site.assert_fits();
    site.present
        .retain(|it| !name(it).starts_with("redis-") || kind(it) != "Pod");
    site.assert_fits();
}

#[test]
fn an_update_needs_only_what_it_adds() {
    let mut site = Fixture::installed(512);
    site.resize("mariadb", 2048 + 512);
    site.assert_fits();
    site.resize("mariadb", 2048 + 513);
    site.assert_evicts("statefulset/mariadb");
    site.restarted.clear();
    site.assert_evicts("statefulset/mariadb");
}

#[test]
fn memory_that_a_later_update_frees_comes_too_late() {
    let mut site = Fixture::installed(0);
    site.wanted.sort_by_key(|it| name(it) == "redis");
    site.resize("mariadb", 2048 + 512);
    site.resize("redis", 256);
    site.assert_evicts("statefulset/mariadb");
    site.wanted.sort_by_key(|it| name(it) == "mariadb");
    site.assert_fits();
}

#[test]
fn a_local_volume_keeps_its_pod_from_an_empty_node() {
    let mut site = Fixture::installed(0);
    site.join("cpu2", 30 * GIB);
    site.resize("seaweedfs-filer", 800);
    site.object("seaweedfs-filer")["spec"]["replicas"] = 1.into();
    site.assert_fits();
    site.resize("redis", 800);
    site.assert_evicts("statefulset/redis");
}

#[test]
fn the_route_needs_room_for_a_second_pod_while_it_is_replaced() {
    let mut site = Fixture::installed(0);
    for workload in [
        "supervisor",
        "mariadb",
        "redis",
        "triton-default",
        "model-registry",
        "backup",
    ] {
        site.restart(workload);
    }
    site.assert_fits();
    site.restart("inference-route");
    site.assert_evicts("daemonset/inference-route");
}
