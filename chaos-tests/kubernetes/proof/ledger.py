"""Starts the writers, and holds what they were told against what is there."""
import json
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

import minio
import pymysql
import redis
import yaml

from . import quorate
from .cluster import NODES, STATE, apply, kubectl, parse, rolled_out, run, say, until

engines = ["mariadb", "service"]
#: The access key of `app`, which a rotation changes.
s3_id = "app"


def router():
    return quorate.addresses("mariadb-router-")[0]


def sql(*statements):
    """The rows of the last one."""
    with pymysql.connect(host=router(), user="app", password=quorate.secret("mariadb", "app"), read_timeout=30) as database:
        cursor = database.cursor()
        for statement in statements:
            cursor.execute(statement)
        return cursor.fetchall()


def s3():
    return minio.Minio(f"{router()}:8333", s3_id, quorate.secret("seaweedfs", "s3"), secure=False, region="us-east-1")


def use_all_engines():
    engines[2:] = ["redis", "s3"]


def start(folder, all_engines=False, slowdown=1):
    sql("CREATE DATABASE IF NOT EXISTS app", "CREATE TABLE IF NOT EXISTS app.ledger (id VARCHAR(40) PRIMARY KEY, server VARCHAR(40))")
    passwords = {"MARIADB": quorate.secret("mariadb", "app")}
    if all_engines:
        use_all_engines()
        passwords |= {"REDIS": quorate.secret("redis", "redis"), "S3": quorate.secret("seaweedfs", "s3"), "S3_ID": s3_id}
        if not s3().bucket_exists("ledger"):
            s3().make_bucket("ledger")
    named, labels = {"name": "writer", "namespace": "apps"}, {"app": "writer"}
    workers = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": NODES}]}
    pod = {
        "affinity": {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [workers]}}},
        "tolerations": [{"operator": "Exists"}],
        "containers": [{
            "name": "writer", "image": "localhost/python:pymysql", "securityContext": {"runAsUser": 0},
            "command": ["python3", "-c", Path(__file__).with_name("writer.py").read_text()],
            "env": [{"name": "SLOWDOWN", "value": str(slowdown)}],
            "envFrom": [{"secretRef": {"name": "writer"}}], "volumeMounts": [{"name": "ledger", "mountPath": "/ledger"}],
        }],
        "volumes": [{"name": "ledger", "hostPath": {"path": "/srv/ledger", "type": "DirectoryOrCreate"}}],
    }
    spec = {"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": pod}}
    writers = yaml.safe_dump({"apiVersion": "apps/v1", "kind": "DaemonSet", "metadata": named, "spec": spec})
    apply({"apiVersion": "v1", "kind": "Secret", "metadata": named, "stringData": passwords})
    apply(*parse(run("quorate", "inject", "--manifests", folder, "-f", "-", stdin=writers)))
    rolled_out("daemonset/writer", "apps")
    flowing()


def entries(engine, nodes=NODES, since=0, moment="begun"):
    found = []
    for node in nodes:
        # The last line may be half written.
        for line in reversed((STATE / node / "srv/ledger" / engine).read_text().split("\n")[:-1]):
            if (entry := json.loads(line))[moment] < since:
                break
            found.append(entry)
    return found


def flowing(nodes=NODES, of=None):
    """Waits until every writer has written once more."""
    now = time.time()
    for engine in of or engines:
        for node in nodes:
            until(f"{engine} takes writes from {node}", lambda: any("read" in it for it in entries(engine, [node], now)), 180)


def cache(**options):
    """redis-py would otherwise send a command again after an error or 5 s, and hide the failure."""
    once = redis.retry.Retry(redis.backoff.NoBackoff(), 0)
    return redis.Redis(router(), retry=once, socket_timeout=30, decode_responses=True, **options)


def present(engine, keys):
    if engine == "redis":
        values = cache(password=quorate.secret("redis", "redis")).mget(keys)
        return {key for key, value in zip(keys, values) if key == value}
    if engine == "s3":
        store = s3()
        with ThreadPoolExecutor(8) as pool:
            values = pool.map(lambda key: store.get_object("ledger", key).data.decode(), keys)
        return {key for key, value in zip(keys, values) if key == value}
    return {key for key, in sql("BEGIN", "SELECT id FROM app.ledger")}


def account(since=0, spared=NODES, may_fail=()):
    """Nothing acknowledged is lost, nothing stale was read, and writers on the spared machines saw no error."""
    for engine in engines:
        everywhere, watched = entries(engine, since=since), entries(engine, spared, since)
        keys = [it["key"] for it in everywhere if "acknowledged" in it]
        lost = set(keys) - present(engine, keys)
        stale = [it for it in everywhere if it.get("read", it["key"]) != it["key"]]
        errors = [it for it in watched if "error" in it]
        # A request that was already running at `since` is often the one that waits longest.
        times = [it["ended"] - it["begun"] for it in entries(engine, spared, since, "ended")]
        waits = f", {len(errors)} errors, longest wait {max(times):.2f} s" if times else ""
        say(f"{engine}: {len(keys)} acknowledged, {len(lost)} lost, {len(stale)} stale{waits}")
        assert keys and not lost and not stale, (sorted(lost)[:5], stale[:5])
        assert engine in may_fail or not errors, errors[:5]


def agrees_with_status():
    newest = next(it for it in entries("mariadb", since=time.time() - 2) if "read" in it)
    return sql("BEGIN", f"SELECT server FROM app.ledger WHERE id = '{newest['key']}'")[0][0] == quorate.primary()


@contextmanager
def watched(hit=(), may_fail=()):
    """Accounts for what happens inside. `hit`: machines that are taken away, with their writers."""
    begun = time.time()
    yield
    quorate.healthy()
    flowing()
    account(begun, [it for it in NODES if it not in hit], may_fail)
    until("rows are written where `status` says", agrees_with_status, 30)


def nothing_was_lost_in_the_whole_run():
    kubectl("delete daemonset -n apps writer")
    account(spared=[])
