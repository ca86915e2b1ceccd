"""Reads each role's memory limit from generated manifests, whose fixed layout needs no YAML parser."""

import re
from pathlib import Path

from harness import Failure

SUPERVISOR_MIB = 128
# From a container's name to its limit, without leaving that container.
MEMORY_LIMIT = r"(?: {8}.*\n)*? +limits:\n(?: {12}.*\n)*? +memory: (\d+)Mi$"


def number(file: Path, pattern: str) -> int:
    match = re.search(pattern, file.read_text(), re.MULTILINE)
    if not match:
        raise Failure(f"{file} has no match for {pattern}")
    return int(match[1])


def read(overlay: Path) -> dict[str, int]:
    """The limits in MiB, by the roles of `memory.role`."""

    def container(file: str, name: str) -> int:
        return number(overlay / file, rf"^ {{8}}name: {name}\n{MEMORY_LIMIT}")

    buffer_pool = number(overlay / "config/mariadb-0.yaml", r"buffer_pool_mib: (\d+)$")
    maxmemory = number(overlay / "config/redis.conf", r"^maxmemory (\d+)mb$")
    return {
        "supervisor": min(SUPERVISOR_MIB, container("supervisors.yaml", "supervisor")),
        "router": container("mariadb.yaml", "quorate"),
        "MariaDB agent": container("mariadb.yaml", "mariadb") - buffer_pool,
        "Redis agent": container("redis.yaml", "redis") - maxmemory,
        "SeaweedFS agent": min(container("seaweedfs.yaml", name) for name in ("master", "volume", "filer", "s3")),
        "backup worker": container("backup.yaml", "backup"),
        # The overlay restores nothing, so it has no container for this. The worker runs the same code.
        "restore command": container("backup.yaml", "backup"),
        "registry": container("platform/registry.yaml", "registry"),
    }
