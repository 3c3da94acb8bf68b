"""The tables and replicas that an operation deletes, and the caller's guard on their items. Pure."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final, NamedTuple

from trizone.api.stacks.model import TABLE_TYPES, StackResource
from trizone.api.stacks.provider import Site
from trizone.api.stacks.table_provider import own_table
from trizone.api.tables.replicas import is_replica, others
from trizone.formats.templates.kinds import REPLICA

_STATES: Final = {True: "has items", False: "is empty now", None: "may have items"}


class TableLoss(NamedTuple):
    """A table with its replicas in `regions`, or only those if not `is_whole`.

    If it `is_shared`, another region may hold items that have not arrived here, so it never counts as empty.
    """

    logical_id: str
    name: str
    table_id: str
    regions: tuple[str, ...]
    is_whole: bool
    is_shared: bool

    @property
    def key(self) -> str:
        """What a caller sends to confirm it."""
        return self.table_id if self.is_whole else f"{self.table_id}@{self.regions[0]}"

    def describe(self, has_items: bool | None) -> str:
        """A part of a sentence."""
        table, regions = f"the table {self.name} ({self.logical_id})", " and ".join(self.regions)
        if not self.is_whole:
            return f"the replica in {regions} of {table}, which may have items that no other region has yet"
        state = _STATES[has_items] + (" in another region" if self.is_shared and has_items is None else "")
        return f"{table}{f' here and in {regions}' if regions else ''}, which {state}"


class ItemGuard(NamedTuple):
    """If it `is_on`, items are deleted only with the losses whose keys are `confirmed`."""

    is_on: bool
    confirmed: frozenset[str]

    def covered(self, losses: Iterable[TableLoss]) -> list[TableLoss]:
        """Those that may happen only if they have no items."""
        return [each for each in losses if self.is_on and each.key not in self.confirmed]


def losses_by_deletion(resource: StackResource, site: Site) -> list[TableLoss]:
    """None or one."""
    if resource.type == REPLICA and not resource.definition.get("SkipReplicaDeletion"):
        return _replicas(resource, resource.definition["TableName"], [resource.definition["Region"]], site)
    if resource.type not in TABLE_TYPES or (table := own_table(resource, site)) is None:
        return []
    regions = tuple(each for each in _regions(resource) if is_replica(table, each))
    return [TableLoss(resource.logical_id, table.name, table.table_id, regions, True, bool(others(table)))]


def losses_by_update(resource: StackResource, site: Site) -> list[TableLoss]:
    """The replicas that only earlier definitions have."""
    dropped = [each for each in _regions(resource) if each not in resource.definition.get("Replicas", ())]
    return _replicas(resource, resource.physical_id, dropped, site)


def at_risk(counted: list[tuple[TableLoss, bool | None]]) -> tuple[str, list[str]]:
    """A sentence on all of them, and the keys of those that may have items. Both are empty if none may."""
    keys = [loss.key for loss, has_items in counted if has_items is not False]
    parts = ", and ".join(loss.describe(has_items) for loss, has_items in counted)
    return f"This deletes {parts}." if keys else "", keys


def _regions(resource: StackResource) -> list[str]:
    return sorted({region for each in (resource.definition, *resource.earlier) for region in each.get("Replicas", ())})


def _replicas(resource: StackResource, name: str, regions: list[str], site: Site) -> list[TableLoss]:
    table = site.table(name, resource.fixed_id)
    present = (each for each in regions if table is not None and is_replica(table, each))
    return [TableLoss(resource.logical_id, name, resource.fixed_id, (each,), False, True) for each in present]
