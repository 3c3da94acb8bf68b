"""Divides the bytes of a node's folder among its replicas, and among the kinds of `trizone.cluster.disk_use`. Pure.

Files are counted as `du` counts them. A store's pages in use are divided by the shares of ranges of its keys
(`storage/range_shares.py`). Rows are sorted by kind, and change rows by position, so each range has one kind.
"""

import re
from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping
from typing import Final, NamedTuple

from trizone.cluster.lmdb.meta import DATA_FILE
from trizone.storagenode.state.changes.readers import ARCHIVE, INDEX, REGION, STREAM, Reader
from trizone.storagenode.storage import layout

_KIND_OF_READER: Final = {STREAM: "stream", INDEX: "for_index", REGION: "for_region", ARCHIVE: "for_archive"}
_KIND_OF_NAME: Final = {
    "log": "log",
    "ballast": "spare",
    "partitions.staged": "staged",
    "partitions.next": "staged",
    "trash": "trash",
}
_OF_A_REPLICA: Final = re.compile(r"(partitions|snapshots)/([0-9a-f]{16})-([0-9a-f]{16})(.*)")
_STORE: Final = "store"
"""A store's file, before it is divided."""


class ReplicaBytes(NamedTuple):
    """What a node knows of a replica's bytes without looking at its files."""

    table: str
    live: int
    """The bytes of its store's pages in use."""
    shares: Mapping[str, float]
    """How those are divided among kinds. What is missing from 1 is overhead."""
    logged: int
    """The bytes of its entries in the log."""


class FolderUse(NamedTuple):
    """A folder's bytes by kind: all of them, and those of each table."""

    kinds: Counter[str]
    tables: dict[str, Counter[str]]


def key_ranges(readers: Iterable[Reader], *, is_index: bool) -> list[tuple[bytes, str]]:
    """Return the first key and the kind of each range of a store, in order. `is_index`: it holds a global index.

    A change row that several readers need counts for the one that has got furthest, so each one's lag shows. Streams
    lose a tie, since they keep their rows in any case.
    """
    items = "indexes" if is_index else "items"
    ordered = sorted(readers, key=lambda reader: (reader.position, reader.kind != STREAM))
    return [
        (b"", "overhead"),
        (layout.ITEM, items),
        (layout.LOCAL_INDEX, "indexes"),
        (layout.COLLECTION, "overhead"),
        *((layout.change_key(reader.position + 1), _KIND_OF_READER[reader.kind]) for reader in ordered),
        (layout.prefix_end(layout.CHANGE), "overhead"),
        (layout.DEFERRED, "deferred"),
    ]


def folder_use(sizes: Mapping[str, int], replicas: Mapping[tuple[int, int], ReplicaBytes]) -> FolderUse:
    """Divide the `sizes` of a folder's entries, by relative path, among the `replicas`, by partition and replica id."""
    kinds: Counter[str] = Counter()
    files: dict[tuple[int, int], Counter[str]] = defaultdict(Counter)
    for path, size in sizes.items():
        if (found := _OF_A_REPLICA.match(path)) and (ids := (int(found[2], 16), int(found[3], 16))) in replicas:
            in_store = _STORE if found[4] == f"/{DATA_FILE}" else "overhead"
            files[ids]["snapshots" if found[1] == "snapshots" else in_store] += size
        else:
            kinds["spare" if path.endswith(".spare") else _KIND_OF_NAME.get(path.partition("/")[0], "other")] += size
    tables: dict[str, Counter[str]] = defaultdict(Counter)
    for ids, replica in replicas.items():
        own = files[ids]
        own.update(_divided_store(own.pop(_STORE, 0), replica))
        own["log"] = min(replica.logged, kinds["log"])
        kinds["log"] -= own["log"]
        tables[replica.table].update(own)
    for own in tables.values():
        kinds.update(own)
    return FolderUse(kinds, dict(tables))


def _divided_store(file_bytes: int, replica: ReplicaBytes) -> Counter[str]:
    live = min(replica.live, file_bytes)  # a file system that compresses needs less
    sizes = Counter({kind: int(live * share) for kind, share in replica.shares.items()})
    sizes["overhead"] += live - sizes.total()
    sizes["free_pages"] = file_bytes - live
    return sizes
