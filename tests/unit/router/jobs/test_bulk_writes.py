"""What the bulk writer does with each result of a partition."""

import pytest
from msgspec.structs import replace

from tests.support.builders.router import job_context
from tests.support.fakes.router_plans import INDEXED, PlanExecutor, context
from trizone.api.bulk_put import put_of
from trizone.cluster.failures import failure_of
from trizone.cluster.requests.call import StalePlanError
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.errors import ApiError, internal, item_collection_too_large, reply_trimmed, transaction_conflict
from trizone.router.jobs.bulk_writes import write_all
from trizone.router.jobs.run import JobContext

KEY = {"pk": {"S": "a"}, "sk": {"S": "b"}}
OLDER = replace(INDEXED, schema_version=INDEXED.schema_version - 1)


async def write(error=None, table=INDEXED, item=KEY):
    """The operation ids that were sent, and the types of the rejections. The first call meets `error`."""
    sent = []

    def node(call):
        reply = storage_pb2.Reply()
        if error and not sent:
            reply.transact.results.add(failure=failure_of(error))
        sent.append(call.operation_id)
        return reply

    rejected = await write_all(job_context(context(PlanExecutor(node))), table, [put_of(table, item)])
    return sent, [each.type for each in rejected.values()]


@pytest.mark.parametrize(
    ("error", "ids", "rejected"),
    [(transaction_conflict(), 2, False), (reply_trimmed(), 1, False), (item_collection_too_large(), 1, True)],
)
async def test_a_failure_is_retried_ignored_or_reported(error, ids, rejected):
    sent, types = await write(error)
    assert (len(set(sent)), types) == (ids, [error.type] * rejected)


async def test_a_server_error_is_no_bad_row():
    with pytest.raises(ApiError, match="InternalServerError"):
        await write(internal())


async def test_items_are_checked_against_an_index_that_was_added_meanwhile():
    before = replace(OLDER, global_indexes=())
    assert await write(table=before, item=KEY | {"g": {"S": "no number"}}) == ([], ["ValidationException"])


async def test_a_replaced_worker_cannot_write_to_the_opened_table():
    with pytest.raises(StalePlanError):
        await write(table=replace(OLDER, loading="import"))


async def test_a_restore_keeps_an_item_that_predates_an_index_across_a_change_of_the_schema(monkeypatch):
    loading = replace(INDEXED, loading="restore")
    monkeypatch.setattr(JobContext, "table", lambda *_: loading)
    before = replace(OLDER, loading="restore", global_indexes=())
    sent, rejected = await write(table=before, item=KEY | {"g": {"S": "no number"}})
    assert (len(sent), rejected) == (1, [])
