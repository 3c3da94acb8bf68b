"""A node's durable copy of catalog and topology: what lets nodes and routers start while every auto-admin is down."""

from __future__ import annotations

from dataclasses import replace

from google.protobuf.message import DecodeError

from trizone.cluster.catalog import convert
from trizone.cluster.catalog.topology import CatalogTable, Partition, Topology
from trizone.cluster.features import check_level
from trizone.cluster.runtime.disk import Disk
from trizone.cluster.runtime.files import read_file, replace_file
from trizone.cluster.wire import common_pb2
from trizone.dynamo.checksum import crc32

FILE_NAME = "catalog"
_CHECKSUM_BYTES = 4


def load_catalog(disk: Disk, directory: str) -> Topology:
    """The newest copy, or an empty topology when there is none or it fails its checksum: it is only a hint, and
    auto-admin sends it again. Raises TooOldError."""
    content = read_file(disk, f"{directory}/{FILE_NAME}")
    if content is None or len(content) < _CHECKSUM_BYTES:
        return Topology()
    checksum, body = content[:_CHECKSUM_BYTES], content[_CHECKSUM_BYTES:]
    if crc32(body).to_bytes(_CHECKSUM_BYTES, "little") != checksum:
        return Topology()
    try:
        update = common_pb2.CatalogUpdate.FromString(body)
    except DecodeError:
        return Topology()
    check_level(update.required_level)
    return Topology().with_update(convert.update_from_wire(update))


class CatalogEncoder:
    """Serializes successive catalogs, encoding only the tables and partitions that changed. For one thread at a time.

    Protocol Buffers reads concatenated messages as one, with their repeated fields joined.
    """

    def __init__(self) -> None:
        self._encoded: dict[int, bytes] = {}  # by the record's identity
        self._records: tuple[CatalogTable | Partition, ...] = ()  # kept alive, so that no identity is reused

    def encode(self, topology: Topology) -> bytes:
        """The whole catalog as a CatalogUpdate."""
        whole, known = topology.full(), self._encoded
        records = whole.tables + whole.partitions
        self._encoded = {id(record): known.get(id(record)) or _encode(record) for record in records}
        self._records = records
        rest = convert.update_to_wire(replace(whole, tables=(), partitions=()))
        return b"".join((rest.SerializeToString(), *self._encoded.values()))


def _encode(record: CatalogTable | Partition) -> bytes:
    if isinstance(record, Partition):
        return common_pb2.CatalogUpdate(partitions=[convert.partition_to_wire(record)]).SerializeToString()
    return common_pb2.CatalogUpdate(tables=[convert.table_to_wire(record.table, record.version)]).SerializeToString()


def save_catalog(disk: Disk, directory: str, topology: Topology, encoder: CatalogEncoder | None = None) -> None:
    """Durably replace the copy. Blocks. Raises OSError."""
    body = (encoder or CatalogEncoder()).encode(topology)
    replace_file(disk, directory, FILE_NAME, crc32(body).to_bytes(_CHECKSUM_BYTES, "little") + body)
