//! Each test changes one thing about a site that passes: a tainted control plane, two GPU workers and a CPU worker.

use serde_json::{Value, json};

use super::{Check, ClusterState, Finding, Severity};
use crate::kubernetes::addons::DEVICE_PLUGIN;
use crate::kubernetes::inspect::{kind, name};

struct Fixture {
    version: &'static str,
    present: Vec<Value>,
    wanted: Vec<Value>,
}

fn node(name: &str, gpus: u32) -> Value {
    json!({
        "kind": "Node", "metadata": {"name": name, "labels": {"host": name, "gpus": gpus.to_string()}},
        "status": {
            "conditions": [{"type": "Ready", "status": "True"}],
            "allocatable": {"memory": "8Gi", "cpu": "4", "pods": "110", "nvidia.com/gpu": gpus.to_string()},
            "images": [{"names": ["docker.io/library/server:1"]}],
        },
    })
}

fn workload(kind: &str, name: &str, replicas: u32, limits: &Value) -> Value {
    json!({
        "kind": kind, "metadata": {"name": name, "namespace": "a"},
        "spec": {"replicas": replicas, "selector": {"matchLabels": {"app": name}}, "template": {"spec": {
            "affinity": {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [{}]}},
            "containers": [{"image": "server:1", "resources": {"limits": limits}}],
        }}},
    })
}

fn database(name: &str) -> Value {
    let mut set = workload("StatefulSet", name, 3, &json!({"memory": "4Gi"}));
    set["spec"]["volumeClaimTemplates"] =
        json!([{"metadata": {"name": "data"}, "spec": {"resources": {"requests": {"storage": "100Gi"}}}}]);
    set
}

fn triton(name: &str) -> Value {
    workload("Deployment", name, 2, &json!({"nvidia.com/gpu": "1"}))
}

impl Fixture {
    fn new() -> Self {
        let mut present = vec![node("cp", 0), node("n1", 1), node("n2", 1), node("n3", 0)];
        present[0]["spec"] = json!({"taints": [{"key": "control-plane", "effect": "NoSchedule"}]});
        present[0]["status"]["images"] = json!([]);
        present.push(json!({
            "kind": "StorageClass", "provisioner": "kubernetes.io/no-provisioner",
            "metadata": {"name": "local", "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}},
        }));
        for host in ["n1", "n2", "n3"] {
            let term = json!({"matchExpressions": [{"key": "host", "operator": "In", "values": [host]}]});
            present.push(json!({
                "kind": "PersistentVolume", "metadata": {"name": format!("pv-{host}")},
                "spec": {"storageClassName": "local", "capacity": {"storage": "1Ti"}, "nodeAffinity": {"required": {"nodeSelectorTerms": [term]}}},
            }));
            present.push(json!({
                "kind": "Pod", "metadata": {"name": format!("dns-{host}"), "namespace": "kube-system", "labels": {"k8s-app": "kube-dns"}},
                "spec": {"nodeName": host}, "status": {"conditions": [{"type": "Ready", "status": "True"}]},
            }));
        }
        let fixture = Self {
            version: "v1.28.2+k3s1",
            present,
            wanted: vec![database("db"), triton("triton")],
        };
        fixture.assert_passes();
        fixture
    }

    fn object(&mut self, named: &str) -> &mut Value {
        self.present
            .iter_mut()
            .chain(&mut self.wanted)
            .find(|it| name(it) == named)
            .unwrap()
    }

    fn pod(&mut self, workload: &str) -> &mut Value {
        &mut self.object(workload)["spec"]["template"]["spec"]
    }

    fn findings(&self) -> Vec<Finding> {
        let cluster = ClusterState {
            version: self.version,
            cluster_domain: "cluster.local",
            present: &self.present,
            wanted: &self.wanted,
            restarted: &[],
            has_open_volume_servers: true,
        };
        super::check(cluster).findings
    }

    #[track_caller]
    fn assert_passes(&self) {
        let findings = self.findings();
        assert!(findings.is_empty(), "{findings:#?}");
    }

    #[track_caller]
    fn assert_only(&self, severity: Severity, check: Check, problem: &str) {
        let findings = self.findings();
        assert!(
            matches!(&findings[..], [it] if it.severity == severity && it.check == check && it.problem.contains(problem)),
            "{findings:#?}"
        );
    }

    #[track_caller]
    fn assert_blocked(&self, check: Check, problem: &str) {
        self.assert_only(Severity::Blocker, check, problem);
    }
}

#[test]
fn old_versions_and_native_sidecars_on_1_28_block() {
    let mut site = Fixture::new();
    site.pod("triton")["initContainers"] = json!([{"image": "server:1", "restartPolicy": "Always"}]);
    site.assert_blocked(Check::Version, "native sidecar of deployment/triton");
    site.version = "v1.29.0";
    site.assert_passes();
    site.object("n3")["status"]["nodeInfo"] = json!({"kubeletVersion": "v1.27.9"});
    site.assert_blocked(Check::Version, "node/n3 runs Kubernetes v1.27.9");
}

#[test]
fn each_ineligible_node_is_explained() {
    let mut site = Fixture::new();
    site.object("n3")["spec"] = json!({"taints": [{"key": "batch", "effect": "NoSchedule"}]});
    site.assert_blocked(
        Check::Nodes,
        "needs 3; cp has the taint control-plane; n3 has the taint batch",
    );
    site.pod("db")["tolerations"] = json!([{"key": "batch", "operator": "Exists"}]);
    site.assert_passes();
    site.pod("triton")["nodeSelector"] = json!({"gpus": "8"});
    site.assert_blocked(Check::Nodes, "n1 lacks the labels");
}

#[test]
fn other_pods_use_up_capacity_but_our_own_do_not() {
    let mut site = Fixture::new();
    site.present.push(json!({
        "kind": "Pod", "metadata": {"name": "large", "namespace": "b", "labels": {"app": "db"}},
        "spec": {"nodeName": "n1", "containers": [{"resources": {"requests": {"memory": "5Gi"}}}]},
    }));
    site.assert_blocked(Check::Nodes, "4096 MiB of memory per pod; only 2 of 3");
    site.object("large")["metadata"]["namespace"] = "a".into();
    site.assert_passes();
}

#[test]
fn two_pools_cannot_share_a_gpu() {
    let mut site = Fixture::new();
    site.wanted.push(triton("green"));
    site.assert_blocked(Check::Gpu, "4 nvidia.com/gpu in total; free: 2");
}

#[test]
fn missing_gpus_block_unless_the_device_plugin_is_yet_to_be_installed() {
    let mut site = Fixture::new();
    *site.object("n2") = node("n2", 0);
    site.assert_blocked(Check::Gpu, "only 1 of 2");
    let plugin = workload("DaemonSet", DEVICE_PLUGIN, 1, &json!({}));
    site.wanted.push(plugin.clone());
    site.assert_only(Severity::Warning, Check::Gpu, "only 1 of 2");
    site.present.push(plugin);
    site.assert_blocked(Check::Gpu, "only 1 of 2");
}

#[test]
fn volumes_are_counted_for_unbound_claims_only() {
    let mut site = Fixture::new();
    site.object("pv-n1")["spec"]["capacity"]["storage"] = "99Gi".into();
    site.assert_blocked(
        Check::Storage,
        "3 volumes of 100Gi on different nodes; the storage class local has 2",
    );
    site.present.push(json!({
        "kind": "PersistentVolumeClaim", "metadata": {"name": "data-db-0", "namespace": "a"}, "status": {"phase": "Bound"},
    }));
    site.assert_passes();
}

#[test]
fn the_storage_class_must_serve_all_claims() {
    let mut site = Fixture::new();
    site.wanted.push(database("second"));
    site.assert_blocked(Check::Storage, "3 usable volumes for 6 claims");
    site.object("local")["provisioner"] = "topolvm.io".into();
    site.assert_passes();
    site.object("local")["provisioner"] = "nfs.csi.k8s.io".into();
    site.assert_blocked(Check::Storage, "is on NFS");
    site.present.retain(|it| kind(it) != "StorageClass");
    site.assert_blocked(Check::Storage, "no default storage class");
}

#[test]
fn a_released_volume_with_earlier_data_is_reported() {
    let mut site = Fixture::new();
    site.present.push(json!({
        "kind": "PersistentVolume", "metadata": {"name": "old"},
        "spec": {"claimRef": {"name": "data-db-1", "namespace": "a"}}, "status": {"phase": "Released"},
    }));
    site.assert_only(Severity::Warning, Check::Storage, "released volume old");
}

#[test]
fn an_image_is_needed_only_where_its_pods_can_run() {
    let mut site = Fixture::new();
    site.pod("triton")["containers"][0]["image"] = "triton:1".into();
    site.object("n1")["status"]["images"][0]["names"] = json!(["server:1", "triton:1"]);
    site.assert_blocked(Check::Images, "triton:1 is missing on n2");
    site.object("n2")["status"]["images"] = vec![json!({"names": ["server:1"]}); 50].into();
    site.assert_only(Severity::Warning, Check::Images, "50 images reported by n2");
}

#[test]
fn dns_must_run_and_serve_the_domain() {
    let mut site = Fixture::new();
    site.present.retain(|it| !["dns-n1", "dns-n2"].contains(&name(it)));
    site.assert_only(Severity::Warning, Check::Dns, "only on n3");
    site.object("dns-n3")["status"] = json!({});
    site.assert_blocked(Check::Dns, "no DNS pod is ready");
    site.wanted.push(workload("Deployment", "coredns", 2, &json!({})));
    site.assert_passes();
    let corefile = ".:53 {\n  kubernetes site.internal in-addr.arpa {\n  }\n}";
    site.present
        .push(json!({"kind": "ConfigMap", "metadata": {"name": "coredns"}, "data": {"Corefile": corefile}}));
    site.assert_blocked(Check::Dns, "serves site.internal");
}

#[test]
fn references_to_missing_objects_block() {
    let mut site = Fixture::new();
    site.wanted
        .push(json!({"apiVersion": "metallb.io/v1beta1", "kind": "IPAddressPool"}));
    site.assert_blocked(Check::Dependencies, "metallb.io/v1beta1");
    site.present
        .push(json!({"kind": "APIService", "metadata": {"name": "v1beta1.metallb.io"}}));
    site.pod("triton")["runtimeClassName"] = "nvidia".into();
    site.assert_blocked(Check::Gpu, "RuntimeClass nvidia");
    site.wanted
        .push(json!({"kind": "RuntimeClass", "metadata": {"name": "nvidia"}}));
    site.pod("triton")["volumes"] = json!([{"persistentVolumeClaim": {"claimName": "backups"}}]);
    site.assert_blocked(Check::Storage, "a/backups");
}

#[test]
fn a_gpu_pool_must_use_the_sites_runtime_class_unless_it_already_runs_without() {
    let mut site = Fixture::new();
    site.present
        .push(json!({"kind": "RuntimeClass", "metadata": {"name": "nvidia"}}));
    site.assert_blocked(Check::Gpu, "may get no driver");
    site.present
        .push(json!({"kind": "Pod", "metadata": {"name": "own", "namespace": "a", "labels": {"app": "triton"}}}));
    site.assert_only(Severity::Warning, Check::Gpu, "may get no driver");
    site.object("own")["spec"]["runtimeClassName"] = "nvidia".into();
    site.assert_blocked(Check::Gpu, "may get no driver");
    site.pod("triton")["runtimeClassName"] = "nvidia".into();
    site.assert_passes();
}

#[test]
fn another_triton_is_named_with_its_gpu_and_its_release() {
    let mut site = Fixture::new();
    let container =
        json!({"image": "nvcr.io/nvidia/tritonserver:23.05-py3", "resources": {"limits": {"nvidia.com/gpu": 1}}});
    site.present.push(json!({
        "kind": "Pod", "metadata": {"name": "old", "namespace": "b"},
        "spec": {"nodeName": "n1", "containers": [container]}, "status": {"phase": "Running"},
    }));
    site.assert_blocked(Check::Gpu, "pods such as b/old");
    site.object("triton")["spec"]["replicas"] = 0.into();
    site.pod("triton")["containers"][0]["image"] = "mirror/tritonserver:23.05".into();
    site.assert_passes();
    site.pod("triton")["containers"][0]["image"] = "mirror/tritonserver:24.10".into();
    site.assert_only(Severity::Warning, Check::Gpu, "TensorRT");
}

#[test]
fn flannel_and_an_ingress_that_f5_rejects_get_warnings() {
    let mut site = Fixture::new();
    site.present.push(workload("DaemonSet", "network", 1, &json!({})));
    site.pod("network")["containers"] = json!([{"image": "docker.io/flannel/flannel:v0.22.0"}]);
    site.assert_only(Severity::Warning, Check::Dependencies, "NetworkPolicy");
    site.pod("network")["containers"] = json!([{"image": "calico/node"}, {"image": "flannel/flannel"}]);
    site.present.push(json!({"kind": "IngressClass", "metadata": {"name": "f5"}, "spec": {"controller": "nginx.org/ingress-controller"}}));
    site.wanted
        .push(json!({"kind": "Ingress", "spec": {"ingressClassName": "f5"}}));
    site.assert_only(Severity::Warning, Check::Dependencies, "without a host");
}

#[test]
fn a_triton_that_requests_more_than_the_pool_is_reported() {
    let mut site = Fixture::new();
    let image = "nvcr.io/nvidia/tritonserver:23.05-py3";
    let resources = json!({"requests": {"memory": "4Gi"}, "limits": {"memory": "8Gi"}});
    site.present.push(json!({
        "kind": "Pod", "metadata": {"name": "old", "namespace": "b"},
        "spec": {"nodeName": "n1", "containers": [{"image": image, "resources": resources}]},
    }));
    site.object("triton")["spec"]["replicas"] = 0.into();
    site.pod("triton")["containers"] = json!([
        {"image": "server:1", "resources": {"requests": {"memory": "3Gi"}}},
        {"image": image, "resources": {"requests": {"memory": "2Gi"}}},
    ]);
    let problem = "b/old requests 4096 MiB of memory, and that of deployment/triton only 2048 MiB";
    site.assert_only(Severity::Warning, Check::Gpu, problem);
    site.pod("triton")["containers"][1]["resources"] = resources;
    site.assert_passes();
}

#[test]
fn a_regular_expression_on_the_host_of_another_ingress_is_reported() {
    let ingress = |name: &str| json!({"kind": "Ingress", "metadata": {"name": name, "namespace": "b"}, "spec": {"ingressClassName": "nginx", "rules": [{}]}});
    let shared = || {
        let mut site = Fixture::new();
        site.present.extend([
            json!({"kind": "IngressClass", "metadata": {"name": "nginx"}, "spec": {"controller": "k8s.io/ingress-nginx"}}),
            ingress("shop"),
        ]);
        site.wanted.push(ingress("own"));
        site.object("own")["metadata"]["annotations"] = json!({"nginx.ingress.kubernetes.io/use-regex": "true"});
        site
    };
    let mut site = shared();
    site.assert_only(
        Severity::Warning,
        Check::Dependencies,
        "b/ingress/shop has no host either",
    );
    site.object("own")["spec"]["rules"] = json!([{"host": "a.example"}]);
    site.assert_passes();
    site.object("shop")["spec"] = json!({"rules": [{}, {"host": "a.example"}]});
    site.assert_only(Severity::Warning, Check::Dependencies, "also has the host a.example");
    for (object, pointer, value) in [
        ("own", "/metadata/annotations", json!({})),
        ("shop", "/spec/ingressClassName", json!("internal")),
        (
            "shop",
            "/metadata",
            json!({"labels": {"app.kubernetes.io/part-of": "quorate"}}),
        ),
        ("nginx", "/spec/controller", json!("traefik.io/ingress-controller")),
    ] {
        let mut site = shared();
        *site.object(object).pointer_mut(pointer).unwrap() = value;
        site.assert_passes();
    }
}
