"""A store's format row, which records its owner and the version of each kind of row.

An older store is migrated when it is opened. A newer store is left untouched and the node stops, since continuing would
mean discarding data.
"""

import struct
from collections.abc import Callable, Iterable, Iterator
from typing import Final, NamedTuple

from trizone.storagenode.storage import layout
from trizone.storagenode.storage.store import OperationIdRow, StoreBroken, StoreError

type Rows = Iterable[tuple[bytes, bytes]]
type Changes = Iterator[tuple[bytes, bytes | None]]
"""Full store keys and their new values; None deletes the row."""

_OWNER: Final = struct.Struct(">QQ")


class StoreUnknown(StoreError):  # noqa: N818
    """The store was written by a newer version of Trizone. Nothing was changed."""


class Format(NamedTuple):
    """A decoded format row. `versions` is keyed by the first byte of the rows' keys."""

    partition: int
    replica: int
    versions: dict[bytes, int]

    def outdated(self, path: str) -> list[bytes]:
        """The kinds of rows that need migration. Raises StoreUnknown, or StoreBroken for an invalid version."""
        for kind, version in self.versions.items():
            if version > layout.VERSIONS_IF_DEFLATED.get(kind, 0):
                raise StoreUnknown(f"{path} was written by a newer version of Trizone: start that one on it")
        old = [kind for kind, version in self.versions.items() if version < layout.VERSIONS_IF_DEFLATED[kind]]
        if any((kind, self.versions[kind]) not in _CONVERSIONS for kind in old):
            raise StoreBroken(f"{path} says that it is in a format that never was")
        return old

    def converted(self, kind: bytes, rows: Rows) -> Changes:
        """The changes that migrate all rows of an outdated kind."""
        return _CONVERSIONS[kind, self.versions[kind]](rows)


def read_format(row: bytes) -> Format:
    """Decode the result of `layout.format_row`. Raises StoreBroken if it is damaged."""
    data = layout.unchecked(row)
    partition, replica = _OWNER.unpack_from(data)
    versions = data[_OWNER.size :]  # pairs of bytes: kind, version
    return Format(partition, replica, {versions[at : at + 1]: versions[at + 1] for at in range(0, len(versions), 2)})


def _operation_ids_1(rows: Rows) -> Changes:
    """Migrate the rows with the ids of recent writes, by which retries are recognised, from version 1.

    Version 1 held a time, and then an id for each of consecutive log positions, 0 where an entry had none. Now each id
    has its position. A row's key is the position of its first id, which may change, so the old row is deleted.
    """
    for key, value in rows:
        stamp_ms, *ids = struct.unpack(f"<{len(layout.unchecked(value)) // 8}Q", layout.unchecked(value))
        found = [(id_, at) for at, id_ in enumerate(ids, layout.position_of(key)) if id_]
        yield key, None
        if found:
            row = OperationIdRow(stamp_ms, tuple(id_ for id_, _ in found), tuple(at for _, at in found))
            yield layout.operation_ids_key(row.positions[0]), layout.encode_operation_ids(row)


_CONVERSIONS: Final[dict[tuple[bytes, int], Callable[[Rows], Changes]]] = {
    (layout.OPERATION_IDS, 1): _operation_ids_1,
}
"""Migrations by row kind and old version."""
