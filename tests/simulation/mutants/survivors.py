"""Broken rules of a recovery without a leader. `tests/simulation/recovery` finds them."""

from __future__ import annotations

from tests.simulation.mutants.replication import patched
from trizone.replication.effects import NOTHING
from trizone.replication.snapshots import SnapshotRules


def source_ignores_the_askers_commit():
    """A replica that has the entries for a peer's snapshot never learns that they are committed."""
    return patched(SnapshotRules, "peer_committed", lambda _: lambda *_: NOTHING)


def source_ignores_the_commits_epoch():
    """A replica commits whichever entry it has at the position that a peer names."""

    def make(committed):
        return lambda rules, position, _, *rest: committed(rules, position, rules._state.epoch_at(position) or 0, *rest)

    return patched(SnapshotRules, "peer_committed", make)
