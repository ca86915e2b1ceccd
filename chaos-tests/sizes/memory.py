"""Samples the memory of every process that runs a given program."""

import os
import re
import threading
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Self

INTERVAL_S = 0.25
ROLES = {
    "supervise": "supervisor",
    "route": "router",
    "agent": "MariaDB agent",
    "redis serve": "Redis agent",
    "storage serve": "SeaweedFS agent",
    "backup serve": "backup worker",
    "model serve": "registry",
    "model push": "push command",
    "restore": "restore command",
}


@dataclass
class Peak:
    """The highest values of any one process with a role."""

    limit_mib: int | None
    resident_mib: float = 0
    anonymous_mib: float = 0


def role(process: Path) -> str:
    command = " ".join((process / "cmdline").read_text().split("\0")[1:])
    return next((name for start, name in ROLES.items() if command.startswith(start + " ")), "other commands")


class Sampler:
    def __init__(self, binary: Path, limits: dict[str, int]) -> None:
        self.peaks: dict[str, Peak] = {}
        self._binary, self._limits = str(binary), limits
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._watch)

    def __enter__(self) -> Self:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stop.set()
        self._thread.join()

    def _watch(self) -> None:
        while not self._stop.wait(INTERVAL_S):
            for pid in filter(str.isdigit, os.listdir("/proc")):
                # The process may have ended, or belong to another user.
                with suppress(OSError):
                    if os.readlink(f"/proc/{pid}/exe") == self._binary:
                        self._sample(Path("/proc", pid))

    def _sample(self, process: Path) -> None:
        name = role(process)
        kib = dict(re.findall(r"(VmHWM|RssAnon):\s+(\d+)", (process / "status").read_text()))
        peak = self.peaks.setdefault(name, Peak(self._limits.get(name)))
        peak.resident_mib = max(peak.resident_mib, int(kib.get("VmHWM", 0)) / 1024)
        peak.anonymous_mib = max(peak.anonymous_mib, int(kib.get("RssAnon", 0)) / 1024)
