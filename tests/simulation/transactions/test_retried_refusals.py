"""A retry gets the failed condition of its first try, so the item was read at some time during the whole call."""

from random import Random
from unittest.mock import AsyncMock

import pytest

from tests.simulation.checkers.serializability import violations
from tests.simulation.workloads.client import Reply
from tests.simulation.workloads.transactions import (
    CANCELED,
    CONDITION_FAILED,
    RandomTransactions,
    Transaction,
    TransactionHistory,
)

OLD = {"Item": {"v": {"S": "old"}}, "Code": "ConditionalCheckFailed"}


@pytest.mark.parametrize(("deleted_at", "is_stale"), [(9, True), (15, False)])
@pytest.mark.parametrize(
    ("step", "error", "body"), [("_put", CONDITION_FAILED, OLD), ("_write", CANCELED, {"CancellationReasons": [OLD]})]
)
async def test_a_refusal_is_stale_only_if_the_item_changed_before_the_first_try(
    step, error, body, deleted_at, is_stale
):
    history = TransactionHistory(lambda: 30 if client.call.called else 10, ("even", "odd"))
    history.transactions += [
        Transaction("other", 0, writes={"g0-0": "old"}, returned=1),
        Transaction("other", 2, writes={"g0-0": None}, returned=deleted_at),
    ]
    client = AsyncMock(**{"call.return_value": Reply(error, body, doubtful=True, last_sent=20)})
    client.name = "client"
    work = RandomTransactions(client, history, Random(1))
    work._some = lambda _: ["g0-0"]
    await getattr(work, step)()
    assert any(violations(history.transactions)) == is_stale
