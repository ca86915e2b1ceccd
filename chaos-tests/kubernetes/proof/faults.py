"""What happens to machines, under load."""
import os
import random
import time
from contextlib import contextmanager

from . import ledger, quorate
from .cluster import NODES, STATE, api, kubectl, lab, pods, rolled_out, say, until

UNDO = {"kill": "boot", "crash": "boot", "cut": "heal", "freeze": "thaw"}


@contextmanager
def without(node, fault):
    """Inside, the machine is away and the writers on the others write again."""
    before = quorate.primary()
    leads = quorate.machine(before) == node
    begun = time.monotonic()
    quorate.away.add(node)
    lab(fault, node)
    try:
        after = quorate.primary(but=leads and before)
        say(f"{fault} {node}: " + (f"{before} -> {after}, seen after {time.monotonic() - begun:.1f} s" if leads else f"{after} leads"))
        ledger.flowing([it for it in NODES if it != node], of=["mariadb"])
        yield
    finally:
        lab(UNDO[fault], node)
        quorate.away.discard(node)


def machine_of_primary():
    return quorate.machine(quorate.primary())


def machine_of_leader():
    return quorate.machine(quorate.status()["answered_by"])


def apart():
    until("the leading supervisor is off the primary's machine", lambda: machine_of_leader() != machine_of_primary())


def move_primary(node):
    if machine_of_primary() != node:
        kubectl("quorate switchover --why test --to", next(it for it in (f"mariadb-{nth}" for nth in range(3)) if quorate.machine(it) == node))


def the_leading_supervisor_keeps_off_the_primarys_machine():
    with ledger.watched():
        move_primary(machine_of_leader())
        apart()


def lose_primary(fault):
    apart()
    node = machine_of_primary()
    with ledger.watched(hit=[node]), without(node, fault):
        time.sleep(3)
        assert "epoch" in kubectl("quorate epochs", limit=60)


def the_primarys_machine_is_cut_off():
    lose_primary("cut")


def the_primarys_machine_freezes():
    lose_primary("freeze")


def a_replicas_machine_loses_power():
    """With and without the leading supervisor on it. Prints the longest wait of each round."""
    apart()
    for nth in range(int(os.environ.get("ROUNDS") or 2)):
        primary, leader = machine_of_primary(), machine_of_leader()
        others = [it for it in NODES if it != primary]
        node = next((it for it in others if (it == leader) == bool(nth % 2)), others[0])
        say(f"{node} has a replica" + " and the leading supervisor" * (node == leader))
        before, begun = quorate.primary(), time.time()
        with ledger.watched(hit=[node]):
            with without(node, "kill"):
                time.sleep(8)
                spared = ledger.entries("mariadb", [it for it in NODES if it != node], begun)
                say(f"longest SQL wait while it was away: {max(it['ended'] - it['begun'] for it in spared):.2f} s")
            quorate.protected()
        assert quorate.primary() == before, "the loss of a replica caused a failover"


def machines_fail_one_right_after_the_other():
    seed, rounds = int(os.environ.get("SEED") or 1), int(os.environ.get("ROUNDS") or 3)
    chance = random.Random(seed)
    say(f"SEED={seed} ROUNDS={rounds}")
    with ledger.watched(hit=NODES):
        for _ in range(rounds):
            node = chance.choice([machine_of_primary()] * 6 + NODES)
            with without(node, chance.choice(list(UNDO))):
                time.sleep(chance.uniform(2, 6))
            quorate.protected()
            time.sleep(chance.uniform(0, 3))


def a_pod_gets_a_new_address_while_dns_answers_the_old_one():
    hosts, pod = STATE / "cp/hosts", quorate.primary()
    old = pods()[pod]["status"]["podIP"]
    with ledger.watched():
        hosts.write_text(f"{old} {pod}.mariadb.quorate.svc.cluster.local\n")
        kubectl(f"delete pod -n quorate {pod}")
        until("it has another address", lambda: pods()[pod]["status"]["podIP"] != old)
        time.sleep(15)
        ledger.flowing()
        hosts.write_text("")


def every_pod_is_restarted_with_a_switchover_first():
    former = {it["metadata"]["name"] for it in api("/api/v1/namespaces/quorate/events")["items"]}
    with ledger.watched():
        for part in ["statefulset/mariadb", "statefulset/supervisor", "daemonset/mariadb-router"]:
            kubectl(f"rollout restart -n quorate {part}")
            rolled_out(part)
    events = api("/api/v1/namespaces/quorate/events?fieldSelector=reason=EpochBegan")["items"]
    causes = {it["message"] for it in events if it["metadata"]["name"] not in former}
    assert any("switchover" in it for it in causes), causes


def each_machine_is_drained_in_turn():
    with ledger.watched():
        for node in NODES:
            kubectl(f"drain {node} --ignore-daemonsets --delete-emptydir-data --timeout=300s")
            ledger.flowing()
            # The next drain begins at once: only the disruption budgets hold it back.
            kubectl(f"uncordon {node}")


def an_application_has_its_router_from_its_start_to_its_end():
    name, pod = pods("apps", "writer-").popitem()
    begun = time.time()
    with ledger.watched():
        kubectl(f"delete pod -n apps {name}")
    last = [it["ended"] for it in ledger.entries("mariadb", [pod["spec"]["nodeName"]], begun) if it["stopping"]]
    assert last, "it wrote nothing after it was told to stop"
    say(f"it wrote for {max(last) - min(last):.1f} s after it was told to stop")
