"""`bench.py OUTPUT`: the route beside Envoy, its delay in a power cut and a freeze, and its memory.

It changes firewall rules, so it runs in a network namespace of its own.
"""

import contextlib
import json
import os
import re
import shutil
import signal
import socket
import statistics
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from callers import Caller, Load, until
from models import WHO, python
from pair import Pair
from tritonclient.grpc import service_pb2

ROUNDS = 9
# Calls in each round, by the size of the tensor.
CALLS = {1000: 3000, 600_000: 600}
ENVOY = shutil.which("envoy") or Path.home() / ".cache/quorate-bench/bin/envoy"


def start_envoy(pair):
    """One worker, least-request balancing, health checks and buffered retries, like the route."""

    def address(port):
        return {"socket_address": {"address": "127.0.0.1", "port_value": port}}

    def typed(name, **fields):
        return {"@type": f"type.googleapis.com/envoy.extensions.{name}", **fields}

    ports, listeners, clusters = {name: pair.port() for name in ["http", "grpc"]}, [], []
    for name, port in ports.items():
        route = {"match": {"prefix": "/"}, "route": {"cluster": name, "retry_policy": {"retry_on": "reset"}}}
        manager = typed(
            "filters.network.http_connection_manager.v3.HttpConnectionManager",
            stat_prefix=name,
            generate_request_id=False,
            route_config={"virtual_hosts": [{"name": name, "domains": ["*"], "routes": [route]}]},
            http_filters=[{"name": "router", "typed_config": typed("filters.http.router.v3.Router")}],
        )
        chain = {"filters": [{"name": "manager", "typed_config": manager}]}
        listeners.append({"address": address(port), "filter_chains": [chain], "enable_reuse_port": False})
        endpoints = [{"endpoint": {"address": address(it[name])}} for it in pair.ports]
        cluster = {"name": name, "lb_policy": "LEAST_REQUEST"}
        cluster["load_assignment"] = {"cluster_name": name, "endpoints": [{"lb_endpoints": endpoints}]}
        if name == "grpc":
            cluster["http2_protocol_options"] = {}
        else:
            check = {"timeout": "3s", "interval": "0.25s", "healthy_threshold": 1, "unhealthy_threshold": 1}
            cluster["health_checks"] = [check | {"http_health_check": {"path": "/v2/health/ready"}}]
        clusters.append(cluster)
    config = json.dumps({"static_resources": {"listeners": listeners, "clusters": clusters}})
    process = pair.spawn(ENVOY, "--concurrency", "1", "--disable-hot-restart", "--config-yaml", config)
    until("Envoy serves", lambda: Caller(f"http://127.0.0.1:{ports['http']}").factor("first"))
    return process.pid, {name: f"127.0.0.1:{port}" for name, port in ports.items()}


def request(protocol, size):
    """The path, the body and the options of h2load."""
    tensor = {"name": "IN", "datatype": "FP32", "shape": [size // 4]}
    if protocol == "http":
        head = json.dumps({"inputs": [tensor | {"parameters": {"binary_data_size": size}}]}).encode()
        return "/v2/models/first/infer", head + bytes(size), ["--h1", f"-HInference-Header-Content-Length: {len(head)}"]
    message = service_pb2.ModelInferRequest(model_name="first", inputs=[tensor], raw_input_contents=[bytes(size)])
    body = message.ByteSize().to_bytes(5) + message.SerializeToString()
    return "/inference.GRPCInferenceService/ModelInfer", body, ["-Hcontent-type: application/grpc", "-Hte: trailers"]


def cpu_us(pid):
    return sum(int(it.read_text().split()[0]) for it in Path(f"/proc/{pid}/task").glob("*/schedstat")) / 1000


def inferences(pair):
    clients = [Caller(f"http://127.0.0.1:{it['http']}").client for it in pair.ports]
    return sum(it.get_inference_statistics("first")["model_stats"][0]["inference_count"] for it in clients)


def measure(pair, pid, address, protocol, size):
    """CPU time per call and the 99th percentile of one caller, in microseconds."""
    (path, body, options), count, log = request(protocol, size), CALLS[size], pair.folder / "latencies"
    (pair.folder / "body").write_bytes(body)
    log.write_text("")
    served, before = inferences(pair), cpu_us(pid)
    options += [f"-n{count}", f"--data={pair.folder}/body", f"--log-file={log}"]
    subprocess.run(["h2load", *options, f"http://{address}{path}"], check=True, capture_output=True, timeout=300)
    cpu = (cpu_us(pid) - before) / count
    until("Triton has counted every call", lambda: inferences(pair) - served == count)
    return cpu, statistics.quantiles([int(line.split()[2]) for line in log.read_text().splitlines()], n=100)[-1]


def overhead(pair):
    direct = {name: f"127.0.0.1:{port}" for name, port in pair.ports[0].items()}
    peers = [(pair.router.pid, pair.listen), start_envoy(pair), (None, direct)]
    for protocol in ["http", "grpc"]:
        for size in CALLS:
            rounds = [[measure(pair, pid, it[protocol], protocol, size) for pid, it in peers] for _ in range(ROUNDS)]
            cpu, p99 = ([round(statistics.median(it[peer][at] for it in rounds)) for peer in range(3)] for at in (0, 1))
            yield {
                "case": f"{protocol}, {size // 1000} kB",
                "cpu_us": {"route": cpu[0], "envoy": cpu[1], "ratio": round(cpu[0] / cpu[1], 2)},
                "direct_p99_us": p99[2],
                "added_p99_us": {"route": p99[0] - p99[2], "envoy": p99[1] - p99[2]},
            }


def power_cut(pair, nth, is_on):
    ports = ",".join(map(str, pair.ports[nth].values()))
    rule = f"{'-A' if is_on else '-D'} INPUT -p tcp -m multiport --ports {ports} -j DROP"
    subprocess.run(["iptables", *rule.split()], check=True)


def freeze(pair, nth, is_on):
    pair.tritons[nth].send_signal(signal.SIGSTOP if is_on else signal.SIGCONT)


def failover(pair):
    for fault in [power_cut, freeze]:
        waits, calls = [], 0
        for nth in range(ROUNDS):
            with Load(pair.urls, "who", threads=4) as load:
                until("both serve", lambda: len(load.results()) > 1)
                time.sleep(nth / ROUNDS)
                fault(pair, nth % 2, True)
                load.advance(50)
            fault(pair, nth % 2, False)
            load.expect(*(it.pid for it in pair.tritons))
            waits.append(round(load.longest(), 2))
            calls += load.results().total()
        yield {"case": fault.__name__, "calls": calls, "longest_call_s": sorted(waits)}


def memory(pair):
    def peak(case):
        kib = re.search(r"VmHWM:\s+(\d+)", Path(f"/proc/{pair.router.pid}/status").read_text())[1]
        return {"case": case, "peak_mib": int(kib) // 1024}

    yield peak("memory so far")
    values = memoryview(bytes(256 << 20)).cast("f")
    with ThreadPoolExecutor(4) as pool:
        list(pool.map(lambda url: Caller(url).infer("who", values).size, pair.urls * 2))
    yield peak("4 calls with 256 MiB in and out")
    host, port = pair.listen["http"].split(":")
    with contextlib.ExitStack() as stack:
        for _ in range(500):
            slow = stack.enter_context(socket.create_connection((host, port), timeout=60))
            slow.sendall(b"POST /v2/models/first/infer HTTP/1.1\r\nContent-Length: 9000000\r\n\r\n" + bytes(4 << 20))
        assert all(Caller(url).factor("first") == 1 for url in pair.urls)
        yield peak("500 clients that stall after 4 MiB")


if __name__ == "__main__":
    if os.readlink("/proc/self/ns/net") == os.environ.setdefault("OUTER_NETWORK", os.readlink("/proc/self/ns/net")):
        os.execvp("unshare", ["unshare", "--map-root-user", "--net", sys.executable, "-B", *sys.argv])
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    rows, output = [], Path(sys.argv[1])
    with Pair() as running:
        running.start(first=python("x[:1].copy()"), who=python(WHO))
        for part in [it for it in (overhead, failover, memory) if os.environ.get("ONLY", "") in it.__name__]:
            for row in part(running):
                print(json.dumps(row), flush=True)
                rows.append(row)
    output.parent.mkdir(parents=True, exist_ok=True)
    output.write_text(json.dumps(rows, indent=1))
