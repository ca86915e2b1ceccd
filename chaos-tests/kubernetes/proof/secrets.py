"""Declared accounts, and the rotation of every secret under load, with both kinds of storage."""

import base64
import io
import json
from urllib.parse import urlsplit

import minio
import pymysql
import redis

from . import faults, ledger, manifests, quorate
from .cluster import api, apply, http, is_ready, kubectl, prepare, refusal, rolled_out, run, until

SHOP = {"databases": ["shop"], "redis_prefix": "{shop}:", "buckets": ["shop"], "namespace": "apps"}
SETTINGS = manifests.SMALL | {"accounts": {"shop": SHOP}}
REFUSALS = (pymysql.OperationalError, redis.AuthenticationError, minio.S3Error)
#: The places of the account in `logins()`.
SHOP_LOGINS = [0, 4, 6]
#: Runs in an application's pod, with the Secret's variables on standard input.
IN_POD = """
import json, sys, pymysql, redis, urllib.parse
env = json.load(sys.stdin)
url = urllib.parse.urlsplit(env["DATABASE_URL"])
pymysql.connect(host=url.hostname, port=url.port, user=url.username, password=url.password, database=url.path[1:])
assert redis.from_url(env["REDIS_URL"]).set(env["REDIS_PREFIX"] + "key", 1)
"""


def folder(storage):
    return manifests.folder("tier", **SETTINGS, secrets=storage)


def secret(namespace, name):
    data = api(f"/api/v1/namespaces/{namespace}/secrets/{name}")["data"]
    return {key: base64.b64decode(value).decode() for key, value in data.items()}


def logins():
    """Functions that each log in with one of the present secrets."""
    shop, sql, store = (
        secret("apps", "quorate-account-shop"),
        secret("quorate", "quorate-mariadb"),
        secret("quorate", "quorate-seaweedfs"),
    )
    cache, token = secret("quorate", "quorate-redis")["redis"], secret("quorate", "quorate-supervisors")["token"]

    def mariadb(user, password):
        return lambda: pymysql.connect(host=ledger.router(), user=user, password=password).close()

    def keys(user, password):
        return lambda: ledger.cache(username=user, password=password).get("{shop}:key")

    def s3(key_id, key):
        client = minio.Minio(f"{ledger.router()}:8333", key_id, key, secure=False, region="us-east-1")
        return lambda: client.put_object("shop", "key", io.BytesIO(b"x"), 1)

    def supervisor():
        http(f"https://{quorate.addresses('supervisor-')[0]}:7003/v1/status", token=token, trust=quorate.trust())

    return [
        mariadb("shop", urlsplit(shop["DATABASE_URL"]).password),
        mariadb("app", sql["app"]),
        mariadb("admin", sql["admin"]),
        mariadb("seaweedfs", store["seaweedfs"]),
        keys("shop", urlsplit(shop["REDIS_URL"]).password),
        keys("default", cache),
        s3(shop["AWS_ACCESS_KEY_ID"], shop["AWS_SECRET_ACCESS_KEY"]),
        s3(store["s3.id"], store["s3"]),
        supervisor,
    ]


def is_refused(login):
    try:
        login()
    except REFUSALS:
        return True
    except OSError as error:
        return getattr(error, "code", None) == 401
    return False


def refused(attempts):
    return [nth for nth, login in enumerate(attempts) if is_refused(login)]


def an_application_gets_a_secret_that_works():
    prepare("mariadb", "python", "redis", "seaweedfs")
    kubectl("apply -k", folder("folder"))
    quorate.healthy()
    until("the account exists", lambda: not any(map(is_refused, logins())), 300)
    ledger.start(folder("folder"), all_engines=True, slowdown=4)
    variables = json.dumps(secret("apps", "quorate-account-shop"))
    kubectl("exec -i -n apps daemonset/writer -c writer -- python3 -c", IN_POD, stdin=variables)
    assert secret("quorate", "quorate-redis")["redis"] not in secret("apps", "quorate-sidecar-mariadb").values()


def redeploy_the_writers():
    quorate.secret.cache_clear()
    ledger.s3_id = quorate.secret("seaweedfs", "s3.id")
    passwords = {
        "MARIADB": ("mariadb", "app"),
        "REDIS": ("redis", "redis"),
        "S3": ("seaweedfs", "s3"),
        "S3_ID": ("seaweedfs", "s3.id"),
    }
    data = {name: quorate.secret(*place) for name, place in passwords.items()}
    apply(
        {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "writer", "namespace": "apps"}, "stringData": data}
    )
    kubectl("rollout restart -n apps daemonset/writer")
    rolled_out("daemonset/writer", "apps")


def rotate_everything(storage):
    old, command = logins(), ["quorate", "secrets", "rotate", folder(storage), "--all", "--patience", "5"]
    with ledger.watched():
        run(*command, limit=1800)
        assert "unfinished rotation" in until("`status` is content", lambda: run("kubectl", "quorate", "status"))
        for login in old + logins():
            login()
        redeploy_the_writers()
        run(*command, "--finish", limit=1800)
    assert [is_refused(it) for it in old] == [True] * len(old)
    for login in logins():
        login()
    assert "rotation" not in run("kubectl", "quorate", "status")


def every_secret_in_the_folder_is_rotated():
    rotate_everything("folder")


def every_secret_in_the_cluster_is_rotated():
    run("quorate", "upgrade", folder("cluster"), limit=1200)
    rotate_everything("cluster")


def a_rotation_is_forced_while_a_machine_is_dead():
    # `ONLY` may have skipped the scenario that moves the secrets into the cluster.
    run("quorate", "upgrade", folder("cluster"), limit=1200)
    old = logins()
    command = ["quorate", "secrets", "rotate", folder("cluster"), "accounts/shop", "--patience", "5"]
    run(*command, limit=1200)
    # Kubernetes recreates the second filer only while the first is ready.
    node = quorate.machine("seaweedfs-filer-0")
    faults.move_primary(node)
    quorate.protected()
    # The Redis masters that have lost their replica restart without a handover, as the manual says.
    with ledger.watched(hit=[node], may_fail=["service", "redis"]):
        with faults.without(node, "kill"):
            until("the node is not ready", lambda: not is_ready(api(f"/api/v1/nodes/{node}")))
            assert f"host {node} cannot be reached" in refusal(*command, "--finish")
            assert f"except on {node}" in run(*command, "--finish", "--force", limit=1200)
            until("only the account's old value is refused", lambda: refused(old) == SHOP_LOGINS)
        until("the node is ready", lambda: is_ready(api(f"/api/v1/nodes/{node}")))
        quorate.healthy()
        assert "unfinished rotation" in run("kubectl", "quorate", "status")
        run(*command, "--finish", limit=1200)
    assert (refused(old), refused(logins())) == (SHOP_LOGINS, [])
    assert "rotation" not in run("kubectl", "quorate", "status")


SCENARIOS = [
    an_application_gets_a_secret_that_works,
    every_secret_in_the_folder_is_rotated,
    every_secret_in_the_cluster_is_rotated,
    a_rotation_is_forced_while_a_machine_is_dead,
]
