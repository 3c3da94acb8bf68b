"""Finds the Kinesis destinations that have changes to deliver, also disabled ones and those of deleted tables. Pure."""

from collections.abc import Iterator
from typing import NamedTuple

from msgspec.structs import replace

from trizone.cluster.catalog.record_map import where
from trizone.cluster.catalog.topology import CatalogTable, Topology
from trizone.dynamo.table import KinesisDestination, Table, TableStream


class DestinationStream(NamedTuple):
    """A destination with its hidden stream. A deleted `table` has its former name."""

    table: Table
    destination: KinesisDestination
    stream: TableStream


def deliveries_of(table: Table) -> Iterator[DestinationStream]:
    """Yield the table's destinations that have a stream, oldest first."""
    named = replace(table, name=table.deleted_name) if table.deleted_name else table
    return (DestinationStream(named, each, each.stream) for each in table.destinations if each.stream is not None)


def all_deliveries(topology: Topology) -> Iterator[DestinationStream]:
    """Yield those of all tables."""
    return (each for record in where(topology.tables, _has_delivery) for each in deliveries_of(record.table))


def must_wait(topology: Topology, delivery: DestinationStream) -> bool:
    """Return whether a disabled destination still has older changes for the same table name and Kinesis stream.

    Those go first, so that an item's newest change comes last. A table whose key is refused holds up no other.
    """
    table, destination, stream = delivery
    earlier = (record.table for record in where(topology.tables, _has_ended_delivery) if not record.table.key_refusal)
    for other in (each for each in earlier if table.name == (each.name or each.deleted_name) and each.id <= table.id):
        for each in deliveries_of(other):
            if each.stream.label == stream.label:
                break
            if each.destination.stream_arn == destination.stream_arn:
                return True
    return False


def _has_delivery(record: CatalogTable) -> bool:
    return any(each.stream for each in record.table.destinations)


def _has_ended_delivery(record: CatalogTable) -> bool:
    return any(each.stream and each.stream.disabled for each in record.table.destinations)
