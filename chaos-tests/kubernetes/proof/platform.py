"""`quorate platform` on a cluster of the reference site's shape, under inference and ledger load.

The scenarios keep their state in the cluster and in files, so `FROM` can repeat any of them on a kept cluster.
"""

import io
import json
import os
import shutil
import signal
import subprocess
import time
from contextlib import contextmanager
from urllib.error import HTTPError

import yaml

from . import cluster, faults, inference, isolation, ledger, manifests, quorate, restore, route, site
from .cluster import (
    BUNDLE,
    NODES,
    STATE,
    api,
    http,
    is_ready,
    kubectl,
    lab,
    parse,
    pods,
    prepare,
    refusal,
    run,
    say,
    until,
)
from .inference import NAMESPACE, Registry, infer, load, served_factor, tritons

FOLDER = restore.FOLDER
# NVIDIA's package for CPUs has no Redis cache.
TRITON = {"image": "localhost/tritonserver:pymysql", "cache": "local", "cache_mib": 16}
# Longer than CoreDNS's TTL and the node controller's grace period.
CONTROL_PLANE_OUTAGE_S = 45

ledger.use_all_engines()


def configure(active="default", pool=(), ingress=True, **more_pools):
    """The overlay's settings with less memory, and without the components that have no stand-in image."""
    settings = yaml.safe_load((BUNDLE / "overlays/ai-platform/quorate.yaml").read_text())
    settings |= {
        engine: settings.get(engine, {}) | manifests.SMALL[engine] for engine in ["clusters", "redis", "seaweedfs"]
    }
    # With its default share of two busy cores, Redis cannot keep up with the TLS handshakes after a node's reboot.
    settings["redis"] = settings["redis"] | {"pod": {"resources": {"requests": {"cpu": "300m"}}}}
    # The scheduled first backup must complete, or the tier stays degraded. Drills are left out to save CPU.
    settings["backup"]["schedule"] = {"drill_interval_s": 0}
    section = settings["platform"]
    del section["monitoring"], section["tracing"], section["ingress"], section["addons"]["nfs"]
    # It would keep a share of this machine's disk free.
    del section["pools"]["default"]["models_gib"]
    section |= {"active": active} | ({"ingress": {"class": "traefik", "grpc": True}} if ingress else {})
    section["pools"]["default"] |= TRITON | {"rollout": {"watch_s": 3}} | dict(pool)
    section["pools"] |= more_pools
    FOLDER.mkdir(exist_ok=True)
    (FOLDER / "quorate.yaml").write_text(yaml.safe_dump(settings))


def platform(verb, *options):
    return run("quorate", "platform", verb, FOLDER, *options, limit=1500)


def install(*options):
    """Lets the command's progress through, because it takes minutes."""
    command = ["quorate", "platform", "install", FOLDER, "--backup-key", restore.KEY, "--timeout", "8", *options]
    subprocess.run(command, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, check=True, timeout=1500)


def running():
    """The name of each running pod by its UID."""
    found = [it for it in api("/api/v1/pods")["items"] if it["status"]["phase"] == "Running"]
    return {it["metadata"]["uid"]: it["metadata"]["name"] for it in found if "deletionTimestamp" not in it["metadata"]}


def claims():
    return {it["metadata"]["uid"] for it in api("/api/v1/namespaces/quorate/persistentvolumeclaims")["items"]}


def nodes_of(namespace, prefix):
    return sorted(it["spec"]["nodeName"] for it in pods(namespace, prefix).values() if is_ready(it))


def recovered(factor):
    until("both Tritons serve the deployed version", lambda: served_factor() == factor, 240, pause=2)
    until("`platform status` reports no problem", lambda: platform("status"), 240, pause=3)


def attach_backup_volume():
    """A directory that every node sees stands in for the NFS export."""
    restore.REPOSITORY.mkdir()
    os.chown(restore.REPOSITORY, 999, 999)
    kubectl("create namespace quorate")
    restore.claim_repository()


def blockers():
    report = refusal("quorate", "platform", "check", FOLDER, "--json")
    findings, _ = json.JSONDecoder().raw_decode(report.partition("\n")[2])
    return {it["check"]: it["problem"] for it in findings if it["severity"] == "blocker"}


def check_blocks_the_install_until_the_nodes_have_images_and_volumes():
    configure()
    assert set(found := blockers()) == {"images", "storage", "dependencies"}, found
    assert nodes_of("kube-system", "coredns") == ["cp", "cp"]
    prepare("mariadb", "python", "redis", "seaweedfs", "triton", nodes=["--triton", "n1,n2", "cp", *NODES])
    assert "triton" not in lab("sh", "n3", "ctr", "--namespace", "k8s.io", "images", "list")
    site.populate()
    attach_backup_volume()
    images = lab("sh", "n1", "ctr", "--namespace", "k8s.io", "images", "list").splitlines()
    assert "io.cri-containerd.pinned=pinned" in next(it for it in images if it.startswith("localhost/quorate:"))
    kubectl(f"create quota -n {NAMESPACE} rule --hard count/daemonsets.apps=0")
    found = blockers()
    assert "old-triton" in found["gpu"] and "daemonset/inference-route" in found["admission"], found
    kubectl(f"delete quota -n {NAMESPACE} rule")
    configure(pool={"replicas": 0}, ingress=False)
    until("`platform check` passes", lambda: platform("check"), 60, pause=5)
    before = kubectl("get namespaces,secrets,configmaps,deployments,statefulsets -A -o name")
    install("--dry-run")
    assert kubectl("get namespaces,secrets,configmaps,deployments,statefulsets -A -o name") == before
    assert not restore.KEY.exists()


def free_gpu(replicas):
    kubectl(f"scale -n {NAMESPACE} deployment/old-triton --replicas={replicas}")
    until("the old pod is gone", lambda: len(pods(NAMESPACE, "old-triton")) == replicas, pause=2)


def the_guide_takes_over_from_the_sites_triton_without_a_failed_inference():
    addons = site.addons()
    with inference.traefik() as ingress, load([ingress], [site.FACTOR]):
        install()
        site.import_models()
        free_gpu(1)
        configure(pool={"replicas": 1}, ingress=False)
        install()
        run(*Registry().command("deploy", "scale", site.VERSION))
        site.follow_guide("platform.md", "service/old-triton")
        free_gpu(0)
        configure()
        install()
        kubectl(f"delete -n {NAMESPACE} ingress/old-triton deployment/old-triton")
    assert site.addons() == addons
    assert served_factor() == 2
    assert nodes_of(NAMESPACE, "triton-") == ["n1", "n2"]
    assert nodes_of("quorate", "redis-") == sorted(NODES * 2)
    assert nodes_of("kube-system", "quorate-coredns") == ["cp", *NODES]
    recovered(2)


def a_repeated_install_replaces_no_pod():
    run("quorate", "secrets", "share", FOLDER, "apps")
    ledger.start(FOLDER, all_engines=True, slowdown=6)
    before = running()
    with ledger.watched(), load(tritons(), [served_factor()]):
        install()
    assert running() == before


def a_pod_without_a_gpu_fails_and_the_other_keeps_serving():
    factor = served_factor()
    with route.calling(route.service_urls(), [factor]):
        kubectl(f"set env -n {NAMESPACE} deployment/triton-default -c triton CUDA_VISIBLE_DEVICES=")
        until(
            "`status` names the cause",
            lambda: "no usable GPU" in refusal("quorate", "platform", "status", FOLDER),
            pause=5,
        )
        kubectl(f"rollout undo -n {NAMESPACE} deployment/triton-default")
        recovered(factor)


def a_good_version_rolls_out():
    old = served_factor()
    with ledger.watched(), load(tritons(), [old, old + 1]):
        Registry().roll_out(old + 1)


def a_broken_version_rolls_back():
    factor, registry = served_factor(), Registry()
    with ledger.watched(), load(tritons(), [factor]):
        version = registry.push(factor, broken=True)
        report = refusal(*registry.command("deploy", "scale", version, "--timeout", 180))
        assert "rolled back" in report and "no attribute 'missing'" in report, report


def lose_worker(node, off_s=0):
    """The worker has the MariaDB primary. A version is pushed while it is down, which is for at least `off_s`."""
    faults.move_primary(node)
    quorate.healthy()
    factor, registry = served_factor(), Registry()
    with route.calling(route.service_urls(), [factor], "n1") if node == "n3" else route.callers([factor]):
        with ledger.watched(hit=[node]), faults.without(node, "kill"):
            boot = time.monotonic() + off_s
            ledger.flowing([it for it in NODES if it != node])
            registry.push(100 + NODES.index(node))
            until("Kubernetes notices the loss", lambda: not is_ready(api(f"/api/v1/nodes/{node}")), pause=2)
            assert "ended with 5" in (report := refusal("quorate", "platform", "status", FOLDER)), report
            time.sleep(max(0, boot - time.monotonic()))
        booted = time.monotonic()
        recovered(factor)
        say(f"`platform status` reports no problem {time.monotonic() - booted:.0f} s after the boot of {node}")
    until("all volumes have all their copies", lambda: restore.ask("storage check"), 400, pause=3)


def the_first_gpu_worker_loses_power():
    lose_worker("n1", off_s=100)


def the_second_gpu_worker_loses_power():
    lose_worker("n2")


def the_cpu_worker_loses_power():
    lose_worker("n3")


@contextmanager
def without_control_plane():
    with faults.without("cp", "kill"):
        yield
    until("the API server is back", pods)


def the_control_plane_loses_power_and_a_version_rolls_out_without_it():
    """No writer may see an error, not even the one that resolves a Service's name for each row."""
    old, registry = served_factor(), Registry()
    with load(tritons(), [old, old + 1]), ledger.watched(), without_control_plane():
        end = time.monotonic() + CONTROL_PLANE_OUTAGE_S
        registry.roll_out(old + 1)
        time.sleep(max(0, end - time.monotonic()))
        ledger.flowing()
    recovered(old + 1)


def each_gpu_worker_freezes():
    factor = served_factor()
    for node in ["n1", "n2"]:
        with ledger.watched(hit=[node]), route.callers([factor]):
            with faults.without(node, "freeze"):
                time.sleep(10)
            recovered(factor)


def gpu_workers_fail_while_the_control_plane_is_down():
    factor = served_factor()
    with route.callers([factor]):
        for frozen, killed in [("n1", "n2"), ("n2", "n1")]:
            for fault, node in [("kill", "cp"), ("freeze", frozen), ("thaw", frozen), ("kill", killed)]:
                lab(fault, node)
                time.sleep(12)
            lab("boot", "cp")
            lab("boot", killed)
            until("the API server is back", pods)
            recovered(factor)


def a_node_keeps_inference_after_its_router_is_killed_and_without_its_kubelet():
    factor, killed = served_factor(), route.pid_in_pod(NAMESPACE, "inference-route-", "n3")
    with inference.traefik() as ingress:
        begun = time.monotonic()
        os.kill(killed, signal.SIGKILL)
        until("the router serves again", lambda: infer(ingress) == factor)
        cluster.say(f"the node had no inference for {time.monotonic() - begun:.1f} s")
    with route.callers([factor]), route.without_kubelet("n3"):
        until("the router counts as unready", lambda: "n3" not in nodes_of(NAMESPACE, "inference-route-"), pause=2)
        time.sleep(5)
        # New connections too.
        with route.calling(route.service_urls(), [factor]):
            time.sleep(5)
    recovered(factor)


def status_code(url, body):
    try:
        http(url, body)
    except HTTPError as error:
        return error.code
    return 200


def the_ingress_exposes_inference_paths_only():
    management = {
        "/v2/repository/index": {"ready": True},
        "/v2/models/scale/trace/setting": None,
        "/v2/logging": None,
        "/v2/systemsharedmemory/status": None,
    }
    with inference.traefik() as ingress, load([ingress], [served_factor()]):
        assert http(f"{ingress}/v2/models/scale")["name"] == "scale"
        for path, body in management.items():
            assert [status_code(url + path, body) for url in (tritons()[0], ingress)] == [200, 404], path
        assert status_code(f"{ingress}/v2/repository/models/scale/unload", {"parameters": {}}) == 404
        admitted = "ModelInfer ModelStreamInfer ModelMetadata ModelReady ServerLive ServerMetadata ServerReady"
        assert route.grpc_methods(inference.INGRESS) == set(admitted.split())
        assert "RepositoryModelLoad" in route.grpc_methods(inference.urls("triton-default-", 8001)[0].split("//")[1])


def a_restart_fails_no_inference_at_the_ingress():
    before = running()
    expected = sorted([*pods(NAMESPACE), "mariadb-0", "mariadb-1", "mariadb-2"])
    assert "statefulset/redis" in platform("restart", "--dry-run")
    factors = [served_factor()]
    with ledger.watched(), route.callers(factors), load([f"http://{inference.INGRESS}"], factors):
        platform("restart", "--only", "mariadb,model-registry,triton,inference-route", "--timeout", "5")
        until("the old routers are gone", lambda: len(pods(NAMESPACE, "inference-route-")) == 4, pause=2)
    assert sorted(before[uid] for uid in before.keys() - running().keys()) == expected


def a_backup_exports_the_objects_and_encrypts_the_secrets():
    output = STATE / "export"
    shutil.rmtree(output, ignore_errors=True)
    platform("backup", "--output", output)
    exported = {(it["kind"], it["metadata"]["name"]) for it in parse((output / "objects.yaml").read_text())}
    assert {("StatefulSet", "mariadb"), ("Deployment", "triton-default"), ("Ingress", "triton")} <= exported
    assert (output / "quorate.lock").read_text() == (FOLDER / "quorate.lock").read_text()
    token = api(f"/api/v1/namespaces/{NAMESPACE}/secrets/model-registry")["data"]["token"]
    assert not [file for file in output.iterdir() if token.encode() in file.read_bytes()]
    is_recoverable = token in run("age", "--decrypt", "--identity", restore.KEY, output / "secrets.yaml.age")
    assert is_recoverable
    listed = restore.ask("backup list")
    assert all(engine in listed for engine in ["mariadb", "redis", "seaweedfs"]), listed


def the_ingress_switches_to_a_pool_that_reads_s3():
    store, factor = ledger.s3(), 50
    if not store.bucket_exists("models"):
        store.make_bucket("models")
    for name, text in inference.model_files(factor).items():
        store.put_object("models", f"repository/scale/{name}", io.BytesIO(text.encode()), len(text))
    plain = TRITON | {"repository": "s3://models/repository", "ready_model": "scale", "gpus": 0, "replicas": 1}
    plain["pod"] = {"node_selector": {"accelerator": "nvidia"}}
    configure(plain=plain)
    install()
    with inference.traefik() as ingress, load([ingress], [served_factor(), factor]):
        configure(active="plain", plain=plain)
        install()
        until("the Ingress leads to the new pool", lambda: infer(ingress) == factor, 30)


def stop_writers():
    kubectl("delete daemonset -n apps writer --ignore-not-found --cascade=foreground")


def no_acknowledged_write_or_version_was_lost():
    stop_writers()
    ledger.account(spared=[])
    Registry().verify()


def a_gpu_worker_reboots_and_serves_while_the_data_tier_is_down():
    factor = served_factor()
    kubectl("delete statefulsets,deployments,daemonsets,jobs -n quorate --all")
    until("the data tier has stopped", lambda: not pods(), 240, pause=2)

    def restarts():
        (pod,) = (it for it in pods(NAMESPACE, "triton-default-").values() if it["spec"]["nodeName"] == "n1")
        return is_ready(pod) and min(it["restartCount"] for it in pod["status"]["containerStatuses"])

    before = restarts()
    with load(tritons(except_on="n1"), [factor]):
        lab("kill", "n1")
        lab("boot", "n1")
        until("the restarted pod is ready", lambda: restarts() > before, 180, pause=2)
    assert served_factor() == factor


def uninstall_keeps_the_data_for_the_next_install():
    stop_writers()
    factor, before = served_factor(), claims()
    platform("uninstall", "--dry-run")
    assert "ended with 4" in refusal("quorate", "platform", "uninstall", FOLDER, "--delete-data", stdin="yes\n")
    assert served_factor() == factor
    platform("uninstall")
    until("all pods are gone", lambda: not pods() and not pods(NAMESPACE), pause=2)
    assert claims() == before
    configure()
    install()
    recovered(factor)
    ledger.account(spared=[])


def uninstall_deletes_the_data_once_the_name_is_typed():
    backups = api("/api/v1/namespaces/quorate/persistentvolumeclaims/backups")["metadata"]["uid"]
    run("quorate", "platform", "uninstall", FOLDER, "--delete-data", stdin="quorate\n")
    until("only the backups remain", lambda: not pods() and not pods(NAMESPACE) and claims() == {backups}, pause=2)


def diagnose():
    """Adds the logs of the platform's pods, and of every pod that is not ready."""
    cluster.diagnose()
    try:
        found = api("/api/v1/pods")["items"]
    except OSError:
        return
    for pod in found:
        namespace, name = pod["metadata"]["namespace"], pod["metadata"]["name"]
        if namespace == NAMESPACE or not (is_ready(pod) or pod["status"]["phase"] == "Succeeded"):
            cluster.show([f"logs -n {namespace} {name} --all-containers --ignore-errors --tail 12"])


SCENARIOS = [
    check_blocks_the_install_until_the_nodes_have_images_and_volumes,
    the_guide_takes_over_from_the_sites_triton_without_a_failed_inference,
    a_backup_exports_the_objects_and_encrypts_the_secrets,
    a_repeated_install_replaces_no_pod,
    isolation.a_support_bundle_has_no_secret_and_no_row,
    a_pod_without_a_gpu_fails_and_the_other_keeps_serving,
    a_good_version_rolls_out,
    a_broken_version_rolls_back,
    the_first_gpu_worker_loses_power,
    the_second_gpu_worker_loses_power,
    the_cpu_worker_loses_power,
    the_control_plane_loses_power_and_a_version_rolls_out_without_it,
    each_gpu_worker_freezes,
    gpu_workers_fail_while_the_control_plane_is_down,
    a_node_keeps_inference_after_its_router_is_killed_and_without_its_kubelet,
    the_ingress_exposes_inference_paths_only,
    a_restart_fails_no_inference_at_the_ingress,
    no_acknowledged_write_or_version_was_lost,
    the_ingress_switches_to_a_pool_that_reads_s3,
    isolation.nothing_in_a_pool_that_reads_s3_lets_a_model_change_a_bucket,
    a_gpu_worker_reboots_and_serves_while_the_data_tier_is_down,
    uninstall_keeps_the_data_for_the_next_install,
    uninstall_deletes_the_data_once_the_name_is_typed,
]
# `ONLY` does not skip the install, the export or the start of the writers.
REQUIRED = 4
