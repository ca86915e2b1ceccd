"""Backs up all three engines, destroys every disk, and restores the tier as docs/kubernetes.md describes.

The scenarios keep their state in files, so `FROM` can repeat any of them on a kept cluster.
"""

import io
import json
import os
import random
import shutil
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime

from . import ledger, manifests, quorate
from .cluster import NODES, STATE, api, apply, kubectl, lab, parse, prepare, run, say, until

FOLDER, REPOSITORY, KEY, EXPECTED = (STATE / name for name in ["tier", "repository", "backup.key", "expected.json"])
BACKUP = {"claim": "backups", "key_secret": "backup-key", "schedule": {"interval_s": 0, "drill_interval_s": 0}}
KEYS = {f"key:{number}": f"value {number}" for number in range(200)}
OBJECTS = {"small": b"small", "folder/large": random.Random(1).randbytes(1 << 20)}


def claim_repository():
    """Every node sees the same directory, as with NFS."""
    size, shared = {"storage": "1Gi"}, {"storageClassName": "", "accessModes": ["ReadWriteMany"]}
    volume = shared | {"capacity": size, "hostPath": {"path": str(REPOSITORY)}}
    claim = shared | {"resources": {"requests": size}, "volumeName": "backups"}
    objects = [
        {"kind": "PersistentVolume", "metadata": {"name": "backups"}, "spec": volume},
        {"kind": "PersistentVolumeClaim", "metadata": {"name": "backups"}, "spec": claim},
    ]
    apply(*({"apiVersion": "v1"} | it for it in objects), options="-n quorate")


def attach_repository():
    """What the operator provides."""
    kubectl("apply -f", FOLDER / "namespace.yaml")
    claim_repository()
    secret = {"kind": "Secret", "metadata": {"name": "backup-key"}, "stringData": {"key": KEY.read_text()}}
    apply({"apiVersion": "v1"} | secret, options="-n quorate")


def install():
    kubectl("apply -k", FOLDER)
    quorate.protected()
    until("Redis serves every slot", lambda: cache().mget(list(KEYS)), 300, pause=2)
    until("S3 responds", lambda: ledger.s3().list_buckets() is not None, 400, pause=2)
    until("the worker has opened the repository", lambda: quorate.status()["backup"]["clusters"], 200, pause=2)


def cache():
    password = quorate.secret("redis", "redis")
    return ledger.cache(password=password)


def ask(command):
    """The plugin's own probe for a live supervisor can time out on a saturated machine."""
    return kubectl(f"exec -n quorate supervisor-0 -- quorate {command}")


def insert():
    ledger.sql("INSERT INTO app.orders (note) SELECT UUID() FROM app.seq_1_to_20", "COMMIT")


def checksum(table):
    return ledger.sql("BEGIN", f"CHECKSUM TABLE {table}")[0][1]


def archived_until():
    clusters = quorate.status()["backup"]["clusters"]
    return next(it["restorable_to_unix_ms"] for it in clusters if it["cluster"] == "mariadb") / 1000


def a_tier_with_backups_installs():
    if not KEY.exists():
        prepare("mariadb", "redis", "seaweedfs")
        REPOSITORY.mkdir()
        os.chown(REPOSITORY, 999, 999)
        run("quorate", "backup", "keygen", KEY)
    manifests.folder(FOLDER.name, **manifests.SMALL, secrets="cluster", routers=1, backup=BACKUP)
    attach_repository()
    run("quorate", "secrets", "make", FOLDER)
    install()


def a_table_that_was_dropped_after_a_backup_under_load_is_restored():
    ledger.sql("CREATE OR REPLACE DATABASE app", "CREATE TABLE app.orders (id SERIAL PRIMARY KEY, note TEXT)")
    keys, store = cache(), ledger.s3()
    for key, value in KEYS.items():
        keys.set(key, value, ex=86400)
    if not store.bucket_exists("files"):
        store.make_bucket("files")
    for name, body in OBJECTS.items():
        store.put_object("files", name, io.BytesIO(body), len(body), metadata={"owner": "app"})
    with ThreadPoolExecutor() as pool:
        backup = pool.submit(ask, "backup create")
        while not backup.done():
            insert()
            time.sleep(0.3)
        say(backup.result().strip())
    # Only the binlog archive has these rows. Its times are whole seconds.
    insert()
    time.sleep(3)
    point = datetime.now(UTC).strftime("%FT%TZ")
    time.sleep(3)
    expected = {"point": point, "checksum": checksum("app.orders"), "password": quorate.secret("mariadb", "app")}
    assert expected["checksum"]
    EXPECTED.write_text(json.dumps(expected))
    ledger.sql("DROP TABLE app.orders")
    dropped = time.time()
    until("the archive has the DROP", lambda: archived_until() > dropped + 1)
    ask(f"restore --table app.orders --as app.restored --to-time {point}")
    assert checksum("app.restored") == expected["checksum"]


def every_disk_and_secret_is_destroyed():
    for node in NODES:
        lab("crash", node)
        shutil.rmtree(STATE / node / "srv/quorate")
    kubectl("delete -n quorate statefulsets,deployments,replicasets,jobs,cronjobs --all --ignore-not-found")
    kubectl("delete -n quorate pods --all --force --ignore-not-found")
    for node in NODES:
        lab("boot", node)
    kubectl("delete namespace quorate --ignore-not-found")
    kubectl("delete pv --all")
    shutil.rmtree(FOLDER, ignore_errors=True)
    quorate.secret.cache_clear()
    quorate.trust.cache_clear()
    for node in NODES:
        until(f"{node} has booted", lambda node=node: lab("sh", node, "ctr", "version"))
    apply(*parse(run("local-volumes", *NODES)))
    assert not [file for node in NODES for file in (STATE / node / "srv/quorate").glob("*/*")]


def mariadb_is_restored_from_the_repository_and_the_key():
    run("quorate", "restore", "--new-tier", "--repository", REPOSITORY / "quorate", "--key", KEY, "--files-to", FOLDER)
    run("quorate", "manifests", FOLDER)
    attach_repository()
    run("quorate", "secrets", "make", FOLDER)
    kubectl("apply -l app.kubernetes.io/name=quorate -k", FOLDER)
    kubectl("delete job -n quorate restore-mariadb --ignore-not-found")
    point = json.loads(EXPECTED.read_text())["point"]
    kubectl("apply -f -", stdin=run("quorate", "manifests", FOLDER, "--restore", "--to-time", point))
    job = "/apis/batch/v1/namespaces/quorate/jobs/restore-mariadb"
    outcome = until("the Job ends", lambda: api(job)["status"].keys() & {"succeeded", "failed"}, 300)
    assert outcome == {"succeeded"}, kubectl("logs -n quorate job/restore-mariadb")
    kubectl("delete job -n quorate -l app.kubernetes.io/name=quorate-restore")


def the_new_tier_has_all_data_and_is_backed_up_again():
    expected = json.loads(EXPECTED.read_text())
    install()
    assert quorate.secret("mariadb", "app") == expected["password"]
    assert checksum("app.orders") == expected["checksum"]
    say(ask(f"restore --new-tier --finish --to-time {expected['point']}").strip())
    assert cache().mget(list(KEYS)) == list(KEYS.values())
    assert 0 < cache().ttl("key:0") < 86400
    for name, body in OBJECTS.items():
        response = ledger.s3().get_object("files", name)
        assert (response.data, response.headers["x-amz-meta-owner"]) == (body, "app"), name
    restored = time.time()
    ask("backup create")
    until("the new tier is archived", lambda: archived_until() > restored)


SCENARIOS = [
    a_tier_with_backups_installs,
    a_table_that_was_dropped_after_a_backup_under_load_is_restored,
    every_disk_and_secret_is_destroyed,
    mariadb_is_restored_from_the_repository_and_the_key,
    the_new_tier_has_all_data_and_is_backed_up_again,
]
