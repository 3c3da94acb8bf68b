"""Each operation gives its first answer again after splits, through a router whose catalog never shows them."""

import asyncio

import pytest

from tests.simulation.checkers.bank import marks_left
from tests.simulation.splits.shelf import (
    ADDS,
    KEYS,
    ON,
    STATEMENTS,
    STRONG,
    TRANSACTION,
    batch,
    numbers,
    send,
    split,
    start,
)
from tests.simulation.workloads.items import TABLE, row_of
from tests.support.simulated.virtual_loop import run_virtual
from tests.support.waiting import until
from trizone.router.transactions.coordinator import Coordinator

pytestmark = pytest.mark.extended

IF_ONE = {**ADDS[2], "ConditionExpression": "n = :one"}
SHELF = {**STRONG, "KeyConditionExpression": "k = :k", "ExpressionAttributeValues": {":k": {"S": "shelf"}}}

REFUSED = [("UpdateItem", IF_ONE), ("TransactWriteItems", {"TransactItems": [{"Update": ADDS[0]}, {"Update": IF_ONE}]})]
ACCEPTED = [
    ("BatchWriteItem", batch(10)),
    ("UpdateItem", {**ADDS[2], "ReturnValues": "ALL_NEW"}),
    ("TransactWriteItems", TRANSACTION),
    ("TransactWriteItems", {**TRANSACTION, "ClientRequestToken": "token"}),
    ("ExecuteTransaction", {"TransactStatements": STATEMENTS}),
    ("BatchExecuteStatement", {"Statements": STATEMENTS}),
    ("DeleteItem", {**ON[1], "ReturnValues": "ALL_OLD"}),
]
READS = [
    ("Scan", STRONG),
    ("Scan", {**STRONG, "Segment": row_of("shelf")[0] >> 7, "TotalSegments": 2}),
    ("Query", {**SHELF, "ScanIndexForward": False, "Limit": 2}),
    ("ExecuteStatement", {"Statement": "SELECT * FROM items WHERE k = 'shelf'"}),
    ("BatchGetItem", {"RequestItems": {TABLE: {"Keys": KEYS}}}),
    ("TransactGetItems", {"TransactItems": [{"Get": on} for on in ON]}),
    ("DescribeTable", {"TableName": TABLE}),
]


def freeze_catalogs(cluster):
    for member in cluster.routers:
        member.router.catalog._take = lambda _: True


@pytest.mark.rotating
@pytest.mark.parametrize("frozen", [True, False], ids=["old catalog", "new catalog"])
def test_every_operation_repeats_its_first_answer(frozen):
    async def main():
        requests = REFUSED + ACCEPTED + READS
        cluster = await start(len(requests))
        router = cluster.routers[0]
        first = [await send(router, *each) for each in REFUSED + ACCEPTED]
        await send(router, "BatchWriteItem", batch(1))  # from here on, each write would succeed and change something
        first += [await send(router, *each) for each in READS]
        assert [status for status, _ in first] == [400] * len(REFUSED) + [200] * len(ACCEPTED + READS)
        if frozen:
            freeze_catalogs(cluster)
        await split(cluster, "shelf/b")
        await split(cluster, "shelf/c")
        for other, request, answer in zip(cluster.routers, requests, first, strict=True):
            assert await send(other, *request) == answer, request
        assert await numbers(router) == [1, 1, 1]
        await cluster.close()

    run_virtual(main())


@pytest.mark.rotating_repeats
@pytest.mark.parametrize("step", ["_attempt", "_commit", "_finish", "recovery"])
def test_a_transaction_stays_whole_when_a_participant_splits_before(step, monkeypatch):
    async def main():
        cluster = await start(2)
        router, other = cluster.routers
        await split(cluster, "shelf/b")
        await send(router, "TransactWriteItems", {**TRANSACTION, "ClientRequestToken": "creates the ledger"})
        freeze_catalogs(cluster)
        method = "_finish" if step == "recovery" else step
        original, reached, resume = getattr(Coordinator, method), asyncio.Event(), asyncio.Event()

        async def paused(*arguments):
            reached.set()
            await resume.wait()
            return await original(*arguments)

        monkeypatch.setattr(Coordinator, method, paused)
        answer = asyncio.ensure_future(send(router, "TransactWriteItems", TRANSACTION))
        await reached.wait()
        await split(cluster, "shelf/c")
        assert await numbers(other) == [1, 1, 1]
        if step == "recovery":
            assert await until(lambda: not marks_left(cluster), 10)
        else:
            resume.set()
            assert (await answer)[0] == 200
        assert await numbers(other) == [2, 2, 2]
        answer.cancel()
        await cluster.close()

    run_virtual(main())
