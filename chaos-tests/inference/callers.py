"""Callers that use NVIDIA's `tritonclient` with its default settings, and never retry.

`callers.py MODEL URL...` calls until its standard input is closed, and then prints what each URL returned.
"""

import collections
import contextlib
import itertools
import json
import queue
import sys
import threading
import time
from http.client import HTTPConnection

import numpy as np
import tritonclient.grpc
import tritonclient.http

# For every wait; generous, because the machine may be saturated.
LIMIT_S = 90
# No input repeats, so no response comes from a cache.
numbers = itertools.count(1000)


def until(what, holds):
    end = time.monotonic() + LIMIT_S
    while not (last := outcome(holds)) or isinstance(last, Exception):
        assert time.monotonic() < end, f"timed out waiting until {what}: {last}"
        time.sleep(0.1)
    return last


def outcome(function, *arguments, **options):
    """The result or the exception."""
    try:
        return function(*arguments, **options)
    except Exception as error:
        return error


class Caller:
    """For `http://HOST:PORT` a connection in each thread, and for `grpc://HOST:PORT` one channel."""

    def __init__(self, url):
        self.url, (self.protocol, self.address) = url, url.split("://")
        self.package, self.local = getattr(tritonclient, self.protocol), threading.local()
        self.channel = self.protocol == "grpc" and self.package.InferenceServerClient(self.address)

    @property
    def client(self):
        if not hasattr(self.local, "client"):
            self.local.client = self.channel or self.package.InferenceServerClient(self.address)
        return self.local.client

    def inputs(self, values, name="IN"):
        array = np.asarray(values, np.float32)
        return [self.package.InferInput(name, array.shape, "FP32").set_data_from_numpy(array)]

    def infer(self, model, values, **options):
        return self.client.infer(model, self.inputs(values), **options).as_numpy("OUT")

    def factor(self, model, **options):
        number = next(numbers)
        return round(float(self.infer(model, [number], **options)[0]) / number)


class Streamer(Caller):
    """Opens a stream for each call of a model that sends two responses."""

    def factor(self, model):
        number = next(numbers)
        _, last = (self.over_grpc if self.channel else self.over_http)(model, number)
        return round(last / number)

    def over_http(self, model, number):
        _, text = post(self.address, f"/v2/models/{model}/generate_stream", json.dumps({"IN": number}))
        events = [json.loads(line.removeprefix("data:")) for line in text.splitlines() if line]
        assert not any("error" in it for it in events), events
        return [it["OUT"] for it in events]

    def over_grpc(self, model, number):
        if not hasattr(self.local, "streams"):
            self.local.streams = self.package.InferenceServerClient(self.address)
        client, responses = self.local.streams, queue.Queue()
        client.start_stream(lambda result, error: responses.put(error or float(result.as_numpy("OUT")[0])))
        try:
            client.async_stream_infer(model, self.inputs([number]))
            for _ in range(2):
                if isinstance(response := responses.get(timeout=LIMIT_S), Exception):
                    raise response
                yield response
        finally:
            client.stop_stream()


def post(address, path, body, decode=True):
    with contextlib.closing(HTTPConnection(address, timeout=LIMIT_S)) as connection:
        connection.request("POST", path, body)
        response = connection.getresponse()
        return response.status, response.read().decode() if decode else response.read()


def streaming(urls):
    """The URLs that can stream. Triton has done so over HTTP since 2.39."""
    version = Caller(urls[0]).client.get_server_metadata()["version"]
    return [url for url in urls if url.startswith("grpc") or tuple(map(int, version.split(".")[:2])) >= (2, 39)]


class Load:
    """Calls a model from several threads for each URL while the context is open."""

    def __init__(self, urls, model, threads=2, pause=0.02, kind=Caller):
        self.model, self.pause, self.stop = model, pause, threading.Event()
        self.calls = [(caller, []) for caller in map(kind, urls) for _ in range(threads)]
        self.threads = [threading.Thread(target=self.run, args=it, daemon=True) for it in self.calls]

    def run(self, caller, calls):
        while not self.stop.wait(self.pause):
            begun, result = time.monotonic(), outcome(caller.factor, self.model)
            result = f"{time.strftime('%T')} {result}" if isinstance(result, Exception) else result
            calls.append((result, time.monotonic() - begun))

    def advance(self, count=3):
        goals = [(calls, len(calls) + count) for _, calls in self.calls]
        until(f"every caller of {self.model} gets responses", lambda: all(len(calls) >= goal for calls, goal in goals))

    def __enter__(self):
        for thread in self.threads:
            thread.start()
        self.advance()
        return self

    def __exit__(self, error, *_):
        if not error:
            self.advance()
        self.stop.set()
        until("no caller hangs", lambda: error or not any(thread.is_alive() for thread in self.threads))

    def of(self, url):
        return [call for caller, calls in self.calls if url in (None, caller.url) for call in calls]

    def results(self, url=None):
        """How often each factor and each error occurred."""
        return collections.Counter(result for result, _ in self.of(url))

    def failures(self):
        return sum(count for result, count in self.results().items() if type(result) is str)

    def longest(self, url=None):
        return max(seconds for _, seconds in self.of(url))

    def expect(self, *factors):
        assert set(self.results()) == set(factors), self.results().most_common(10)


class BadClient(Caller):
    """Sends the input 0, which its model rejects, and requests that Triton cannot parse."""

    def factor(self, model):
        if not self.channel:
            assert post(self.address, f"/v2/models/{model}/infer", '{"inputs": [')[0] >= 400
        assert isinstance(outcome(self.client.infer, model, self.inputs([1], "WRONG")), Exception)
        assert isinstance(outcome(self.infer, model, [0]), Exception)
        return 0


class PinnedBadClient(Caller):
    """Sends the input 0 in one endless sequence, or in one stream."""

    def factor(self, model):
        starts = not hasattr(self.local, "id")
        if starts:
            self.local.id, self.local.responses = next(numbers), queue.Queue()
        step = {"sequence_id": self.local.id, "sequence_start": starts}
        if not self.channel:
            assert isinstance(outcome(self.infer, model, [0], **step), Exception)
            return 0
        if starts:
            responses = self.local.responses
            self.client.start_stream(lambda result, error: responses.put(error or result))
        self.client.async_stream_infer(model, self.inputs([0]), **step)
        assert "bad input" in str(error := self.local.responses.get(timeout=LIMIT_S)), error
        return 0


if __name__ == "__main__":
    with Load(sys.argv[2:], sys.argv[1], pause=0.2) as load:
        print("calling", flush=True)
        sys.stdin.read()
    print(json.dumps({url: [load.results(url), load.longest(url)] for url in sys.argv[2:]}))
