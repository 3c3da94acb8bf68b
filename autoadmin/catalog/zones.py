"""Keeps each replica's zone equal to its node's, so that the planner repairs the placement after a correction."""

from collections.abc import Iterator, Mapping
from dataclasses import replace
from itertools import islice
from typing import Final

from trizone.autoadmin.catalog.changes import Catalog, CatalogChange, next_change
from trizone.cluster.catalog.topology import Partition, Topology

PARTITIONS_PER_CHANGE: Final = 500


class ZoneCorrections:
    """A periodic task. It reads the partitions only after a start, an adoption, or a change of some node's zone."""

    def __init__(self) -> None:
        self._epoch = 0
        self._zones: dict[int, str] = {}  # by node, as of the last pass that found nothing to correct

    def __call__(self, catalog: Catalog) -> CatalogChange | None:
        """Return the next corrections, or None."""
        topology = catalog.topology
        zones = {node.id: node.zone for node in topology.nodes.values()}
        if (topology.epoch, zones) == (self._epoch, self._zones):
            return None
        if corrected := tuple(islice(_corrected(topology, zones), PARTITIONS_PER_CHANGE)):
            self._epoch = 0
            return next_change(catalog, partitions=corrected)
        self._epoch, self._zones = topology.epoch, zones
        return None


def _corrected(topology: Topology, zones: Mapping[int, str]) -> Iterator[Partition]:
    for partition in topology.partitions.values():
        if any(zones.get(each.node, each.zone) != each.zone for each in partition.replicas):
            replicas = tuple(replace(each, zone=zones.get(each.node, each.zone)) for each in partition.replicas)
            yield replace(partition, replicas=replicas, version=topology.version + 1)
