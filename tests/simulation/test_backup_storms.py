"""Restored tables equal the table at their moment under all faults, and the check finds each broken rule."""

from __future__ import annotations

from functools import partial
from unittest.mock import patch

import pytest

from tests.simulation.scenarios.backups import BackupsPlan, run_backups
from tests.simulation.shape import Shape
from trizone.autoadmin.archive.changes import ChangeCopy
from trizone.cluster.archive.manifest import pruned

CALM = BackupsPlan(
    seconds=5, weights={"hand over": 1}, in_memory=True, shape=Shape(partitions=1, split_pause=(0.5, 1.5))
)
_take = ChangeCopy._take


def _skip_sealed(self, partition, found, asked_at):
    if found.sealed_at:
        found.rows = b"\x90"
    return _take(self, partition, found, asked_at)


def _keep_later_changes(time, known, change):
    return change if change[1] <= time or known is None else known


MUTANTS = {
    "changes during a snapshot are not undone": ("cluster.archive.history.state_at", _keep_later_changes),
    "a parent's last changes are skipped": ("autoadmin.archive.changes.ChangeCopy._take", _skip_sealed),
    "the nodes' clocks are trusted": ("autoadmin.archive.changes.timed", lambda rows, _through, _now: rows),
    "pruning forgets backups": (
        "autoadmin.archive.upkeep.pruned",
        lambda manifest, wanted: pruned(manifest, wanted[-1:]),
    ),
}


@pytest.mark.parametrize("seed", [3, *(pytest.param(seed, marks=pytest.mark.slow) for seed in range(4, 25))])
def test_restores_match_the_history_under_all_faults(seed):
    outcome = run_backups(seed)
    assert not outcome.violations, outcome.report()
    assert outcome.tally.events["restores compared"]


@pytest.mark.slow
@pytest.mark.timeout(600)
@pytest.mark.parametrize("name", MUTANTS)
def test_a_broken_rule_is_found(name):
    target, broken = MUTANTS[name]
    outcomes = (run_backups(seed, CALM, partial(patch, f"trizone.{target}", broken)) for seed in range(1, 31))
    found = next((outcome for outcome in outcomes if outcome.violations), None)
    assert found is not None
    print(found.seed, found.violations[0])
    assert not run_backups(found.seed, CALM).violations
