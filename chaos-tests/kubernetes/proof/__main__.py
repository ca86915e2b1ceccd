"""Runs the scenarios of one suite in their order, on the cluster that test.sh has started. The first one installs.

They share the cluster, so what comes after a failure is not run.
"""
import importlib
import os
import sys
import time
import traceback

from .cluster import diagnose

suite = importlib.import_module(f"proof.{sys.argv[1]}")
install, *others = suite.SCENARIOS
chosen = [install] + [it for it in others if any(word in it.__name__ for word in os.environ.get("ONLY", "").split(","))]
passed = 0
for scenario in chosen:
    begun = time.monotonic()
    print(f"{sys.argv[1]}::{scenario.__name__}")
    try:
        scenario()
    except Exception:
        diagnose()
        traceback.print_exc()
        break
    passed += 1
    print(f"    ok, {time.monotonic() - begun:.0f} s")
failed = int(passed < len(chosen))
print(f"\n{passed} passed, {failed} failed, {len(suite.SCENARIOS) - passed - failed} skipped")
sys.exit(failed)
