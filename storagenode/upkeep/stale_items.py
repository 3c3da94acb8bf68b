"""Decides whether clients may build on the items of a global table, which are stale if the region was restored.

An update of a stale item would have the latest stamp, and so replace the newer item in every region. A partition's
leader learns that its region *went back* from a failed roll call (`state/region_roll_call.py`), and then from the
catalog. It also repeats its roll calls during the refill, and each one shows that the other region is still there.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from enum import Enum, auto
from math import inf
from typing import Final
from weakref import WeakKeyDictionary

from trizone.cluster.features import Feature
from trizone.dynamo.link_states import awaits_comparison
from trizone.dynamo.regions import receiving_regions, region_of
from trizone.dynamo.table import RegionReplica, Table
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.node_parts import NodeParts
from trizone.storagenode.upkeep.region_start import START_S, RegionStart

WITHOUT_PEER_S: Final = 60.0
"""After this long without the region that refills it, a table serves its stale items rather than none."""


class ItemAccess(Enum):
    """What happens to a request that builds on a partition's items."""

    SERVE = auto()
    WAIT = auto()
    """The leader has yet to hear from another region, so the router should ask again soon."""
    REFUSE = auto()


@dataclass(slots=True)
class _Contacts:
    """What one replica has heard from other regions as a leader. Times are boottimes."""

    heard_at: dict[str, float] = field(default_factory=dict)
    """The last roll call, by region."""
    failed: set[int] = field(default_factory=set)
    """The origin numbers of the regions whose last roll call has failed."""
    epoch: int = 0
    waits_until: float = 0.0
    """Until when requests wait for the first roll call of `epoch`, during a refill."""


class StaleItemGuard:
    """Decides for a node's partitions of global tables."""

    def __init__(self, parts: NodeParts, start: RegionStart) -> None:
        self._clock = parts.clock
        self._topology = parts.topology
        self._start = start
        self._contacts: WeakKeyDictionary[HostedReplica, _Contacts] = WeakKeyDictionary()

    def record_roll_call(self, hosted: HostedReplica, table: Table, number: int, *, went_back: bool) -> None:
        """Record the result of a leader's roll call with the region that has this origin number."""
        contacts = self._contacts.setdefault(hosted, _Contacts())
        contacts.heard_at[region_of(table, number)] = self._clock.boottime()
        contacts.epoch, contacts.waits_until = hosted.replica.epoch, 0.0
        contacts.failed &= {entry.number for entry in table.replicas} - {number}
        if went_back:
            contacts.failed.add(number)

    def admission(self, hosted: HostedReplica) -> ItemAccess:
        """Return whether the partition's leader may serve updates, conditions, transactions and consistent reads."""
        topology = self._topology()
        if (table := topology.table(hosted.table_id)) is None or topology.required_level < Feature.HEALING_LINKS:
            return ItemAccess.SERVE
        contacts = self._contacts.get(hosted) or self._contacts.setdefault(hosted, _Contacts())
        if not (self._start.is_under_way or contacts.failed or any(each.link.went_back for each in table.replicas)):
            return ItemAccess.SERVE
        others = [entry for entry in receiving_regions(table) if entry.state != "CREATING"]
        if refilling := [each for each in others if each.number in contacts.failed or awaits_comparison(table, each)]:
            return self._during_refill(hosted, contacts, refilling)
        is_confirmed = not others or any(hosted.partition.roll_call.has_passed(entry.number) for entry in others)
        return ItemAccess.WAIT if self._start.is_under_way and not is_confirmed else ItemAccess.SERVE

    def _during_refill(self, hosted: HostedReplica, contacts: _Contacts, refilling: list[RegionReplica]) -> ItemAccess:
        """Refuse while one of these regions was heard of lately. A new leader first waits a moment to hear of them."""
        now, wall = self._clock.boottime(), self._clock.wall()
        for entry in refilling:
            # A link's generation is the time at which its two regions began the refill, which every node knows.
            has_just_begun = abs(wall - entry.link.generation / 1000) < WITHOUT_PEER_S
            if has_just_begun or now - contacts.heard_at.get(entry.region, -inf) < WITHOUT_PEER_S:
                return ItemAccess.REFUSE
        if contacts.epoch != hosted.replica.epoch:
            contacts.epoch, contacts.waits_until = hosted.replica.epoch, now + START_S
        return ItemAccess.WAIT if now < contacts.waits_until else ItemAccess.SERVE
