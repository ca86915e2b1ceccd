"""run.py redis|s3 LAB FIRST_PORT [KEYS]: runs a recipe of docs/migrate-redis-s3.md from old servers into a lab.

The old servers use eight ports. redis-py and boto3 compare the two sides.
"""

import contextlib
import gzip
import hashlib
import io
import json
import os
import random
import re
import secrets
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import boto3
import botocore.config
import botocore.exceptions
import redis

PAGE = Path(__file__).resolve().parents[5] / "docs/migrate-redis-s3.md"
HOST = "127.0.0.1"
MIB = 1 << 20
WAIT_S = 60


class Recipe:
    """A script of the page and the commands that call it, with loopback addresses for the page's."""

    def __init__(self, name, addresses, variables):
        blocks = re.findall(r"^```text\n(.*?)^```", PAGE.read_text(), re.M | re.S)
        (script,) = (it for it in blocks if it.startswith(f"#!/bin/bash\n# {name} "))
        (self.commands,) = (it for it in blocks if it.startswith(f"bash {name} "))
        Path(name).write_text(script)
        subprocess.run(["shellcheck", name], check=True)
        for shown, real in addresses.items():
            assert self.commands.count(shown) == 2, shown
            self.commands = self.commands.replace(shown, real)
        self.variables = variables

    def run(self, only=None, bucket="", **changed):
        commands = self.commands.replace("BUCKET", bucket)
        if only:
            (commands,) = (it for it in commands.split("&&") if it.split()[2] == only)
        variables = {"PATH": os.environ["PATH"], "HOME": os.getcwd(), **self.variables, **changed}
        start = time.monotonic()
        done = subprocess.run(["bash", "-c", commands], env=variables, stdin=subprocess.DEVNULL, capture_output=True)
        output = (done.stdout + done.stderr).decode(errors="replace")
        for name, value in self.variables.items():
            assert not (name.endswith(("PASSWORD", "SECRET")) and value in output), f"{name} was printed"
        print(f"{only or 'copy, verify'} {bucket}: {done.returncode} in {time.monotonic() - start:.1f} s", flush=True)
        return done.returncode, output

    def ok(self, *arguments, **changed):
        code, output = self.run(*arguments, **changed)
        assert code == 0, output[-4000:]
        return output

    def fails(self, reason, *arguments, **changed):
        code, output = self.run(*arguments, **changed)
        assert code != 0 and reason in output, (code, reason, output[-4000:])


def start(stack, command):
    process = subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    stack.callback(process.wait)
    stack.callback(process.kill)
    return process


def eventually(condition):
    end = time.monotonic() + WAIT_S
    while time.monotonic() < end:
        with contextlib.suppress(redis.RedisError, botocore.exceptions.BotoCoreError, botocore.exceptions.ClientError):
            if condition():
                return
        time.sleep(0.2)
    assert condition()


def old_redis(stack, ports, password):
    processes, nodes = [], [redis.Redis(HOST, port, password=password) for port in ports]
    for port, node in zip(ports, nodes, strict=True):
        Path(f"{port}.conf").write_text(
            f'bind {HOST}\nport {port}\nrequirepass "{password}"\nsave ""\n'
            f"cluster-enabled yes\ncluster-port {port + len(ports)}\ncluster-config-file {port}.nodes\n"
        )
        processes.append(start(stack, ["redis-server", f"{port}.conf"]))
        eventually(node.ping)
    create = ["redis-cli", "--cluster-yes", "--cluster", "create", *(f"{HOST}:{port}" for port in ports)]
    subprocess.run(create, env={**os.environ, "REDISCLI_AUTH": password}, check=True, capture_output=True)
    eventually(lambda: all(node.cluster("INFO")["cluster_state"] == "ok" for node in nodes))
    return processes, nodes


def fill_redis(old, count):
    for key in [b"", bytes(range(256)), b"a\r\nb\n", b" a b ", b"\"'\\", b"\0", b"{tag}x", b"-x", b"k" * 70_000]:
        old.set(key, key)
    old.set("large", random.randbytes(20 * MIB))
    old.set("counter", 1)
    for size in (3, 20_000):
        members = [b"\xff\0\n%d" % n for n in range(size)]
        old.rpush(f"list{size}", *members)
        old.sadd(f"set{size}", *members)
        old.hset(f"hash{size}", mapping={it: it for it in members})
        old.zadd(f"zset{size}", {it: random.random() for it in members})
    old.expire("hash3", 86_400)
    old.pfadd("hyperloglog", *range(5000))
    old.geoadd("geo", (127.0, 37.5, "Seoul"))
    old.setbit("bitmap", 100_000, 1)
    ids = [old.xadd("stream", {"n": n}) for n in range(300)]
    old.xgroup_create("stream", "workers", 0)
    old.xreadgroup("workers", "one", {"stream": ">"}, count=5)
    old.xack("stream", "workers", ids[0])
    old.xdel("stream", ids[1], ids[-1])
    old.xgroup_create("empty stream", "workers", mkstream=True)
    for first in range(0, count, 10_000):
        pipeline = old.pipeline()
        for n in range(first, min(first + 10_000, count)):
            pipeline.set(f"bulk:{n}", f"{n:0100}", px=86_400_000 + n if n % 2 else None)
        pipeline.execute()


def keys_of(client):
    """The type, expiry time and whole value of every key."""
    read = {
        b"string": lambda it, key: it.get(key),
        b"list": lambda it, key: it.lrange(key, 0, -1),
        b"set": lambda it, key: it.smembers(key),
        b"hash": lambda it, key: it.hgetall(key),
        b"zset": lambda it, key: it.zrange(key, 0, -1, withscores=True),
        b"stream": lambda it, key: it.execute_command("XINFO", "STREAM", key, "FULL", "COUNT", 0),
    }
    found, cursor = {}, None
    while cursor != 0:
        cursor, keys = client.scan(cursor or 0, count=2000)
        pipeline = client.pipeline(transaction=False)
        for key in keys:
            pipeline.type(key)
        kinds = pipeline.execute()
        for key, kind in zip(keys, kinds, strict=True):
            read[kind](pipeline.pexpiretime(key), key)
        replies = pipeline.execute()
        found.update(zip(keys, zip(kinds, replies[::2], replies[1::2], strict=True), strict=True))
    return found


def assert_same(wanted, found):
    wrong = [key for key in wanted.keys() | found.keys() if wanted.get(key) != found.get(key)]
    assert not wrong, "\n".join(f"{it!r:.80}: {wanted.get(it)!r:.400} / {found.get(it)!r:.400}" for it in wrong[:20])


def copy_redis(stack, lab, port, count=30_000):
    old_password, new_password = f"a '$ {secrets.token_hex()}", secrets.token_hex()
    processes, nodes = old_redis(stack, range(port, port + 4), old_password)
    old = redis.RedisCluster(HOST, port, password=old_password)
    router = lab["routers"][0]["redis"]
    new = redis.Redis.from_url(f"redis://{router}")
    new.execute_command("ACL", "SETUSER", "mover", "reset", "on", f">{new_password}", "~*", "+@all")
    new.execute_command("ACL", "SETUSER", "reader", "reset", "on", f">{new_password}", "~*", "+@all", "-@write")
    recipe = Recipe(
        "copy-redis",
        {"redis.database.svc:6379": f"{HOST}:{port}", "redis.quorate.svc:6379": router},
        {"OLD_PASSWORD": old_password, "NEW_USER": "mover", "NEW_PASSWORD": new_password},
    )
    assert "verify: 0 keys; the tier has 0" in recipe.ok()

    def old_keys():
        return {key: value for node in nodes for key, value in keys_of(node).items()}

    fill_redis(old, count)
    wanted = old_keys()
    assert len(wanted) > count
    recipe.fails("WRONGPASS", "copy", OLD_PASSWORD="wrong")
    recipe.fails("WRONGPASS", "copy", NEW_PASSWORD="wrong")
    recipe.fails("NOPERM", "copy", NEW_USER="reader")
    recipe.fails("DIFFERS", "verify")
    recipe.ok("copy")
    assert f"verify: {len(wanted)} keys; the tier has {len(wanted)}" in recipe.ok("verify")
    assert_same(wanted, keys_of(new))

    for damage, key in [(new.incr, "counter"), (new.persist, "hash3"), (new.lpop, "list3"), (new.delete, "geo")]:
        damage(key)
        recipe.fails(f'DIFFERS "{key}"', "verify")
        new.restore(key, max(wanted[key.encode()][1], 0), old.dump(key), replace=True, absttl=True)

    # A repeat repairs the tier, and keys that expire meanwhile neither fail it nor become permanent.
    new.incr("counter")
    for n in range(2000):
        old.set(f"brief:{n}", n, px=1 + 3 * n)
    recipe.ok()
    eventually(lambda: not old.exists("brief:1999"))
    assert_same(wanted, keys_of(new))
    assert_same(wanted, old_keys())

    nodes[0].cluster("SETSLOT", 0, "MIGRATING", nodes[1].cluster("MYID"))
    recipe.fails("slots are open", "copy")
    nodes[0].cluster("SETSLOT", 0, "STABLE")
    processes[-1].kill()
    processes[-1].wait()
    recipe.fails("Connection refused", "copy")


def s3_client(address, key, secret):
    config = botocore.config.Config(s3={"addressing_style": "path"}, request_checksum_calculation="when_required")
    keys = {"aws_access_key_id": key, "aws_secret_access_key": secret}
    client = boto3.client("s3", "us-east-1", endpoint_url=f"http://{address}", config=config, **keys)
    # With `Expect`, the upload that follows an empty one hangs at a gateway.
    client.meta.events.register("before-sign.s3", lambda request, **_: request.headers.__delitem__("Expect"))
    return client


def old_seaweedfs(stack, port, secret):
    identity = {"name": "old", "credentials": [{"accessKey": "old", "secretKey": secret}], "actions": ["Admin"]}
    Path("s3.json").write_text(json.dumps({"identities": [identity]}))
    command = f"""weed server -dir=. -ip={HOST} -ip.bind={HOST} -volume.max=100 -master.peers=none
        -master.telemetry=false -master.volumeSizeLimitMB=64 -filer -filer.localSocket=filer.sock
        -s3 -s3.localSocket=s3.sock -s3.config=s3.json -s3.port.iceberg=0""".split()
    for at, role in enumerate(["s3", "master", "volume", "filer"], port):
        command += [f"-{role}.port={at}", f"-{role}.port.grpc={at + 4}"]
    start(stack, command)
    old = s3_client(f"{HOST}:{port}", "old", secret)
    eventually(lambda: old.put_object(Bucket="ready", Key="ready", Body=bytes(MIB)))
    return old


def fill_s3(old):
    def put(key, body, **headers):
        old.put_object(Bucket="data", Key=key, Body=body, **{"ContentType": "application/x-model", **headers})

    headers = {
        "CacheControl": "max-age=60, private",
        "ContentDisposition": 'attachment; filename="a b.txt"',
        "ContentLanguage": "ko",
        "ContentType": "text/plain; charset=utf-8",
        "Metadata": {"owner": 'a, "b"', "with_underscore": "%20+"},
    }
    put("compressible.txt", b"text " * 100_000, **headers)
    put("empty", b"", **headers)
    put("page.html", gzip.compress(b"text " * 100_000), ContentEncoding="gzip", **headers)
    put("archive.gz", gzip.compress(b"text " * 100_000), ContentType="application/gzip")
    for key in [" a b ", "a+b%20c%", "?#&=;:*", "\"'<>", "한/글", "\u00e9", "e\u0301", "A", "a", ".d/-x", "k" * 255]:
        put(key, key.encode())
    for key in ["new\nline", "a\tb\rc", "control\x01\x7f", "dir \n+%/x", "\uff0f", "\uff0e", "\u201bx", "\u240a"]:
        put(key, key.encode())
    for n in range(25):
        put(f"pages/a +%41 {n}", b"%d" % n)
    old.upload_fileobj(io.BytesIO(random.randbytes(40 * MIB)), "data", "multipart", headers)
    packed = io.BytesIO(gzip.compress(random.randbytes(20 * MIB), 1))
    old.upload_fileobj(packed, "data", "multipart gzip", {"ContentEncoding": "gzip", **headers})


def objects_of(client, bucket):
    """The digest, headers and user metadata of every object."""
    names = ["CacheControl", "ContentDisposition", "ContentEncoding", "ContentLanguage", "ContentType"]
    found = {}
    for page in client.get_paginator("list_objects_v2").paginate(Bucket=bucket):
        for entry in page.get("Contents", []):
            got = client.get_object(Bucket=bucket, Key=entry["Key"])
            metadata = {name.lower(): value for name, value in got["Metadata"].items()}
            found[entry["Key"]] = hashlib.sha256(got["Body"].read()).hexdigest(), [*map(got.get, names)], metadata
    return found


def copy_s3(stack, lab, port):
    old_secret, new_secret, router = secrets.token_hex(), lab["accounts"]["app"]["password"], lab["routers"][0]["s3"]
    old, new = old_seaweedfs(stack, port, old_secret), s3_client(router, "app", new_secret)
    recipe = Recipe(
        "copy-s3",
        {"OLD_GATEWAY:8333": f"{HOST}:{port}", "ROUTER:8333": router},
        # Short listing pages, so that some end at an odd key.
        {"OLD_KEY": "old", "OLD_SECRET": old_secret, "NEW_SECRET": new_secret, "RCLONE_S3_LIST_CHUNK": "7"},
    )
    fill_s3(old)
    wanted = objects_of(old, "data")
    assert len(wanted) == 50, len(wanted)
    recipe.fails("SignatureDoesNotMatch", "copy", "data", OLD_SECRET="wrong")
    recipe.fails("SignatureDoesNotMatch", "copy", "data", NEW_SECRET="wrong")
    recipe.fails("not found", "copy", "misspelt")
    # With these cutoffs, the large objects take the path of those over 256 MiB.
    recipe.ok(bucket="data", RCLONE_S3_UPLOAD_CUTOFF="16M", RCLONE_MULTI_THREAD_CUTOFF="16M")
    found = objects_of(new, "data")
    for _, _, metadata in found.values():
        # The page says that rclone adds these.
        del metadata["mtime"], metadata["btime"]
    assert_same(wanted, found)
    assert_same(wanted, objects_of(old, "data"))

    small = {"Bucket": "small", "Key": "a b", "Body": b"one", "ContentType": "a/b", "Metadata": {"owner": "me"}}
    old.put_object(**small)
    for reason, damage in [("differ", {"Body": b"two"}), ("Owner", {"Metadata": {}}), ("a/b", {"ContentType": "c/d"})]:
        new.put_object(**small | damage)
        recipe.fails(reason, "verify", "small")
        recipe.ok(bucket="small")
    for n in range(20):
        old.put_object(**small | {"Key": f"{n}/a b"} | ({"Tagging": "stage=live"} if n % 2 else {}))
    old.put_object(**small | {"Key": "lossy", "Expires": "2040-01-01", "Metadata": {"mtime": "x", "tier": "gold"}})
    code, output = recipe.run(bucket="small")
    tagged = range(1, 20, 2)
    lost = {f"{n}/a%20b X-Amz-Tagging-{name}" for n in tagged for name in ("Count", "Stage")}
    lost |= {"lossy Expires", "lossy X-Amz-Meta-Mtime", "lossy X-Amz-Meta-Tier"}
    assert code != 0 and set(re.findall("not copied: /small/(.*?):", output)) == lost, output
    for client in (old, new):
        client.delete_object(Bucket="small", Key="lossy")
    for n in tagged:
        tags = old.get_object_tagging(Bucket="small", Key=f"{n}/a b")["TagSet"]
        new.put_object_tagging(Bucket="small", Key=f"{n}/a b", Tagging={"TagSet": tags})
    recipe.ok("verify", "small")


def main():
    os.environ["AWS_EC2_METADATA_DISABLED"] = "true"
    engine, folder, *numbers = sys.argv[1:]
    lab = json.loads(Path(folder, "lab.json").read_text())
    with tempfile.TemporaryDirectory() as work, contextlib.chdir(work), contextlib.ExitStack() as stack:
        {"redis": copy_redis, "s3": copy_s3}[engine](stack, lab, *map(int, numbers))


if __name__ == "__main__":
    main()
