//! Installs the overlay `ai-platform` on the reference site, whose workers have more or less room.

mod fixture;

use serde_json::{Value, json};

use self::fixture::{Fixture, GIB, MIB, OVERLAY, WORKERS, volume};
use super::Check;
use super::workload::{requests, share};
use crate::kubernetes::inspect::{is_workload, kind, name};

/// What is allocatable on a machine of 16 GB.
const SMALL_WORKER: u64 = 15 * GIB;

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
fn the_needs_in_a_refusal_are_enough_to_pass() {
    for free in [
        [0, 30 * GIB, 30 * GIB],
        [3 * GIB, 30 * GIB, 30 * GIB],
        [5 * GIB; 3],
        [9 * GIB, 7 * GIB, 7 * GIB],
    ] {
        let mut site = Fixture::new(free);
        let report = site.report();
        assert!(!report.findings.is_empty(), "{free:?}");
        for node in &report.nodes {
            assert!(node.memory_mib.needs <= 10 * GIB, "{report:#?}");
            site.leave(&node.name, node.memory_mib.needs.max(node.memory_mib.has));
        }
        site.assert_fits();
    }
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
    // The inference route, a router and CoreDNS.
    site.leave("cp", 160);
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
