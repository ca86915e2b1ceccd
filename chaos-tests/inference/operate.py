"""The lab that the last argument names, and the commands that an operator runs in it."""

import json
import os
import subprocess
import sys
import tempfile
from pathlib import Path
from urllib.parse import urlsplit

from models import write
from pair import get

LAB = Path(sys.argv[-1])
INVENTORY = json.loads((LAB / "lab.json").read_text())
ROUTERS = [[f"{name}://{it[f'inference_{name}']}" for name in ["http", "grpc"]] for it in INVENTORY["routers"]]
ROUTE = ROUTERS[0]
DIRECT = [it["url"] for it in INVENTORY["platform"] if it.get("grpc")]


def quorate(words, *more, codes=(0,)):
    command = [os.environ["QUORATE"], "--lab", LAB, *words.split(), *more]
    done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=120)
    assert done.returncode in codes, f"{words}: exit {done.returncode}: {done.stdout}"
    return done.stdout


def push(name, *versions):
    for files in versions:
        quorate(f"model push {name}", write(Path(tempfile.mkdtemp(dir=LAB.parent)), files))


def refused(words, *expected):
    output = quorate(f"model {words}", codes=(1, 4))
    assert all(text in output for text in expected), output


def headline():
    return quorate("status", codes=(0, 5)).replace("\n  ", " ").splitlines()[0]


def findings():
    return quorate("doctor --json", codes=range(6))


def counter(name):
    """The sum of an inference counter over all routers."""
    addresses = [urlsplit(it["metrics"]).netloc for it in INVENTORY["routers"]]
    lines = [line for address in addresses for line in get(address, "/metrics").splitlines()]
    return sum(int(it.split()[-1]) for it in lines if it.startswith(f"quorate_router_inference_{name}_total"))
