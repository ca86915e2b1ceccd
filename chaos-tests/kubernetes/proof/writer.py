"""The application: runs in a pod on each node, writes through the sidecar, reads each write back, and notes the outcome on the node's disk.

Each line of /ledger/ENGINE has "key", "begun", "ended", "stopping", and as far as it came "acknowledged", "read" or "error".
"""
import io
import itertools
import json
import os
import signal
import threading
import time
import uuid

import pymysql
from pymysql.constants import CR

stopping = threading.Event()


def connect(host, **limits):
    return pymysql.connect(host=host, user="app", password=os.environ["MARIADB"], autocommit=True, **limits)


class Mariadb:
    pause = 0.05

    def __init__(self):
        self.cursor = connect("127.0.0.1").cursor()

    def write(self, key):
        self.cursor.execute("INSERT INTO app.ledger VALUES (%s, @@hostname)", [key])

    def read(self, key):
        # Without the hint, a read this light stays on the primary.
        hint = "/* quorate route to replica */ " * (int(key[-1]) % 2)
        return self.cursor.execute(hint + "SELECT id FROM app.ledger WHERE id = %s", [key]) and self.cursor.fetchone()[0]


class Service(Mariadb):
    """An application without a sidecar, with new connections for each row."""
    pause = 0.5

    def __init__(self):
        self.cursor = None

    def write(self, key):
        self.cursor = connect("mariadb-rw.quorate", connect_timeout=3, read_timeout=20).cursor()
        super().write(key)

    def read(self, key):
        with self.cursor.connection:
            found = super().read(key)
        try:
            self.ask_a_replica()
        except pymysql.OperationalError as error:
            # A connection to `ro` ends with its epoch or its server, and the client must connect again (docs/mysql-router.md).
            if error.args[0] not in (CR.CR_SERVER_LOST, CR.CR_SERVER_GONE_ERROR):
                raise
            self.ask_a_replica()
        return found

    def ask_a_replica(self):
        """It may lag behind another session's write, and must only answer."""
        with connect("mariadb-ro.quorate", connect_timeout=3, read_timeout=20) as database:
            database.query("SELECT 1")


class Unreplicated(Exception):
    """`WAIT` says that no replica has a write. That is no error, and no acknowledgement."""


class Redis:
    pause = 0.1

    def __init__(self):
        import redis
        once = {"retry": redis.retry.Retry(redis.backoff.NoBackoff(), 0), "socket_timeout": None}
        self.redis = redis.Redis("127.0.0.1", password=os.environ["REDIS"], decode_responses=True, single_connection_client=True, **once)

    def write(self, key):
        self.redis.set(key, key)
        if self.redis.wait(1, 500) < 1:
            raise Unreplicated

    def read(self, key):
        return self.redis.get(key)


class S3:
    pause = 0.3

    def __init__(self):
        import minio
        import urllib3
        once = urllib3.PoolManager(retries=False, timeout=120)
        self.s3 = minio.Minio("127.0.0.1:8333", os.environ["S3_ID"], os.environ["S3"], secure=False, region="us-east-1", http_client=once)

    def write(self, key):
        self.s3.put_object("ledger", key, io.BytesIO(key.encode()), len(key))

    def read(self, key):
        return self.s3.get_object("ledger", key).data.decode()


def keep(engine):
    client, life = None, uuid.uuid4().hex[:8]
    with open(f"/ledger/{engine.__name__.lower()}", "a", buffering=1) as ledger:
        for count in itertools.count():
            entry = {"key": f"{life}-{count}", "begun": time.time(), "stopping": stopping.is_set()}
            try:
                client = client or engine()
                client.write(entry["key"])
                entry["acknowledged"] = True
                entry["read"] = client.read(entry["key"])
            except Unreplicated:
                # On this connection every further `WAIT` would cover that write too.
                client = None
            except Exception as error:
                client, entry["error"] = None, repr(error)
            print(json.dumps(entry | {"ended": time.time()}), file=ledger)
            time.sleep(engine.pause * int(os.environ["SLOWDOWN"]))


signal.signal(signal.SIGTERM, lambda *_: stopping.set())
for kind in [Mariadb, Service] + [it for it in (Redis, S3) if it.__name__.upper() in os.environ]:
    threading.Thread(target=keep, args=[kind], daemon=True).start()
stopping.wait()
# Applications finish their work when they are told to stop, and need the router for it.
time.sleep(8)
