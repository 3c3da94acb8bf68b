"""What works with a table in the background waits while it is locked, and loses nothing."""

import threading
from contextlib import contextmanager

import pytest

from tests.integration.faults.programs import NO_RETRIES, ids, put
from tests.integration.regions.strong_calls import HERE, REGIONS, THIRD, shown, strong_table, updates
from tests.integration.stacks.driver import StackDriver
from tests.support.encrypted_tables import (
    INACCESSIBLE,
    QUICK,
    await_items,
    await_status,
    create,
    rejection,
    under,
)
from tests.support.fakes.kinesis import FakeKinesis
from tests.support.samples.stacks import TTL, table, template
from tests.support.waiting import eventually
from trizone import Cluster
from trizone.router.core.catalog import RouterCatalog

pytestmark = pytest.mark.extended

STREAM = {"StreamSpecification": {"StreamEnabled": True, "StreamViewType": "NEW_AND_OLD_IMAGES"}}


@pytest.fixture
def locked(key):
    @contextmanager
    def locking(client, name):
        key("disable", "mine")
        await_status(client, name, INACCESSIBLE)
        yield
        key("enable", "mine")
        await_status(client, name, "ACTIVE")

    return locking


def ids_in(records):
    return list(dict.fromkeys(each["dynamodb"]["Keys"]["id"]["S"] for each in list(records)))


def test_a_kinesis_destination_delivers_its_backlog_afterwards(key_file, locked):
    kinesis, throttled = FakeKinesis("changes"), []
    kinesis.throttles = lambda record: not throttled.append(record)
    with kinesis.served() as url, Cluster(encrypt=key_file, settings=QUICK | {"kinesis_endpoint": url}) as cluster:
        create(client := cluster.client(), "orders", "alias/mine")
        arn = "arn:aws:kinesis:us-east-1:000000000000:stream/changes"
        client.enable_kinesis_streaming_destination(TableName="orders", StreamArn=arn)
        put(client, "orders", "a")
        eventually(lambda: throttled)
        put(client, "orders", "b")
        with locked(client, "orders"):
            kinesis.throttles = lambda _: False
            (found,) = client.describe_kinesis_streaming_destination(TableName="orders")[
                "KinesisDataStreamDestinations"
            ]
            assert found["DestinationStatus"] == "ACTIVE"
        await_items(client, "orders", 3)
        put(client, "orders", "c")
        eventually(lambda: sorted(ids_in(kinesis.records["changes"])) == ["a", "b", "c"])


def test_a_trigger_gets_its_backlog_afterwards(key_file, locked):
    seen, may_return = [], threading.Event()

    def handler(event, _):
        seen.extend(event["Records"])
        may_return.wait(60)

    with Cluster(encrypt=key_file, settings=QUICK) as cluster:
        create(client := cluster.client(), "orders", "alias/mine", **STREAM)
        cluster.triggers.add("orders", handler)
        put(client, "orders", "a")
        eventually(lambda: seen)
        put(client, "orders", "b")
        with locked(client, "orders"):
            may_return.set()
        await_items(client, "orders", 3)
        put(client, "orders", "c")
        eventually(lambda: {"a", "b", "c"} <= set(ids_in(seen)))


def test_a_stack_update_waits_and_completes(key_file, locked, monkeypatch):
    check_key, refusals = RouterCatalog.check_key, []

    def noting(catalog, checked):
        refusals.extend(filter(None, [checked.key_refusal]))
        return check_key(catalog, checked)

    monkeypatch.setattr(RouterCatalog, "check_key", noting)
    monkeypatch.setattr("trizone.router.stacks.operation.STACK_HOLD_S", 0.0)
    mine = {"SSESpecification": {"SSEEnabled": True, "SSEType": "KMS", "KMSMasterKeyId": "alias/mine"}}
    with Cluster(encrypt=key_file, settings=QUICK) as cluster:
        stack = StackDriver(cluster)
        assert stack.deploy(Orders=table(**mine)) == "CREATE_COMPLETE"
        name = stack.fill()
        with locked(stack.dynamodb, name):
            stack.api.update_stack(StackName=stack.name, TemplateBody=template(None, Orders=table(**mine, **TTL)))
            eventually(lambda: len(refusals) > 1)
            assert stack.describe()["StackStatus"] == "UPDATE_IN_PROGRESS"
        assert stack.status() == "UPDATE_COMPLETE"
        assert "AttributeName" in stack.dynamodb.describe_time_to_live(TableName=name)["TimeToLiveDescription"]
        await_items(stack.dynamodb, name)


@pytest.mark.slow
@pytest.mark.parametrize("region", [HERE, THIRD])
def test_a_strong_table_goes_on_without_a_locked_replica_which_catches_up(key_file, locked, region):
    with Cluster(encrypt=key_file, settings=QUICK, other_regions=REGIONS[1:]) as cluster:
        clients = {each: cluster.client(region=each, config=NO_RETRIES) for each in REGIONS}
        name = strong_table(list(clients.values()))
        own = clients.pop(region)
        eventually(lambda: set(shown(own, name)[1].values()) == {"ACTIVE"})
        own.update_table(TableName=name, SSESpecification=under("alias/mine"))
        put(cluster.client(region=region), name, "a")  # with retries: a busy machine can make the journal move
        one, two = (cluster.client(region=each) for each in clients)
        with locked(own, name):
            put(one, name, "b")
            put(two, name, "c")
            assert [ids(each, name) for each in (one, two)] == ["abc", "abc"]
            assert "KMS key disabled" in rejection(put, own, name, "never")
            assert "KMS key disabled" in rejection(own.update_table, TableName=name, **updates("Delete", *clients))
        await_items(own, name, 3)
        put(own, name, "d")
        assert [ids(each, name) for each in (own, one, two)] == ["abcd"] * 3
