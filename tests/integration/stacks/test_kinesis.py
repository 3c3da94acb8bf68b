"""Stacks with a Kinesis destination."""

import pytest

from tests.integration.stacks.driver import ITEM
from tests.support.fakes.kinesis import FakeKinesis
from tests.support.samples.stacks import STREAM, TTL, table
from tests.support.waiting import eventually
from trizone import Cluster
from trizone.router.stacks.calls import StackCalls

pytestmark = pytest.mark.extended

KINESIS = FakeKinesis("first", "second")


@pytest.fixture(scope="module")
def cluster():
    with KINESIS.served() as url, Cluster(settings={"kinesis_endpoint": url}, lazy_partitions=False) as running:
        yield running


def sending(name, **more):
    arn = f"arn:aws:kinesis:us-east-1:000000000000:stream/{name}"
    return {"KinesisStreamSpecification": {"StreamArn": arn, **more}}


def test_a_kinesis_destination_is_enabled_changed_rolled_back_and_disabled(stack, refuse):
    def active():
        shown = stack.dynamodb.describe_kinesis_streaming_destination(TableName=stack.physical())
        return [
            (each["StreamArn"].rpartition("/")[2], each.get("ApproximateCreationDateTimePrecision", "MILLISECOND"))
            for each in shown["KinesisDataStreamDestinations"]
            if each["DestinationStatus"] not in ("DISABLING", "DISABLED")
        ]

    assert stack.deploy(Orders=table(**sending("first"))) == "CREATE_COMPLETE"
    stack.fill()
    eventually(lambda: [each["dynamodb"]["Keys"] for each in KINESIS.records["first"]] == [ITEM])
    assert stack.deploy(Orders=table(**sending("first"))) == "unchanged"
    precise = table(**sending("first", ApproximateCreationDateTimePrecision="MICROSECOND"))
    assert (stack.deploy(Orders=precise), active()) == ("UPDATE_COMPLETE", [("first", "MICROSECOND")])
    refuse("UpdateTimeToLive")
    assert stack.deploy(Orders=table(**sending("second"), **TTL)) == "UPDATE_ROLLBACK_COMPLETE"
    assert active() == [("first", "MICROSECOND")]
    assert stack.deploy(Orders=table(**sending("second"))) == "UPDATE_COMPLETE"
    assert active() == [("second", "MILLISECOND")]
    assert (stack.deploy(Orders=table()), active()) == ("UPDATE_COMPLETE", [])


def statuses(stack):
    shown = stack.dynamodb.describe_kinesis_streaming_destination(TableName=stack.physical())
    return {
        each["StreamArn"].rpartition("/")[2]: each["DestinationStatus"]
        for each in shown["KinesisDataStreamDestinations"]
    }


def test_an_unusable_stream_is_found_before_the_active_destination_ends(stack):
    stack.deploy(Orders=table(**sending("second")))
    assert stack.deploy(Orders=table(**sending("missing"), **STREAM)) == "UPDATE_ROLLBACK_COMPLETE"
    assert ("stream/missing" in stack.reason, "cannot be undone" in stack.reason) == (True, False)
    assert (statuses(stack), "LatestStreamArn" in stack.table()) == ({"second": "ACTIVE"}, False)


@pytest.mark.parametrize(
    ("gone", "status", "old"),
    [(["new"], "UPDATE_ROLLBACK_COMPLETE", "ACTIVE"), (["new", "old"], "UPDATE_ROLLBACK_FAILED", "ENABLE_FAILED")],
)
def test_a_destination_that_fails_after_the_old_one_has_ended_fails_the_update(stack, monkeypatch, gone, status, old):
    invoke = StackCalls.invoke

    async def deleting(self, name, request, fixed_id=""):
        if name == "DisableKinesisStreamingDestination":
            KINESIS.statuses.update(dict.fromkeys(gone, "DELETING"))
        return await invoke(self, name, request, fixed_id)

    KINESIS.statuses.update(old="ACTIVE", new="ACTIVE")
    stack.deploy(Orders=table(**sending("old")))
    monkeypatch.setattr(StackCalls, "invoke", deleting)
    assert (stack.deploy(Orders=table(**sending("new"))), "Active state" in stack.reason) == (status, True)
    assert statuses(stack) == {"old": old, "new": "ENABLE_FAILED"}


def test_an_unusable_stream_that_replaces_no_active_destination_is_deployed(stack):
    assert stack.deploy(Orders=table(**sending("missing"))) == "CREATE_COMPLETE"
    assert stack.deploy(Orders=table(**sending("absent"))) == "UPDATE_COMPLETE"
