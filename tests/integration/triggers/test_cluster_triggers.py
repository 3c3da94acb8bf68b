"""`Cluster.triggers`, and the faults of triggers."""

import asyncio
import subprocess
import sys
import threading
import time
import traceback

import pytest

from tests.support.handlers import (
    create,
    ids_in,
    put,
)
from tests.support.waiting import eventually
from trizone import Cluster
from trizone.faults import FaultError
from trizone.triggers import TriggerError


@pytest.fixture
def client(trizone_client):
    create(trizone_client, stream=False)
    return trizone_client


@pytest.fixture
def triggers(trizone_cluster):
    return trizone_cluster.triggers


def collect(triggers, table="orders", **options):
    seen = []
    triggers.add(table, lambda event, _: seen.extend(ids_in(event)), **options)
    return seen


def test_each_function_gets_the_later_changes_that_its_filters_match(client, triggers):
    put(client, "before")
    every, some = collect(triggers), collect(triggers, filters=[{"dynamodb": {"Keys": {"id": {"S": ["b"]}}}}])
    put(client, "a", "b", "c")
    triggers.wait()
    assert (sorted(every), some) == (["a", "b", "c"], ["b"])


def test_a_wait_includes_the_writes_of_functions(client, triggers):
    create(client, "copies")
    seen, loops = collect(triggers, "copies"), set()

    async def copy(event, _context):
        loops.add(asyncio.get_running_loop())
        for id_ in ids_in(event):
            put(client, id_, table="copies")
            put(client, *[id_ + "x"][: len(id_) < 5])

    triggers.add("orders", copy)
    put(client, "x")
    triggers.wait()
    assert (sorted(seen), len(loops)) == (["x" * size for size in range(1, 6)], 1)


def test_a_wait_raises_the_functions_exception_once(client, triggers):
    def picky(event, _context):
        if ids_in(event) != ["good"]:
            pytest.fail("not good")

    triggers.add("orders", picky, batch_size=1)
    put(client, "bad", "worse")
    with pytest.raises(pytest.fail.Exception, match="not good") as raised:
        triggers.wait()
    assert "picky" in [frame.name for frame in traceback.extract_tb(raised.tb)]
    assert raised.value.__notes__ == ["The trigger picky of the table orders has dropped 2 records."]
    put(client, "good")
    triggers.wait()


def test_each_failure_is_raised_even_of_a_disabled_mapping_or_a_windows_last_call(trizone_cluster, client, triggers):
    def at_the_end(event, _):
        if event["isFinalInvokeForWindow"]:
            raise KeyError("window")
        return {"state": {}}

    api, uuid = trizone_cluster.client("lambda"), triggers.add("orders", lambda *_: 1 / 0)
    put(client, "a")
    eventually(lambda: "PROBLEM" in api.get_event_source_mapping(UUID=uuid)["LastProcessingResult"])
    api.update_event_source_mapping(UUID=uuid, Enabled=False)
    triggers.add("orders", at_the_end, tumbling_window=1, starting_position="TRIM_HORIZON")
    with pytest.raises(ZeroDivisionError):
        triggers.wait()
    with pytest.raises(KeyError, match="window"):
        triggers.wait()
    triggers.wait()


def test_a_mapping_that_the_router_runs_cannot_be_served():
    with Cluster(settings={"lambda_endpoint": "http://127.0.0.1:1"}) as cluster:  # no record, so no call
        create(client := cluster.client())
        stream = client.describe_table(TableName="orders")["Table"]["LatestStreamArn"]
        cluster.client("lambda").create_event_source_mapping(
            EventSourceArn=stream, FunctionName="audit", StartingPosition="LATEST"
        )
        with pytest.raises(ValueError, match="lambda_endpoint"):
            cluster.triggers.add("orders", print, function_name="audit")


def test_a_failure_that_a_retry_overcomes_is_not_raised(client, triggers):
    divisors = [1, 0]
    triggers.add("orders", lambda *_: 1 / divisors.pop(), retries=1)
    put(client, "a")
    triggers.wait()
    assert not divisors


def test_a_reported_failure_is_a_trigger_error(client, triggers):
    def refuse(event, _context):
        return {"batchItemFailures": [{"itemIdentifier": event["Records"][0]["dynamodb"]["SequenceNumber"]}]}

    uuid = triggers.add("orders", refuse, report_item_failures=True)
    put(client, "a")
    with pytest.raises(TriggerError, match="dropped 1 record: The function's response fails the batch"):
        triggers.wait()
    triggers.remove(uuid)
    put(client, "b")
    triggers.wait()


def test_a_function_that_hangs_is_named_and_ends_with_a_reset(trizone_cluster, client, triggers):
    called, never = threading.Event(), threading.Event()

    def stuck(_event, _context):
        called.set()
        never.wait()

    triggers.add("orders", stuck)
    put(client, "a")
    assert called.wait(20)
    with pytest.raises(TimeoutError, match=r"(?s)trigger stuck of the table orders is behind.*never\.wait\(\)"):
        triggers.wait(0.3)
    trizone_cluster.reset()
    create(client)
    seen = collect(triggers)
    put(client, "b")
    triggers.wait()
    assert seen == ["b"]
    never.set()


def test_an_async_function_times_out_and_is_cancelled_at_the_close(trizone_cluster, client, triggers):
    ended = threading.Event()

    async def stuck(_event, _context):
        try:
            await asyncio.Event().wait()
        finally:
            ended.set()

    triggers.add("orders", stuck, timeout=0.1)
    put(client, "a")
    with pytest.raises(TimeoutError, match=r"function timed out after 0\.1 s"):
        triggers.wait()
    trizone_cluster.close()
    assert ended.wait(20)
    eventually(lambda: "trizone-trigger" not in [each.name for each in threading.enumerate()])


def test_a_mapping_of_the_api_is_awaited_and_can_be_served(trizone_cluster, trizone_client, triggers):
    create(trizone_client)
    stream = trizone_client.describe_table(TableName="orders")["Table"]["LatestStreamArn"]
    trizone_cluster.client("lambda").create_event_source_mapping(
        EventSourceArn=stream, FunctionName="audit", StartingPosition="LATEST"
    )
    put(trizone_client, "a")
    with pytest.raises(TimeoutError, match="audit of the table orders is run by nobody"):
        triggers.wait(0.3)
    seen = collect(triggers, function_name="audit")
    triggers.wait()
    assert seen == ["a"]


@pytest.mark.usefixtures("client")
def test_wrong_arguments(triggers):
    with pytest.raises(TypeError, match="no option 'size'"):
        triggers.add("orders", print, size=1)
    with pytest.raises(ValueError, match="not found"):
        triggers.add("absent", print)
    with pytest.raises(ValueError, match="Invalid filter pattern"):
        triggers.add("orders", print, filters=["{"])


@pytest.mark.slow
def test_a_cluster_imports_nothing_for_unused_triggers():
    code = "import sys, trizone\nwith trizone.Cluster(): print([name for name in sys.modules if '.handlers.' in name])"
    assert subprocess.run([sys.executable, "-c", code], capture_output=True, text=True).stdout == "[]\n"


def test_duplicate_batch_repeats_the_next_batches_of_its_table(client, triggers, trizone_faults):
    create(client, "others")
    seen, others = collect(triggers, batch_size=1), collect(triggers, "others")
    fault = trizone_faults.duplicate_batch(table="orders", next=1)
    put(client, "a", table="others")
    for id_ in "ab":
        put(client, id_)
        triggers.wait()
    assert (seen, others, fault.hits, fault.active) == (["a", "a", "b"], ["a"], 1, False)


def test_slow_trigger_delays_batches_and_no_request(client, triggers, trizone_faults):
    called = []
    triggers.add("orders", lambda *_: called.append(time.monotonic()))
    fault, began = trizone_faults.slow_trigger(0.2), time.monotonic()
    put(client, "a")
    triggers.wait()
    assert called[0] - began > 0.19
    assert fault.hits == 1
    with pytest.raises(FaultError, match="needs a delay"):
        trizone_faults.add("slow-trigger")


def test_an_empty_list_is_a_success_and_the_time_is_a_float(trizone_cluster, trizone_client):
    times = []

    def handler(event, _context):
        times.extend(record["dynamodb"]["ApproximateCreationDateTime"] for record in event["Records"])
        return []

    create(trizone_client)
    trizone_cluster.triggers.add("orders", handler, report_item_failures=True, filters=[{"dynamodb.Keys.id.S": ["b"]}])
    put(trizone_client, "a", "b")
    trizone_cluster.triggers.wait()
    assert list(map(type, times)) == [float]
