"""Serializes the whole catalog again and again, at little more than the cost of a copy."""

from collections.abc import Mapping
from dataclasses import replace

from trizone.cluster.catalog import convert
from trizone.cluster.catalog.record_map import differing
from trizone.cluster.catalog.topology import CatalogTable, Partition, Topology
from trizone.cluster.wire import common_pb2


class CatalogEncoder:
    """Serializes successive catalogs, encoding only the tables and partitions that changed. For one thread at a time.

    Protocol Buffers reads concatenated messages as one, with their repeated fields joined.
    """

    def __init__(self) -> None:
        self._last = Topology()
        self._tables: dict[int, bytes] = {}
        self._partitions: dict[int, bytes] = {}

    def encode(self, topology: Topology) -> bytes:
        """The whole catalog as a CatalogUpdate."""
        _follow(self._tables, self._last.tables, topology.tables)
        _follow(self._partitions, self._last.partitions, topology.partitions)
        self._last = topology
        rest = convert.update_to_wire(replace(topology, tables={}, partitions={}).full())
        return b"".join((rest.SerializeToString(), *self._tables.values(), *self._partitions.values()))


def _follow(
    encoded: dict[int, bytes],
    before: Mapping[int, CatalogTable | Partition],
    after: Mapping[int, CatalogTable | Partition],
) -> None:
    """Update `encoded`, the cached bytes by id, for the records that differ between `before` and `after`."""
    for id_ in differing(before, after):
        if id_ in after:
            encoded[id_] = _encode(after[id_])
        else:
            del encoded[id_]


def _encode(record: CatalogTable | Partition) -> bytes:
    if isinstance(record, Partition):
        return common_pb2.CatalogUpdate(partitions=[convert.partition_to_wire(record)]).SerializeToString()
    return common_pb2.CatalogUpdate(tables=[convert.table_to_wire(record.table, record.version)]).SerializeToString()


def with_leader_run(update: bytes, run: int) -> bytes:
    """Set `leader_run` in a serialized CatalogUpdate. Protobuf merges messages that follow each other."""
    return update + common_pb2.CatalogUpdate(leader_run=run).SerializeToString()
