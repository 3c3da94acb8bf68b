"""Decompresses request bodies and compresses response bodies, in the HTTP content codings gzip and deflate.

Functions that return `Steps` are generators that pause between slices of work, so that other requests can run.
"""

import re
import zlib

from isal import isal_zlib

from trizone.cluster.runtime.steps import SLICE_BYTES, Steps, at_once, map_steps, slices

WINDOWS = {b"gzip": 31, b"x-gzip": 31, b"deflate": 15}
"""The zlib `wbits` of each content coding."""
NO_CODINGS = frozenset((b"", b"identity", b"amz-1.0"))
"""Codings that need no decoding. The last is old SDKs' name for the protocol."""
GZIP_MEMBERS_MAX = 16
"""The limit on concatenated gzip members, since each one copies some of the body."""
CODINGS_MAX = 3
"""The limit on codings of one body, since each may yield a body of the largest size."""

COMPRESSED_SIZE_MIN = 4096
"""Shorter responses stay plain. DynamoDB starts at about 5 kB (aio-libs/aiobotocore#57)."""

FIRST_ACCEPT_ENCODING = b"x-trizone-first-accept-encoding"
"""An internal header with the first of several Accept-Encoding headers, the only one that DynamoDB reads.
The merged header must stay too, because a signature covers them all.
"""

_LEVEL = 1  # compression runs on the event loop, so speed counts more than size
_OFFER = re.compile(rb"(gzip|deflate|identity|\*)\s*(?:;\s*q\s*=\s*([01](?:\.\d{0,3})?))?")


def accepted_coding(accept_encoding: bytes) -> bytes | None:
    """Return the coding that an Accept-Encoding header prefers (RFC 9110, 12.5.3), or None for no compression.

    Among codings of equal weight, DynamoDB takes the first.
    """
    offers = (_OFFER.fullmatch(offer.strip()) for offer in accept_encoding.lower().split(b","))
    weights = {offer[1]: float(offer[2] or 1) for offer in offers if offer}
    default = weights.get(b"*", 0.0)
    listed = [coding for coding in weights if coding in (b"gzip", b"deflate")]
    # `max` takes the first of equals, so the client's order comes before the codings that only "*" may cover.
    best = max((*listed, b"gzip", b"deflate", b"identity"), key=lambda coding: weights.get(coding, default))
    return best if best != b"identity" and weights.get(best, default) else None


def compress(body: bytes, coding: bytes) -> bytes:
    """Compress the body in a coding that `accepted_coding` returned."""
    return isal_zlib.compress(body, _LEVEL, WINDOWS[coding])


def compress_in_steps(body: bytes, coding: bytes) -> Steps[bytes]:
    """Do the work of `compress` in steps."""
    compressor = isal_zlib.compressobj(_LEVEL, wbits=WINDOWS[coding])
    parts = yield from map_steps(compressor.compress, slices(body))
    return b"".join((*parts, compressor.flush()))


def decompress(body: bytes, codings: bytes, size_max: int) -> bytes | None:
    """Undo the codings of a Content-Encoding header. Return None if one is unknown or the body is invalid.

    Stops once the result is longer than `size_max`.
    """
    return at_once(decompress_in_steps(body, codings, size_max))


def decompress_in_steps(body: bytes, codings: bytes, size_max: int) -> Steps[bytes | None]:
    """Do the work of `decompress` in steps. A small result takes only one."""
    names = [name for name in map(bytes.strip, codings.lower().split(b",")) if name not in NO_CODINGS]
    if len(names) > CODINGS_MAX:
        return None
    for name in reversed(names):
        inflated = yield from _inflated(body, WINDOWS.get(name), size_max)
        if inflated is None or len(inflated) > size_max:
            return inflated
        body = inflated
    return body


def _inflated(body: bytes, window: int | None, size_max: int) -> Steps[bytes | None]:
    """Decompress the body, stopping soon after `size_max`; None if it is invalid. Gzip members are concatenated."""
    if window is None:
        return None
    parts: list[bytes] = []
    room = size_max + 1  # output bytes left; the extra one shows that the result is too long
    unread = memoryview(body)
    pending = b""  # input taken from `unread` that no inflater has consumed yet
    for _ in range(GZIP_MEMBERS_MAX):
        inflater = zlib.decompressobj(window)
        while not inflater.eof:
            if parts:  # pause before every slice but the first
                yield
            if not pending:
                pending = bytes(unread[:SLICE_BYTES])
                unread = unread[SLICE_BYTES:]
            try:
                parts.append(inflater.decompress(pending, min(room, SLICE_BYTES)))
            except zlib.error:
                return None
            if not (pending or parts[-1] or inflater.eof):  # the body is cut short
                return None
            room -= len(parts[-1])
            if room <= 0:
                return b"".join(parts)
            pending = inflater.unused_data if inflater.eof else inflater.unconsumed_tail
        if not pending and not unread:
            return b"".join(parts)
    return None
