"""Two Tritons and a router as in a pod of the route, with no supervisor, certificate, registry or syncer."""

import contextlib
import json
import os
import shutil
import socket
import subprocess
import sys
import tempfile
from http.client import HTTPConnection
from pathlib import Path

import models
from callers import LIMIT_S, Caller, until

PORTS = ["http", "grpc", "metrics"]


def get(address, path):
    with contextlib.closing(HTTPConnection(address, timeout=LIMIT_S)) as connection:
        connection.request("GET", path)
        return connection.getresponse().read().decode()


class Pair(contextlib.ExitStack):
    def __init__(self):
        super().__init__()
        self.folder = Path(self.enter_context(tempfile.TemporaryDirectory()))
        self.ports = [{name: self.port() for name in PORTS} for _ in range(2)]
        self.listen = {name: f"127.0.0.1:{self.port()}" for name in PORTS}
        self.admin = f"127.0.0.1:{self.port()}"
        self.urls = [f"{name}://{self.listen[name]}" for name in ["http", "grpc"]]

    def port(self):
        """It stays bound, so that no outgoing connection takes it."""
        held = self.enter_context(socket.socket())
        held.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        held.bind(("127.0.0.1", 0))
        return held.getsockname()[1]

    def spawn(self, *command, log=subprocess.DEVNULL):
        command = ["setpriv", "--pdeathsig", "KILL", *command]
        process = self.enter_context(subprocess.Popen(command, stdout=log, stderr=log))
        self.callback(process.kill)
        return process

    def start(self, **repository):
        for name, files in repository.items():
            models.write(self.folder / "models" / name, files)
        self.tritons = [self.start_triton(ports) for ports in self.ports]
        (self.folder / "empty").write_text("")
        config = {
            "cluster": "test",
            "mariadb": False,
            "supervisors": {"s1": f"127.0.0.1:{self.port()}"},
            "enrolment": {"api": [f"https://127.0.0.1:{self.port()}"], "token_file": self.folder / "empty"},
            "tls": {"ca": self.folder / "empty", "cert": self.folder / "crt", "key": self.folder / "key"},
            "state_file": self.folder / "routes.json",
            "listen": {"admin": self.admin},
            "inference": self.listen | {"servers": [it | {"host": "127.0.0.1", "syncer": None} for it in self.ports]},
        }
        (self.folder / "router.yaml").write_text(json.dumps(config, default=str, indent=1))
        self.router = self.spawn(
            os.environ["QUORATE"], "route", "--config", self.folder / "router.yaml", log=sys.stderr
        )
        labels = [f'pod="127.0.0.1:{it["http"]}"' for it in self.ports]
        until("the route knows both pods", lambda: all(it in get(self.admin, "/metrics") for it in labels))

    def start_triton(self, ports):
        options = [f"--{name}-port={port}" for name, port in ports.items()]
        options += [f"--{name}-address=127.0.0.1" for name in ports]
        options += [f"--model-repository={self.folder}/models", "--model-control-mode=explicit", "--load-model=*"]
        options += ["--strict-readiness=false", "--cache-config=local,size=1048576"]
        return self.spawn(shutil.which("tritonserver") or Path(sys.executable).with_name("tritonserver"), *options)

    def total(self, counter):
        lines = get(self.admin, "/metrics").splitlines()
        return sum(int(it.split()[-1]) for it in lines if it.startswith(f"quorate_router_inference_{counter}_total"))

    def until_both_serve(self, model):
        """`model` must answer with the process id of its Triton."""
        caller, pids = Caller(self.urls[1]), {it.pid for it in self.tritons}
        until("both serve", lambda: {caller.factor(model) for _ in range(20)} == pids)
