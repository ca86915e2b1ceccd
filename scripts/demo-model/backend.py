"""The model.py for Triton's Python backend. NVIDIA's package for CPUs has no ONNX backend."""

from pathlib import Path
from typing import Any

import numpy as np
import triton_python_backend_utils as pb
from encoder import Encoder


class TritonPythonModel:
    def initialize(self, _args: dict[str, str]) -> None:
        self.encoder = Encoder(Path(__file__).parent)

    def execute(self, requests: list[Any]) -> list[Any]:
        """Runs all requests that the dynamic batcher collected as one batch."""
        groups = [pb.get_input_tensor_by_name(request, "TEXT").as_numpy().ravel() for request in requests]
        rows = self.encoder.encode([text.decode(errors="replace") for group in groups for text in group])
        parts = np.split(rows, np.cumsum([len(group) for group in groups])[:-1])
        return [pb.InferenceResponse([pb.Tensor("EMBEDDING", part)]) for part in parts]
