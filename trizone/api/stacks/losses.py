"""Lists the tables and replicas that a CloudFormation operation would delete: its *losses*. Pure.

A caller can turn on the `ItemGuard`, so that nothing with items is deleted unless the caller has confirmed that loss.

A `StackResource` is the stack's record of a resource: `physical_id` is a table's name, `fixed_id` its TableId,
`definition` its properties, and `earlier` those that it is being updated from. `site` is a snapshot of the cluster.
"""

from collections.abc import Iterable
from typing import Final, NamedTuple

from trizone.api.stacks.model import TABLE_TYPES, StackResource
from trizone.api.stacks.provider import Site
from trizone.api.stacks.table_provider import own_table
from trizone.api.tables.replicas import is_replica, other_replicas_of
from trizone.formats.templates.kinds import REPLICA

_STATES: Final = {True: "has items", False: "is empty now", None: "may have items"}


class TableLoss(NamedTuple):
    """The deletion of a table and its replicas in `regions`, or of only those replicas if not `is_whole`.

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
        """The identifier that a caller sends to confirm this loss."""
        return self.table_id if self.is_whole else f"{self.table_id}@{self.regions[0]}"

    def describe(self, has_items: bool | None) -> str:
        """Return a phrase that follows "This deletes". `has_items` is None if that is unknown."""
        table = f"the table {self.name} ({self.logical_id})"
        regions = " and ".join(self.regions)
        if not self.is_whole:
            return f"the replica in {regions} of {table}, which may have items that no other region has yet"
        state = _STATES[has_items]
        if self.is_shared and has_items is None:
            state += " in another region"
        places = f" here and in {regions}" if regions else ""
        return f"{table}{places}, which {state}"


class ItemGuard(NamedTuple):
    """A caller's protection against data loss. If it is on, only losses with `confirmed` keys may delete items."""

    is_on: bool
    confirmed: frozenset[str]

    def covered(self, losses: Iterable[TableLoss]) -> list[TableLoss]:
        """Return the unconfirmed losses, which must be checked to have no items. There are none if the guard is off."""
        return [each for each in losses if self.is_on and each.key not in self.confirmed]


def losses_by_deletion(resource: StackResource, site: Site) -> list[TableLoss]:
    """Return the loss, at most one, that deleting the resource causes."""
    if resource.type == REPLICA and not resource.definition.get("SkipReplicaDeletion"):
        return _replicas(resource, resource.definition["TableName"], [resource.definition["Region"]], site)
    if resource.type not in TABLE_TYPES or (table := own_table(resource, site)) is None:
        return []
    regions = tuple(each for each in _regions(resource) if is_replica(table, each))
    is_shared = bool(other_replicas_of(table))
    return [TableLoss(resource.logical_id, table.name, table.table_id, regions, is_whole=True, is_shared=is_shared)]


def losses_by_update(resource: StackResource, site: Site) -> list[TableLoss]:
    """Return a loss for each existing replica that the resource's new definition drops."""
    dropped = [each for each in _regions(resource) if each not in resource.definition.get("Replicas", ())]
    return _replicas(resource, resource.physical_id, dropped, site)


def at_risk(counted: list[tuple[TableLoss, bool | None]]) -> tuple[str, list[str]]:
    """Return a sentence on all the losses, and the keys of those that may have items. Both are empty if none may.

    `counted` pairs each loss with whether it has items, or with None if that is unknown.
    """
    keys = [loss.key for loss, has_items in counted if has_items is not False]
    parts = ", and ".join(loss.describe(has_items) for loss, has_items in counted)
    sentence = f"This deletes {parts}." if keys else ""
    return sentence, keys


def _regions(resource: StackResource) -> list[str]:
    """Return the replica regions of the resource's present and earlier definitions."""
    return sorted({region for each in (resource.definition, *resource.earlier) for region in each.get("Replicas", ())})


def _replicas(resource: StackResource, name: str, regions: list[str], site: Site) -> list[TableLoss]:
    """Return a loss for each of these regions in which the table has a replica."""
    table = site.table(name, resource.fixed_id)
    present = (each for each in regions if table is not None and is_replica(table, each))
    return [
        TableLoss(resource.logical_id, name, resource.fixed_id, (each,), is_whole=False, is_shared=True)
        for each in present
    ]
