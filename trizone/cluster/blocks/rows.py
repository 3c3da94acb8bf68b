"""The rows of a block, and their bytes in requests and temporary files. Pure."""

from collections.abc import Sequence
from typing import Final

import msgspec

type BlockRow = tuple[bytes, int, bytes]
"""A row key, the item's size in DynamoDB's bytes, and its canonical JSON."""

_encoder: Final = msgspec.msgpack.Encoder()
_decoder: Final = msgspec.msgpack.Decoder(list[BlockRow])


def encode_rows(rows: Sequence[BlockRow]) -> bytes:
    """Return the rows as MessagePack."""
    return _encoder.encode(rows)


def decode_rows(data: bytes) -> list[BlockRow]:
    """Return the rows that `encode_rows` has encoded."""
    return _decoder.decode(data)
