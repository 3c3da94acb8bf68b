"""Bursts of transactions, whose steps share log entries, while everything breaks and splits."""

from __future__ import annotations

from collections import Counter
from contextlib import nullcontext
from functools import partial
from unittest.mock import patch

import pytest

from tests.simulation.scenarios.scenario import run_scenario
from tests.simulation.transactions.bursts import Bursts
from trizone.storagenode.state.items import Items
from trizone.storagenode.state.transactions import groups as transaction_groups
from trizone.storagenode.state.transactions.steps import Transactions


def _violations(seed, mutate=nullcontext):
    return run_scenario(partial(Bursts, seed), mutate).violations


@pytest.mark.parametrize("seed", [1, 2, *(pytest.param(seed, marks=pytest.mark.slow) for seed in range(3, 41))])
def test_each_transaction_is_whole_and_runs_once(seed):
    with patch.object(transaction_groups, "encode_group", wraps=transaction_groups.encode_group) as encoded:
        assert _violations(seed) == []
    entries = Counter(type(call.args[0]).__name__ for call in encoded.call_args_list)
    assert entries["PreparesCommand"] > 0 < entries["CommitsCommand"]


def _release_without_writes(transactions, held, stamp, position, *, commit, release=Transactions.release):
    release(transactions, held, stamp, position, commit=commit and len({mark.attempt for mark in held.values()}) == 1)


@pytest.mark.parametrize(
    "mutant",
    [(Items, "is_marked", lambda *_: False), (Transactions, "release", _release_without_writes)],
    ids=["prepares ignore marks", "commits in flight are invisible"],
)
def test_a_wrong_group_is_found(mutant):
    assert any(_violations(seed, partial(patch.object, *mutant)) for seed in range(1, 9))
