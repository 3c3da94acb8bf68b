"""Restored tables equal the table at their moment under all faults, and the check finds each broken rule."""

from __future__ import annotations

from contextlib import ExitStack, contextmanager
from functools import partial
from unittest.mock import patch

import pytest

from tests.simulation.harness.shape import Shape
from tests.simulation.scenarios.backups import BackupsPlan, run_backup_storm, run_copies
from tests.support.tiers import tiered
from trizone.autoadmin.archive.changes import ChangeCopy
from trizone.cluster.archive.encoding import ArchiveKeyError
from trizone.cluster.archive.folder import TableFolder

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
}


@pytest.mark.parametrize("seed", tiered(slow=[10], soak=range(3, 25)))
def test_restores_match_the_history_under_all_faults(seed):
    outcome = run_backup_storm(seed)
    assert not outcome.violations, outcome.report()
    assert outcome.tally.events["restores compared"]


@pytest.mark.slow
@pytest.mark.parametrize("name", MUTANTS)
def test_a_broken_rule_is_found(name, mutant_seeds):
    target, broken = MUTANTS[name]
    outcomes = (run_backup_storm(seed, CALM, partial(patch, f"trizone.{target}", broken)) for seed in mutant_seeds(30))
    found = next((outcome for outcome in outcomes if outcome.violations), None)
    assert found is not None
    print(found.seed, found.violations[0])
    assert not run_backup_storm(found.seed, CALM).violations


async def _nothing(*_):
    pass


def _only_halves(data):
    return data[: len(data) // 2], data[len(data) // 2 :]


async def _last_file(folder):
    key = max([each.key async for each in folder.store.list(folder.manifests)], default="")
    return await folder.first_intact([key.removeprefix(folder.manifests)] if key else [])


async def _no_damage(_check, _runs):
    return []


def _with_keys_of_the_catalog(context, source):
    async def unlock(keys):
        if context.catalog.topology.live_table(source.table) is None:
            raise ArchiveKeyError("the keys are gone")
        return await context.unlock(keys)

    return TableFolder(context.storage.archive, source.root, source.table, unlock)


HISTORY_MUTANTS = {
    "keys are deleted with their table": {"router.backups.restore_job.folder_of": _with_keys_of_the_catalog},
    "runs are not encrypted": {"cluster.archive.folder.TableFolder.cipher": _nothing},
    "a rolled-back cluster trusts the archive": {
        "autoadmin.archive.claim.FolderClaim._compare_claims": _nothing,
        "autoadmin.archive.claim.FolderClaim.knows": lambda *_: True,
        "storagenode.feeds.archive_feed.ArchiveFeed._continues": lambda *_: True,
    },
    "a node accepts the cursor of another log": {
        "storagenode.feeds.archive_feed.ArchiveFeed._continues": lambda *_: True
    },
    "a copy deletes without a grace period": {"autoadmin.archive.sweep.Sweeper._has_expired": lambda *_: True},
    "the sweep forgets backups": {"autoadmin.archive.sweep.Sweeper._add_backups": _nothing},
    "a fork does not copy what it inherits": {"autoadmin.archive.writer.TableWriter.copy_inherited": _nothing},
    "disaster recovery takes the manifest's last time": {"cluster.archive.check.TableCheck._damaged": _no_damage},
    "the last file is the only manifest": {
        "cluster.archive.folder.TableFolder.find_manifest": _last_file,
        "cluster.archive.encoding._copies": _only_halves,
    },
}


@contextmanager
def _patched(patches):
    with ExitStack() as stack:
        for target, broken in patches.items():
            stack.enter_context(patch(f"trizone.{target}", broken))
        yield


@pytest.mark.parametrize("seed", tiered([3, 20], slow=[*range(4, 8), 940158], soak=range(8, 41)))
def test_each_copy_of_a_cluster_restores_its_own_history(seed):
    outcome = run_copies(seed)
    assert not outcome.violations, outcome.report()
    assert outcome.tally.events["restores compared"]


@pytest.mark.slow
@pytest.mark.parametrize("name", HISTORY_MUTANTS)
def test_a_broken_rule_of_histories_is_found(name, mutant_seeds):
    outcomes = (run_copies(seed, partial(_patched, HISTORY_MUTANTS[name])) for seed in mutant_seeds(100))
    found = next((outcome for outcome in outcomes if outcome.violations), None)
    assert found is not None
    print(found.seed, found.violations[0])
    assert not run_copies(found.seed).violations
