"""Decides which global tables may have gone back, because the files that hold them are copies. Pure.

A partition goes back only if most of its replicas do. So a node that was moved by copying its folder, while the others
kept theirs, affects no table.
"""

from collections.abc import Iterator, Mapping

from trizone.autoadmin.catalog.changes import Catalog, CatalogChange
from trizone.autoadmin.catalog.record_changes import with_records
from trizone.cluster.catalog.copied_files import COPIED_TABLES, JUDGED_COPIES, awaits_judgement
from trizone.cluster.catalog.topology import Topology
from trizone.cluster.features import Feature
from trizone.dynamo.regions import receiving_regions
from trizone.dynamo.table import Table


def with_copies_judged(catalog: Catalog, reported: Mapping[int, str]) -> CatalogChange | None:
    """Record what the findings of the live nodes mean, and drop the records of tables and nodes that have gone.

    `reported` has the name of each live node's last finding. A partition is *clear* if it has a majority of copies, or
    a live replica with its own files, whose roll call then covers the others. A node waits for its judgement while none
    of its partitions is clear, since they cannot serve either. Then those that are not clear count as copied.
    """
    topology = catalog.topology
    copies = {node for node, copy in reported.items() if awaits_judgement(topology, node, copy)}
    originals = reported.keys() - copies
    placements = [
        (table.id, {replica.node for replica in partition.replicas})
        for table in (_linked_tables(topology) if copies else ())
        for partition in topology.partitions_of(table.id)
    ]
    hosts = {node for _, nodes in placements for node in nodes}
    clear = {node for _, nodes in placements if _is_majority(copies, nodes) or nodes & originals for node in nodes}
    due = copies - (hosts - clear)
    tables: dict[str, bool | None] = {
        str(table): True
        for table, nodes in placements
        if _is_majority(copies, nodes) or (nodes & due and not nodes & originals)
    }
    judged: dict[str, str | None] = {str(node): reported[node] for node in due}
    judged |= {node: None for node in topology.records.get(JUDGED_COPIES.name, ()) if int(node) not in topology.nodes}
    tables |= {each: None for each in topology.records.get(COPIED_TABLES.name, ()) if not _is_linked(topology, each)}
    return with_records(catalog, COPIED_TABLES, tables, with_records(catalog, JUDGED_COPIES, judged))


def with_all_tables_copied(catalog: Catalog, base: CatalogChange | None) -> CatalogChange | None:
    """Extend a change so that it lists every table with replicas in other regions as copied."""
    if catalog.topology.required_level < Feature.RETURNING_REGIONS:
        return base
    return with_records(catalog, COPIED_TABLES, {str(each.id): True for each in _linked_tables(catalog.topology)}, base)


def _is_majority(some: set[int], nodes: set[int]) -> bool:
    return 2 * len(nodes & some) > len(nodes)


def _linked_tables(topology: Topology) -> Iterator[Table]:
    return (each.table for each in topology.tables.values() if each.table.name and receiving_regions(each.table))


def _is_linked(topology: Topology, table_id: str) -> bool:
    table = topology.live_table(int(table_id))
    return table is not None and bool(table.name and receiving_regions(table))
