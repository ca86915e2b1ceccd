"""A Triton model that ends the Triton which loads it."""

import os
import signal
import time
from pathlib import Path

# A restarted Triton that finds an older copy must not end again.
VALID_S: int = 60


class TritonPythonModel:
    def initialize(self, _args: dict[str, str]) -> None:
        triton = os.getppid()
        if time.time() - Path(__file__).stat().st_mtime < VALID_S:
            # The first process of a container gets only the signals that it handles.
            os.kill(triton, signal.SIGTERM if triton == 1 else signal.SIGKILL)
            # Otherwise this process would wait for a dead Triton for ever.
            os._exit(0)

    def execute(self, _requests: list[object]) -> None:
        raise NotImplementedError
