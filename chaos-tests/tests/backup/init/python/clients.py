"""Stock clients of the three engines, connected to the local router. None of them retries a write.

Each library is imported on first use, because most steps need none and boto3 takes a second to load.
"""

import os
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

# Longer than the router holds any request.
TIMEOUT_S = 60


def secret(name):
    return Path("tier/secrets", name).read_text().strip()


def value(key):
    """Long enough that SeaweedFS stores it on volume servers, not with the metadata."""
    return key.encode() * 400


class Mariadb:
    name, pause_s = "MariaDB", 0.05

    def __init__(self):
        import pymysql

        login = {"user": "app", "password": secret("mariadb/app")}
        self.cursor = pymysql.connect(host="127.0.0.1", autocommit=True, read_timeout=TIMEOUT_S, **login).cursor()

    def create(self):
        self.cursor.execute("CREATE DATABASE IF NOT EXISTS app")
        self.cursor.execute("CREATE TABLE IF NOT EXISTS app.ledger (id VARCHAR(40) PRIMARY KEY, content BLOB)")

    def write(self, key):
        self.cursor.execute("INSERT INTO app.ledger VALUES (%s, %s)", [key, value(key)])

    def read(self, keys):
        self.cursor.execute("SELECT id, content FROM app.ledger")
        rows = dict(self.cursor.fetchall())
        return [rows.get(key) for key in keys]


class Redis:
    name, pause_s = "Redis", 0.05

    def __init__(self):
        import redis

        once = redis.retry.Retry(redis.backoff.NoBackoff(), 0)
        self.redis = redis.Redis("127.0.0.1", password=secret("redis"), socket_timeout=TIMEOUT_S, retry=once)

    def create(self):
        self.redis.dbsize()

    def write(self, key):
        assert self.redis.set(key, value(key))

    def read(self, keys):
        return self.redis.mget(keys)


class S3:
    name, pause_s = "S3", 0.2

    def __init__(self):
        import boto3
        from botocore.config import Config

        os.environ["AWS_EC2_METADATA_DISABLED"] = "true"
        config = Config(retries={"total_max_attempts": 1}, read_timeout=TIMEOUT_S, proxies={})
        login = {"aws_access_key_id": "app", "aws_secret_access_key": secret("s3")}
        self.s3 = boto3.client("s3", "us-east-1", endpoint_url="http://127.0.0.1:8333", config=config, **login)

    def create(self):
        if not self.s3.list_buckets()["Buckets"]:
            self.s3.create_bucket(Bucket="ledger")
        # The first upload waits for the bucket's volumes.
        self.write("first")

    def write(self, key):
        self.s3.put_object(Bucket="ledger", Key=key, Body=value(key))

    def read(self, keys):
        with ThreadPoolExecutor(4) as pool:
            return list(pool.map(self.get, keys))

    def get(self, key):
        try:
            return self.s3.get_object(Bucket="ledger", Key=key)["Body"].read()
        except self.s3.exceptions.NoSuchKey:
            return None
