"""`route.py SCENARIO`: the inference route in front of two real Tritons."""

import os
import queue
import signal
import sys
from concurrent.futures import ThreadPoolExecutor
from http.client import HTTPConnection

import numpy as np
from callers import LIMIT_S, Caller, Load, outcome, post, streaming
from models import CACHED, NEVER, SEQUENCES, WHO, ensemble, python
from pair import Pair, get
from tritonclient.utils import shared_memory


def open_stream(caller):
    responses = queue.Queue()
    caller.client.start_stream(lambda result, error: responses.put(error or int(result.as_numpy("OUT")[0])))

    def send(model, **options):
        caller.client.async_stream_infer(model, caller.inputs([1]), **options)
        return responses.get(timeout=LIMIT_S)

    return send


def compressed(caller, algorithm):
    return {"compression_algorithm" if caller.channel else "request_compression_algorithm": algorithm}


def calls_return_what_triton_returns(pair):
    pair.start(double=python("x * 2"), cached=python("x * (1 // int(x[0]))", CACHED))
    for caller in map(Caller, pair.urls):
        direct = Caller(f"{caller.protocol}://127.0.0.1:{pair.ports[0][caller.protocol]}")
        calls = [[name] for name in ["is_server_live", "is_server_ready", "get_server_metadata", "get_log_settings"]]
        for name in ["is_model_ready", "get_model_metadata", "get_model_config"]:
            calls += [[name, "double"], [name, "double", "9"], [name, "missing"]]
        calls += [["infer", "missing", caller.inputs([1])], ["infer", "double", caller.inputs([1], "WRONG")]]
        for name, *arguments in [*calls, ["get_model_repository_index"], ["get_trace_settings"]]:
            got, expected = (str(outcome(getattr(it.client, name), *arguments)) for it in (caller, direct))
            assert sorted(got.splitlines()) == sorted(expected.splitlines()), (name, got, expected)
        # The last one exceeds the retry buffer.
        for count in [0, 1, 4096, 150_000, 5_000_000]:
            values = np.random.default_rng(count).random(count, np.float32)
            for algorithm in [None, "gzip", "deflate"]:
                assert np.array_equal(caller.infer("double", values, **compressed(caller, algorithm)), values * 2)
        # Triton itself answers the repeats with a success that has no outputs.
        assert all(isinstance(outcome(caller.infer, "cached", [0]), Exception) for _ in range(6))
        use_shared_memory(caller)
        # That has tied its connection to one pod, and gRPC would share the connection with later channels.
        caller.client.close()
    for verb in ["generate", "generate_stream"] if pair.urls[0] in streaming(pair.urls) else []:
        connection = HTTPConnection(pair.listen["http"], timeout=LIMIT_S)
        connection.request("POST", f"/v2/models/double/{verb}", iter([b'{"IN":', b" 21}"]))
        assert b'"OUT":42.0' in connection.getresponse().read()
    assert "nv_inference_request_success" in get(pair.listen["metrics"], "/metrics")
    with Load(pair.urls, "double") as load:
        Caller(pair.urls[0]).client.unload_model("double")
        load.advance(50)
    load.expect(2)


def use_shared_memory(caller):
    name = f"quorate_test_{os.getpid()}_{caller.protocol}"
    region = shared_memory.create_shared_memory_region(name, f"/{name}", 4)
    try:
        shared_memory.set_shared_memory_region(region, [np.float32([21])])
        caller.client.register_system_shared_memory(name, f"/{name}", 4)
        tensor = caller.package.InferInput("IN", [1], "FP32").set_shared_memory(name, 4)
        assert all(caller.client.infer("double", [tensor]).as_numpy("OUT")[0] == 42 for _ in range(20))
    finally:
        shared_memory.destroy_shared_memory_region(region)


def calls_are_balanced_and_sequences_stay(pair):
    tied = 'parameters {key: "quorate.balance" value {string_value: "connection"}}'
    pair.start(who=python(f"time.sleep(0.02) or {WHO}"), steps=python(WHO, SEQUENCES), tied=python(WHO, tied))
    pids = {it.pid for it in pair.tritons}
    with Load(pair.urls[1:], "who", threads=8, pause=0) as load:
        load.advance(60)
    load.expect(*pids)
    assert all(0.4 <= count / load.results().total() <= 0.6 for count in load.results().values()), load.results()
    callers = list(map(Caller, pair.urls))
    assert all(len({caller.factor("tied") for _ in range(20)}) == 1 for caller in callers)
    homes = {id: callers[0].factor("steps", sequence_id=id, sequence_start=True) for id in range(1, 41)}
    assert set(homes.values()) == pids
    for caller in callers:
        for algorithm in [None, "gzip"]:
            assert {
                id: caller.factor("steps", sequence_id=id, **compressed(caller, algorithm)) for id in homes
            } == homes
    # Triton's parser accepts more than JSON does.
    for id, home in homes.items():
        tensor = '{"name": "IN", "datatype": "FP32", "shape": [2], "data": [1, NaN]}'
        outputs = '"outputs": [{"name": "OUT", "parameters": {"binary_data": true}}]'
        body = f'{{"inputs": [{tensor}], {outputs}, "parameters": {{"sequence_id": {id}}}}}'
        status, response = post(pair.listen["http"], "/v2/models/steps/infer", body, decode=False)
        assert (status, np.frombuffer(response[-8:], np.float32)[0]) == (200, home), response
    send = open_stream(callers[1])
    (lost,) = {send("steps", sequence_id=99, sequence_start=not nth) for nth in range(20)}
    os.kill(lost, signal.SIGSTOP)
    assert "stopped responding" in str(send("steps", sequence_id=99))
    callers[1].client.stop_stream()
    for id, home in homes.items():
        result = outcome(callers[id % 2].factor, "steps", sequence_id=id, sequence_end=True)
        assert "start the sequence again" in str(result) if home == lost else result == home, result


def a_crashing_or_unrepeatable_call_reaches_one_pod(pair):
    log = pair.folder / "log"
    signals = f"(log('{log}'), os.kill(os.getppid(), int(x[0])), time.sleep(1), x)[-1]"
    pair.start(who=python(WHO), signals=python(signals), once=python(signals, NEVER), around=ensemble("once"))
    for caller in map(Caller, pair.urls):
        for model, number, error in [
            ("once", signal.SIGSTOP, "cannot be repeated"),
            ("around", signal.SIGSTOP, "cannot be repeated"),
            ("signals", signal.SIGKILL, "crashed"),
        ]:
            pair.until_both_serve("who")
            log.write_text("")
            assert error in str(result := outcome(caller.infer, model, [number])), result
            (victim,) = map(int, log.read_text().split())
            assert all(caller.factor("who") != victim for _ in range(20))
            if number == signal.SIGSTOP:
                os.kill(victim, signal.SIGCONT)
            else:
                nth = [it.pid for it in pair.tritons].index(victim)
                pair.tritons[nth] = pair.start_triton(pair.ports[nth])


def overload_and_restarts_fail_no_call(pair):
    pair.start(slow=python("time.sleep(0.1) or x * 2"), heavy=python("x", at_load="time.sleep(5)"))
    # Each call queues for longer than a silent pod is tolerated, and a load blocks each HTTP thread of one Triton.
    with Load(pair.urls, "slow", threads=40, pause=0) as load, ThreadPoolExecutor(16) as pool:
        direct = Caller(f"http://127.0.0.1:{pair.ports[0]['http']}")
        direct.client.unload_model("heavy")
        list(pool.map(lambda _: direct.client.load_model("heavy"), range(16)))
        direct.client.close()
    load.expect(2)
    assert pair.total("ejections") == pair.total("retries") == 0
    with Load(pair.urls, "slow") as load:
        # In the end none runs, so the calls are held.
        for triton in pair.tritons:
            triton.terminate()
            triton.wait(LIMIT_S)
        pair.start_triton(pair.ports[0])
    load.expect(2)


if __name__ == "__main__":
    with Pair() as running:
        globals()[sys.argv[1]](running)
