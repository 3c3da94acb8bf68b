"""Restored tables equal the table at their moment under all faults, and the check finds each broken rule."""

import pytest

from tests.simulation.harness.shape import Shape
from tests.simulation.scenarios.backups import BackupsPlan, run_backup_storm, run_copies
from tests.simulation.scenarios.busy_backups import draw_busy_backups, run_busy_backups
from tests.support.mutants.patches import edited, nothing_async, replaced
from tests.support.mutants.registry import Mutants
from tests.support.mutants.suites import MutantTests
from tests.support.tiers import tiered
from trizone.autoadmin.archive.changes import ChangeCopy
from trizone.cluster.archive import encoding
from trizone.cluster.archive.encoding import ArchiveKeyError
from trizone.cluster.archive.folder import TableFolder

CALM = BackupsPlan(
    seconds=5, weights={"hand over": 1}, small_stores=True, shape=Shape(partitions=1, split_pause=(0.5, 1.5))
)
_take = ChangeCopy._take


def _skip_sealed(self, partition, found, asked_at):
    if found.sealed_at:
        found.rows = b"\x90"
    return _take(self, partition, found, asked_at)


def _keep_later_changes(time, known, change):
    return change if change[1] <= time or known is None else known


MUTANTS = Mutants(run_backup_storm, seeds=range(1, 31), controlled=True)
MUTANTS.add(
    "changes during a snapshot are not undone",
    CALM,
    "is restored as|a backup is distrusted",
    replaced("trizone.cluster.archive.history", "state_at", _keep_later_changes),
)
MUTANTS.add(
    "a parent's last changes are skipped",
    CALM,
    "is restored as|a backup is distrusted",
    replaced("trizone.autoadmin.archive.changes.ChangeCopy", "_take", _skip_sealed),
)


@pytest.mark.parametrize("seed", tiered(slow=[10], soak=range(3, 25)))
def test_restores_match_the_history_under_all_faults(seed):
    outcome = run_backup_storm(seed)
    assert not outcome.violations, outcome.report()
    assert outcome.tally.events["restores compared"]


@pytest.mark.parametrize("seed", tiered(extended=[7], slow=range(1, 7), soak=range(8, 201)))
def test_backups_restore_exactly_after_kills_splits_and_deleted_tables(seed):
    outcome = run_busy_backups(seed, draw_busy_backups(seed))
    assert not outcome.violations, outcome.report()
    assert outcome.tally.events["restores compared"]


class TestMutants(MutantTests):
    mutants = MUTANTS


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


HISTORY_MUTANTS = Mutants(lambda seed, _: run_copies(seed), seeds=range(1, 101), controlled=True)
HISTORY_MUTANTS.add(
    "keys are deleted with their table",
    None,
    "restores KeyRefused",
    replaced("trizone.router.backups.restore_job", "folder_of", _with_keys_of_the_catalog),
)
HISTORY_MUTANTS.add(
    "runs are not encrypted",
    None,
    "shows an item",
    edited(encoding.RunBuilder, "finish", "cipher.seal(plain, _place(name, start))", "plain"),
    edited(encoding, "_opened", "cipher.open(data, _place(run.name, start))", "data"),
)
HISTORY_MUTANTS.add(
    "a rolled-back cluster trusts the archive",
    None,
    "two copies write one folder|and the table was|is distrusted",
    replaced("trizone.autoadmin.archive.claim.FolderClaim", "_compare_claims", nothing_async),
    replaced("trizone.autoadmin.archive.claim.FolderClaim", "knows", lambda *_: True),
    replaced("trizone.storagenode.feeds.archive_feed.ArchiveFeed", "_continues", lambda *_: True),
)
HISTORY_MUTANTS.add(
    "a node accepts the cursor of another log",
    None,
    "and the table was|is distrusted",
    replaced("trizone.storagenode.feeds.archive_feed.ArchiveFeed", "_continues", lambda *_: True),
)
HISTORY_MUTANTS.add(
    "a copy deletes without a grace period",
    None,
    "is damaged or missing|lost its recovery window",
    replaced("trizone.autoadmin.archive.sweep.Sweeper", "_has_expired", lambda *_: True),
)
HISTORY_MUTANTS.add(
    "the sweep forgets backups",
    None,
    "is damaged or missing|verify rejects",
    replaced("trizone.autoadmin.archive.sweep.Sweeper", "_add_backups", nothing_async),
)
HISTORY_MUTANTS.add(
    "a fork does not copy what it inherits",
    None,
    "is damaged or missing|verify rejects",
    replaced("trizone.autoadmin.archive.writer.TableWriter", "copy_inherited", nothing_async),
)
HISTORY_MUTANTS.add(
    "disaster recovery takes the manifest's last time",
    None,
    "the copy of the live archive restores",
    replaced("trizone.cluster.archive.check.TableCheck", "damaged", _no_damage),
)
HISTORY_MUTANTS.add(
    "the last file is the only manifest",
    None,
    "lost its recovery window",
    replaced("trizone.cluster.archive.folder.TableFolder", "find_manifest", _last_file),
    replaced("trizone.cluster.archive.encoding", "_copies", _only_halves),
)


@pytest.mark.parametrize("seed", tiered([3, 20], slow=[*range(4, 8), 940158], soak=range(8, 41)))
def test_each_copy_of_a_cluster_restores_its_own_history(seed):
    outcome = run_copies(seed)
    assert not outcome.violations, outcome.report()
    assert outcome.tally.events["restores compared"]


class TestHistoryMutants(MutantTests):
    mutants = HISTORY_MUTANTS
