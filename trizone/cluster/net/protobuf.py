"""Protobuf messages made of parts that are serialized already.

The library copies a message that it puts into another one, and copies it again to serialize both: for a page of items
that took as long as reading it. The form: https://protobuf.dev/programming-guides/encoding/.
"""

from functools import lru_cache

_BYTES = 2
"""The wire type of strings, bytes and messages."""
_SINGLE_BYTES = [bytes((value,)) for value in range(0x80)]


def varint(value: int) -> bytes:
    """A number of 0 or more, 7 bits a byte."""
    if value < 0x80:
        return _SINGLE_BYTES[value]
    if value < 0x4000:
        return bytes((value & 0x7F | 0x80, value >> 7))
    if value < 0x200000:
        return bytes((value & 0x7F | 0x80, value >> 7 & 0x7F | 0x80, value >> 14))
    made = bytearray()
    while value >= 0x80:
        made.append(value & 0x7F | 0x80)
        value >>= 7
    made.append(value)
    return bytes(made)


def number_field(number: int, value: int) -> bytes:
    """A field that holds an unsigned number."""
    return varint(number << 3) + varint(value)


@lru_cache(maxsize=4096)
def before_bytes(number: int, size: int) -> bytes:
    """The tag and length prefix of a string, bytes or message field of `size` bytes."""
    return varint(number << 3 | _BYTES) + varint(size)
