"""Transactions stay whole under faults, even if the sweep meets their ledger rows before their commits arrive."""

from functools import partial
from types import SimpleNamespace

import pytest

from tests.simulation.checkers.bank import all_items
from tests.simulation.scenarios.scenario import run_scenario
from tests.simulation.transactions.bursts import Bursts
from tests.support.mutants.patches import replaced
from tests.support.mutants.registry import Mutants
from tests.support.mutants.suites import MutantTests
from tests.support.tiers import tiered
from trizone.cluster import ledger
from trizone.storagenode.upkeep import ledger_sweep
from trizone.storagenode.upkeep.ledger_sweep import LedgerSweep

SEEDS = range(1, 13)


class ExpiringBursts(Bursts):
    def check(self):
        super().check()
        self.violations[:] = [each for each in self.violations if "ran twice" not in each]  # its token had expired
        if sum("attempt" in item for item in all_items(self.cluster)) > len(self._acknowledged) / 2:
            self.violations.append("most rows were not deleted")


@pytest.fixture(autouse=True)
def committed_rows_expire_at_once(monkeypatch):
    """Rows with refusals keep their lifetime, which must exceed that of a coordinator."""
    all_rows = LedgerSweep.next_expired
    monkeypatch.setattr(ledger_sweep, "ledger", SimpleNamespace(**{**vars(ledger), "ROW_MS": -3_600_000}))
    monkeypatch.setattr(ledger_sweep, "WALK_SECONDS", 0.0)
    monkeypatch.setattr(
        LedgerSweep, "next_expired", lambda *both: [row for row in all_rows(*both) if row.attempt and not row.refused]
    )


def _violations(seed):
    return run_scenario(partial(ExpiringBursts, seed)).violations


@pytest.mark.parametrize("seed", tiered(slow=[1], soak=SEEDS))
def test_no_row_goes_before_the_marks_of_its_transaction(seed):
    assert not _violations(seed)


MUTANTS = Mutants(lambda seed, _: _violations(seed), seeds=range(1, 80))
MUTANTS.add("the sweep ignores marks", None, "instead of", replaced(LedgerSweep, "_is_finished_here", lambda *_: True))


class TestMutants(MutantTests):
    mutants = MUTANTS
