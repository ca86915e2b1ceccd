"""Adopts a MariaDB in the namespace `database` as docs/migrate.md describes, loses a machine, reverts and adopts again.

Writers use the old primary and the tier at the same time throughout, so a write that the wrong one accepts is missed.
"""

import itertools
import subprocess
import threading
import time
from contextlib import suppress

import pymysql

from . import faults, manifests, quorate
from .cluster import STATE, apply, kubectl, lab, pods, prepare, refusal, rolled_out, run, say, until

FOLDER, PASSWORD_FILE, MAXSCALE = (STATE / name for name in ["tier", "mover.txt", "maxscale.cnf"])
PASSWORD = "old-secret"
ADOPT = ["quorate", "adopt", "--kubernetes", FOLDER, "--source-user=mover", f"--source-password-file={PASSWORD_FILE}"]
SERVER = f"""
mariadb-install-db --no-defaults --datadir=/tmp/data --skip-test-db --force
cat >/tmp/init.sql <<END
CREATE USER mover IDENTIFIED BY '{PASSWORD}', shop IDENTIFIED BY '{PASSWORD}';
GRANT ALL ON *.* TO mover;
GRANT ALL ON shop.* TO shop;
CREATE DATABASE shop;
CREATE TABLE shop.ledger (id VARCHAR(40) PRIMARY KEY, at TIMESTAMP DEFAULT NOW(), day DATE AS (DATE(at)) STORED);
END
exec mariadbd --no-defaults --datadir=/tmp/data --socket=/tmp/socket --init-file=/tmp/init.sql --skip-name-resolve \\
  --log-bin=binlog --binlog-format=ROW
"""
acknowledged = {"source": [], "tier": []}


def connect(side):
    host = pods("database")["db-0"]["status"]["podIP"] if side == "source" else quorate.addresses("mariadb-router-")[0]
    return pymysql.connect(
        host=host, user="shop", password=PASSWORD, autocommit=True, connect_timeout=3, read_timeout=20
    )


def write(side, name):
    keys = (f"{side}-{name}-{number}" for number in itertools.count())
    while True:
        with suppress(pymysql.Error, OSError, IndexError), connect(side) as connection:
            for key in keys:
                connection.cursor().execute("INSERT INTO shop.ledger (id) VALUES (%s)", [key])
                acknowledged[side].append(key)
                time.sleep(0.02)
        time.sleep(0.3)


def has_every_write(side):
    before = {name: len(keys) for name, keys in acknowledged.items()}
    until(f"the {side} takes writes", lambda: len(acknowledged[side]) > before[side] + 200)
    assert all(len(keys) == before[name] for name, keys in acknowledged.items() if name != side)
    expected = set(acknowledged["source"] + acknowledged["tier"])
    with connect(side) as connection, connection.cursor() as cursor:
        cursor.execute("SELECT id FROM shop.ledger WHERE day = DATE(at)")
        lost = expected - {key for (key,) in cursor}
    say(f"{side}: {len(expected)} acknowledged, {len(lost)} lost")
    assert not lost, sorted(lost)[:5]


def follow(*options):
    process = subprocess.Popen([*ADOPT, *options], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    lines = []
    threading.Thread(target=lambda: [lines.append(line) for line in process.stdout], daemon=True).start()
    until("it follows", lambda: any("following" in line for line in lines) or process.poll() is not None, 300)
    assert process.poll() is None, "".join(lines)
    return process


def switch(follower, *options):
    say(next(line for line in run(*ADOPT, *options).splitlines() if "paused" in line))
    assert follower.wait(120) == 0


def start_old_database(zone):
    kubectl("create namespace database")
    labels, metadata = {"app": "db"}, {"name": "db", "namespace": "database"}
    server = {
        "name": "db",
        "image": "mariadb:10.11",
        "command": ["sh", "-ec", SERVER],
        "env": [{"name": "TZ", "value": zone}],
    }
    template = {"metadata": {"labels": labels}, "spec": {"containers": [server]}}
    spec = {"serviceName": "db", "selector": {"matchLabels": labels}, "template": template}
    apply(
        {
            "apiVersion": "v1",
            "kind": "Service",
            "metadata": metadata,
            "spec": {"clusterIP": "None", "selector": labels},
        },
        {"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": metadata, "spec": spec},
    )
    PASSWORD_FILE.write_text(PASSWORD)


def start_writers():
    for side, name in itertools.product(acknowledged, "ab"):
        threading.Thread(target=write, args=[side, name], daemon=True).start()
    has_every_write("source")


def a_tier_installs_beside_the_old_database():
    prepare("mariadb")
    start_old_database("KST-9")
    cluster = {"memory_mib": 768, "settings": {"default_time_zone": "Asia/Seoul"}}
    kubectl(
        "apply -k", manifests.folder(FOLDER.name, clusters={"mariadb": cluster}, secrets="cluster", sidecar="classic")
    )
    rolled_out("statefulset/db", "database")
    quorate.healthy()
    # The second server does not exist.
    MAXSCALE.write_text("".join(f"[db{n}]\ntype=server\naddress=db-{n}.db.database\n" for n in range(2)))


def the_old_primary_is_adopted_under_load():
    start_writers()
    refused = refusal(*ADOPT, "--maxscale", MAXSCALE, "--cutover", "--dry-run")
    assert "ended with 4" in refused and "obstacles: 1" in refused and "db-1" in refused, refused
    # The pod outlives the terminal.
    follow("--maxscale", MAXSCALE).kill()
    assert PASSWORD not in kubectl("get pods -n quorate -o yaml")
    switch(follow("--maxscale", MAXSCALE), "--cutover", "--old-failover-off")
    has_every_write("tier")


def the_tier_fails_over_and_the_writes_return():
    follower = follow("--follow-back")
    spared = {pods("database")["db-0"]["spec"]["nodeName"], quorate.machine("adopt-mariadb-follow-back")}
    if faults.machine_of_primary() in spared:
        kubectl(
            "quorate switchover --to",
            next(f"mariadb-{n}" for n in range(3) if quorate.machine(f"mariadb-{n}") not in spared),
        )
        quorate.protected()
    old, node = quorate.primary(), faults.machine_of_primary()
    quorate.away.add(node)
    lab("kill", node)
    say(f"power cut of {node}: {old} -> {quorate.primary(but=old)}")
    has_every_write("tier")
    lab(faults.UNDO["kill"], node)
    quorate.away.discard(node)
    quorate.healthy()
    switch(follower, "--revert")
    has_every_write("source")


def the_old_primary_is_adopted_again():
    switch(follow(), "--cutover", "--old-failover-off")
    has_every_write("tier")
    until("the pods and their Secrets are gone", lambda: "adopt-" not in kubectl("get pods,secrets -n quorate"), 180)


SCENARIOS = [
    a_tier_installs_beside_the_old_database,
    the_old_primary_is_adopted_under_load,
    the_tier_fails_over_and_the_writes_return,
    the_old_primary_is_adopted_again,
]
