"""`verdicts.py SCENARIO LAB`: repairs, rollouts and canaries in a lab with two Tritons and two routers."""

import collections
import json
import sys
import time

from callers import BadClient, Caller, Load, PinnedBadClient, Streamer, numbers, outcome, streaming, until
from models import DECOUPLED, NEVER, SEQUENCES, WHO, ensemble, python, queue_timeout, request, sample, sequence_sample
from operate import DIRECT, LAB, ROUTE, ROUTERS, counter, findings, headline, push, quorate, refused

URLS = [url for router in ROUTERS for url in router]
FOLDER = LAB.parent


def strict(factor, config=""):
    return python(f"x * {factor} if x[0] else fail('bad input')", config)


def direct(model):
    return [outcome(Caller(url).factor, model) for url in DIRECT]


def deployment(model):
    (found,) = json.loads(quorate(f"model status {model} --json"))["deployments"]
    return found


def a_failing_pod_is_reloaded_and_restarted_only_if_that_does_not_help():
    push("worker", python(f"faulty('{FOLDER}', time.sleep(0.02) or x * os.getpid())"))
    push("triton", python(WHO))
    quorate("model deploy worker 1 triton 1")
    tritons, workers = direct("triton"), direct("worker")

    def is_replaced(nth):
        return type(now := direct("worker")[nth]) is int and now != workers[nth]

    with Load(ROUTE, "worker") as load:
        (FOLDER / f"fail{workers[0]}").touch()
        until("the model is reloaded", lambda: is_replaced(0))
        until("the pod has calls again", lambda: direct("worker")[0] in load.results())
    assert load.failures() <= 10, load.results()
    assert direct("triton") == tritons, "a reload was enough"

    with Load(ROUTE, "worker") as load:
        (FOLDER / f"fail{tritons[1]}").touch()
        until("Triton is restarted", lambda: type(now := direct("triton")[1]) is int and now != tritons[1])
        until("the pod has calls again", lambda: direct("worker")[1] in load.results())
        assert load.failures() <= 10, load.results()
        until("all is well", lambda: "inference" not in headline())
        tritons, workers, failures = direct("triton"), direct("worker"), load.failures()
        (FOLDER / f"fail{tritons[1]}").touch()
        until("it is reported", lambda: "inference.pod_failing" in findings())
        assert "fails or hangs on Triton t2" in headline(), headline()
        log = LAB / "log" / "sync2.log"
        until("the syncer holds back", lambda: "Triton may need a restart" in log.read_text())
        assert direct("triton") == tritons
    assert load.failures() <= failures + 10, load.results()


def a_hanging_model_is_reported_and_repaired():
    push("worker", python(f"faulty('{FOLDER}', time.sleep(0.02) or x * os.getpid())"))
    quorate("model deploy worker 1")
    workers = direct("worker")
    with Load(ROUTE, "worker", threads=3) as load:
        (FOLDER / f"hang{workers[0]}").touch()
        until("it is reported", lambda: "inference.pod_failing" in findings())
        until("a new worker has calls", lambda: any(type(it) is int for it in set(load.results()) - set(workers)))
        until("all is well", lambda: "inference" not in headline())
    (FOLDER / f"hang{workers[0]}").unlink()
    assert load.failures() == 0, load.results()


def the_call_of_a_lone_client_leaves_a_pod_that_hangs():
    any_answer = {"samples.json": json.dumps([{"inputs": request(1)["inputs"]}])}
    push("who", python(f"faulty('{FOLDER}', {WHO})") | any_answer)
    quorate("model deploy who 1")
    bad, good = direct("who")
    caller = Caller(ROUTE[1])
    (FOLDER / f"hang{bad}").touch()
    # The pods take turns at random, so one of these calls reaches the one that hangs.
    assert {caller.factor("who", client_timeout=45) for _ in range(30)} == {good}
    assert counter("retries") > 0
    (FOLDER / f"hang{bad}").unlink()


def a_canary_is_judged_by_the_calls_of_its_ensemble():
    push("member", python("x * 2"), python(f"faulty('{FOLDER}', x * 3)") | sample(3), python("x * 5"))
    push("pipeline", ensemble("member") | sample(2))
    push("who", python(WHO))
    quorate("model deploy member 1 pipeline 1 who 1")
    tritons = direct("who")
    with Load(URLS, "pipeline", threads=1):
        quorate("model deploy member 2 --canary 30")
        until("its calls are counted", lambda: deployment("member")["canary"]["calls"]["canary"]["calls"] > 20)
        for pid in tritons:
            (FOLDER / f"fail{pid}").touch()
        failure = until("the rule has ended it", lambda: deployment("member")["failed"])["failure"]
        assert failure["cause"] == "error_rate" and "`pipeline`" in failure["detail"], failure
        # Those failures do not count against the next version.
        quorate("model deploy member 3 --canary 30")
        until("its calls are counted", lambda: deployment("member")["canary"]["calls"]["canary"]["calls"] > 50)
        quorate("model promote member")
    assert direct("pipeline") == [5, 5] and direct("who") == tritons


def streaming_and_stateful_versions_are_judged():
    broken = python("[x, fail('out of memory')]", DECOUPLED)
    push("llm", python("[x, x * 2]", DECOUPLED), broken, broken | sample(1, 2))
    push("llm", python("[x, x * 3]", DECOUPLED) | sample(1, 3))
    quorate("model deploy llm 1")
    for url in streaming(ROUTE):
        with Load([url], "llm", kind=Streamer):
            refused("deploy llm 2", "error rate rose")
        until("all streams pass", lambda url=url: {Streamer(url).factor("llm") for _ in range(20)} == {2})
    refused("deploy llm 3", "sample request failed", "out of memory")
    quorate("model deploy llm 4")

    counting = python("x * next(self.steps)", SEQUENCES, at_load="self.steps = iter(range(1, 99))")
    push("steps", counting | sequence_sample(1, 1), counting | sequence_sample(1, 2))
    refused("deploy steps 1", "sample request failed", "step 2")
    quorate("model deploy steps 2")


def bad_requests_undo_no_rollback_and_no_good_version():
    push("scale", strict(2), python("x * 3"), strict(5), python("fail('renamed input')"))
    push("other", strict(2))
    quorate("model deploy scale 1 other 1")
    quorate("model deploy scale 2")

    class Zeros(Caller):
        def factor(self, model):
            return int(self.infer(model, [0])[0])

    with Load(ROUTE, "scale", kind=Zeros):
        quorate("model rollback scale")
    assert direct("scale") == [2, 2]
    with Load(ROUTE, "other", kind=BadClient) as bad, Load(ROUTE, "scale") as load:
        quorate("model deploy scale 3")
    bad.expect(0)
    load.expect(2, 5)
    with Load(ROUTE, "scale"):
        refused("deploy scale 4", "error rate rose", "--accept-errors")
        quorate("model deploy scale 4 --accept-errors")
    assert all("renamed input" in str(it) for it in direct("scale"))


def an_overloaded_model_with_side_effects_gets_only_its_clients_calls():
    log = FOLDER / "inputs"
    record = f"(print(int(x[0]), file=open('{log}', 'a')), time.sleep(2), x * 2)[-1]"
    push("billing", python(record, f"{NEVER} {queue_timeout(1)}"))
    quorate("model deploy billing 1")
    first = next(numbers)
    with Load(ROUTE + DIRECT, "billing", threads=4) as load:
        time.sleep(10)
    time.sleep(3)
    inputs = list(map(int, log.read_text().split()))
    assert load.failures() > 0, "the burst was no overload"
    assert min(inputs) > first and len(set(inputs)) == len(inputs) == load.results()[2], inputs
    assert counter("ejections") == 0


def sequences_alternate_between_routers_during_a_rollout():
    push("steps", python("x * 2", SEQUENCES), python("x * 3", SEQUENCES))
    quorate("model deploy steps 1")

    class Alternating:
        def __init__(self, url):
            self.url, self.callers = url, [Caller(router[ROUTE.index(url)]) for router in ROUTERS]

        def factor(self, model):
            id, factors = next(numbers), set()
            for nth in range(6):
                step = {"sequence_id": id, "sequence_start": nth == 0, "sequence_end": nth == 5}
                factors.add(self.callers[(id + nth) % 2].factor(model, **step))
                time.sleep(0.05)
            (factor,) = factors
            return factor

    with Load(ROUTE, "steps", threads=4, kind=Alternating) as load:
        # A router that misses the last step of a sequence delays each pod's drain by `drain_s`.
        quorate("model deploy steps 2 --no-wait")
        until("one pod has it", lambda: 3 in load.results())
        until("both have it", lambda: deployment("steps")["stable"] == 2)
    load.expect(2, 3)
    assert counter("ejections") == 0


def share(model, factor):
    callers = list(map(Caller, URLS))
    counts = collections.Counter(callers[nth % len(callers)].factor(model) for nth in range(2000))
    return counts[factor] / 2000


def a_canary_takes_its_share_until_it_is_promoted_or_ended():
    push("scale", python("x * 2"), python("x * 3"), python("x * 5"), python(f"faulty('{FOLDER}', x * 7)"))
    push("who", python(WHO))
    quorate("model deploy scale 1")
    quorate("model deploy who 1")
    assert "to 10 % of the calls" in quorate("model deploy scale 2 --canary 10")
    assert 0.07 <= (found := share("scale", 3)) <= 0.13, found
    assert 0.3 <= (found := share("who", direct("who")[0])) <= 0.7, found
    until("the versions are compared", lambda: deployment("scale")["canary"]["calls"]["stable"]["calls"] >= 1700)
    assert "2 (canary)" in quorate("model status scale")
    refused("deploy scale 3", "has a canary")

    quorate("lab kill registry")
    quorate("lab kill r1")
    until("the router is back", lambda: Caller(ROUTE[0]).factor("who"))
    assert 0.07 <= (found := share("scale", 3)) <= 0.13, found
    canary = until("the registry is back", lambda: deployment("scale")["canary"])["pod"]

    other = {"t1": "t2", "t2": "t1"}[canary]
    with Load(URLS, "scale", threads=1) as load:
        quorate(f"lab freeze {other}")
        until("an event says so", lambda: "the canary takes all calls" in quorate("model status scale"))
        load.advance()
        quorate(f"lab thaw {other}")
        quorate("model promote scale")
    load.expect(2, 3)
    assert direct("scale") == [3, 3]

    quorate("model deploy scale 3 --canary 10")
    quorate("model rollback scale")
    assert direct("scale") == [3, 3]

    with Load(URLS, "scale", threads=1):
        quorate("model deploy scale 4 --canary 30")
        for pid in direct("who"):
            (FOLDER / f"fail{pid}").touch()
        until("the rule has ended it", lambda: deployment("scale")["state"] == "rolled_back")
    until("the old version is back", lambda: direct("scale") == [3, 3])


def ten_minutes_of_overload_and_bad_clients_change_nothing():
    slow = [python(f"time.sleep(0.2) or x * {factor}", queue_timeout(0.5)) for factor in (2, 3)]
    push("slow", *slow)
    push("strict", strict(2), strict(3))
    push("steps", strict(2, SEQUENCES))
    push("worker", python("x * os.getpid()"))
    quorate("model deploy slow 1 strict 1 steps 1 worker 1")
    workers = direct("worker")
    with (
        Load(URLS, "slow", threads=6, pause=0.2) as burst,
        Load(ROUTE, "strict", threads=1, pause=0.2) as good,
        Load(URLS, "strict", threads=1, pause=0.2, kind=BadClient) as bad,
        Load(URLS, "steps", threads=1, pause=0.2, kind=PinnedBadClient) as pinned,
    ):
        quorate("model deploy slow 2 --canary 50")
        quorate("model deploy strict 2 --canary 10")
        time.sleep(600)
    good.expect(2, 3)
    bad.expect(0)
    pinned.expect(0)
    assert burst.failures() > 0, "the burst was no overload"
    assert deployment("slow")["canary"] and deployment("strict")["canary"]
    assert counter("ejections") == 0 and direct("worker") == workers


if __name__ == "__main__":
    globals()[sys.argv[1]]()
