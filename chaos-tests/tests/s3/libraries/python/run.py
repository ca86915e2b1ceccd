"""What applications do with boto3 and s3cmd; prints whatever they get."""

import hashlib
import io
import os
import subprocess
import sys
import tempfile
import urllib.error
import urllib.request

import boto3
from boto3.s3.transfer import TransferConfig
from botocore.config import Config
from botocore.exceptions import ClientError

os.environ["AWS_EC2_METADATA_DISABLED"] = "true"
address, access, secret, bucket = sys.argv[1:5]
MIB = 1 << 20
# Of an answer what does not differ from run to run.
SHOWN = ("ETag", "ContentLength", "ContentType", "Metadata", "ContentRange", "CacheControl", "VersionId", "TagSet", "KeyCount", "IsTruncated")


def shown(value):
    if isinstance(value, dict):
        return {key: value[key] for key in SHOWN if key in value}
    return value


def step(name, action):
    print(name)
    try:
        print(" ", repr(shown(action())).replace(bucket, "BUCKET"))
    except ClientError as error:
        print("  error", error.response["Error"].get("Code"), error.response["ResponseMetadata"]["HTTPStatusCode"])
    except urllib.error.HTTPError as error:
        print("  error", error.code)


def content(seed, size):
    return (hashlib.sha256(str(seed).encode()).digest() * (size // 32 + 1))[:size]


def digest(data):
    return len(data), hashlib.md5(data).hexdigest()


def objects(s3):
    step("create", lambda: s3.create_bucket(Bucket=bucket) and "made")
    step("create again", lambda: s3.create_bucket(Bucket=bucket) and "made")
    step("head bucket", lambda: s3.head_bucket(Bucket=bucket) and "there")
    step("no bucket", lambda: s3.head_bucket(Bucket=bucket + "-none"))
    put = lambda key, body, **more: s3.put_object(Bucket=bucket, Key=key, Body=body, **more)
    get = lambda key, **more: s3.get_object(Bucket=bucket, Key=key, **more)
    step("put", lambda: put("a.txt", b"hello", ContentType="text/plain", Metadata={"who": "me"}, CacheControl="no-store"))
    step("get", lambda: (lambda it: (shown(it), it["Body"].read()))(get("a.txt")))
    step("head", lambda: s3.head_object(Bucket=bucket, Key="a.txt"))
    step("range", lambda: get("a.txt", Range="bytes=1-3")["Body"].read())
    step("suffix", lambda: get("a.txt", Range="bytes=-2")["Body"].read())
    step("range beyond", lambda: get("a.txt", Range="bytes=100-200")["Body"].read())
    step("empty", lambda: (shown(put("empty", b"")), get("empty")["Body"].read()))
    step("nothing", lambda: get("none"))
    step("head nothing", lambda: s3.head_object(Bucket=bucket, Key="none"))
    etag = s3.head_object(Bucket=bucket, Key="a.txt")["ETag"]
    step("not modified", lambda: get("a.txt", IfNoneMatch=etag))
    step("not this one", lambda: get("a.txt", IfMatch='"0"'))
    for key in ("with blank", "zwölf/ü.bin", "a+b=c&d?e#f", "percent%20sign", "deep/er/and/deeper", "quote'\"<>"):
        step(f"key {key}", lambda: (put(key, key.encode()) and get(key)["Body"].read().decode()))
    step("large", lambda: put("large", content(1, 12 * MIB)))
    step("large back", lambda: digest(get("large")["Body"].read()))
    step("copy", lambda: s3.copy_object(Bucket=bucket, Key="copied", CopySource={"Bucket": bucket, "Key": "zwölf/ü.bin"}) and "done")
    step("copied", lambda: get("copied")["Body"].read())
    step("tags", lambda: s3.put_object_tagging(Bucket=bucket, Key="a.txt", Tagging={"TagSet": [{"Key": "k", "Value": "v w"}]}) and "set")
    step("tags back", lambda: s3.get_object_tagging(Bucket=bucket, Key="a.txt"))


def lists(s3):
    keys = lambda it: ([one["Key"] for one in it.get("Contents", [])], [one["Prefix"] for one in it.get("CommonPrefixes", [])])
    step("list", lambda: keys(s3.list_objects_v2(Bucket=bucket)))
    step("folders", lambda: keys(s3.list_objects_v2(Bucket=bucket, Delimiter="/")))
    step("old list", lambda: keys(s3.list_objects(Bucket=bucket, Prefix="deep/", Delimiter="/")))
    pages = s3.get_paginator("list_objects_v2")
    step("pages", lambda: [keys(page)[0] for page in pages.paginate(Bucket=bucket, PaginationConfig={"PageSize": 3})])
    step("start after", lambda: keys(s3.list_objects_v2(Bucket=bucket, StartAfter="copied", MaxKeys=2)))


def parts(s3):
    begun = {}

    def upload():
        begun["id"] = s3.create_multipart_upload(Bucket=bucket, Key="parts", Metadata={"a": "b"})["UploadId"]
        sizes = [5 * MIB, 5 * MIB, 1000]
        ask = lambda nth, size: s3.upload_part(
            Bucket=bucket, Key="parts", UploadId=begun["id"], PartNumber=nth, Body=content(nth, size)
        )["ETag"]
        begun["parts"] = [{"PartNumber": nth, "ETag": ask(nth, size)} for nth, size in enumerate(sizes, 1)]
        return begun["parts"]

    step("parts", upload)
    step("listed", lambda: [(one["PartNumber"], one["Size"]) for one in s3.list_parts(Bucket=bucket, Key="parts", UploadId=begun["id"])["Parts"]])
    finish = lambda: s3.complete_multipart_upload(
        Bucket=bucket, Key="parts", UploadId=begun["id"], MultipartUpload={"Parts": begun["parts"]}
    )
    step("complete", finish)
    step("parts back", lambda: digest(s3.get_object(Bucket=bucket, Key="parts")["Body"].read()))
    step("across parts", lambda: digest(s3.get_object(Bucket=bucket, Key="parts", Range=f"bytes={5 * MIB - 10}-{5 * MIB + 9}")["Body"].read()))

    def abort():
        begun = s3.create_multipart_upload(Bucket=bucket, Key="aborted")["UploadId"]
        s3.upload_part(Bucket=bucket, Key="aborted", UploadId=begun, PartNumber=1, Body=b"x")
        return s3.abort_multipart_upload(Bucket=bucket, Key="aborted", UploadId=begun)["ResponseMetadata"]["HTTPStatusCode"]

    step("abort", abort)
    step("aborted", lambda: s3.head_object(Bucket=bucket, Key="aborted"))
    config = TransferConfig(multipart_threshold=8 * MIB, multipart_chunksize=5 * MIB, max_concurrency=4)
    step("transfer", lambda: s3.upload_fileobj(io.BytesIO(content(2, 17 * MIB)), bucket, "transfer", Config=config))

    def download():
        into = io.BytesIO()
        s3.download_fileobj(bucket, "transfer", into, Config=config)
        return digest(into.getvalue())

    step("transfer back", download)


def ends(s3):
    url = s3.generate_presigned_url("get_object", Params={"Bucket": bucket, "Key": "a.txt"}, ExpiresIn=600)
    step("presigned", lambda: urllib.request.urlopen(url, timeout=60).read())
    # The manual's recipe: boto3 signs links with version 2 by default, which fails for these keys.
    config = s3.meta.config.merge(Config(signature_version="s3v4"))
    recipe = boto3.client("s3", "us-east-1", endpoint_url=f"http://{address}", aws_access_key_id=access, aws_secret_access_key=secret, config=config)
    for key in ("with blank", "zwölf/ü.bin"):
        signed = recipe.generate_presigned_url("get_object", Params={"Bucket": bucket, "Key": key}, ExpiresIn=600)
        assert urllib.request.urlopen(signed, timeout=60).read() == key.encode()
    link = s3.generate_presigned_url("put_object", Params={"Bucket": bucket, "Key": "link", "ContentType": "x/y"}, ExpiresIn=600)
    by_link = urllib.request.Request(link, b"by link", {"Content-Type": "x/y"}, method="PUT")
    step("presigned put", lambda: urllib.request.urlopen(by_link, timeout=60).status)
    step("by link", lambda: s3.get_object(Bucket=bucket, Key="link")["Body"].read())
    wrong = boto3.client("s3", endpoint_url=f"http://{address}", aws_access_key_id=access, aws_secret_access_key="wrong", region_name="us-east-1")
    step("wrong key", lambda: wrong.list_objects_v2(Bucket=bucket))
    step("versions", lambda: s3.get_bucket_versioning(Bucket=bucket).get("Status"))
    everything = [{"Key": one["Key"]} for one in s3.list_objects_v2(Bucket=bucket).get("Contents", [])]
    step("delete many", lambda: len(s3.delete_objects(Bucket=bucket, Delete={"Objects": everything}).get("Deleted", [])))
    step("delete nothing", lambda: s3.delete_object(Bucket=bucket, Key="none")["ResponseMetadata"]["HTTPStatusCode"])
    step("empty list", lambda: s3.list_objects_v2(Bucket=bucket))


def versions(s3):
    """Whichever gateway is asked must know that versions are kept."""
    more = bucket + "-versions"
    s3.create_bucket(Bucket=more)
    for _ in range(4):
        s3.list_objects_v2(Bucket=more)
        s3.put_object(Bucket=more, Key="before", Body=b"x")
    s3.put_bucket_versioning(Bucket=more, VersioningConfiguration={"Status": "Enabled"})
    step("versions have names", lambda: [s3.put_object(Bucket=more, Key="k", Body=b"%d" % n).get("VersionId") is not None for n in range(8)])
    step("the last one counts", lambda: [s3.get_object(Bucket=more, Key="k")["Body"].read() for _ in range(4)])
    step("all are kept", lambda: len(s3.list_object_versions(Bucket=more, Prefix="k")["Versions"]))
    step("a mark", lambda: s3.delete_object(Bucket=more, Key="k").get("DeleteMarker"))
    step("deleted", lambda: s3.get_object(Bucket=more, Key="k"))
    s3.put_bucket_versioning(Bucket=more, VersioningConfiguration={"Status": "Suspended"})
    step("without names", lambda: [s3.put_object(Bucket=more, Key="k", Body=b"%d" % n).get("VersionId") for n in range(4)])
    step("the last one", lambda: [s3.get_object(Bucket=more, Key="k")["Body"].read() for _ in range(4)])


def s3cmd():
    with tempfile.TemporaryDirectory() as folder:
        file = os.path.join(folder, "file")
        with open(file, "wb") as out:
            out.write(content(3, 18 * MIB))
        options = ["--no-ssl", f"--host={address}", f"--host-bucket={address}", f"--access_key={access}", "--no-progress", "--config=/dev/null"]

        def run(*words):
            command = [sys.executable, os.path.join(os.path.dirname(sys.executable), "s3cmd"), *options, *words]
            environment = {**os.environ, "AWS_SECRET_ACCESS_KEY": secret, "AWS_ACCESS_KEY_ID": access}
            done = subprocess.run([*command, f"--secret_key={secret}"], capture_output=True, text=True, env=environment, timeout=200)
            return done.returncode

        at = f"s3://{bucket}"
        step("s3cmd put", lambda: run("put", "--multipart-chunk-size-mb=5", file, f"{at}/file"))
        step("s3cmd ls", lambda: run("ls", "--recursive", at))
        step("s3cmd get", lambda: run("get", f"{at}/file", file + "2"))
        step("s3cmd same", lambda: digest(open(file + "2", "rb").read()))
        step("s3cmd mv", lambda: run("mv", f"{at}/file", f"{at}/moved"))
        step("s3cmd info", lambda: run("info", f"{at}/moved"))
        step("s3cmd recursive", lambda: run("put", "--recursive", folder + "/", f"{at}/folder/"))
        step("s3cmd del", lambda: run("del", "--recursive", "--force", f"{at}/folder/"))
        step("s3cmd none", lambda: run("get", f"{at}/none", file + "3"))
        step("s3cmd rb", lambda: run("rb", "--recursive", "--force", at))


# Checksums in trailers are what newer versions send without being asked.
for sums in ("when_required", "when_supported"):
    print("checksums", sums)
    config = Config(
        retries={"total_max_attempts": 1},
        read_timeout=100,
        s3={"addressing_style": "path"},
        request_checksum_calculation=sums,
        response_checksum_validation=sums,
    )
    client = boto3.client(
        "s3", endpoint_url=f"http://{address}", aws_access_key_id=access, aws_secret_access_key=secret, region_name="us-east-1", config=config
    )
    for part in (objects, lists, parts, ends):
        part(client)
versions(client)
s3cmd()
