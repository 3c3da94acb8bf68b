"""The file format in which a long command, such as a backfill or a copy, saves its progress. Pure.

The file is JSON: {"format": …, "crc32": …, "checkpoint": …}. The checksum covers the command's struct as compact JSON
with sorted keys. Each command numbers its own formats.
"""

import zlib
from typing import Any

import msgspec

from trizone.cluster.runtime.text_decoding import searchable
from trizone.cluster.runtime.text_files import decode_text


def encode_progress(checkpoint: msgspec.Struct, version: int) -> dict[str, Any]:
    """Return the file's content, which later changes of the checkpoint do not affect."""
    content = msgspec.to_builtins(checkpoint)
    return {"format": version, "crc32": checksum(content), "checkpoint": content}


def decode_progress[Checkpoint](data: bytes, kind: type[Checkpoint], version_max: int) -> Checkpoint:
    """Parse and verify the file's content. Raises ValueError with the end of a sentence about the file."""
    try:
        match msgspec.json.decode(decode_text(data)):
            case {"format": int(version), "checkpoint": _} if version > version_max:
                problem = "is from a newer version of Trizone"
            case {"crc32": crc32, "checkpoint": content} if crc32 == checksum(content):
                return msgspec.convert(content, kind)
            case _:
                raise ValueError
    except ValueError, RecursionError, msgspec.MsgspecError:
        problem = "is damaged, or is not a checkpoint"
    raise ValueError(problem)


def is_other_file(data: bytes) -> bool:
    """Return whether the content is no checkpoint, not even a damaged one."""
    # A crash can leave a file of NUL bytes.
    return bool(data.strip(b"\0")) and b'"crc32"' not in searchable(data)


def checksum(content: object) -> int:
    """Return the CRC-32 of the content as compact JSON with sorted keys."""
    return zlib.crc32(msgspec.json.encode(content, order="sorted"))
