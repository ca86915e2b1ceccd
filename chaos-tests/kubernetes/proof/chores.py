"""The manual's procedures on four machines with all three engines, under load."""

import re

from . import faults, ledger, manifests, quorate
from .cluster import BUNDLE, NODES, api, is_ready, kubectl, lab, pods, prepare, run, until

MACHINES = ["cp", *NODES]
SETTINGS = manifests.SMALL | {
    "secrets": "cluster",
    "sidecar": "classic",
    "redis": manifests.SMALL["redis"] | {"pod": {"resources": {"requests": {"cpu": "300m"}}}},
    "platform": {"pools": {}, "addons": {"coredns": {}}},
}

ledger.use_all_engines()


def folder():
    return manifests.folder("tier", **SETTINGS)


def follow(marker, node="n1"):
    """Runs the code block of the manual that contains `marker`."""
    blocks = re.findall(r"```text\n(.*?)```", (BUNDLE / "docs/machines.md").read_text(), re.DOTALL)
    (block,) = (it for it in blocks if marker in it)
    script = re.sub(r"\bn1\b", node, block).replace("my-tier", str(folder()))
    run("bash", "-e", "-o", "pipefail", "-c", script, limit=1200)


def every_machine_gets_a_router_and_dns():
    prepare("mariadb", "python", "redis", "seaweedfs", nodes=MACHINES)
    run("quorate", "platform", "install", folder(), "--timeout", "8", limit=1500)
    quorate.healthy()
    for namespace, prefix in [("quorate", "mariadb-router-"), ("kube-system", "quorate-coredns-")]:
        assert sorted(it["spec"]["nodeName"] for it in pods(namespace, prefix).values()) == MACHINES
    until("kubeadm's DNS pods are gone", lambda: not pods("kube-system", "coredns-"))
    run("quorate", "secrets", "share", folder(), "apps")
    ledger.start(folder(), all_engines=True, slowdown=6)


def a_worker_loses_power_and_no_client_of_a_service_on_another_notices():
    node = faults.machine_of_primary()
    with ledger.watched(hit=[node]), faults.without(node, "kill"):
        ledger.flowing([it for it in NODES if it != node])


def all_machines_are_patched_in_turn():
    for node in MACHINES:
        with ledger.watched(hit=[node]):
            follow("kubectl drain", node)
            lab("kill", node)
            lab("boot", node)
            until("it has booted", lambda node=node: lab("sh", node, "ctr", "version"))
            until("it is ready", lambda node=node: is_ready(api(f"/api/v1/nodes/{node}")))
            follow("kubectl uncordon", node)


def the_site_is_stopped_and_started():
    kubectl("delete daemonset -n apps writer --cascade=foreground")
    follow("--replicas=0")
    for fault in ["kill", "boot"]:
        for node in MACHINES:
            lab(fault, node)
    until("the API server is back", pods)
    follow("# start")
    quorate.healthy()
    ledger.account(spared=[])


SCENARIOS = [
    every_machine_gets_a_router_and_dns,
    a_worker_loses_power_and_no_client_of_a_service_on_another_notices,
    all_machines_are_patched_in_turn,
    the_site_is_stopped_and_started,
]
