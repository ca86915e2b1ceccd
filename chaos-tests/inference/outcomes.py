"""`outcomes.py SCENARIO`: the route judges two real Tritons by their answers."""

import sys
import time

from callers import BadClient, Caller, Load, PinnedBadClient, Streamer, outcome, streaming, until
from models import DECOUPLED, SEQUENCES, WHO, python, queue_timeout
from pair import Pair


def a_failing_or_hanging_pod_is_avoided_and_proves_itself(pair):
    pair.start(who=python(f"faulty('{pair.folder}', time.sleep(0.02) or {WHO})"), other=python(WHO))
    bad, good = (it.pid for it in pair.tritons)
    for url in pair.urls:
        for fault in ["fail", "hang"]:
            marker, ejections = pair.folder / f"{fault}{bad}", pair.total("ejections")
            with Load([url], "who", threads=4) as load:
                marker.touch()
                until("the pod is ejected", lambda before=ejections: pair.total("ejections") > before)
                load.advance(30)
                until("it still serves other models", lambda url=url: Caller(url).factor("other") == bad)
                marker.unlink()
                pair.until_both_serve("who")
            assert load.failures() <= (10 if fault == "fail" else 0), (url, fault, load.results())
    # The last pod is never ejected.
    with Load(pair.urls, "who") as load:
        for pid in (bad, good):
            (pair.folder / f"fail{pid}").touch()
            load.advance(30)
        (pair.folder / f"fail{good}").unlink()
    assert all("CUDA error" in it for it in load.results() if type(it) is str), load.results()
    assert Caller(pair.urls[0]).factor("who") == good


def errors_inside_streams_count(pair):
    pair.start(llm=python(f"[x, faulty('{pair.folder}', {WHO})]", DECOUPLED))
    bad, good = (it.pid for it in pair.tritons)
    for url in streaming(pair.urls):
        streamer, errors, ejections = Streamer(url), pair.total("errors"), pair.total("ejections")
        until("both serve", lambda it=streamer: {it.factor("llm") for _ in range(20)} == {bad, good})
        (pair.folder / f"fail{bad}").touch()
        with Load([url], "llm", kind=Streamer) as load:
            until("the pod is ejected", lambda before=ejections: pair.total("ejections") > before)
            load.advance(30)
        assert 0 < load.failures() == pair.total("errors") - errors, load.results()
        results = [outcome(streamer.factor, "llm") for _ in range(40)]
        assert results.count(good) >= 35, results
        (pair.folder / f"fail{bad}").unlink()


def overload_and_bad_clients_eject_no_pod(pair):
    strict = "x * 2 if x[0] else fail('bad input')"
    slow = python("time.sleep(0.2) or x * 2", queue_timeout(0.5))
    pair.start(strict=python(strict), steps=python(strict, SEQUENCES), slow=slow)
    with (
        Load(pair.urls, "slow", threads=12) as burst,
        Load(pair.urls, "strict") as good,
        Load(pair.urls, "strict", kind=BadClient) as bad,
        Load(pair.urls, "steps", threads=1, kind=PinnedBadClient) as pinned,
    ):
        caller, end = Caller(pair.urls[0]), time.monotonic() + 10
        while time.monotonic() < end:
            id = time.monotonic_ns() % 2**31
            assert caller.factor("steps", sequence_id=id, sequence_start=True, sequence_end=True) == 2
            time.sleep(0.05)
    good.expect(2)
    bad.expect(0)
    pinned.expect(0)
    assert burst.failures() > 0, "the burst was no overload"
    assert pair.total("ejections") == 0


if __name__ == "__main__":
    with Pair() as running:
        globals()[sys.argv[1]](running)
