"""The application and the checks of host_loss.sh and chores.sh. `run.py STEP` runs a step in the working directory.

`write` appends each attempt to `ledger-WRITER`. The other steps read those files, `status.json`, and `loss`, which has
the times just before and after the host lost power.
"""

import itertools
import json
import sys
import threading
import time
from pathlib import Path
from typing import NamedTuple

from clients import S3, Mariadb, Redis, value

GAP_MAX_S = 30
# Redis replicates asynchronously, so a lost master can take its last writes with it (docs/guarantees.md).
REDIS_TAIL_S = 1
# An engine accepts writes once this many in a row have succeeded. One success can precede a stall.
STREAK = 10
# Writers by key prefix. The hash tags select slots 3300, 7365 and 15495, so that no shard hides the gap of another.
WRITERS = {"row": Mariadb, "{b}": Redis, "{c}": Redis, "{a}": Redis, "object": S3}
ENGINES = [Mariadb, Redis, S3]


class Attempt(NamedTuple):
    key: str
    begun: float
    ended: float
    error: str | None


def ledger(writer):
    path = Path(f"ledger-{writer}")
    lines = path.read_text().split("\n")[:-1] if path.exists() else []
    return [Attempt(*json.loads(line)) for line in lines]


def acknowledged(writer):
    return [it for it in ledger(writer) if not it.error]


def loss():
    return [float(it.replace(",", ".")) for it in Path("loss").read_text().split()]


def status():
    return json.loads(Path("status.json").read_text())


def create():
    for engine in ENGINES:
        engine().create()


def keep_writing(writer, engine):
    client = None
    with open(f"ledger-{writer}", "a", buffering=1) as file:
        for count in itertools.takewhile(lambda _: not Path("stop-writing").exists(), itertools.count()):
            key, begun, error = f"{writer}-{count}", time.time(), None
            try:
                client = client or engine()
                client.write(key)
            except Exception as failure:
                client, error = None, repr(failure)
                print(key, error, flush=True)
            file.write(json.dumps(Attempt(key, begun, time.time(), error)) + "\n")
            time.sleep(engine.pause_s)


def write():
    for pair in WRITERS.items():
        threading.Thread(target=keep_writing, args=pair).start()


def await_writes():
    """Waits until every writer has a streak of acknowledged writes that began after this call."""
    start, waiting = time.time(), set(WRITERS)
    while waiting:
        assert time.time() < start + 2 * GAP_MAX_S, f"no writes: { ({it: ledger(it)[-1:] for it in waiting}) }"
        time.sleep(0.25)
        for writer in list(waiting):
            if sum(it.begun > start and not it.error for it in ledger(writer)[-STREAK:]) == STREAK:
                waiting.remove(writer)


def verify():
    """Reads every acknowledged write. Only Redis may lack some: the last ones that one shard took before the loss.

    Those are noted in `redis-tail`, so that a later loss is judged by itself.
    """
    cut, dead = loss()
    shards_with_loss = 0
    excused = Path("redis-tail")
    earlier = set(excused.read_text().split()) if excused.exists() else set()
    for writer, engine in WRITERS.items():
        writes = acknowledged(writer)
        assert writes[0].ended < cut - REDIS_TAIL_S and writes[-1].begun > dead, f"{writer} did not span the loss"
        found = list(zip(writes, engine().read([it.key for it in writes]), strict=True))
        wrong = [it for it, content in found if content not in (None, value(it.key))]
        assert not wrong, f"{engine.name} returned wrong content for {wrong}"
        lost = [it for it, content in found if content is None and it.key not in earlier]
        tail = [it for it in writes if engine is Redis and it.ended > cut - REDIS_TAIL_S and it.begun < dead]
        assert set(lost) <= set(tail), f"{engine.name} lost {lost}; the host was lost at {cut}"
        shards_with_loss += bool(lost)
        with excused.open("a") as file:
            print(*(it.key for it in lost), file=file)
        print(f"{engine.name} {writer}: {len(writes)} acknowledged, {len(lost)} lost")
    assert shards_with_loss <= 1, "a Redis shard lost writes although its master survived"


def complete():
    """Every acknowledged write can be read, without exception."""
    for writer, engine in WRITERS.items():
        keys = [it.key for it in acknowledged(writer)]
        lost = [key for key, content in zip(keys, engine().read(keys), strict=True) if content != value(key)]
        assert keys and not lost, f"{engine.name} lost {lost}"
        print(f"{engine.name} {writer}: {len(keys)} acknowledged, {len(ledger(writer)) - len(keys)} failed")


def no_errors():
    failed = [it for writer in WRITERS for it in ledger(writer) if it.error]
    assert not failed, failed[:5]


def gaps():
    """Prints and checks each engine's longest time without an acknowledged write, and when its writes resumed."""
    cut, dead = loss()
    slow = []
    for engine in ENGINES:
        gap = resumed = failed = 0
        for writer in (name for name, its in WRITERS.items() if its is engine):
            ends = [it.ended for it in acknowledged(writer)]
            gap = max(gap, *(after - before for before, after in itertools.pairwise(ends) if after > cut))
            later = [it for it in ledger(writer) if it.ended > dead]
            failed += sum(bool(it.error) for it in later)
            first = next(n for n in range(len(later)) if not any(it.error for it in later[n : n + STREAK]))
            # The first write of the streak may have been acknowledged by the lost host.
            resumed = max(resumed, later[first + 1].ended - cut)
        print(f"{engine.name}: longest gap {gap:.1f} s, resumed {resumed:.1f} s after the loss, {failed} writes failed")
        if max(gap, resumed) > GAP_MAX_S:
            slow.append(engine.name)
    assert not slow, f"{slow} accepted no writes for over {GAP_MAX_S} s"


def primary_host():
    """Prints the host of the MariaDB primary. It must have a Redis master too, or Redis would not fail over."""
    now = status()
    [host] = [it["host"] for it in now["clusters"][0]["nodes"] if it["role"] == "primary"]
    masters = [it["host"] for it in now["redis"][0]["members"] if it["role"] == "master"]
    assert sorted(masters) == ["db1", "db2", "db3"], f"Redis has its masters on {masters}"
    print(host)


def host_names():
    """Every server and router has the name that hosts.yaml gives its host, also while that host is down."""
    now, data = status(), ["db1", "db2", "db3"]
    [mariadb], [redis], [seaweedfs] = now["clusters"], now["redis"], now["seaweedfs"]
    for kind, listed in [("supervisor", now["overview"]["supervisors"]), ("mariadb", mariadb["nodes"])]:
        assert {it["id"]: it.get("host") for it in listed} == {f"{kind}-{it}": it for it in data}, listed
    routers = {it["id"]: it.get("host") for it in mariadb["routers"]}
    assert "router-app1" in routers and all(name == f"router-{host}" for name, host in routers.items()), routers
    names = {f"10.0.0.{number}": name for number, name in enumerate(data, 1)}
    for members in redis["members"], seaweedfs["members"]:
        assert {it["host"] for it in members} == set(data), members
        for it in members:
            assert it["host"] == names[it["address"].split(":")[0]], it


def degraded(host):
    """While `host` is down, the supervisors have a quorum and call no engine healthy."""
    overview = status()["overview"]
    states = {it["engine"]: it["state"] for it in overview["clusters"]}
    assert overview["quorum"] and set(states) == {"mariadb", "redis", "seaweedfs"}, overview
    assert "healthy" not in [overview["state"], *states.values()], f"without {host}: {overview}"


if __name__ == "__main__":
    steps = [create, write, await_writes, verify, complete, no_errors, gaps, primary_host, host_names, degraded]
    {it.__name__.replace("_", "-"): it for it in steps}[sys.argv[1]](*sys.argv[2:])
