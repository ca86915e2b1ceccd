"""Takes a first and an unchanged second snapshot of a bucket of small objects, and reads both with zstd."""

import json
import math
import shutil
from pathlib import Path
from typing import Any

from harness import Run, expect
from mariadb_copies import Server

BUCKET = "sizes"
ORIGINALS = {f"{folder}/object" for folder in range(10)}


def upload(run: Run, lab: dict[str, Any]) -> None:
    """Uploads the originals, each of which contains its key."""
    source, account = run.folder / "objects", lab["accounts"]["app"]
    for key in ORIGINALS:
        (source / key).parent.mkdir(parents=True, exist_ok=True)
        (source / key).write_text(key + "\n")
    settings = {
        "RCLONE_CONFIG": "/dev/null",
        "RCLONE_S3_PROVIDER": "SeaweedFS",
        "RCLONE_S3_ENDPOINT": f"http://{lab['routers'][0]['s3']}",
        "RCLONE_S3_ACCESS_KEY_ID": account["user"],
        "RCLONE_S3_SECRET_ACCESS_KEY": account["password"],
    }
    run.command("rclone", "copy", source, f":s3:{BUCKET}", env=settings)
    shutil.rmtree(source)


def multiply(run: Run, lab: dict[str, Any], objects: int) -> set[str]:
    """Copies the originals' rows in the filers' table, because uploading takes too long. Returns all keys.

    The copies share their original's chunk, but a backup has to download and store each of them.
    """
    copies = max(1, math.ceil(objects / len(ORIGINALS)) - 1)
    servers = [Server(run, Path(node["socket"]), lab["accounts"]["admin"]["password"]) for node in lab["mariadb"]]
    primary = next(server for server in servers if server.sql("SELECT @@read_only + 0") == "0")
    primary.sql(
        f"USE seaweedfs; INSERT INTO {BUCKET} (dirhash, name, directory, meta) "
        f"SELECT dirhash, CONCAT(name, '-', seq), directory, meta FROM {BUCKET}, seq_1_to_{copies} "
        "WHERE name = 'object'"
    )
    return ORIGINALS | {f"{key}-{copy}" for key in ORIGINALS for copy in range(1, copies + 1)}


def check(run: Run, manifest: Path, keys: set[str]) -> None:
    """Reads a snapshot as docs/decisions/backup-repository.md describes."""
    lineage, files = manifest.parents[1], json.loads(manifest.read_text())["files"]

    def read(name: str) -> Any:
        return json.loads(run.command("zstd", "-dc", lineage / files[name]["path"]))

    entries = [entry for page in read("buckets.json")[BUCKET]["pages"] for entry in read(page)]
    expect("missing or extra objects in the snapshot", len(keys ^ {entry["key"] for entry in entries}), 0)
    paths = "\0".join(f"{lineage}/objects/{entry['content'][:2]}/{entry['content']}.zst" for entry in entries)
    contents = run.command("xargs", "-0", "zstd", "-dc", stdin=paths).splitlines()
    intact = sum(entry["key"].split("-")[0] == content for entry, content in zip(entries, contents, strict=True))
    expect("intact objects in the snapshot", intact, len(keys))


def measure(run: Run) -> None:
    repository = run.folder / "repository"
    for objects in run.sizes:
        with run.lab("--mariadb=2", "--seaweedfs=3", "--backup", repository, "--backup-interval=0") as lab:
            upload(run, lab)
            keys = multiply(run, lab, objects)
            for operation in ("first snapshot", "unchanged snapshot"):
                with run.timed(operation):
                    run.quorate("backup", "create", "--cluster=store")
        shutil.rmtree(run.lab_dir)
        manifests = list(repository.glob("*/snapshots/*_seaweedfs_*.json"))
        expect("snapshots", len(manifests), 2)
        for manifest in manifests:
            check(run, manifest, keys)
        shutil.rmtree(repository)
