"""What the site runs before the install, and the guide's commands that take over from its Triton."""

import os
import re
import shutil
from pathlib import Path

from .cluster import BUNDLE, STATE, define, kubectl, rolled_out, run
from .inference import NAMESPACE, Registry, model_files

FACTOR, VERSION = 2, 3


def populate():
    repository = STATE / "old-models"
    for name, text in model_files(FACTOR).items():
        if name != "samples.json":
            file = repository / "scale" / name.replace("1/", f"{VERSION}/")
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_text(text)
    kubectl(f"create namespace {NAMESPACE}")
    kubectl("create namespace metallb-system")
    define("metallb.io", "v1beta1", "IPAddressPool", "L2Advertisement")
    kubectl("create -f -", stdin=Path(__file__).with_suffix(".yaml").read_text().replace("REPOSITORY", str(repository)))
    rolled_out("deployment/old-triton", NAMESPACE)


def addons():
    columns = "NAME:.metadata.name,LABELS:.metadata.labels,GENERATION:.metadata.generation,SERVICE:.spec.service"
    kinds = "daemonsets,runtimeclasses,apiservices"
    pools = kubectl("get ipaddresspools,l2advertisements -A -o name")
    foreign = "app.kubernetes.io/name!=quorate-coredns"
    return pools + kubectl(f"get {kinds} -n kube-system -l {foreign} -o custom-columns={columns}")


def follow_guide(page, marker):
    """Runs the guide's code block that contains `marker`."""
    blocks = re.findall(r"```text\n(.*?)```", (BUNDLE / "docs" / page).read_text(), re.DOTALL)
    (block,) = (it for it in blocks if marker in it)
    _, registry, _, token = Registry().options
    variables = {"QUORATE_REGISTRY": registry, "QUORATE_TOKEN_FILE": str(token)}
    run("bash", "-e", "-o", "pipefail", "-c", block, cwd=STATE, env=os.environ | variables)


def import_models():
    shutil.rmtree(STATE / "models", ignore_errors=True)
    follow_guide("platform.md", "mkdir models")
    follow_guide("models.md", "--from-version")
