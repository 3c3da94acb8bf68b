"""A leader dies during a backfill, before the index has any of its rows."""

import asyncio
from functools import partial
from unittest.mock import patch

import pytest

from tests.simulation.checkers.replicas import topology_of
from tests.simulation.harness.replicas import leader
from tests.simulation.harness.snapshot_cluster import TABLE, run
from tests.support.mutants.patches import replaced
from tests.support.mutants.registry import Mutants
from tests.support.mutants.suites import MutantTests
from tests.support.waiting import until
from trizone.storagenode.feeds.propagation import IndexSender
from trizone.storagenode.state.commands.indexes import encode_touch

INDEX = {
    "IndexName": "by-number",
    "KeySchema": [{"AttributeName": "n", "KeyType": "HASH"}],
    "Projection": {"ProjectionType": "KEYS_ONLY"},
}
NEW_INDEX = {
    "TableName": TABLE,
    "AttributeDefinitions": [{"AttributeName": "n", "AttributeType": "N"}],
    "GlobalSecondaryIndexUpdates": [{"Create": INDEX}],
}


async def the_leader_dies_with_undelivered_rows(made):
    def is_active():
        (index,) = topology_of(made.cluster).table(table).derived_indexes
        return index.status == "ACTIVE"

    await made.start()
    await made.write(5)
    first = made.node(leader(made))
    table = made.hosted(first.name)[0].partition.schema.id
    with patch.object(IndexSender, "_send", autospec=True) as send:
        # A write comes first. Otherwise the wait for the index's creation to be confirmed would cover the rows too.
        with patch.object(IndexSender, "fills_itself", return_value=True) as held:
            await made.client.call("UpdateTable", NEW_INDEX)
            assert await until(lambda: held.called, 10), "the backfill does not begin"
            await made.write(1)
        await made.write(1)  # wakes the feed
        assert await until(lambda: send.called, 10), "the feed sends nothing"
        await asyncio.sleep(1)  # in which the leader logs all that it can without an answer
        await first.crash()
    assert await until(is_active, 20), "the index does not become active"
    reply = await made.client.call("Scan", {"TableName": TABLE, "IndexName": INDEX["IndexName"]})
    assert reply.body["Count"] == 7, "the index lacks items"


STORY = partial(run, 1, the_leader_dies_with_undelivered_rows)


@pytest.mark.slow
def test_the_next_leader_delivers_the_rows_of_a_backfill():
    STORY()


def fill_without_entries(self, _fill):
    """Send what the table holds, and log only that the backfill is done."""
    for key, stored in self.hosted.store.scan(b"", b""):
        self._queue.touch(key, stored, self.hosted.partition.applied.position, self._route)
    return encode_touch(self.index_table, [], b"", done=True)


MUTANTS = Mutants()
MUTANTS.add(
    "backfill outside of the log",
    STORY,
    "AssertionError: the index lacks items",
    replaced(IndexSender, "fill_step", fill_without_entries),
)


class TestMutants(MutantTests):
    mutants = MUTANTS
