"""The unchanged overlay `ai-platform` on clusters of several shapes.

The API server, the controllers and the scheduler are real. The nodes are objects without a kubelet, so no container
starts.
"""

import json
import os
import shutil
import subprocess
from collections import Counter
from functools import cache

import yaml

from . import gitops, kubelet, schemas
from .cluster import BUNDLE, STATE, api, apply, define, kubectl, parse, pods, run, show, until

OVERLAY = BUNDLE / "overlays/ai-platform"
SITE = STATE / "site"
# The nodes have no images, and the cluster has neither DNS nor MetalLB.
SKIP = ["--skip", "images,dns,dependencies"]
WORKLOADS = ["Deployment", "StatefulSet", "DaemonSet", "Job"]
GPU = "nvidia.com/gpu"
CONTROL_PLANE = "node-role.kubernetes.io/control-plane"


def node(name, cpus=16, gpus=0, taint=None):
    labels = {"kubernetes.io/hostname": name, "kubernetes.io/os": "linux"}
    labels |= {"accelerator": "nvidia"} if gpus else {}
    labels |= {CONTROL_PLANE: ""} if taint == CONTROL_PLANE else {}
    capacity = {"cpu": cpus, "memory": f"{4 * cpus}Gi", "ephemeral-storage": "500Gi", "pods": 110, GPU: gpus}
    return {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"name": name, "labels": labels},
        "spec": {"taints": [{"key": taint, "effect": "NoSchedule"}] if taint else []},
        "status": {"capacity": capacity, "conditions": [{"type": "Ready", "status": "True"}]},
    }


MASTER = node("cp", taint=CONTROL_PLANE)
GPU_WORKERS = [node("gpu-1", gpus=1), node("gpu-2", gpus=1)]
REFERENCE = [MASTER, *GPU_WORKERS, node("cpu-1")]


@cache
def rendered(path):
    return parse(kubectl("kustomize", path))


def overlay():
    return rendered(OVERLAY / "addons") + rendered(OVERLAY)


def of_kinds(objects, *kinds):
    return [it for it in objects if it["kind"] in kinds]


def create(objects):
    kubectl("create --validate=false -f -", stdin="\n".join(map(json.dumps, objects)))


def join(*nodes):
    """Adds nodes with the volumes of the bundle's script. They have no disks, so its `ssh` does nothing."""
    (stubs := STATE / "stubs").mkdir(exist_ok=True)
    shutil.copy("/bin/true", stubs / "ssh")
    names = [it["metadata"]["name"] for it in nodes if CONTROL_PLANE not in it["metadata"]["labels"]]
    storage_class, *volumes = parse(
        run("local-volumes", *names, env=os.environ | {"PATH": f"{stubs}:{os.environ['PATH']}"})
    )
    apply(storage_class)
    create([*nodes, *volumes])


def all_pods():
    return api("/api/v1/pods")["items"]


def replace_cluster(nodes):
    kubectl(f"delete {','.join(WORKLOADS)},replicasets --all -A --wait=false")

    def is_empty():
        kubectl("delete pods,pvc,pv,nodes --all -A --force --wait=false")
        return not all_pods()

    until("the previous shape is deleted", is_empty, 30)
    join(*nodes)


def placement(workload):
    """Counts a workload's scheduled pods by node."""
    wanted = workload["spec"]["template"]["metadata"]["labels"].items()
    found = pods(workload["metadata"]["namespace"]).values()
    names = (it["spec"].get("nodeName") for it in found if wanted <= it["metadata"]["labels"].items())
    return Counter(filter(None, names))


def schedule(objects):
    """Waits until every pod is admitted and scheduled. Returns the placement of each workload by its name."""
    # No pod becomes ready here, so an ordered StatefulSet would create only its first.
    for it in of_kinds(objects, "StatefulSet"):
        it["spec"]["podManagementPolicy"] = "Parallel"
    create(of_kinds(objects, "PersistentVolume", "PersistentVolumeClaim", *WORKLOADS))
    placed = {}
    for workload in of_kinds(objects, *WORKLOADS):
        name, replicas = workload["metadata"]["name"], workload["spec"].get("replicas", 1)
        until(f"{name} is scheduled", lambda it=workload, count=replicas: placement(it).total() >= count, 60)
        placed[name] = placement(workload)
    until("no pod is pending", lambda: all("nodeName" in it["spec"] for it in all_pods()), 60)
    return placed


def blockers():
    command = ["quorate", "platform", "check", OVERLAY, "--json", *SKIP]
    done = subprocess.run(command, capture_output=True, text=True, timeout=120)
    assert done.returncode in (0, 4), done.stderr
    return {it["check"]: it["problem"] for it in json.loads(done.stdout) if it["severity"] == "blocker"}


def install_on(nodes):
    """`platform check` and the scheduler must both accept the shape."""
    replace_cluster(nodes)
    assert not (found := blockers()), found
    placed = schedule(overlay())
    for name in ["supervisor", "mariadb", "seaweedfs-master", "seaweedfs-volume", "triton-default", "model-registry"]:
        assert max(placed[name].values()) == 1, (name, placed[name])
    # A node with more than half of the pods would hold a master together with its replica.
    assert max(placed["redis"].values()) <= 3, placed
    assert set(placed["triton-default"]) == {"gpu-1", "gpu-2"}
    return placed


def an_api_server_without_native_sidecars_accepts_every_object():
    kubectl("create namespace apps")
    for kinds in [["Namespace"], ["ServiceAccount", "PriorityClass", "RuntimeClass"]]:
        apply(*of_kinds(overlay(), *kinds))
    built_in = [it for it in overlay() + rendered(BUNDLE / "examples") if it["kind"] not in schemas.CUSTOM]
    apply(*built_in, options="--server-side --dry-run=server --warnings-as-errors")


def every_object_matches_the_schemas_of_kubernetes_1_28():
    coredns = parse((OVERLAY / "addons/coredns/configmap.yaml").read_text())
    schemas.validate(overlay() + coredns + rendered(BUNDLE / "examples"), "1.28")


def the_reference_site_schedules_every_pod_also_after_a_node_joins():
    before = install_on(REFERENCE)["redis"]
    assert before == {"gpu-1": 2, "gpu-2": 2, "cpu-1": 2}, before
    join(node("cpu-2"))
    home = pods()["redis-0"]["spec"]["nodeName"]
    kubectl("delete pod -n quorate redis-0 --force")
    until("redis-0 returns to its volume", lambda: pods()["redis-0"]["spec"]["nodeName"] == home, 60)


def the_examples_schedule_on_the_reference_site():
    replace_cluster(REFERENCE)
    assert set(schedule(rendered(BUNDLE / "examples"))["triton"]) == {"gpu-1", "gpu-2"}


def three_untainted_nodes_schedule_every_pod():
    install_on(REFERENCE[1:])


def large_tainted_gpu_workers_and_a_small_cpu_worker_schedule_every_pod():
    install_on([MASTER, node("gpu-1", 64, 4, GPU), node("gpu-2", 64, 4, GPU), node("cpu-1", 8)])


def three_control_plane_nodes_and_six_workers_schedule_every_pod():
    masters = [node(f"cp-{nth}", taint=CONTROL_PLANE) for nth in range(3)]
    install_on([*masters, *GPU_WORKERS, *(node(f"cpu-{nth}") for nth in range(4))])


def check_blocks_shapes_with_too_few_workers_or_gpus():
    replace_cluster([MASTER, *GPU_WORKERS])
    assert "nodes" in (found := blockers()), found
    replace_cluster([MASTER, GPU_WORKERS[0], node("cpu-1"), node("cpu-2")])
    assert "gpu" in (found := blockers()), found


def configure(**mariadb):
    """The overlay, without the add-ons that change what this cluster lacks."""
    settings = yaml.safe_load((OVERLAY / "quorate.yaml").read_text())
    del settings["platform"]["addons"]["coredns"], settings["platform"]["addons"]["metallb"]
    settings["clusters"]["mariadb"] |= mariadb
    SITE.mkdir(exist_ok=True)
    (SITE / "quorate.yaml").write_text(yaml.safe_dump(settings))


def platform(verb, *options):
    if verb == "install":
        options += ("--backup-key", STATE / "backup.key", "--timeout", "90s")
    with kubelet.running():
        command = ["quorate", "platform", verb, SITE, *SKIP, *options]
        return subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=900)


def fill(name, mib_by_node):
    """Adds pods of the site, which have the default priority."""
    for host, mib in mib_by_node.items():
        container = {"name": "main", "image": "pause", "resources": {"requests": {"memory": f"{mib}Mi"}}}
        metadata = {"name": f"{name}-{host}", "namespace": "default"}
        spec = {"nodeName": host, "containers": [container]}
        create([{"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}])
    return fillers()


def fillers():
    return {name: it["metadata"]["uid"] for name, it in pods("default").items()}


def memory():
    """What `check` reports for each node."""
    done = platform("check", "--json")
    return {it["node"]["name"]: it["node"]["memory_mib"] for it in json.loads(done.stdout) if "node" in it}


def a_filler_pod_survives_the_install_on_a_full_node():
    """The node has room for any one of our pods, and the cluster for all of them."""
    replace_cluster(REFERENCE)
    configure()
    before = fill("filler", {"cpu-1": 61 * 1024})
    for options in [[], ["--skip", "nodes"]]:
        done = platform("install", *options)
        assert fillers() == before, "the install has evicted the filler"
        assert done.returncode == 4 and "default/filler-cpu-1" in done.stdout, done
        assert len(all_pods()) == 1
    print(done.stdout)
    assert memory()["cpu-1"]["needs"] > memory()["cpu-1"]["has"] == 3 * 1024
    # The refusal was right: the scheduler does evict it.
    done = platform("install", "--skip", "eviction")
    assert done.returncode == 0 and "default/filler-cpu-1" in done.stderr, done
    assert not fillers()


def workers_of_16_gb_hold_the_overlay_beside_the_old_servers_also_when_one_is_lost():
    replace_cluster([MASTER, node("gpu-1", 4, 1), node("gpu-2", 4, 1), node("cpu-1", 4)])
    configure()
    # What is left is what docs/platform.md asks for.
    before = fill("old", {"gpu-1": 6 * 1024, "gpu-2": 6 * 1024, "cpu-1": 8 * 1024})
    assert (done := platform("install")).returncode == 0, done
    assert fillers() == before
    print(platform("check").stdout)

    def waiting():
        return {it["metadata"]["name"].rsplit("-", 1)[0] for it in all_pods() if "nodeName" not in it["spec"]}

    pinned = {"supervisor", "mariadb", "redis", "seaweedfs-master", "seaweedfs-volume"}

    def servers():
        return [it for it in all_pods() if "job-name" not in it["metadata"].get("labels", {})]

    count = len(servers())
    with kubelet.running():
        kubectl("cordon gpu-1")
        kubectl("delete pods -A --field-selector spec.nodeName=gpu-1,metadata.namespace!=default --force")
        until("all pods are replaced", lambda: pinned <= waiting() and len(servers()) == count, 60)

        def have_moved():
            return all(it.startswith(("triton-default", "quorate-prometheus")) for it in waiting() - pinned)

        until("only the pods that need its volumes or its GPU wait for the node", have_moved, 60)
        assert fillers() == before
        kubectl("uncordon gpu-1")
        until("they have returned", lambda: not waiting(), 60)


def an_installed_site_on_full_nodes_needs_only_what_an_update_adds():
    replace_cluster(REFERENCE)
    configure()
    assert (done := platform("install")).returncode == 0, done
    # Less than a second pod of the route, which an install without changes does not need.
    before = fill("filler", {host: it["has"] - it["needs"] - 40 for host, it in memory().items()})
    assert (done := platform("install")).returncode == 0, done
    configure(memory_mib=2048 + 40)
    assert (done := platform("check")).returncode == 0, done
    configure(memory_mib=2048 + 80)
    assert (done := platform("install")).returncode == 4 and "statefulset/mariadb can evict" in done.stdout, done
    assert fillers() == before


def argo_cd_builds_the_overlay():
    define("argoproj.io", "v1alpha1", "Application", "AppProject")
    shutil.copytree(OVERLAY, gitops.GIT / "my-tier")
    application = gitops.publish()
    del application["spec"]["syncPolicy"]
    apply(application)

    def status():
        return api("/apis/argoproj.io/v1alpha1/namespaces/argocd/applications/quorate")["status"]

    def resources():
        assert "resources" in (found := status()), found
        return {(it["kind"], it.get("namespace"), it["name"]) for it in found["resources"]}

    built = until("Argo CD has built it", resources, 180, pause=2)
    assert status()["sourceType"] == "Kustomize"
    assert {("Deployment", "ai-platform", "triton-default"), ("StatefulSet", "quorate", "mariadb")} <= built
    # The setting that the application's comment warns of.
    application["spec"]["source"]["kustomize"] = {"namespace": "quorate"}
    apply(application)
    until("the build fails", lambda: "ID conflict" in str(status()["conditions"]), 60, pause=2)


def diagnose():
    show(["get pods -A --field-selector spec.nodeName=", "events -A --types=Warning"])


SCENARIOS = [
    an_api_server_without_native_sidecars_accepts_every_object,
    every_object_matches_the_schemas_of_kubernetes_1_28,
    the_reference_site_schedules_every_pod_also_after_a_node_joins,
    the_examples_schedule_on_the_reference_site,
    three_untainted_nodes_schedule_every_pod,
    large_tainted_gpu_workers_and_a_small_cpu_worker_schedule_every_pod,
    three_control_plane_nodes_and_six_workers_schedule_every_pod,
    check_blocks_shapes_with_too_few_workers_or_gpus,
    a_filler_pod_survives_the_install_on_a_full_node,
    workers_of_16_gb_hold_the_overlay_beside_the_old_servers_also_when_one_is_lost,
    an_installed_site_on_full_nodes_needs_only_what_an_update_adds,
    argo_cd_builds_the_overlay,
]
