"""Decides whether clients may build on the items of a global table, which are stale if the region was restored.

An update of a stale item would have the latest stamp, and so replace the newer item in every region. A partition's
leader learns that its region *went back* from a failed roll call (`state/region_roll_call.py`), and then from the
catalog. It also repeats its roll calls during the refill, and each one shows that the other region is still there.

A new leader has heard no roll call yet. It counts the other region's silence from what the replicators tell it, and
without them from its first request.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from enum import Enum, auto
from typing import Final
from weakref import WeakKeyDictionary

from trizone.cluster.features import Feature
from trizone.dynamo.link_states import awaits_comparison
from trizone.dynamo.regions import receiving_regions
from trizone.dynamo.table import Table
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.node_parts import NodeParts
from trizone.storagenode.upkeep.region_start import RegionStart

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
    """What one replica knows of other regions as the leader of `epoch`, by their origin numbers and in boottime."""

    epoch: int
    failed: set[int]
    """The regions whose last roll call has failed, also in an earlier epoch."""
    heard_at: dict[int, float] = field(default_factory=dict)
    """The last roll call."""
    silent_since: dict[int, float] = field(default_factory=dict)
    """Stands in for `heard_at` until the first roll call."""


class StaleItemGuard:
    """Decides for a node's partitions of global tables."""

    def __init__(self, parts: NodeParts, start: RegionStart) -> None:
        self._clock = parts.clock
        self._topology = parts.topology
        self._start = start
        self._contacts: WeakKeyDictionary[HostedReplica, _Contacts] = WeakKeyDictionary()

    def record_roll_call(self, hosted: HostedReplica, table: Table, number: int, *, went_back: bool) -> None:
        """Record the result of a leader's roll call with the region that has this origin number."""
        contacts = self._contacts_of(hosted)
        contacts.heard_at[number] = self._clock.boottime()
        contacts.failed &= {entry.number for entry in table.replicas} - {number}
        if went_back:
            contacts.failed.add(number)

    def record_silence(self, hosted: HostedReplica, number: int, seconds: float) -> None:
        """Record that a replicator has not heard from the region with this origin number for so long."""
        silent_since, since = self._contacts_of(hosted).silent_since, self._clock.boottime() - seconds
        silent_since[number] = min(since, silent_since.get(number, since))

    def admission(self, hosted: HostedReplica) -> ItemAccess:
        """Return whether the partition's leader may serve updates, conditions, transactions and consistent reads."""
        topology = self._topology()
        if (table := topology.table(hosted.table_id)) is None or topology.required_level < Feature.HEALING_LINKS:
            return ItemAccess.SERVE
        contacts = self._contacts_of(hosted)
        if not (self._start.is_under_way or contacts.failed or any(each.link.went_back for each in table.replicas)):
            return ItemAccess.SERVE
        others = [entry for entry in receiving_regions(table) if entry.state != "CREATING"]
        if refilling := [each for each in others if each.number in contacts.failed or awaits_comparison(table, each)]:
            silence_s = min(self._silence_s(contacts, entry.number) for entry in refilling)
            return ItemAccess.REFUSE if silence_s < WITHOUT_PEER_S else ItemAccess.SERVE
        is_confirmed = not others or any(hosted.partition.roll_call.has_passed(entry.number) for entry in others)
        return ItemAccess.WAIT if self._start.is_under_way and not is_confirmed else ItemAccess.SERVE

    def _contacts_of(self, hosted: HostedReplica) -> _Contacts:
        contacts = self._contacts.get(hosted)
        if contacts is None or contacts.epoch != hosted.replica.epoch:
            contacts = self._contacts[hosted] = _Contacts(hosted.replica.epoch, contacts.failed if contacts else set())
        return contacts

    def _silence_s(self, contacts: _Contacts, number: int) -> float:
        """Return for how long a region has been silent. If nothing is known of it, the count begins now."""
        now = self._clock.boottime()
        return now - contacts.heard_at.get(number, contacts.silent_since.setdefault(number, now))
