"""Stacks with a Kinesis destination."""

import pytest

from tests.integration.stacks.driver import ITEM
from tests.support.fakes.kinesis import FakeKinesis
from tests.support.launching import eventually
from tests.support.samples.stacks import TTL, table
from trizone import Cluster

KINESIS = FakeKinesis("first", "second")


@pytest.fixture(scope="module")
def cluster():
    with KINESIS.served() as url, Cluster(settings={"kinesis_endpoint": url}) as running:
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
