"""What the platform's S3 keys allow, and what a support bundle gives away."""

import base64
import io
import json
import tarfile

import minio
from minio.commonconfig import ENABLED
from minio.sseconfig import Rule, SSEConfig
from minio.versioningconfig import VersioningConfig

from . import ledger, quorate, restore
from .cluster import STATE, api, kubectl, pods, refusal, run, say
from .inference import NAMESPACE


def secrets(namespace):
    """The values of one line, by Secret and key. Access key IDs and the list of rotations are not secret."""
    found = api(f"/api/v1/namespaces/{namespace}/secrets")["items"]
    encoded = {(it["metadata"]["name"], key): value for it in found for key, value in it.get("data", {}).items()}
    decoded = {name: base64.b64decode(value).decode().strip() for name, value in encoded.items()}
    private = {name: it for name, it in decoded.items() if not name[1].endswith(".id") and name[1] != "rotations.json"}
    return {name: value for name, value in private.items() if value and "\n" not in value}


def client(account, key):
    return minio.Minio(f"{ledger.router()}:8333", account, key, secure=False, region="us-east-1")


def error_code(call, *arguments):
    try:
        call(*arguments)
    except minio.S3Error as error:
        return error.code
    return None


def assert_changes_nothing(store, bucket):
    codes = [
        error_code(store.put_object, bucket, "new", io.BytesIO(b"x"), 1),
        error_code(store.remove_object, bucket, "repository/scale/config.pbtxt"),
        error_code(store.set_bucket_versioning, bucket, VersioningConfig(ENABLED)),
        error_code(store.delete_bucket_policy, bucket),
        error_code(store.remove_bucket, bucket),
        error_code(store.make_bucket, "another"),
    ]
    assert set(codes) == {"AccessDenied"}, (bucket, codes)


def nothing_in_a_pool_that_reads_s3_lets_a_model_change_a_bucket():
    known = secrets("quorate") | secrets(NAMESPACE)
    own = known["triton", "s3"]
    for name, pod in pods(NAMESPACE, "triton-").items():
        (container,) = (it for it in pod["spec"]["containers"] if it["name"] == "triton")
        mounts = " ".join(it["mountPath"] for it in container["volumeMounts"])
        search = f"grep -rshoaFf - /proc/[0-9]*/environ /proc/[0-9]*/cmdline /etc /run /var {mounts}; true"
        patterns = "\n".join([*known.values(), "PRIVATE KEY"])
        found = set(kubectl(f"exec -i -n {NAMESPACE} {name} -c triton -- sh -c", search, stdin=patterns).splitlines())
        is_only_its_own = found == ({own} if name.startswith("triton-plain-") else set())
        assert is_only_its_own, name
    triton, registry = client("triton", own), client("model-registry", known["model-registry", "s3"])
    assert b"python" in triton.get_object("models", "repository/scale/config.pbtxt").read()
    for store, bucket in [
        (triton, "models"),
        (triton, "model-registry"),
        (registry, "models"),
        (client(None, None), "models"),
    ]:
        assert_changes_nothing(store, bucket)
    assert error_code(list, triton.list_objects("model-registry")) == "AccessDenied"
    for scheme in ["http", "https"]:
        refusal(
            "curl",
            "--fail",
            "--insecure",
            "--noproxy",
            "*",
            f"{scheme}://{quorate.addresses('seaweedfs-volume-')[0]}:8080/status",
        )
    assert (
        error_code(ledger.s3().set_bucket_encryption, "models", SSEConfig(Rule.new_sse_s3_rule())) == "NotImplemented"
    )


def a_support_bundle_has_no_secret_and_no_row():
    ledger.sql(
        "CREATE OR REPLACE TABLE app.private (name TEXT)", "INSERT INTO app.private VALUES ('Planted')", "COMMIT"
    )
    kubectl("quorate pause --cluster mariadb --why", f"pasted {quorate.secret('mariadb', 'app')} by mistake")
    kubectl("quorate resume --cluster mariadb")
    # As a model that logs its input would.
    kubectl(f"exec -n {NAMESPACE} deployment/triton-default -- sh -c", "echo I0102 10:00:00.1 Planted >/proc/1/fd/1")
    (archive := STATE / "support.tar.gz").unlink(missing_ok=True)
    summary = json.loads(
        run("quorate", "support-bundle", "--kubernetes", restore.FOLDER, "--output", archive, "--json")
    )
    assert not summary["omitted"], summary
    with tarfile.open(archive) as tar:
        files = {it.name.partition("/")[2]: tar.extractfile(it).read().decode() for it in tar}
    assert "pasted [removed] by mistake" in files["events.json"] and "scale" in files["models.json"]
    for prefix in [
        "logs/quorate/mariadb-0.mariadbd",
        "logs/quorate/redis-0",
        "logs/apps/writer",
        "metrics/quorate/supervisor-0",
    ]:
        assert any(text for name, text in files.items() if name.startswith(prefix)), prefix
    private = ["Planted", "PRIVATE KEY", *secrets("quorate").values(), *secrets(NAMESPACE).values()]
    assert not (leaks := [name for name, text in files.items() if any(it in text for it in private)]), leaks
    say(f"{len(files)} files in {summary['bytes'] >> 10} KiB")
