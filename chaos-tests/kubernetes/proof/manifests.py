"""What can be known of manifests without running them."""
import base64
import json

import kubernetes_validate
import yaml

from .cluster import BUNDLE, STATE, apply, kubectl, parse, refusal, run, say
from .quorate import OVERLAY

VERSIONS = [f"1.{minor}" for minor in range(28, 37)]
#: Answers for all three engines on one machine.
SMALL = {
    "clusters": {"mariadb": {"memory_mib": 768}}, "redis": {"memory_mib": 128},
    "seaweedfs": {"volume_mib": 64, "memory_mib": 512, "cached_buckets": ["models"], "settings": {"volume": {"minFreeSpace": "1"}}},
    "applications": ["apps/*"],
}


def folder(name, **answers):
    path = STATE / name
    path.mkdir(parents=True, exist_ok=True)
    (path / "quorate.yaml").write_text(yaml.safe_dump(answers))
    run("quorate", "manifests", path)
    return path


def tiers():
    everything = {"redis": {}, "seaweedfs": {"cached_buckets": ["models"]}, "backup": {"claim": "backups", "key_secret": "backup-key"}}
    several = {
        "clusters": {}, "redis": [{"name": "cache", "policy": "cache"}, {"name": "sessions", "port": 6381, "durability": "replicated"}],
        "seaweedfs": {"name": "models", "store_secret": "filers", "tls": False},
        "backup": {"s3": {"location": "s3://backups/tier", "credentials_secret": "keys"}, "scratch": {"size": "1Gi", "storage_class": "local"}},
    }
    return [OVERLAY, folder("several", **several), folder("native", **everything), folder("classic", sidecar="classic", secrets="cluster", **everything)]


def every_manifest_fits_the_api_server_and_the_schemas():
    found = [it for path in [*tiers(), BUNDLE / "examples"] for it in parse(kubectl("kustomize", path))]
    objects = list({str(it): it for it in found}.values())
    # Not in place of the tier that runs, whose Secrets no other folder may replace.
    apply(*(it | {"metadata": it["metadata"] | {"namespace": "default"}} if it["kind"] == "Secret" else it for it in objects), options="--dry-run=server")
    for version in VERSIONS:
        for it in objects:
            # It falls back on an older schema without a word.
            assert kubernetes_validate.validate(it, version, strict=True) == version
    say(f"{len(objects)} objects, Kubernetes {VERSIONS[0]} to {VERSIONS[-1]}")


def comparable(text):
    found = {}
    for it in parse(text):
        # `kubectl` names the namespace, Helm leaves it to the release.
        it["metadata"].pop("namespace", None)
        if it["kind"] == "Secret":
            it.setdefault("type", "Opaque")
            it["data"] = {key: base64.b64decode(value) for key, value in it["data"].items()}
        if it["kind"] != "Namespace":
            found[it["kind"], it["metadata"]["name"]] = it
    return found


def as_last_applied(text):
    """Helm's objects without the annotation that `kubectl apply` needs to remove a field. Only Secrets may lack it."""
    objects = parse(text)
    for it in objects:
        if it["kind"] != "Secret":
            applied = json.loads(it["metadata"]["annotations"].pop("kubectl.kubernetes.io/last-applied-configuration"))
            if not it["metadata"]["annotations"]:
                del it["metadata"]["annotations"]
            assert applied == it, (it["kind"], it["metadata"]["name"])
    return yaml.safe_dump_all(objects)


def helm_makes_the_same_objects_as_kubectl():
    for path in tiers():
        run("helm", "lint", "--strict", "--namespace", "quorate", path)
        template = "helm", "template", "quorate", path, "--kube-version", "1.28.0", "--namespace"
        assert "the certificates are for the namespace" in refusal(*template, "elsewhere")
        helm, kustomize = comparable(as_last_applied(run(*template, "quorate"))), comparable(kubectl("kustomize", path))
        assert all(it["metadata"].pop("annotations") == {"helm.sh/resource-policy": "keep"} for it in helm.values() if it["kind"] == "Secret")
        different = [key for key in helm.keys() | kustomize.keys() if helm.get(key) != kustomize.get(key)]
        assert not different, different


def another_folder_cannot_replace_the_passwords():
    other = folder("other", applications=["default/*", "apps/*"])
    assert "are not those of the running deployment" in refusal("quorate", "upgrade", other)
    assert 'Secret "quorate-mariadb" is invalid' in refusal("kubectl", "apply", "--dry-run=server", "-k", other)
    assert "is not in the manifests" in refusal("quorate", "upgrade", folder("fewer", secrets="cluster", routers=0))
