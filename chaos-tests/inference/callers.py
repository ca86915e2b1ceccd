"""Callers that use NVIDIA's `tritonclient` with its default settings, and never retry.

`callers.py MODEL URL...` calls until its standard input is closed, and then prints what each URL returned.
"""

import collections
import itertools
import json
import sys
import threading
import time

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


class Load:
    """Calls a model from several threads for each URL while the context is open."""

    def __init__(self, urls, model, threads=2, pause=0.02):
        self.model, self.pause, self.stop = model, pause, threading.Event()
        self.calls = [(caller, []) for caller in map(Caller, urls) for _ in range(threads)]
        self.threads = [threading.Thread(target=self.run, args=it, daemon=True) for it in self.calls]

    def run(self, caller, calls):
        while not self.stop.wait(self.pause):
            begun, result = time.monotonic(), outcome(caller.factor, self.model)
            result = f"{time.strftime('%T')} {result}" if isinstance(result, Exception) else result
            calls.append((result, time.monotonic() - begun))

    def advance(self, count=3):
        goals = [(calls, len(calls) + count) for _, calls in self.calls]
        until("every caller gets responses", lambda: all(len(calls) >= goal for calls, goal in goals))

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

    def longest(self, url=None):
        return max(seconds for _, seconds in self.of(url))

    def expect(self, *factors):
        assert set(self.results()) == set(factors), self.results().most_common(10)


if __name__ == "__main__":
    with Load(sys.argv[2:], sys.argv[1], pause=0.2) as load:
        print("calling", flush=True)
        sys.stdin.read()
    print(json.dumps({url: [load.results(url), load.longest(url)] for url in sys.argv[2:]}))
