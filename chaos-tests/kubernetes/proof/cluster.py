"""The cluster as the scenarios see it. They run in the network of the cluster's switch, from where every pod can be reached."""
import json
import os
import ssl
import subprocess
import time
import urllib.request
from contextlib import contextmanager
from pathlib import Path

import yaml

HOME, STATE = Path(os.environ["K8S_HOME"]), Path(os.environ["K8S_STATE"])
BUNDLE = STATE / "bundle"
NODES = ["n1", "n2", "n3"]
ADMIN = json.loads((STATE / "pki/admin.conf").read_text())
TRUST = ssl.create_default_context(cafile=STATE / "pki/ca.crt")


def say(text):
    print(f"    {text}")


def run(*command, stdin=None, limit=600, **options):
    """What a command prints. One that fails is an AssertionError with all that it said."""
    done = subprocess.run(command, input=stdin or "", capture_output=True, text=True, timeout=limit, **options)
    assert done.returncode == 0, f"{' '.join(map(str, command))} ended with {done.returncode}:\n{done.stdout}{done.stderr}"
    return done.stdout


def refusal(*command, **options):
    """What a command says that must fail."""
    try:
        run(*command, **options)
    except AssertionError as error:
        return str(error)
    raise AssertionError(f"{command} was not refused")


def kubectl(words, *more, **options):
    return run("kubectl", *words.split(), *more, **options)


def lab(*words):
    return run("cluster.sh", *words)


def parse(text):
    return [it for it in yaml.load_all(text, yaml.CSafeLoader) if it]


def apply(*objects, options=""):
    kubectl(f"apply {options} -f -", stdin=yaml.safe_dump_all(objects))


def define(group, version, *kinds):
    """Registers custom resources with any content."""
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    for kind in kinds:
        names, versions = {"kind": kind, "plural": f"{kind.lower()}s"}, [{"name": version, "served": True, "storage": True, "schema": schema}]
        spec = {"group": group, "scope": "Namespaced", "names": names, "versions": versions}
        apply({"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "metadata": {"name": f"{names['plural']}.{group}"}, "spec": spec})
    kubectl("wait --for condition=Established crd --all")


def http(url, body=None, method=None, token="", trust=None, limit=10):
    headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/json"}
    request = urllib.request.Request(url, body and json.dumps(body).encode(), headers, method=method)
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=trust or TRUST))
    with direct.open(request, timeout=limit) as answer:
        return json.load(answer)


def api(path, body=None, method=None):
    """For whatever is asked often: each start of kubectl takes a tenth of a second from the pods."""
    return http(ADMIN["clusters"][0]["cluster"]["server"] + path, body, method, token=ADMIN["users"][0]["user"]["token"])


def pods(namespace="quorate", prefix=""):
    found = api(f"/api/v1/namespaces/{namespace}/pods")["items"]
    return {pod["metadata"]["name"]: pod for pod in found if pod["metadata"]["name"].startswith(prefix)}


def is_ready(thing):
    ready = any(it["type"] == "Ready" and it["status"] == "True" for it in thing["status"].get("conditions", []))
    return ready and "deletionTimestamp" not in thing["metadata"]


def until(what, holds, limit=120, pause=0.5):
    """The first answer of `holds` that is true. Whoever cannot be asked yet is asked again."""
    end = time.monotonic() + limit
    while True:
        try:
            if last := holds():
                return last
        except Exception as error:
            last = error
        assert time.monotonic() < end, f"not within {limit} s: {what}; last: {last!r}"
        time.sleep(pause)


def rolled_out(what, namespace="quorate"):
    kubectl(f"rollout status -n {namespace} {what} --timeout=400s")


def prepare(*images, nodes=NODES):
    """From bare machines to ones with images and disks, with the bundle's own scripts."""
    run("sha256sum", "--check", "SHA256SUMS", cwd=BUNDLE)
    for image in images:
        (BUNDLE / f"images/{image}.tar").unlink(missing_ok=True)
        (BUNDLE / f"images/{image}.tar").symlink_to(HOME / f"img/{image}.tar")
    run("load-images", *nodes)
    apply(*parse(run("local-volumes", *NODES)))
    kubectl("create namespace apps")


def reload_quorate_image():
    """The other images of a kept cluster have not changed."""
    for node in NODES:
        lab("sh", node, "ctr", "--namespace", "k8s.io", "images", "import", *BUNDLE.glob("images/quorate-*.tar"))


@contextmanager
def api_server_away():
    lab("halt", "cp", "apiserver")
    try:
        yield
    finally:
        lab("resume", "cp", "apiserver")
        until("the API server is back", pods)


def diagnose():
    """What whoever reads a failure wants to know first."""
    commands = ["get pods -A -o wide", "events -A --types=Warning", "quorate status", "quorate explain", "quorate events"]
    commands += [f"logs -n quorate {part}-{nth} --tail 15" for part in ("supervisor", "mariadb") for nth in range(3)]
    commands += ["logs -n quorate deployment/backup --all-containers --tail 13"]
    show(commands)


def show(commands):
    """Prints the last lines of each kubectl command."""
    for command in commands:
        said = subprocess.run(["timeout", "10", "kubectl", *command.split()], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        print(f"--- kubectl {command}", *(line[:300] for line in said.stdout.splitlines()[-40:]), sep="\n")
