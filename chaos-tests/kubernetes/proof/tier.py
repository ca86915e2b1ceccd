"""The overlay of the repository, installed as docs/kubernetes.md says. CI runs a part of it."""
import os
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path

from . import access, faults, ledger, manifests, quorate
from .cluster import BUNDLE, api, apply, http, kubectl, parse, pods, prepare, rolled_out, run, say, until

IDLE_S = 10


def processes():
    """Quorate's own in pods: role, CPU seconds and wake-ups so far, and proportional set size in MiB."""
    found = {}
    for process in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):
            if (process / "comm").read_text() == "quorate\n" and "kubepods" in (process / "cgroup").read_text():
                ticks = sum(map(int, (process / "stat").read_text().split()[13:15]))
                kib = int((process / "smaps_rollup").read_text().partition("\nPss:")[2].split()[0])
                wakes = sum(int(it.read_text().split()[2]) for it in process.glob("task/*/schedstat"))
                found[process] = (process / "cmdline").read_text().split("\0")[1], ticks / os.sysconf("SC_CLK_TCK"), wakes, kib / 1024
    return found


def idle_cost():
    before, begun, own, naps = processes(), time.monotonic(), time.thread_time(), IDLE_S * 50
    for _ in range(naps):
        time.sleep(IDLE_S / naps)
    say(f"a wake-up that does nothing: {(time.thread_time() - own) / naps * 1e6:.0f} us")
    after, span = processes(), time.monotonic() - begun
    used = [(role, cpu - before[it][1], wakes - before[it][2], mib) for it, (role, cpu, wakes, mib) in after.items() if it in before]
    for role in ["supervise", "agent", "route", ""]:
        some = [it[1:] for it in used if it[0].startswith(role)]
        cpu, wakes, mib = map(sum, zip(*some))
        say(f"idle, {len(some)} x {role or 'all'}: {cpu * 100 / span:.1f} % of a core, {wakes / span:.0f} wake-ups/s, {mib:.0f} MiB")


def the_bundle_installs_on_bare_machines():
    prepare("mariadb", "python", "triton")
    begun = time.monotonic()
    kubectl("apply -k", quorate.OVERLAY)
    quorate.primary(limit=240)
    say(f"open for writes {time.monotonic() - begun:.0f} s after kubectl apply")
    quorate.healthy()
    until("pods are labelled and events published", lambda: access.is_labelled() and access.is_published())
    idle_cost()
    run("quorate", "secrets", "share", quorate.OVERLAY, "apps")
    ledger.start(quorate.OVERLAY)


def install_examples():
    """As they are, but without a GPU."""
    apply({"apiVersion": "node.k8s.io/v1", "kind": "RuntimeClass", "metadata": {"name": "nvidia"}, "handler": "runc"})
    kubectl("create secret generic -n apps database --from-file=password=/dev/stdin", stdin=quorate.secret("mariadb", "app"))
    apply(*parse(kubectl("kustomize", BUNDLE / "examples").replace("nvidia.com/gpu: 1", "memory: 2Gi")))
    for name in ["registry", "triton"]:
        rolled_out(f"deployment/{name}", "apps")


def triton_infers_while_the_primarys_machine_loses_power():
    install_examples()
    node, done, waits = faults.machine_of_primary(), threading.Event(), []
    registry, triton = (
        next(it["status"]["podIP"] for it in pods("apps", name).values() if it["spec"]["nodeName"] != node) for name in ["registry", "triton"]
    )

    def register(scale):
        http(f"http://{registry}:8080/models/scale", {"scale": scale}, "PUT", limit=30)
        until("the model follows the registry", lambda: infer() == [scale])

    def infer():
        question = {"inputs": [{"name": "IN", "shape": [1], "datatype": "FP32", "data": [1]}]}
        return http(f"http://{triton}:8000/v2/models/scale/infer", question, limit=30)["outputs"][0]["data"]

    def keep_inferring():
        while not done.wait(0.05):
            begun = time.monotonic()
            assert infer() in ([2], [3])
            waits.append(time.monotonic() - begun)

    register(2)
    with ThreadPoolExecutor() as pool:
        inferences = pool.submit(keep_inferring)
        try:
            with ledger.watched(hit=[node]), faults.without(node, "kill"):
                register(3)
                time.sleep(3)
        finally:
            done.set()
        inferences.result()
    say(f"{len(waits)} inferences, none failed, the longest took {max(waits):.2f} s")
    kubectl("delete -k", BUNDLE / "examples")


def a_deleted_tier_comes_back_with_its_data_through_helm():
    root = kubectl("get secret -n quorate quorate-root -o yaml")
    kubectl("delete -k", quorate.OVERLAY, "--ignore-not-found")
    kubectl("create namespace quorate")
    kubectl("replace --force -f -", stdin=root)
    for volume in api("/api/v1/persistentvolumes")["items"]:
        if "claimRef" in volume["spec"]:
            kubectl('patch pv -p {"spec":{"claimRef":{"uid":null}}}', volume["metadata"]["name"])
    helm = "helm", "upgrade", "--install", "--namespace", "quorate", "quorate"
    run(*helm, quorate.OVERLAY)
    quorate.healthy()
    ledger.flowing()
    with ledger.watched():
        wider = manifests.folder("wider", secrets="cluster", applications=["default/*", "apps/*"], routers=4, node_local=False)
        run("quorate", "upgrade", wider)
        # `helm upgrade` would repair a Service that still selects the former routers.
        service = api("/api/v1/namespaces/quorate/services/mariadb-rw")["spec"]
        assert service["internalTrafficPolicy"] == "Cluster" and "quorate.io/serving" not in service["selector"], service
        until("four routers replace the node-local ones", lambda: len(pods(prefix="mariadb-router-")) == 4)
        run(*helm, wider)


SCENARIOS = [
    the_bundle_installs_on_bare_machines,
    manifests.every_manifest_fits_the_api_server_and_the_schemas,
    manifests.helm_makes_the_same_objects_as_kubectl,
    manifests.another_folder_cannot_replace_the_passwords,
    access.only_living_pods_of_listed_accounts_get_a_certificate,
    access.without_any_one_right_something_fails,
    access.secrets_are_never_made_anew_for_a_running_tier,
    access.a_router_on_a_lost_machine_leaves_its_services_before_kubernetes_notices,
    faults.the_leading_supervisor_keeps_off_the_primarys_machine,
    triton_infers_while_the_primarys_machine_loses_power,
    faults.the_primarys_machine_is_cut_off,
    faults.the_primarys_machine_freezes,
    faults.a_replicas_machine_loses_power,
    faults.a_pod_gets_a_new_address_while_dns_answers_the_old_one,
    faults.an_application_has_its_router_from_its_start_to_its_end,
    faults.every_pod_is_restarted_with_a_switchover_first,
    faults.each_machine_is_drained_in_turn,
    faults.machines_fail_one_right_after_the_other,
    access.without_the_api_server_failovers_and_certificates_go_on,
    a_deleted_tier_comes_back_with_its_data_through_helm,
    ledger.nothing_was_lost_in_the_whole_run,
]
