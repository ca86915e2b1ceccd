"""The model `scale`, which multiplies its input by a factor, and the clients of Triton and the registry."""

import base64
import itertools
import json
import os
import random
import shutil
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

from .cluster import STATE, api, apply, http, pods, run, say, until

NAMESPACE = "ai-platform"
# On the CPU worker.
INGRESS = "10.77.0.13:8080"
CONFIG = """backend: "python"
input [{name: "IN", data_type: TYPE_FP32, dims: [1]}]
output [{name: "OUT", data_type: TYPE_FP32, dims: [1]}]
instance_group [{kind: KIND_CPU}]
response_cache {enable: true}
"""
PROGRAM = """import triton_python_backend_utils as pb

class TritonPythonModel:
    def execute(self, requests):
        inputs = [pb.get_input_tensor_by_name(request, "IN").as_numpy() for request in requests]
        return [pb.InferenceResponse([pb.Tensor("OUT", {expression})]) for x in inputs]
"""


def request(number):
    return {"inputs": [{"name": "IN", "shape": [1], "datatype": "FP32", "data": [number]}]}


def model_files(factor, broken=False):
    """A broken version loads, and then fails every request."""
    return {
        "config.pbtxt": CONFIG,
        "1/model.py": PROGRAM.format(expression="x.missing" if broken else f"x * {factor}"),
        "samples.json": json.dumps([request(1) | {"outputs": [{"name": "OUT", "data": [factor]}]}]),
    }


def infer(url):
    """Returns the factor. Some inputs repeat, so responses come from both the model and its cache."""
    number = random.randint(1, 500)
    return http(f"{url}/v2/models/scale/infer", request(number), limit=30)["outputs"][0]["data"][0] / number


def urls(deployment, port, except_on=None):
    found = [it for it in pods(NAMESPACE, deployment).values() if "deletionTimestamp" not in it["metadata"]]
    return [f"http://{it['status']['podIP']}:{port}" for it in found if it["spec"]["nodeName"] != except_on]


def tritons(except_on=None):
    return urls("triton-default-", 8000, except_on)


def served_factor():
    """The factor on which both Tritons agree."""
    first, second = map(infer, tritons())
    assert first == second, (first, second)
    return int(first)


class Registry:
    """Runs `quorate model` with the addresses of all replicas. Once created, it needs no API server."""

    def __init__(self):
        secret, token = api(f"/api/v1/namespaces/{NAMESPACE}/secrets/model-registry"), STATE / "pki/registry-token"
        token.touch(mode=0o600)
        token.write_bytes(base64.b64decode(secret["data"]["token"]))
        self.options = ["--registry", ",".join(urls("model-registry-", 7020)), "--token-file", token]

    def command(self, *words):
        return ["quorate", "model", *map(str, words), *self.options]

    def push(self, factor, broken=False):
        """Returns the version, and records its files for `verify`."""
        folder, files = STATE / "model", model_files(factor, broken)
        (folder / "1").mkdir(parents=True, exist_ok=True)
        for name, text in files.items():
            (folder / name).write_text(text)
        version = json.loads(run(*self.command("push", "scale", folder, "--json")))["version"]
        with open(STATE / "pushed", "a") as pushed:
            print(json.dumps([version, files["1/model.py"]]), file=pushed)
        return version

    def roll_out(self, factor):
        run(*self.command("deploy", "scale", self.push(factor), "--timeout", 180))

    def verify(self):
        """Every acknowledged push can be downloaded."""
        for version, program in map(json.loads, (STATE / "pushed").read_text().splitlines()):
            folder = STATE / "pulled"
            shutil.rmtree(folder, ignore_errors=True)
            run(*self.command("pull", "scale", version, folder))
            assert [it.read_text() for it in folder.glob("*/model.py")] == [program], version


@contextmanager
def load(servers, factors):
    """One client for each server, without retries. None may see a failure, and each sees `factors` in this order."""
    assert servers
    done = threading.Event()

    def timed(url):
        begun = time.monotonic()
        try:
            outcome = infer(url)
        except OSError as error:
            outcome = f"{time.strftime('%T')} {error!r}"
        return outcome, time.monotonic() - begun

    def client(url, first):
        responses = [first]
        while not done.wait(0.2):
            responses.append(timed(url))
        return [*responses, timed(url)]

    with ThreadPoolExecutor(len(servers)) as pool:
        clients = {url: pool.submit(client, url, timed(url)) for url in servers}
        try:
            yield
        finally:
            done.set()
    for url, future in clients.items():
        outcomes, waits = zip(*future.result(), strict=True)
        seen = [outcome for outcome, _ in itertools.groupby(outcomes)]
        assert seen == factors, f"{url}: expected {factors}, got {seen[:10]}"
        say(f"{url}: {len(waits)} inferences, none failed, the longest took {max(waits):.2f} s")


@contextmanager
def traefik():
    """Serves the cluster's Ingress objects on the CPU worker, and yields the URL."""
    named = {"apiVersion": "networking.k8s.io/v1", "kind": "IngressClass", "metadata": {"name": "traefik"}}
    apply(named | {"spec": {"controller": "traefik.io/ingress-controller"}})
    address = INGRESS
    command = ["nsenter", "-n", "-t", (STATE / "n3/pid").read_text().strip()]
    command += ["traefik", "--providers.kubernetesingress", f"--entrypoints.web.address={address}"]
    command += ["--global.checknewversion=false", "--global.sendanonymoususage=false"]
    # Without the caller's proxy settings.
    with subprocess.Popen(command, env={name: os.environ[name] for name in ["PATH", "KUBECONFIG"]}) as process:
        try:
            until("the Ingress serves an inference", lambda: infer(f"http://{address}"), 60)
            yield f"http://{address}"
        finally:
            process.kill()
