"""Load during a rotation, and the checks of old and new values. `old` is a copy of the secrets from before it."""

import itertools
import json
import threading
import time
from pathlib import Path

from engines import cache, refused, s3, sql, variables

ACCOUNTS = ["app", "shop"]
LOGIN_ERRORS = ["Access denied", "is locked", "Authentication", "WRONGPASS", "InvalidAccessKeyId"]


def writer(engine, account):
    """Connects with the account's present variables, and returns a function that writes one key."""
    env = variables(account)
    if engine == "sql":
        cursor = sql(env)
        return lambda key: cursor.execute("INSERT INTO ledger VALUES (%s)", [key])
    if engine == "redis":
        client = cache(env)
        return lambda key: client.set(env["REDIS_PREFIX"] + key, key)
    store = s3(env)
    return lambda key: store.put_object(Bucket=account, Key=key, Body=key * 400)


def create():
    sql(variables("app"), database=False).execute("CREATE DATABASE IF NOT EXISTS app")
    for account in ACCOUNTS:
        sql(variables(account)).execute("CREATE TABLE IF NOT EXISTS ledger (id VARCHAR(40) PRIMARY KEY)")
        writer("s3", account)("first")


def keep_writing(engine, account):
    """Like an application, it reads its variables only when it is restarted: when the file `deployed` changes."""
    deployed = write = None
    with open(f"ledger-{engine}-{account}", "a", buffering=1) as ledger:
        for count in itertools.takewhile(lambda _: not Path("stop-writing").exists(), itertools.count()):
            key, error = f"k{count}", None
            try:
                if deployed != (wanted := Path("deployed").read_text()):
                    deployed, write = wanted, writer(engine, account)
                write(key)
            except Exception as failure:
                error = f"{type(failure)} {failure}"
                print(time.ctime(), engine, account, error, flush=True)
            print(json.dumps([key, error]), file=ledger)
            time.sleep(0.5 if engine == "s3" else 0.1)


def write():
    for pair in itertools.product(["sql", "redis", "s3"], ACCOUNTS):
        threading.Thread(target=keep_writing, args=pair).start()


def nothing_failed():
    for engine, account in itertools.product(["sql", "redis", "s3"], ACCOUNTS):
        attempts = [json.loads(it) for it in Path(f"ledger-{engine}-{account}").read_text().splitlines()]
        keys, env = [key for key, _ in attempts], variables(account)
        assert len(keys) > 50 and not any(error for _, error in attempts), [it for it in attempts if it[1]][:5]
        if engine == "sql":
            cursor = sql(env)
            cursor.execute("SELECT id FROM ledger")
            found = {key for (key,) in cursor.fetchall()}
        elif engine == "redis":
            found = set(cache(env).mget([env["REDIS_PREFIX"] + key for key in keys]))
        else:
            pages = s3(env).get_paginator("list_objects_v2").paginate(Bucket=account)
            found = {it["Key"] for page in pages for it in page["Contents"]}
        assert found >= set(keys), f"{engine} lost {set(keys) - found} of {account}"
        print(f"{engine} as {account}: {len(keys)} writes, none failed or lost")


def logins(env, account):
    return [
        lambda: sql(env).execute("SELECT 1"),
        lambda: cache(env).get(env["REDIS_PREFIX"]),
        lambda: s3(env).list_objects_v2(Bucket=account, MaxKeys=1),
    ]


def accepted(secrets, *accounts):
    for account in accounts:
        for login in logins(variables(account, secrets), account):
            login()


def revoked(secrets, *accounts):
    # Several times, to reach every gateway.
    for account in accounts * 3:
        for login in logins(variables(account, secrets), account):
            refused(LOGIN_ERRORS, login)


def hold_old_sessions():
    """Opens sessions with the old values, which must stop working by the time that the file `revoked` appears."""
    sessions = []
    for env in (variables(account, "old") for account in ACCOUNTS):
        sessions += [(sql(env, port).execute, "SELECT COUNT(*) FROM ledger") for port in (3306, 3307, 3308)]
        sessions.append((cache(env).get, env["REDIS_PREFIX"]))
    for call, argument in sessions:
        call(argument)
    Path("holding").touch()
    while not Path("revoked").exists():
        time.sleep(0.2)
    for call, argument in sessions:
        refused([*LOGIN_ERRORS, "Lost connection", "gone away", "ConnectionError"], call, argument)
