"""Writes the Triton model directories of `make demo-platform`: first, second and broken.

The second has a larger batch size, and int8 weights if the source has them. The broken one loads,
but has a faulty tokenizer, so only its sample request shows the fault.
"""

import argparse
import json
import os
import shutil
import sys
from pathlib import Path

os.environ.update(HF_HUB_DISABLE_TELEMETRY="1", HF_HUB_DISABLE_UPDATE_CHECK="1")

from encoder import Encoder
from huggingface_hub import hf_hub_download

MODEL = "Xenova/all-MiniLM-L6-v2"
HERE = Path(__file__).parent
SENTENCE = "The replica took over when the primary failed."
CONFIG = """backend: "python"
max_batch_size: %d
input [{name: "TEXT" data_type: TYPE_STRING dims: [1]}]
output [{name: "EMBEDDING" data_type: TYPE_FP32 dims: [%d]}]
instance_group [{kind: KIND_CPU}]
dynamic_batching {max_queue_delay_microseconds: 10000}
"""


def download(name: str) -> Path:
    try:
        return Path(hf_hub_download(MODEL, name))
    except Exception as error:
        sys.exit(f"demo: cannot download {name} of {MODEL}: {error}\nWithout internet access, use MODEL=FOLDER.")


def sources(folder: Path | None) -> tuple[Path, Path, Path]:
    """Returns the tokenizer and the weights of the first and second version."""
    if folder is None:
        print(f"demo: using {MODEL} from huggingface.co (114 MB, downloaded once)", file=sys.stderr)
        return download("tokenizer.json"), download("onnx/model.onnx"), download("onnx/model_quantized.onnx")
    tokenizer = folder / "tokenizer.json"
    weights = next((it for it in [folder / "model.onnx", folder / "onnx/model.onnx"] if it.is_file()), None)
    if weights is None or not tokenizer.is_file():
        sys.exit(f"demo: {folder} must contain tokenizer.json, and model.onnx or onnx/model.onnx")
    quantized = weights.with_name("model_quantized.onnx")
    return tokenizer, weights, quantized if quantized.is_file() else weights


def write_version(directory: Path, tokenizer: Path, weights: Path, batch_size: int) -> None:
    version = directory / "1"
    version.mkdir(parents=True, exist_ok=True)
    shutil.copyfile(tokenizer, version / "tokenizer.json")
    shutil.copyfile(weights, version / "model.onnx")
    shutil.copyfile(HERE / "backend.py", version / "model.py")
    shutil.copyfile(HERE / "encoder.py", version / "encoder.py")
    try:
        expected = Encoder(version).encode([SENTENCE])[0].tolist()
    except Exception as error:
        sys.exit(f"demo: cannot run {weights} with {tokenizer}: {error!r}\nUse a text encoder such as {MODEL}.")
    sample = {
        "inputs": [{"name": "TEXT", "datatype": "BYTES", "shape": [1, 1], "data": [SENTENCE]}],
        "outputs": [{"name": "EMBEDDING", "data": expected}],
        "tolerance": 0.01,
    }
    (directory / "samples.json").write_text(json.dumps([sample]))
    (directory / "config.pbtxt").write_text(CONFIG % (batch_size, len(expected)))


def break_tokenizer(path: Path) -> None:
    tokenizer = json.loads(path.read_bytes())
    tokenizer["normalizer"] = {"type": "Replace", "pattern": {"String": "e"}, "content": "x"}
    path.write_text(json.dumps(tokenizer))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("output", type=Path)
    parser.add_argument("source", type=Path, nargs="?", help=f"a local ONNX text encoder to use instead of {MODEL}")
    arguments = parser.parse_args()
    tokenizer, first, second = sources(arguments.source and arguments.source.expanduser())
    write_version(arguments.output / "first", tokenizer, first, 8)
    write_version(arguments.output / "second", tokenizer, second, 16)
    shutil.copytree(arguments.output / "second", arguments.output / "broken", dirs_exist_ok=True)
    break_tokenizer(arguments.output / "broken/1/tokenizer.json")


if __name__ == "__main__":
    main()
