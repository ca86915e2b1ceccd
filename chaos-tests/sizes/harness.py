"""Runs one part's lab and commands, and times its operations."""

import json
import os
import signal
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

MIB = 1024 * 1024
POLL_S = 0.1
# Other variables could point a client at a proxy or at a real tier.
INHERITED = ("PATH", "HOME", "USER", "TMPDIR", "LD_LIBRARY_PATH")


class Failure(Exception):
    """A command failed, or its result is wrong."""


def expect(what: str, found: object, wanted: object) -> None:
    if found != wanted:
        raise Failure(f"{what}: found {found!r}, expected {wanted!r}")


@dataclass
class Run:
    binary: Path
    folder: Path
    sizes: tuple[int, int]
    timeout_s: float
    seconds: dict[str, list[float]] = field(default_factory=dict)

    @property
    def lab_dir(self) -> Path:
        return self.folder / "lab"

    def command(self, *words: object, stdin: str | int = "", env: dict[str, str] | None = None) -> str:
        """Returns a program's output. `stdin` is its input, or a file descriptor."""
        line = [str(word) for word in words]
        with subprocess.Popen(
            line,
            stdin=stdin if isinstance(stdin, int) else subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            env={name: os.environ[name] for name in INHERITED if name in os.environ} | (env or {}),
            text=True,
            start_new_session=True,
        ) as process:
            try:
                output, errors = process.communicate(stdin if isinstance(stdin, str) else None, self.timeout_s)
            except BaseException:
                with suppress(ProcessLookupError):
                    os.killpg(process.pid, signal.SIGKILL)
                raise
        if process.returncode:
            raise Failure(f"`{' '.join(line[:4])}` exited with {process.returncode}:\n{(output + errors)[-2000:]}")
        return output.strip()

    def quorate(self, *words: object, stdin: str | int = "") -> str:
        return self.command(self.binary, *words, stdin=stdin, env={"QUORATE_LAB": str(self.lab_dir)})

    @contextmanager
    def lab(self, *options: object) -> Iterator[dict[str, Any]]:
        """Starts a lab and yields its `lab.json`. The pipe stops the lab even if this script is killed."""
        reader, writer = os.pipe()
        inventory = self.lab_dir / "lab.json"
        try:
            self.quorate("lab", "up", "--detach", "--tied", "--raft-profile=tolerant", *options, stdin=reader)
            yield json.loads(inventory.read_text())
        except Exception:
            with suppress(Failure):
                print("\n".join(self.quorate("events").splitlines()[-20:]))
            raise
        finally:
            try:
                if inventory.exists():
                    self.quorate("lab", "down")
            finally:
                os.close(reader)
                os.close(writer)

    @contextmanager
    def timed(self, operation: str) -> Iterator[None]:
        # The operation should not wait for the set-up's dirty pages.
        self.command("sync", "--file-system", self.folder)
        started = time.monotonic()
        yield
        self.seconds.setdefault(operation, []).append(time.monotonic() - started)

    def wait(self, what: str, is_done: Callable[[], bool]) -> None:
        deadline = time.monotonic() + self.timeout_s
        while not is_done():
            if time.monotonic() > deadline:
                raise Failure(f"waited {self.timeout_s:.0f} s for {what}")
            time.sleep(POLL_S)
