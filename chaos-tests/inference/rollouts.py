"""`rollouts.py SCENARIO LAB`: faults and rollouts in a lab with two Tritons, seen through its inference route."""

import os
import signal
import sys

from callers import Caller, Load, outcome, until
from models import CACHED, SEQUENCES, ensemble, python, sample
from operate import DIRECT, LAB, ROUTE, findings, headline, push, quorate, refused


def a_frozen_triton_fails_no_call():
    push("scale", python("x * 2"), python("x * 3"))
    assert "no samples.json" in quorate("model deploy scale 1")
    with Load(ROUTE, "scale") as load:
        quorate("model deploy scale 2")
        quorate("lab freeze t1")
        until("the status shows it", lambda: "inference: Triton t1 is down" in headline())
        load.advance(20)
        quorate("lab kill t1")
        quorate("model rollback scale")
        assert Caller(ROUTE[0]).factor("scale") == 2
    load.expect(2, 3)
    quorate("lab kill t2")
    quorate("lab kill registry")
    until("the outage is the headline", lambda: headline().startswith("UNAVAILABLE: inference"))
    until("it is an event", lambda: "inference is unavailable" in quorate("events"))
    until("the registry is a finding", lambda: "inference.registry_down" in findings())


def a_dead_worker_is_reloaded():
    # Input 0 raises an error that reads like Triton's own.
    forged = "raise ValueError(\"Stub process 'one_0_0' is not healthy.\")"
    push("one", python(f"x * os.getpid() if x[0] else exec({forged!r})", CACHED))
    push("two", python("x * os.getpid()", instances=2))
    push("pipeline", ensemble("two"))
    quorate("model deploy one 1 two 1 pipeline 1")

    def workers(model):
        return {caller.factor(model) for caller in map(Caller, DIRECT) for _ in range(8)}

    before = workers("one")
    for caller in map(Caller, ROUTE):
        for nth in range(30):
            assert isinstance(outcome(caller.infer, "one", [0, nth, bool(caller.channel)]), Exception)
            assert isinstance(outcome(caller.client.infer, "one", caller.inputs([1], forged)), Exception)
    for called, model, urls in [("pipeline", "two", ROUTE), ("one", "one", ROUTE), ("one", "one", DIRECT)]:
        assert before is None or workers("one") == before, "bad requests caused a reload"
        old = workers(model)
        with Load(urls, called, threads=1) as load:
            os.kill(min(old), signal.SIGKILL)
            until("a new worker answers", lambda old=old: any(type(it) is int for it in set(load.results()) - old))
        assert urls == DIRECT or load.failures() <= 1, load.results()
        before = before if model == "two" else None


def a_version_that_breaks_a_caller_is_rolled_back():
    renamed = {path: text.replace('"IN"', '"TEXT"') for path, text in python("x * 2").items()}
    push("inner", python("x * 2"), renamed)
    push("outer", python("call('inner', x)"), python("call('inner', x)") | sample(2))
    quorate("model deploy inner 1 outer 1")
    with Load(ROUTE, "outer"):
        refused("deploy inner 2", "dependent model failed", "`outer`")
    # Without clients, the caller's sample shows it.
    quorate("model deploy outer 2")
    refused("deploy inner 2", "dependent model failed", "`outer`")
    assert [Caller(url).factor("outer") for url in DIRECT] == [2, 2]
    push("pinned", ensemble("inner", version=1), ensemble("inner", version=3))
    push("inner", python("x * 3"))
    quorate("model deploy pinned 1")
    with Load(ROUTE, "pinned") as load:
        refused("deploy inner 3", "`model_version: 1`", "`pinned`")
        refused("deploy pinned 2", "`model_version: 3`")
        quorate("model deploy inner 3 pinned 2")
    load.expect(2, 3)


def a_load_that_hangs_blocks_no_model():
    marker = LAB.parent / "hanging"
    hang = f"log('{marker}'); any(time.sleep(0.5) for _ in iter(lambda: os.path.exists('{marker}'), False))"
    push("other", python("x * 2"), python("x * 3"))
    push("stuck", python("x", at_load=hang), python("x * 5"))
    quorate("model deploy other 1")
    quorate("model deploy other 2")
    with Load(ROUTE, "other") as load:
        quorate("model deploy stuck 1 --no-wait")
        until("the load hangs", marker.exists)
        quorate("model rollback other")
        until("the rollout has resumed", lambda: len(marker.read_text().split()) == 2)
        quorate("model rollback stuck")
        quorate("model deploy stuck 2")
    load.expect(2, 3)
    assert [Caller(url).factor("stuck") for url in DIRECT] == [5, 5]
    marker.unlink()


def no_call_sees_a_mixture_of_a_group():
    push("tokenizer", python("x * 2"), python("x * 5"), python("x * 11"))
    push("encoder", python("x * 3"), python("x * 7"), python("x * 13") | sample(0))
    push("pipeline", ensemble("tokenizer", "encoder"))
    push("bls", python("call('encoder', (call('tokenizer', x).output_tensors()[0].as_numpy(), time.sleep(0.1))[0])"))
    quorate("model deploy tokenizer 1 encoder 1 pipeline 1 bls 1")
    with Load(ROUTE, "pipeline") as first, Load(ROUTE, "bls") as second, Load(DIRECT, "pipeline", 1) as direct:
        quorate("model deploy tokenizer 2 encoder 2")
        refused("deploy tokenizer 3 encoder 3", "sample request failed", "`encoder`")
        # The last pod holds its calls, and the other one later catches up.
        quorate("lab freeze t2")
        assert "tokenizer version 1" in quorate("model rollback encoder")
        quorate("lab thaw t2")
        until("both pods are back", lambda: [Caller(url).factor("pipeline") for url in DIRECT] == [6, 6])
    first.expect(6, 35)
    second.expect(6, 35)
    assert {it for it in direct.results() if type(it) is int} <= {6, 35, 143}, direct.results()


def an_oversized_model_is_recreated_and_sequences_end_first():
    # A lock for each Triton stands in for more than half of a GPU.
    lock = f"self.gpu = open(f'{LAB.parent}/gpu{{os.getppid()}}', 'w')"
    lock += "; fcntl.flock(self.gpu, fcntl.LOCK_EX | fcntl.LOCK_NB)"
    push(
        "large", python("x * 2", at_load=lock), python("x * 3", at_load=lock) | sample(3), python("x", at_load="1 / 0")
    )
    quorate("model deploy large 1")
    with Load(ROUTE, "large") as load:
        refused("deploy large 2", "load failed")
        quorate("model deploy large 2 --strategy recreate")
        refused("deploy large 3", "ZeroDivisionError")
        quorate("model rollback large")
    load.expect(2, 3)

    push("steps", python("x * 2", SEQUENCES), python("x * 3", SEQUENCES))
    quorate("model deploy steps 1")
    caller, ids = Caller(ROUTE[1]), range(1, 31)
    assert all(caller.factor("steps", sequence_id=id, sequence_start=True) == 2 for id in ids)
    quorate("model deploy steps 2 --no-wait")
    for _ in range(10):
        until("a pod waits for its sequences", lambda: "draining" in quorate("status --verbose", codes=(0, 5)))
        assert all(caller.factor("steps", sequence_id=id) == 2 for id in ids)
    assert all(caller.factor("steps", sequence_id=id, sequence_end=True) == 2 for id in ids)
    quorate("model deploy steps 2")
    assert caller.factor("steps", sequence_id=1, sequence_start=True) == 3


if __name__ == "__main__":
    globals()[sys.argv[1]]()
