"""Applications on the CPU worker that use the Service `triton`, and others that use the Ingress on that worker."""

import json
import subprocess
from contextlib import contextmanager
from pathlib import Path

from .cluster import api, lab, pods, run, say
from .inference import INGRESS, NAMESPACE, traefik

PYTHON = Path.home() / ".cache/quorate-triton/bin/python"
CALLERS = Path(__file__).parents[2] / "inference/callers.py"
METHODS = """
import sys, grpc
from tritonclient.grpc import service_pb2
channel = grpc.insecure_channel(sys.argv[1])
for name in service_pb2.DESCRIPTOR.services_by_name["GRPCInferenceService"].methods_by_name:
    for path in [name, f"ModelInfer/../{name}"]:
        call = channel.unary_unary(f"/inference.GRPCInferenceService/{path}").future(b"", timeout=30)
        if call.code() != grpc.StatusCode.UNIMPLEMENTED:
            print(name)
"""


def service():
    return api(f"/api/v1/namespaces/{NAMESPACE}/services/triton")["spec"]["clusterIP"]


def pid_in_pod(namespace, prefix, node):
    """The process of the pod's router, as numbered outside the node."""
    found = [it for it in pods(namespace, prefix).values() if "deletionTimestamp" not in it["metadata"]]
    (pod,) = (it for it in found if it["spec"]["nodeName"] == node)
    (status,) = (it for it in pod["status"]["containerStatuses"] if it["name"] == "quorate")
    group = f"pod{pod['metadata']['uid']}/{status['containerID'].split('//')[1]}"
    (processes,) = Path("/sys/fs/cgroup/pids").glob(f"k8s-lab*/{node}/kubepods/*/{group}/cgroup.procs")
    return int(processes.read_text().split()[0])


@contextmanager
def calling(urls, factors, node="n3"):
    """Default `tritonclient` callers in the network namespace of an application's pod. None may see a failure."""
    command = ["nsenter", "-n", "-t", str(pid_in_pod("apps", "writer-", node)), PYTHON, "-B", CALLERS, "scale", *urls]
    # Without the caller's proxy settings.
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, env={}) as process:
        try:
            assert process.stdout.readline() == "calling\n"
            yield
            report = json.loads(process.communicate(timeout=200)[0])
        finally:
            process.kill()
    for url, (results, longest) in report.items():
        say(f"{url}: {sum(results.values())} calls, the longest took {longest:.2f} s")
    assert all(set(results) == set(map(str, factors)) for results, _ in report.values()), report


def service_urls():
    return [f"http://{service()}:8000", f"grpc://{service()}:8001"]


@contextmanager
def callers(factors):
    with traefik(), calling([*service_urls(), f"http://{INGRESS}", f"grpc://{INGRESS}"], factors):
        yield


@contextmanager
def without_kubelet(node):
    lab("halt", node, "kubelet")
    try:
        yield
    finally:
        lab("resume", node, "kubelet")


def grpc_methods(address):
    """The methods of Triton's service that are not refused."""
    return set(run(PYTHON, "-c", METHODS, address, env={}).split())
