"""The installed tier, in its own words. Secrets and addresses are remembered for when the API server is away."""
import base64
import ssl
from contextlib import suppress
from functools import cache

from .cluster import BUNDLE, api, http, is_ready, pods, run, until

OVERLAY = BUNDLE / "overlays/three-node"
#: Machines that are taken away at the moment. Kubernetes calls their pods ready for another 40 s.
away = set()
_known = {}


@cache
def secret(name, key):
    return base64.b64decode(api(f"/api/v1/namespaces/quorate/secrets/quorate-{name}")["data"][key]).decode().strip()


@cache
def trust():
    context = ssl.create_default_context(cadata=secret("supervisors", "ca.crt"))
    # Pods are called by address.
    context.check_hostname = False
    return context


def known():
    global _known
    if "cp" not in away:
        with suppress(OSError):
            _known = pods()
    return _known


def machine(pod):
    return known()[pod]["spec"]["nodeName"]


def addresses(prefix):
    there = (pod for name, pod in known().items() if name.startswith(prefix) and pod["spec"].get("nodeName") not in away)
    return [pod["status"]["podIP"] for pod in there if "podIP" in pod["status"]]


def status():
    for address in addresses("supervisor-"):
        with suppress(OSError):
            said = http(f"https://{address}:7003/v1/status", token=secret("supervisors", "token"), trust=trust(), limit=2)
            if said["from_leader"]:
                return said
    raise OSError("no supervisor leads")


def _open():
    cluster = status()["clusters"][0]
    return cluster["phase"] == "open" and cluster["primary"]


def primary(but=None, limit=30):
    return until("a primary is open", lambda: (pod := _open()) != but and pod, limit, pause=0.1)


def protected():
    """Waits until any one machine may be lost, and no longer."""
    def holds():
        cluster = status()["clusters"][0]
        voters = [it for it in cluster["supervisors"] if it["role"] in ("leader", "follower")]
        return cluster["phase"] == "open" and len(voters) == 3 and len(cluster["ack_set"]) == 2 and all(it["state"] == "healthy" for it in cluster["nodes"])
    until("every node is healthy and every supervisor there", holds, 300)


def healthy():
    """Waits until neither Quorate nor Kubernetes misses anything."""
    protected()
    until("all pods are ready", lambda: all(is_ready(it) or it["status"]["phase"] == "Succeeded" for it in pods().values()), 400)
    until("`status` is content", lambda: run("kubectl", "quorate", "status", limit=30), 400, pause=2)
