"""Stands in for the kubelets of Node objects, so that `platform install` gets past each stage. No container runs."""

import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Any
from urllib.error import HTTPError

from .cluster import api


def report(pod: dict[str, Any]) -> None:
    """A scheduled pod is ready at once, a Job's has succeeded, and a deleted one has stopped."""
    metadata = pod["metadata"]
    path = f"/api/v1/namespaces/{metadata['namespace']}/pods/{metadata['name']}"
    if "deletionTimestamp" in metadata:
        api(path, {"gracePeriodSeconds": 0, "preconditions": {"uid": metadata["uid"]}}, "DELETE")
    elif "nodeName" in pod["spec"] and pod["status"]["phase"] == "Pending":
        ready = {"type": "Ready", "status": "True", "lastTransitionTime": metadata["creationTimestamp"]}
        is_job = "job-name" in metadata.get("labels", {})
        status = {"phase": "Succeeded"} if is_job else {"phase": "Running", "conditions": [ready]}
        api(f"{path}/status", pod | {"status": pod["status"] | status}, "PUT")


@contextmanager
def running() -> Iterator[None]:
    stop = threading.Event()

    def serve() -> None:
        while not stop.wait(0.5):
            for pod in api("/api/v1/pods")["items"]:
                # The pod has changed or gone since the list.
                with suppress(HTTPError):
                    report(pod)

    thread = threading.Thread(target=serve)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()
