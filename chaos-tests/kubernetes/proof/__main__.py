"""Runs the scenarios of one suite in their order, on the cluster that test.sh has started. The first one installs.

They share the cluster, so what comes after a failure is not run.
"""
import importlib
import itertools
import json
import os
import sys
import time
import traceback
from pathlib import Path

from .cluster import diagnose, reload_quorate_image


def keep(scenario, word):
    """Beside the results of `make test`."""
    file = Path(os.environ.get("CARGO_TARGET_DIR") or Path(__file__).parents[3] / "target") / "test-results/kubernetes.json"
    kept = json.loads(file.read_text()) if file.exists() else {}
    kept[f"{sys.argv[1]}::{scenario.__name__}"] = f"{word} {time.strftime('%F')}, `make test-kubernetes SUITES={sys.argv[1]}`"
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(json.dumps(kept))


suite = importlib.import_module(f"proof.{sys.argv[1]}")
required = getattr(suite, "REQUIRED", 1)
chosen = suite.SCENARIOS[:required] + [it for it in suite.SCENARIOS[required:] if any(word in it.__name__ for word in os.environ.get("ONLY", "").split(","))]
if first := os.environ.get("FROM"):
    chosen = list(itertools.dropwhile(lambda it: first not in it.__name__, chosen))
    if not chosen:
        sys.exit(f"FROM={first} matches no scenario")
    reload_quorate_image()
passed = 0
for scenario in chosen:
    begun = time.monotonic()
    print(f"{sys.argv[1]}::{scenario.__name__}")
    try:
        scenario()
    except Exception:
        getattr(suite, "diagnose", diagnose)()
        traceback.print_exc()
        keep(scenario, "FAILED")
        break
    keep(scenario, "passed")
    passed += 1
    print(f"    ok, {time.monotonic() - begun:.0f} s")
failed = int(passed < len(chosen))
print(f"\n{passed} passed, {failed} failed, {len(suite.SCENARIOS) - passed - failed} skipped")
sys.exit(failed)
