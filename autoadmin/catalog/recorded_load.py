"""Defines the catalog's record of the load by which partitions are placed.

admission/recorder.py writes it while a storage node is short of CPU, and the planners read it (plans/traffic.py). They
never see the measurements themselves, so neither jitter, a lull nor a new leader of auto-admin changes their plans.
"""

from collections.abc import Iterable
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from trizone.autoadmin.catalog.changes import Catalog, CatalogChange
from trizone.autoadmin.catalog.record_changes import with_records
from trizone.cluster.catalog.records import RecordKind
from trizone.cluster.catalog.topology import Partition, Topology
from trizone.cluster.load import WRITE_WEIGHT


class RecordedRate(Struct, frozen=True, array_like=True):
    """A partition's capacity units a second. If it `is_paused`, it had them earlier, and may have them again.

    `followers_share` of the reads are served by its followers together, as for routers with a zone.
    """

    read: float
    write: float
    is_paused: bool = False
    followers_share: float = 0.0

    @property
    def traffic(self) -> float:
        """Read units and weighted write units a second."""
        return self.read + WRITE_WEIGHT * self.write


class RecordedLoad(Struct, frozen=True):
    """The rates of the busiest partitions by id, and the nodes from which load should move away now."""

    rates: dict[int, RecordedRate] = {}
    busy_nodes: tuple[int, ...] = ()


RECORDED_LOADS: Final = RecordKind("load", RecordedLoad)
RATES_MAX: Final = 1_000
"""The most partitions in the record, which then takes about 30 KB."""
_ID: Final = "placement"
_NONE: Final = RecordedLoad()


def recorded_load(topology: Topology) -> RecordedLoad:
    """Return the record, which is empty unless a node has been short of CPU."""
    return RECORDED_LOADS.get(topology.records, _ID) or _NONE


def with_recorded_load(catalog: Catalog, load: RecordedLoad, base: CatalogChange | None = None) -> CatalogChange | None:
    """Store the record together with the change `base`, or delete it if it has no rates."""
    if load == recorded_load(catalog.topology):
        return base
    return with_records(catalog, RECORDED_LOADS, {_ID: load if load.rates else None}, base)


def after_splits(load: RecordedLoad, partitions: Iterable[Partition]) -> RecordedLoad:
    """Return the record in which each child of these partitions has half of its parent's rate."""
    rates = dict(load.rates)
    for parent in partitions:
        if parent.children and (rate := rates.pop(parent.id, None)):
            rates.update(dict.fromkeys(parent.children, replace(rate, read=rate.read / 2, write=rate.write / 2)))
    return replace(load, rates=rates)
