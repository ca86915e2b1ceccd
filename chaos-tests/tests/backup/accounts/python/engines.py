"""Stock clients that log in with the variables of an application's file. None of them retries a write."""

from pathlib import Path
from urllib.parse import urlsplit

import pymysql
import redis

# Longer than the router holds any request.
TIMEOUT_S = 60


def variables(account, secrets="tier/secrets"):
    """Those of a declared account, or the same for `app`."""
    if account != "app":
        return dict(line.split("=", 1) for line in Path(secrets, "accounts", f"{account}.env").read_text().splitlines())
    sql, cache, key, key_id = (Path(secrets, it).read_text() for it in ["mariadb/app", "redis", "s3", "s3.id"])
    return {
        "DATABASE_URL": f"mysql://app:{sql}@127.0.0.1:3306/app",
        "REDIS_URL": f"redis://:{cache}@127.0.0.1:6379/0",
        "REDIS_PREFIX": "app:",
        "AWS_ENDPOINT_URL": "http://127.0.0.1:8333",
        "AWS_ACCESS_KEY_ID": key_id,
        "AWS_SECRET_ACCESS_KEY": key,
    }


def sql(env, port=None, database=True):
    url = urlsplit(env["DATABASE_URL"])
    login = {"user": url.username, "password": url.password, "database": url.path[1:] if database else None}
    server = {"host": url.hostname, "port": port or url.port, "read_timeout": TIMEOUT_S}
    return pymysql.connect(autocommit=True, **login, **server).cursor()


def cache(env):
    options = {"socket_timeout": TIMEOUT_S, "decode_responses": True, "single_connection_client": True}
    return redis.from_url(env["REDIS_URL"], retry=redis.retry.Retry(redis.backoff.NoBackoff(), 0), **options)


def s3(env, endpoint=None):
    import boto3
    from botocore.config import Config

    config = Config(retries={"total_max_attempts": 1}, read_timeout=TIMEOUT_S, proxies={})
    login = {"aws_access_key_id": env["AWS_ACCESS_KEY_ID"], "aws_secret_access_key": env["AWS_SECRET_ACCESS_KEY"]}
    endpoint = endpoint or env["AWS_ENDPOINT_URL"]
    return boto3.Session().client("s3", "us-east-1", endpoint_url=endpoint, config=config, **login)


def refused(expected, call, *arguments, **options):
    """Calls something that must fail with an error that contains one of the `expected` texts."""
    try:
        result = call(*arguments, **options)
    except Exception as error:
        assert any(it in f"{type(error)} {error}" for it in expected), f"{arguments} {options}: {error}"
    else:
        raise AssertionError(f"{arguments} {options} was allowed: {result}")
