"""All three engines from Git by Argo CD, with certificates from cert-manager and the classic sidecars of Kubernetes 1.28. Part of `make soak`.

Argo CD and cert-manager run as processes of the control plane's machine.
"""
import base64
import json
import shlex
import ssl

from . import faults, ledger, manifests, quorate
from .cluster import BUNDLE, HOME, STATE, api, apply, kubectl, lab, parse, pods, prepare, run, until

GIT = STATE / "git"


def start(name, *command):
    """It ends with its machine."""
    lab("sh", "cp", "sh", "-c", f"{shlex.join(map(str, command))} > {STATE}/cp/{name}.log 2>&1 < /dev/null &")


def start_cert_manager():
    key, root = STATE / "site.key", STATE / "site.crt"
    run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-keyout", key, "-out", root, "-subj", "/CN=site", "-days", "3650",
        "-addext", "keyUsage=critical,keyCertSign,cRLSign")
    kubectl(f"create secret tls site --key {key} --cert {root}")
    apply({"apiVersion": "cert-manager.io/v1", "kind": "ClusterIssuer", "metadata": {"name": "site"}, "spec": {"ca": {"secretName": "site"}}})
    start("cert-manager", "cert-manager")
    return {"issuer": "ClusterIssuer/site", "ca": root.read_text()}


def start_argo_cd():
    kubectl("create namespace argocd")
    kubectl("create configmap -n argocd argocd-cm")
    kubectl("create secret generic -n argocd argocd-secret --from-literal server.secretkey=unused")
    kubectl("label -n argocd configmap/argocd-cm secret/argocd-secret app.kubernetes.io/part-of=argocd")
    anything = {"sourceRepos": ["*"], "destinations": [{"server": "*", "namespace": "*"}], "clusterResourceWhitelist": [{"group": "*", "kind": "*"}]}
    apply({"apiVersion": "argoproj.io/v1alpha1", "kind": "AppProject", "metadata": {"name": "default", "namespace": "argocd"}, "spec": anything})
    start("cache", "redis-server", "--save", "")
    start("git", "git", "daemon", "--export-all", f"--base-path={STATE}", "--listen=127.0.0.1", GIT)
    for part, *options in [["repo-server"], ["application-controller", "--namespace", "argocd", "--repo-server", "127.0.0.1:8081"]]:
        settings = f"ARGOCD_BINARY_NAME=argocd-{part}", "ARGOCD_FAKE_IN_CLUSTER=true", "ARGOCD_GPG_ENABLED=false", "TMPDIR=/run"
        start(part, "env", *settings, "argocd", "--redis", "127.0.0.1:6379", *options)


def publish():
    """Commits the folder and starts Argo CD. Returns the bundle's application for it."""
    for words in ["init", "add --force .", "-c user.name=test -c user.email=test@localhost commit --message tier"]:
        run("git", "-C", GIT, *words.split())
    assert "PRIVATE KEY" not in run("git", "-C", GIT, "show")
    start_argo_cd()
    [application] = parse((BUNDLE / "argocd/application.yaml").read_text())
    application["spec"]["source"]["repoURL"] = "git://127.0.0.1/git"
    return application


def in_step():
    said = api("/apis/argoproj.io/v1alpha1/namespaces/argocd/applications/quorate")["status"]
    assert (said["sync"]["status"], said["health"]["status"]) == ("Synced", "Healthy"), (
        said.get("conditions"), said["health"], [it for it in said.get("resources", []) if it.get("status") == "OutOfSync"])
    return True


def argo_cd_installs_a_folder_without_secrets():
    prepare("mariadb", "python", "redis", "seaweedfs")
    kubectl("create -f", HOME / "definitions")
    kubectl("wait --for condition=Established crd --all")
    folder = manifests.folder("git/my-tier", secrets="cluster", sidecar="classic", cert_manager=start_cert_manager(), **manifests.SMALL)
    apply(publish())
    until("Argo CD is content", in_step, 400, pause=2)
    quorate.healthy()
    run("quorate", "secrets", "share", folder, "apps")
    ledger.start(folder, all_engines=True)
    assert not any("restartPolicy" in it for pod in (pods() | pods("apps")).values() for it in pod["spec"].get("initContainers", []))


def renewed_certificates_are_taken_up_without_a_restart():
    ports = {"supervisor-0": 7003, "mariadb-0": 3306, "redis-0": 6379}

    def issued(pod):
        return base64.b64decode(api(f"/api/v1/namespaces/quorate/secrets/quorate-tls-{pod}")["data"]["tls.crt"]).decode()

    def shown(pod):
        return ssl.get_server_certificate((pods()[pod]["status"]["podIP"], ports[pod]), timeout=5)

    def containers():
        return [pods()[pod]["status"]["containerStatuses"][0]["containerID"] for pod in ports]

    former, running = set(map(issued, ports)), containers()
    with ledger.watched(may_fail=["redis"]):
        # As `cmctl renew` does.
        now = [{"op": "add", "path": "/status/conditions/-", "value": {"type": "Issuing", "status": "True", "reason": "ManuallyTriggered"}}]
        for pod in ports:
            kubectl(f"patch certificate -n quorate {pod} --subresource status --type json -p", json.dumps(now))
        for pod in ports:
            until(f"{pod} shows its new certificate", lambda: shown(pod) == issued(pod) not in former, 240, pause=3)
    assert containers() == running


def the_daily_job_finds_nothing_to_do_and_argo_cd_nothing_to_undo():
    kubectl("create job -n quorate tonight --from cronjob/quorate-secrets")
    kubectl("wait -n quorate --for condition=Complete job/tonight --timeout 120s")
    assert "all Secrets are up to date" in kubectl("logs -n quorate job/tonight")
    until("Argo CD is content", in_step)


SCENARIOS = [
    argo_cd_installs_a_folder_without_secrets,
    renewed_certificates_are_taken_up_without_a_restart,
    faults.an_application_has_its_router_from_its_start_to_its_end,
    the_daily_job_finds_nothing_to_do_and_argo_cd_nothing_to_undo,
]
