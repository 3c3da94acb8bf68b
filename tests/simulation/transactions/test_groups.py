"""Bursts of transactions, whose steps share log entries, while everything breaks and splits."""

from collections import Counter
from contextlib import nullcontext
from functools import partial
from unittest.mock import Mock, patch

import pytest

from tests.simulation.scenarios.scenario import run_scenario
from tests.simulation.transactions.bursts import Bursts
from tests.support.mutants.patches import replaced
from tests.support.mutants.registry import Mutants
from tests.support.mutants.suites import MutantTests
from tests.support.tiers import tiered
from trizone.storagenode.state.commands.transaction_groups import encode_group
from trizone.storagenode.state.transactions import finishing
from trizone.storagenode.state.transactions.marks import Marks
from trizone.storagenode.state.writes import pipeline


def _violations(seed):
    return run_scenario(partial(Bursts, seed)).violations


@pytest.mark.parametrize("seed", tiered(slow=[1], soak=range(2, 41)))
def test_each_transaction_is_whole_and_runs_once(seed):
    encoded = Mock(wraps=encode_group)
    with patch.object(pipeline, "encode_group", encoded), patch.object(finishing, "encode_group", encoded):
        assert _violations(seed) == []
    entries = Counter(type(call.args[0]).__name__ for call in encoded.call_args_list)
    assert entries["PreparesCommand"] > 0 < entries["CommitsCommand"]


def _release_without_writes(items, held, stamp, position, *, commit, keeps_stamps, release=finishing.release):
    is_lone = len({mark.attempt for mark in held.values()}) == 1
    release(items, held, stamp, position, commit=commit and is_lone, keeps_stamps=keeps_stamps)


MUTANTS = Mutants(lambda seed, _: _violations(seed), seeds=range(1, 9))
MUTANTS.add(
    "commits in flight are invisible",
    None,
    "wrote .* instead of",
    replaced(finishing, "release", _release_without_writes),
)


@MUTANTS.register(None, "wrote .* instead of")
def prepares_ignore_marks():
    add = pipeline.WriteRun._add
    no_marks = replaced(Marks, "current", lambda *_: (None, 0)).checked()

    def heedless(run, call):
        with no_marks if run._calls else nullcontext():
            return add(run, call)

    with replaced(pipeline.WriteRun, "_add", heedless):
        yield


class TestMutants(MutantTests):
    mutants = MUTANTS
