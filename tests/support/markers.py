"""Finds text in stored bytes, also where it is compressed or encoded."""

import base64
import re
import zlib
from collections.abc import Iterator
from contextlib import suppress

_COMPRESSED = re.compile(rb"(?=[\x08\x18\x28\x38\x48\x58\x68\x78][\x00-\xff]|\x1f\x8b\x08)")
_BASE64 = re.compile(rb"[A-Za-z0-9+/_-]{16,}")
_HEX = re.compile(rb"[0-9a-fA-F]{16,}")


def decoded(data: bytes, depth: int = 3) -> Iterator[bytes]:
    """The data, and each stream of zlib or gzip and each run of base64 or hex in it, at any offset and nested."""
    yield data
    if not depth:
        return
    parts = set(_inflated(data))
    for text in set(_BASE64.findall(data)):
        for rest in (text[skip:] for skip in range(4)):
            parts.add(base64.urlsafe_b64decode(rest[: len(rest) - (len(rest) % 4 == 1)] + b"=="))
    for text in set(_HEX.findall(data)):
        parts |= {bytes.fromhex(text[skip : len(text) - (len(text) - skip) % 2].decode()) for skip in range(2)}
    if parts:
        yield from decoded(b"\0".join(parts), depth - 1)


def _inflated(data: bytes) -> Iterator[bytes]:
    view = memoryview(data)
    for at in (match.start() for match in _COMPRESSED.finditer(data)):
        if data[at] == 0x1F or int.from_bytes(view[at : at + 2]) % 31 == 0:
            with suppress(zlib.error):
                yield zlib.decompressobj(32 + zlib.MAX_WBITS).decompress(view[at : at + (1 << 20)])
