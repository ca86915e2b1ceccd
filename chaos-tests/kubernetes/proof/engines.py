"""MariaDB, Redis and SeaweedFS from a folder with secrets: power cuts, an upgrade, and a machine that never returns. Part of `make soak`."""
import shutil
import time
from collections import Counter

from . import faults, ledger, manifests, quorate
from .cluster import NODES, STATE, apply, http, kubectl, lab, parse, pods, prepare, refusal, run, say, until

ANSWERS = manifests.SMALL | {"renew_certificates": True, "seaweedfs": manifests.SMALL["seaweedfs"] | {"encrypt_content": True}}


def three_engines_install():
    prepare("mariadb", "mariadb_next", "python", "redis", "seaweedfs")
    folder = manifests.folder("tier", **ANSWERS)
    kubectl("apply -k", folder)
    quorate.healthy()
    ledger.start(folder, all_engines=True)


def redis_roles(node):
    ask = "cd /etc/quorate/secrets; REDISCLI_AUTH=$(cat redis) redis-cli --tls --cacert ca.crt --cert redis-0.crt --key redis-0.key cluster nodes"
    lines = map(str.split, kubectl("exec -n quorate redis-0 -c redis -- sh -c", ask).splitlines())
    return Counter(flags.removeprefix("myself,") for _, address, flags, *_ in lines if address.split(",")[1] == node)


def copies_are_complete():
    until("all volumes have all their copies", lambda: kubectl("quorate storage check"), 400, pause=3)


def machine_of_leading_master():
    return quorate.machine(http(f"http://{quorate.addresses('seaweedfs-master-')[0]}:9333/cluster/status")["Leader"].split(".")[0])


def machine_of_a_filer():
    return min({quorate.machine(f"seaweedfs-filer-{nth}") for nth in range(2)} - {machine_of_leading_master()})


def lose(node, fault):
    with ledger.watched(hit=[node]), faults.without(node, fault):
        time.sleep(10)
        ledger.flowing([it for it in NODES if it != node])
    copies_are_complete()


def a_machine_with_a_part_of_everything_loses_power():
    node = machine_of_a_filer()
    faults.move_primary(node)
    quorate.healthy()
    assert redis_roles(node) == {"master": 1, "slave": 1}, redis_roles(node)
    say(f"{node} has the primary, a Redis master, another's replica, a filer, a volume server and a master")
    lose(node, "kill")


def the_machine_of_the_leading_master_loses_power():
    lose(machine_of_leading_master(), "kill")


def a_machine_with_a_filer_freezes():
    lose(machine_of_a_filer(), "freeze")


def quorate_and_mariadb_are_upgraded_part_by_part():
    """Quorate's next version is the same program under another name here; `make test-upgrade` has two that differ."""
    old, new = pods()["supervisor-0"]["spec"]["containers"][0]["image"], "localhost/quorate:next"
    for node in NODES:
        lab("sh", node, "ctr", "--namespace", "k8s.io", "images", "tag", "--force", old, new)
    folder = manifests.folder("tier", **ANSWERS | {"image": new, "clusters": {"mariadb": {"memory_mib": 768, "image": "mariadb:11.8"}}})
    assert "mariadb:10.11 becomes mariadb:11.8" in run("quorate", "upgrade", folder, "--dry-run")
    faults.move_primary(quorate.machine("mariadb-1"))
    quorate.healthy()
    with ledger.watched(may_fail=["redis"]):
        said = run("sh", "-c", f"quorate upgrade {folder} --patience 6 2>&1", limit=1800)
    assert "mariadb-0 is the primary, so the replicas come first" in said, said
    assert ledger.sql("BEGIN", "SELECT @@version")[0][0].startswith("11.8")
    assert not [name for name, pod in pods().items() if pod["status"]["phase"] == "Running" and new not in str(pod["spec"])]


def a_machine_that_never_returns_is_replaced():
    node = faults.machine_of_primary()
    refusal("quorate", "replace-node", node)
    with ledger.watched(hit=[node]), faults.without(node, "kill"):
        until("its disks are given up", lambda: run("quorate", "replace-node", node, "--detach"), pause=3)
        # Another machine comes under its name.
        shutil.rmtree(STATE / node / "srv/quorate")
        kubectl(f"delete pv -l kubernetes.io/hostname={node}")
        lab("boot", node)
        until("it has booted", lambda: lab("sh", node, "ctr", "version"))
        apply(*parse(run("local-volumes", node)))
    copies_are_complete()


SCENARIOS = [
    three_engines_install,
    a_machine_with_a_part_of_everything_loses_power,
    the_machine_of_the_leading_master_loses_power,
    quorate_and_mariadb_are_upgraded_part_by_part,
    a_machine_that_never_returns_is_replaced,
    a_machine_with_a_filer_freezes,
    ledger.nothing_was_lost_in_the_whole_run,
]
