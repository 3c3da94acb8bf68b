"""Decides which partitions of a single-process cluster are lazy, adds their followers, and clears them. Pure.

A *lazy* partition has only its leader, which opens at the first request. That makes the short-lived tables of tests
cheap. It gets its two followers once they matter, as when a fault is injected or it grows. A cluster with only lazy
partitions can be reset by *clearing* its tables in one catalog change, instead of starting a new cluster.

See docs/developing/decisions/0034-lazy-partitions.md.
"""

from collections.abc import Iterable
from dataclasses import replace
from itertools import islice
from typing import Final

from trizone.autoadmin.catalog.changes import Catalog, CatalogChange, next_change
from trizone.cluster.catalog.history import HISTORIES
from trizone.cluster.catalog.record_map import where
from trizone.cluster.catalog.splits import SUMMARIES
from trizone.cluster.catalog.throttling import policy_of
from trizone.cluster.catalog.topology import Partition, ReplicaPlace, Topology
from trizone.cluster.ledger import PURPOSE as LEDGER
from trizone.dynamo.table import Table

LAZY_PARTITIONS_MAX: Final = 256
"""The most lazy partitions in a cluster. `trizone status` waits until all have followers, and allows only 15 s."""
BATCH_SIZE: Final = 24
"""How many partitions get followers in one change. With hundreds, heartbeats are late and the leaders step down."""


def may_be_lazy(topology: Topology, table: Table, partition_count: int) -> bool:
    """Return whether a new table and its indexes may begin with this many lazy partitions.

    These tables may not: a throttled one, because lazy partitions update indexes late; an encrypted one, because its
    keys take time to fetch; and one that a restore or import is `loading`, because it fills up at once.
    """
    has_room = len(where(topology.partitions, Partition.is_lazy)) + partition_count <= LAZY_PARTITIONS_MAX
    is_plain = table.encryption is None and not table.loading and not policy_of(topology).applies_to(table)
    return has_room and is_plain and len(topology.nodes) == 3


def with_followers(catalog: Catalog, partitions: Iterable[Partition]) -> CatalogChange | None:
    """Give up to `BATCH_SIZE` lazy ones a replica on each node, under the ids that their creation has reserved."""
    nodes = sorted(catalog.topology.nodes.values(), key=lambda node: node.zone)
    records = []
    for partition in islice(filter(Partition.is_lazy, partitions), BATCH_SIZE):
        (leader,) = partition.replicas
        # Creation reserved three consecutive replica ids, in order of zone. Count back from the leader's to the first.
        first = leader.replica - [node.id for node in nodes].index(leader.node)
        replicas = tuple(ReplicaPlace(first + number, node.id, node.zone) for number, node in enumerate(nodes))
        records.append(replace(partition, replicas=replicas, version=catalog.topology.version + 1))
    return next_change(catalog, partitions=tuple(records)) if records else None


def without_any_table(catalog: Catalog) -> CatalogChange | None:
    """Remove all tables, with the streams of deleted ones and the tokens of transactions, if `is_clearable`."""
    tables = tuple(catalog.topology.tables)
    return next_change(catalog, removed_tables=tables) if tables and is_clearable(catalog.topology) else None


def is_clearable(topology: Topology) -> bool:
    """Return whether the cluster would be as new without its tables, and all of their partitions are lazy.

    Of its own state, it may have only its history, the table of transactions and the statistics of splits.
    """
    tables = [record.table for record in topology.tables.values()]
    return (
        all(map(Partition.is_lazy, topology.partitions.values()))
        and all(each.internal in ("", LEDGER) and not (each.archived or each.destinations) for each in tables)
        and topology.records.keys() <= {SUMMARIES.name, HISTORIES.name}
        and not topology.users
        and not any(node.draining for node in topology.nodes.values())
    )
