"""Sentence embeddings from a transformer in ONNX format."""

import os
from pathlib import Path
from typing import Any

# Must be set before the library loads.
os.environ["ORT_DISABLE_TELEMETRY"] = "1"

import numpy as np
import onnxruntime
from tokenizers import Padding, Tokenizer, Truncation

TOKENS_MAX = 128


class Encoder:
    """Runs the model.onnx and tokenizer.json of one directory."""

    def __init__(self, directory: Path) -> None:
        self.tokenizer = Tokenizer.from_file(str(directory / "tokenizer.json")).compile()
        options = onnxruntime.SessionOptions()
        # The whole lab shares one machine.
        options.intra_op_num_threads = 1
        self.session = onnxruntime.InferenceSession(directory / "model.onnx", options, ["CPUExecutionProvider"])

    def encode(self, texts: list[str]) -> Any:
        """Returns a row for each text: the mean of its token embeddings, scaled to length 1."""
        encodings = self.tokenizer.encode_batch(texts, padding=Padding(), truncation=Truncation(TOKENS_MAX))
        inputs = {
            "input_ids": np.array([it.ids for it in encodings], np.int64),
            "attention_mask": np.array([it.attention_mask for it in encodings], np.int64),
            "token_type_ids": np.array([it.type_ids for it in encodings], np.int64),
        }
        tokens = self.session.run(None, {it.name: inputs[it.name] for it in self.session.get_inputs()})[0]
        if tokens.ndim != 3:
            raise ValueError(f"the first output has shape {tokens.shape}; expected (texts, tokens, dimensions)")
        sums = (tokens * inputs["attention_mask"][:, :, None]).sum(axis=1)
        return (sums / np.linalg.norm(sums, axis=1, keepdims=True)).astype(np.float32)
