"""Who gets a certificate, and whether every right that the manifests grant is needed."""
import copy
import json
import os
import time
import urllib.error
from functools import cache

from . import faults, ledger, manifests, quorate
from .cluster import ADMIN, STATE, api, api_server_away, apply, http, is_ready, kubectl, lab, parse, pods, refusal, run, say, until


@cache
def signing_request():
    return run("openssl", "req", "-new", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", STATE / "key", "-subj", "/CN=x")


def enrol(token):
    """The HTTP status of a request for a router's certificate."""
    url = f"https://{quorate.addresses('supervisor-')[0]}:7003/v1/router-certificates"
    try:
        http(url, {"cluster": "mariadb", "request": signing_request()}, token=token, trust=quorate.trust())
        return 200
    except urllib.error.HTTPError as error:
        return error.code


def token(pod, namespace="apps", account="default", audience="quorate"):
    bound = f"--bound-object-kind Pod --bound-object-name {pod}" if pod else ""
    return kubectl(f"create token {account} -n {namespace} --audience {audience} {bound}").strip()


def tokens():
    """Each with the answer that it must get."""
    writer = min(pods("apps", "writer-"))
    good, foreign = token(writer), token(writer, audience="another")
    forged = f"{good.rpartition('.')[0]}.{foreign.rpartition('.')[2]}"
    return [good, foreign, forged, token(None), token("supervisor-0", "quorate", "quorate-supervisor")], [200, 401, 401, 401, 403]


def only_living_pods_of_listed_accounts_get_a_certificate():
    asked, expected = tokens()
    assert (answers := list(map(enrol, asked))) == expected, answers
    kubectl("run gone -n apps --image localhost/pause:1")
    gone = token("gone")
    kubectl("delete pod -n apps gone --force")
    until("the token of a deleted pod is refused", lambda: enrol(gone) == 401, 30)


def events(kind, reason):
    found = api(f"/api/v1/namespaces/quorate/events?fieldSelector=involvedObject.kind={kind},reason={reason}")
    return [it["message"] for it in found["items"]]


def is_labelled():
    roles = {name: it["metadata"]["labels"].get("quorate.io/role") for name, it in pods().items() if name[:-1] == "mariadb-"}
    return roles.pop(quorate.primary()) == "primary" and set(roles.values()) == {"replica"}


def is_published():
    return any(it.startswith(f"epoch {quorate.status()['clusters'][0]['epoch']} ") for it in events("StatefulSet", "PrimaryOpened"))


def without_the_api_server_failovers_and_certificates_go_on():
    (asked, expected), node = tokens(), faults.machine_of_primary()
    with ledger.watched(hit=[node]), api_server_away():
        assert (answers := list(map(enrol, asked))) == expected, answers
        time.sleep(int(os.environ.get("OUTAGE_S", 0)))
        with faults.without(node, "cut"):
            time.sleep(2)
        quorate.protected()
    until("Kubernetes is told afterwards", lambda: is_labelled() and is_published() and events("Pod", "PrimaryElected"))


def endpoints():
    slices = api("/apis/discovery.k8s.io/v1/namespaces/quorate/endpointslices?labelSelector=kubernetes.io/service-name=mariadb-rw")
    return {it["targetRef"]["name"] for part in slices["items"] for it in part["endpoints"] if it["conditions"]["ready"]}


def two_routers_apart():
    """One of them, with its machine."""
    until("two routers serve", lambda: len(endpoints()) == 2)
    machines = {pod: quorate.machine(pod) for pod in endpoints()}
    assert len(set(machines.values())) == 2, machines
    return min(machines.items())


def switch_routers(node_local):
    """Between a Deployment, as on a site from an earlier release, and one router per node. No writer may see an error."""
    folder = manifests.folder("switched", secrets="cluster", applications=["default/*", "apps/*"], node_local=node_local)
    with ledger.watched():
        run("quorate", "upgrade", folder)
        until("the former routers are gone", lambda: len(pods(prefix="mariadb-router-")) == (3 if node_local else 2))


def a_router_on_a_lost_machine_leaves_its_services_before_kubernetes_notices():
    """Without `node_local`, clients on every machine may be using that router."""
    switch_routers(node_local=False)
    (router, node), begun = two_routers_apart(), time.monotonic()
    with ledger.watched(hit=[node], may_fail=["service"]), faults.without(node, "cut"):
        until("it leaves", lambda: router not in endpoints(), 60, pause=0.2)
        say(f"left after {time.monotonic() - begun:.1f} s")
        assert is_ready(api(f"/api/v1/nodes/{node}")) and endpoints()
    until("it is back", lambda: router in endpoints())
    switch_routers(node_local=True)


def complains(operation, since):
    said = kubectl(f"logs -n quorate -l app.kubernetes.io/name=supervisor --tail -1 --since-time {since} --ignore-errors")
    return any(f"refused to {operation}" in line and "forbidden" in line for line in said.splitlines())


def custodian():
    """The command and the rights of the Job that makes the secrets."""
    config = copy.deepcopy(ADMIN)
    config["users"][0]["user"]["token"] = kubectl("create token -n quorate quorate-secrets").strip()
    (STATE / "custodian.conf").write_text(json.dumps(config))
    return "env", f"KUBECONFIG={STATE}/custodian.conf", "quorate", "secrets", "make", quorate.OVERLAY


def miss(resource, verb):
    """Provokes the use of a right that was taken away, and sees it fail."""
    since = time.strftime("%FT%TZ", time.gmtime(time.time() - 2))

    def fails(operation):
        until(f"the supervisors cannot {operation}", lambda: complains(operation, since), 60, pause=2)

    match resource, verb:
        case "pods", "list":
            fails("list pods")
        case "pods", "patch":
            kubectl("label pod -n quorate mariadb-0 quorate.io/role-")
            fails("label a pod")
        case "pods/status", "patch":
            router = min(endpoints())
            node = quorate.machine(router)
            # From the supervisors only: it stays ready for its kubelet.
            rules = "add table inet deaf; add chain inet deaf out { type filter hook output priority 0; }; add rule inet deaf out tcp dport 7002 drop"
            task = pods()[router]["status"]["containerStatuses"][0]["containerID"].split("/")[-1]
            pid = lab("sh", node, "cat", f"/run/containerd/io.containerd.runtime.v2.task/k8s.io/{task}/init.pid")
            lab("sh", node, "nsenter", "-t", pid, "-n", "nft", rules)
            fails("mark a pod as not ready")
            lab("sh", node, "nsenter", "-t", pid, "-n", "nft", "delete table inet deaf")
        case "events", "create":
            kubectl("quorate switchover --why test")
            fails("publish an event")
        case "tokenreviews", "create":
            until("no certificate is signed", lambda: enrol(token(min(pods("apps", "writer-")))) == 503, 30)
        case "secrets", _:
            change = "delete secret" if verb == "create" else 'patch secret -p {"data":{"odd":""}}'
            kubectl(f"{change} -n quorate quorate-sidecar-mariadb")
            assert f'cannot {verb} resource "secrets"' in refusal(*custodian())
        case _:
            raise AssertionError(f"nothing is known to need `{verb} {resource}`")


def without_any_one_right_something_fails():
    for role in (it for it in parse(kubectl("kustomize", quorate.OVERLAY)) if it["kind"].endswith("Role")):
        for nth, rule in enumerate(role["rules"]):
            [resource] = rule["resources"]
            for verb in rule["verbs"]:
                less = copy.deepcopy(role)
                less["rules"][nth]["verbs"].remove(verb)
                less["rules"] = [it for it in less["rules"] if it["verbs"]]
                apply(less)
                miss(resource, verb)
                apply(role)
                say(f"needed: {verb} {resource}")
    until("with all rights it works", lambda: run(*custodian()) and is_labelled() and is_published())


def secrets_are_never_made_anew_for_a_running_tier():
    root = api("/api/v1/namespaces/quorate/secrets/quorate-root")
    kubectl("delete secret -n quorate quorate-root")
    assert "would lock everybody out" in refusal(*custodian())
    assert "would lock everybody out" in refusal("quorate", "upgrade", quorate.OVERLAY)
    apply(root | {"metadata": {"name": "quorate-root", "namespace": "quorate"}})
    assert json.loads(run(*custodian(), "--json")) == []
    # A backup from before this password was made.
    kubectl('patch secret -n quorate quorate-root -p {"data":{"mariadb_app":null}}')
    assert json.loads(run(*custodian(), "--json")) == ["quorate/quorate-root"]
