"""A store's format row, which records its owner and the version of each kind of row.

A newer store is left untouched and the node stops, since continuing would mean discarding data.
"""

import struct
from typing import Final, NamedTuple

from trizone.storagenode.storage import layout
from trizone.storagenode.storage.store import StoreBroken, StoreError

_OWNER: Final = struct.Struct(">QQ")


class StoreUnknown(StoreError):  # noqa: N818
    """The store was written by a newer version of Trizone. Nothing was changed."""


class Format(NamedTuple):
    """A decoded format row. `versions` is keyed by the first byte of the rows' keys."""

    partition: int
    replica: int
    versions: dict[bytes, int]

    def check_versions(self, path: str) -> None:
        """Raise StoreUnknown for a kind of rows in a newer version, and StoreBroken for an invalid one."""
        for kind, version in self.versions.items():
            if version > layout.VERSIONS_IF_DEFLATED.get(kind, 0):
                raise StoreUnknown(f"{path} was written by a newer version of Trizone: start that one on it")
        if any(version < layout.VERSIONS_IF_DEFLATED[kind] for kind, version in self.versions.items()):
            raise StoreBroken(f"{path} says that it is in a format that never was")


def read_format(row: bytes) -> Format:
    """Decode the result of `layout.format_row`. Raises StoreBroken if it is damaged."""
    data = layout.unchecked(row)
    partition, replica = _OWNER.unpack_from(data)
    versions = data[_OWNER.size :]  # pairs of bytes: kind, version
    return Format(partition, replica, {versions[at : at + 1]: versions[at + 1] for at in range(0, len(versions), 2)})
