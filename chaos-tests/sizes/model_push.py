"""Pushes a model with random weights to the registry, and downloads it again."""

import hashlib
import os
import shutil
from pathlib import Path

from harness import MIB, Run, expect


def write_model(folder: Path, mib: int) -> None:
    (folder / "1").mkdir(parents=True)
    (folder / "config.pbtxt").write_text('backend: "onnxruntime"\n')
    with open(folder / "1/model.onnx", "wb") as weights:
        for _ in range(mib):
            weights.write(os.urandom(MIB))


def checksum(folder: Path) -> str:
    with open(folder / "1/model.onnx", "rb") as weights:
        return hashlib.file_digest(weights, "sha256").hexdigest()


def measure(run: Run) -> None:
    folder = run.folder / "model"
    with run.lab("--mariadb=2", "--registry"):
        # The first upload waits for new volumes, which would inflate the base time.
        write_model(folder, 1)
        run.quorate("model", "push", "warm-up", folder)
        shutil.rmtree(folder)
        for mib in run.sizes:
            write_model(folder, mib)
            name, pushed = f"weights-{mib}", checksum(folder)
            with run.timed("model push"):
                run.quorate("model", "push", name, folder)
            shutil.rmtree(folder)
            run.quorate("model", "pull", name, 1, folder)
            expect("the downloaded weights' SHA-256", checksum(folder), pushed)
            shutil.rmtree(folder)
