"""Computes the catalog with which auto-admin continues after it has lost its majority or all its state. Pure.

The lost members may have gone on for a while, on a *lost branch* of the catalog that no survivor knows, but a router
may. So epochs, versions and ids all jump ahead. One change holds the whole catalog and the recovery's beginning, and no
crash can part the two.
"""

from collections.abc import Iterable, Mapping, Set
from dataclasses import astuple, replace

import msgspec

from trizone.autoadmin.catalog import histories
from trizone.autoadmin.catalog.changes import ADOPTED_ID_GAP, Catalog, CatalogChange, Counters
from trizone.autoadmin.catalog.histories import Winner
from trizone.autoadmin.catalog.record_changes import with_records
from trizone.autoadmin.recovery.beginning import with_recovery
from trizone.cluster.catalog.recoveries import AHEAD, LOST, last_recovery
from trizone.cluster.catalog.topology import Topology


def newest_holder(own: Topology, copies: Mapping[int, Topology]) -> int:
    """Return the node whose copy of the catalog is to be continued, or 0 for the member's `own`."""
    node = max(copies, key=lambda node: (copies[node].is_founded, copies[node].at), default=0)
    if not node:
        return 0
    winner = histories.choose(own, copies[node])
    # Both have changed if the member's log ends in entries that were never committed. Nodes get only committed ones.
    return node if winner is Winner.COPY or (winner is Winner.NEITHER and copies[node].epoch >= own.epoch) else 0


def ahead_of_lost_branch(own: Catalog, chosen: Topology, given_up: Iterable[Topology], branch: int) -> Catalog:
    """Return the catalog that continues `chosen`, and that the holder of any earlier copy follows."""
    change = histories.replaced_by(own, chosen, given_up, branch)
    update = replace(change.update, epoch=change.update.epoch + AHEAD, version=change.update.version + AHEAD)
    # The gap grows with each takeover, because the lost branch may itself have begun with one.
    gap = ADOPTED_ID_GAP * (update.epoch // AHEAD)
    change = CatalogChange(update, Counters(*(each + gap for each in astuple(change.counters))))
    history = Topology().with_update(update).history
    if history.branch:
        change = histories.with_history(change, msgspec.structs.replace(history, recovered=update.epoch))
    return Catalog(Topology().with_update(change.update), change.counters)


def with_takeover(catalog: Catalog, lost: Set[int], lost_members: Set[int], now: float) -> CatalogChange:
    """Return the whole catalog as one change, after these nodes and members are given up. Raises ApiError."""
    if begun := with_recovery(catalog, lost, now):
        catalog = catalog.after(begun)
    recovery = last_recovery(catalog.topology)
    assert recovery is not None, "a takeover begins or resumes a recovery"
    if marked := with_records(catalog, LOST, dict.fromkeys(map(str, sorted(lost_members)), recovery.number)):
        catalog = catalog.after(marked)
    return CatalogChange(catalog.topology.full(), catalog.counters)
