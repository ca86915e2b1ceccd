"""Writes and reads SeaweedFS volume files (format 3), which is far quicker than uploading the objects."""

import struct
import time
from collections.abc import Iterable
from functools import cache
from pathlib import Path

from harness import MIB

COOKIE = 0x51525354
ALIGNMENT = 8
# Format 3, replication 010, no TTL, never compacted.
SUPERBLOCK = struct.pack(">BB6x", 3, 10)
# Cookie, key, body size; the body (content size, content, no flags); checksum, time, padding.
NEEDLE = struct.Struct(">IQI I3sx IQ4x")
CONTENT_BYTES, BODY_BYTES = 3, 8
# Key, offset, body size.
INDEX_ENTRY = struct.Struct(">QIi")
CASTAGNOLI = 0x82F63B78


def content(key: int) -> bytes:
    return b"%03d" % (key % 997)


def file_id(volume: int, key: int) -> str:
    return f"{volume},{key:016x}{COOKIE:08x}"


@cache
def crc32c(data: bytes) -> int:
    crc = 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = (crc >> 1) ^ (CASTAGNOLI if crc & 1 else 0)
    return crc ^ 0xFFFFFFFF


def write(folder: Path, volume: int, keys: Iterable[int]) -> None:
    hour_ago = time.time_ns() - 3600 * 10**9
    with open(folder / f"{volume}.dat", "xb", 8 * MIB) as data, open(folder / f"{volume}.idx", "xb", 8 * MIB) as index:
        offset = data.write(SUPERBLOCK)
        for key in keys:
            body = content(key)
            index.write(INDEX_ENTRY.pack(key, offset // ALIGNMENT, BODY_BYTES))
            needle = NEEDLE.pack(COOKIE, key, BODY_BYTES, CONTENT_BYTES, body, crc32c(body), hour_ago + key)
            offset += data.write(needle)


def live_keys(folder: Path, volume: int) -> set[int]:
    sizes = {key: size for key, _, size in INDEX_ENTRY.iter_unpack((folder / f"{volume}.idx").read_bytes())}
    return {key for key, size in sizes.items() if size > 0}
