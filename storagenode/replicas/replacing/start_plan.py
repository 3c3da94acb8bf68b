"""Decides what a starting node does with one full replica's store and snapshots. Pure.

A *full* replica is one that stores items. Its store and each of its snapshots reflect the log up to some *position*, or
0 if empty. One is usable only if the log *continues* it, that is, still has all later entries. A snapshot is the
replica's `own`, or was downloaded from a peer; a download counts as *installed* only once the log records it.
`start.py` executes the plan.
"""

from typing import NamedTuple

from trizone.storagenode.replicas.replacing.causes import Cause
from trizone.storagenode.replicas.replacing.sources import Local, Offers, choose_sources
from trizone.storagenode.storage.snapshot_folder import Snapshot


class OnDisk(NamedTuple):
    """What the start has found of one replica."""

    first_position: int
    last_position: int
    """The first and last position in the replica's log."""
    recorded_position: int
    """The position of the snapshot that the log records."""
    store_position: int
    snapshots: tuple[Snapshot, ...]
    """The newest comes last."""


class StartPlan(NamedTuple):
    """The steps, in their order."""

    beyond_log: int = 0
    """If not 0, an applied position that the log has lost. The node must then change nothing, and stop."""
    removed: tuple[Snapshot, ...] = ()
    """Downloads that were never installed."""
    discards_store: bool = False
    """The log cannot continue the store, and the disk may have no room for it beside its replacement."""
    restored: Snapshot | None = None
    cause: Cause | None = None
    """When that snapshot is restored: at the START, or POSTPONED."""


def plan_start(found: OnDisk, budget_bytes: float) -> StartPlan:
    """Plan one replica's start. A restore of more than `budget_bytes` is postponed."""
    applied = max([found.store_position, *(each.position for each in found.snapshots if each.own)])
    if applied > found.last_position:
        return StartPlan(beyond_log=applied)
    installed = [each for each in found.snapshots if each.is_installed(found.recorded_position)]
    removed = tuple(each for each in found.snapshots if each not in installed)
    offers = Offers(found.first_position, found.store_position, installed[-1].position if installed else 0)
    if choose_sources(offers)[:1] != [Local.SNAPSHOT]:  # best first: the store is usable, or the snapshot is not
        return StartPlan(removed=removed)
    cause = Cause.START if installed[-1].manifest.store_bytes <= budget_bytes else Cause.POSTPONED
    return StartPlan(removed=removed, discards_store=found.store_position > 0, restored=installed[-1], cause=cause)
