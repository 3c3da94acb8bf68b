"""The log command for a block of sorted rows.

Bulk loads send rows in blocks. The *source* is the partition that backfills an index, or 0 for the job that fills a
table. The *fence* is a fencing token: later blocks of that source with a lower one are refused (`state/blocks.py`).

A BLOCK entry is one byte of format version and one of command (`codec.py`), then the fields of `BlockCommand`, in
order, as a MessagePack array.
"""

from typing import Final

import msgspec

BLOCK: Final = 23

_PREFIX: Final = bytes((1, BLOCK))


class BlockCommand(msgspec.Struct, frozen=True, array_like=True):
    """Rows of a table or an index that is being filled, and the fence that they raise for their source."""

    source: int
    fence: int
    keys: list[bytes] = []
    stored: list[bytes] = []
    old_sizes: list[int] = []
    """These three have one value for each row. An old size of 0 means that there was no row."""
    stamp: int = 0
    size: int = 0
    """The stamp of all rows, and the sum of their sizes."""


_encode = msgspec.msgpack.Encoder().encode
_decode = msgspec.msgpack.Decoder(BlockCommand).decode


def encode_block(command: BlockCommand) -> bytes:
    """Return the payload of a BLOCK entry."""
    return _PREFIX + _encode(command)


def is_block(payload: bytes) -> bool:
    """Return whether a payload, plain or encrypted, is that of a BLOCK entry."""
    return payload[1:2] == _PREFIX[1:]  # encryption changes the version byte, but keeps the command byte


def decode_block(payload: bytes) -> BlockCommand:
    """Return the command in the payload of a BLOCK entry."""
    return _decode(memoryview(payload)[len(_PREFIX) :])
