"""Runs Quorate's long operations at a base size and at ten times that, and checks their time and memory."""

import argparse
import json
import math
import os
import shutil
import signal
import sys
import tempfile
import time
import traceback
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

import limits
import mariadb_copies
import model_push
import redis_resync
import s3_backup
import volume_repair
from harness import Failure, Run
from memory import Sampler
from report import Result

GROWTH = 10
OVERLAY = Path(__file__).resolve().parents[2] / "manifests/overlays/ai-platform"


@dataclass(frozen=True)
class Part:
    measure: Callable[[Run], None]
    large: int
    unit: str


PARTS = {
    "mariadb": Part(mariadb_copies.measure, 5120, "MiB"),
    "redis": Part(redis_resync.measure, 2048, "MiB"),
    "repair": Part(volume_repair.measure, 1_000_000, "objects"),
    "s3-backup": Part(s3_backup.measure, 50_000, "objects"),
    "model": Part(model_push.measure, 2048, "MiB"),
}


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, epilog="Temporary files go to TMPDIR.")
    parser.add_argument("--binary", default=os.getenv("QUORATE_BINARY"), help="the program [env: QUORATE_BINARY]")
    parser.add_argument("--only", nargs="+", action="extend", choices=PARTS, metavar="PART", help=", ".join(PARTS))
    parser.add_argument(
        "--scale", type=float, default=1, metavar="F", help="multiply all sizes; 10 repairs ten million objects"
    )
    parser.add_argument("--json", type=Path, metavar="FILE", help="also write the results to this file")
    options = parser.parse_args()
    options.binary = shutil.which(options.binary or "")
    if not options.binary:
        parser.error("--binary or QUORATE_BINARY must name the quorate program")
    if not 0 < options.scale < math.inf:
        parser.error("--scale must be a positive number")
    return options


def run_part(name: str, binary: Path, scale: float, allowed: dict[str, int]) -> Result:
    part, started, error = PARTS[name], time.monotonic(), None
    base = math.ceil(part.large * scale / GROWTH)
    print(f"\n{name}: {base:,} and {base * GROWTH:,} {part.unit}", flush=True)
    with tempfile.TemporaryDirectory(dir=binary.parent) as folder, Sampler(binary, allowed) as sampler:
        run = Run(binary, Path(folder), (base, base * GROWTH), timeout_s=1800 * max(1, scale))
        try:
            part.measure(run)
        except Failure as failure:
            error = str(failure)
        except Exception:
            error = traceback.format_exc()
    return Result(name, run.sizes, part.unit, run.seconds, sampler.peaks, time.monotonic() - started, error)


def main() -> int:
    options, allowed = arguments(), limits.read(OVERLAY)
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    results = []
    with tempfile.TemporaryDirectory(prefix="sizes-") as folder:
        # A private copy tells this run's processes from those of other labs.
        binary = Path(shutil.copy(options.binary, Path(folder).resolve() / "quorate"))
        for name in options.only or PARTS:
            results.append(run_part(name, binary, options.scale, allowed))
            print(results[-1].text(), flush=True)
            if options.json:
                options.json.parent.mkdir(parents=True, exist_ok=True)
                options.json.write_text(json.dumps([result.record() for result in results], indent=2) + "\n")
    failed = [result.part for result in results if result.failures()]
    print(f"\nfailed: {', '.join(failed)}" if failed else "\nall parts passed")
    return 1 if failed else 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit(128 + signal.SIGINT)
