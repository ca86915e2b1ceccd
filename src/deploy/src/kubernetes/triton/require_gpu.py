"""Fails unless CUDA finds a GPU. Triton would start without one, and run its models on CPUs."""

import contextlib
import ctypes
import sys


def problem() -> str:
    for suffix in ("", ".13", ".12", ".11.0"):
        with contextlib.suppress(OSError):
            cuda, count = ctypes.CDLL("libcudart.so" + suffix), ctypes.c_int()
            status = cuda.cudaGetDeviceCount(ctypes.byref(count))
            cuda.cudaGetErrorString.restype = ctypes.c_char_p
            return "" if status == 0 and count.value else str(cuda.cudaGetErrorString(status).decode())
    return "the image has no CUDA runtime"


if reason := problem():
    message = f"no usable GPU: {reason}. Check runtime_class and the NVIDIA driver; see docs/triton.md"
    with contextlib.suppress(OSError), open("/dev/termination-log", "r+") as log:
        log.write(message)
    sys.exit(message)
