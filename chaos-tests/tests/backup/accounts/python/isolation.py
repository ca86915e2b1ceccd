"""Tries each of the accounts `shop` and `blog` against the other's rows, keys, functions and objects."""

import http.client
from urllib.parse import urlsplit

from engines import cache, refused, s3, sql, variables

# `shop` owns the database `shop_1`, and `blog` owns `shopx1`, which the former matches as a pattern.
PAIRS = [("shop", "blog"), ("blog", "shop")]
GATEWAY = "http://10.0.0.1:8334"


def fill():
    for account, _ in PAIRS:
        env = variables(account)
        cursor = sql(env)
        cursor.execute("CREATE TABLE IF NOT EXISTS private (n INT PRIMARY KEY)")
        cursor.execute("CREATE OR REPLACE FUNCTION seven() RETURNS INT RETURN 7")
        cursor.execute("CREATE OR REPLACE TRIGGER fill BEFORE INSERT ON private FOR EACH ROW SET NEW.n = seven()")
        cursor.execute("INSERT IGNORE INTO private VALUES (0)")
        cache(env).set(env["REDIS_PREFIX"] + "private", account)
        s3(env).put_object(Bucket=account, Key="private", Body=account)
    cache(variables("app")).function_load(
        "#!lua name=shared\nredis.register_function('one', function() return 1 end)", True
    )


def is_intact():
    for account, _ in PAIRS:
        env = variables(account)
        cursor = sql(env)
        cursor.execute("SELECT n, seven() FROM private")
        assert cursor.fetchall() == ((7, 7),)
        assert cache(env).get(env["REDIS_PREFIX"] + "private") == account
        assert s3(env).get_object(Bucket=account, Key="private")["Body"].read() == account.encode()
    assert cache(variables("app")).fcall("one", 0) == 1


def rows(env, other):
    database = urlsplit(other["DATABASE_URL"]).path[1:]
    for port in 3306, 3307, 3308:
        cursor = sql(env, port)
        for statement in [
            f"SELECT * FROM {database}.private",
            f"SELECT {database}.seven()",
            f"DROP FUNCTION {database}.seven",
            f"DROP DATABASE {database}",
            "SELECT * FROM mysql.global_priv",
            "SELECT * FROM seaweedfs.filemeta",
            "CREATE USER intruder",
        ]:
            refused(["denied", "read-only"], cursor.execute, statement)


def keys(env, other):
    client, own, key = cache(env), env["REDIS_PREFIX"] + "copy", other["REDIS_PREFIX"] + "private"
    for command in [
        ["GET", key],
        ["DEL", key],
        ["PUBLISH", key, "x"],
        ["EVAL", "return redis.call('GET', KEYS[1])", 1, key],
        ["EVAL", "return redis.call('KEYS', '*')", 1, own],
        ["KEYS", "*"],
        ["SCAN", 0],
        ["RANDOMKEY"],
        ["FLUSHDB"],
        ["FUNCTION", "FLUSH"],
        ["FUNCTION", "DELETE", "shared"],
        ["FUNCTION", "LIST", "WITHCODE"],
        ["SCRIPT", "FLUSH"],
        ["CONFIG", "GET", "masterauth"],
        ["ACL", "LIST"],
    ]:
        refused(["NoPermission", "can't run this command", "ACL failure"], client.execute_command, *command)


def signed(env, endpoint, method, path, headers=None, body=b""):
    """The status of a request whose path no library has normalised."""
    from botocore.auth import S3SigV4Auth
    from botocore.awsrequest import AWSRequest
    from botocore.credentials import Credentials

    request = AWSRequest(method, endpoint + path, headers, body)
    S3SigV4Auth(Credentials(env["AWS_ACCESS_KEY_ID"], env["AWS_SECRET_ACCESS_KEY"]), "s3", "us-east-1").add_auth(
        request
    )
    connection = http.client.HTTPConnection(urlsplit(endpoint).netloc, timeout=60)
    connection.request(method, path, body, dict(request.headers))
    return connection.getresponse().status


def objects(env, own, other):
    router = env["AWS_ENDPOINT_URL"]
    for endpoint in router, GATEWAY:
        client, target = s3(env, endpoint), {"Bucket": own, "Key": "copy"}
        client.copy_object(CopySource=f"{own}/private", **target)
        part = target | {"PartNumber": 1, "UploadId": client.create_multipart_upload(**target)["UploadId"]}
        for call, options in [
            (client.get_object, {"Bucket": other, "Key": "private"}),
            (client.put_object, {"Bucket": other, "Key": "private"}),
            (client.delete_object, {"Bucket": other, "Key": "private"}),
            (client.list_objects_v2, {"Bucket": other}),
            (client.copy_object, target | {"CopySource": f"{other}/private"}),
            (client.upload_part_copy, part | {"CopySource": f"{other}/private"}),
            (client.put_bucket_policy, {"Bucket": own, "Policy": "{}"}),
            (client.create_bucket, {"Bucket": "another"}),
        ]:
            refused(["AccessDenied"], call, **options)
        for path in f"{own}/../{other}/private", f"{own}/a%5C..%5C..%5C{other}/private":
            assert signed(env, endpoint, "GET", f"/{path}") == 403, path
            assert signed(env, endpoint, "PUT", f"/{own}/copy", {"x-amz-copy-source": path}) == 403, path
    for key in f"../{other}/private", f"&#46;&#46;/{other}/private":
        body = f"<Delete><Object><Key>{key}</Key></Object>{' ' * 300_000}</Delete>".encode()
        assert signed(env, router, "POST", f"/{own}?delete=", body=body) == 501, key


def check():
    for own, other in PAIRS:
        rows(variables(own), variables(other))
        keys(variables(own), variables(other))
        objects(variables(own), own, other)
    reader = s3(variables("shop"))
    s3(variables("app")).put_object(Bucket="models", Key="public", Body="model")
    reader.copy_object(Bucket="shop", Key="model", CopySource="models/public")
    refused(["AccessDenied"], reader.delete_object, Bucket="models", Key="public")
    is_intact()
