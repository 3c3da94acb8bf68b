"""The Triggers tab."""

import contextlib
import json

import pytest
from playwright.sync_api import expect

from bench.harness.browser import running_console, visit
from tests.integration.console.samples import MARKUP, key, new_table
from tests.integration.console.user import press, section
from trizone import Cluster
from trizone.console.model import trigger_view
from trizone.console.session import ConsoleSession
from trizone.console.trigger_watch import TriggerWatch
from trizone.dynamo.errors import ApiError
from trizone.toolkit.client.mappings import MappingClient
from trizone.toolkit.client.target import parse_endpoint

pytestmark = pytest.mark.extended


@pytest.fixture(scope="module")
def cluster():
    with Cluster(lazy_partitions=False) as started:
        yield started


@pytest.fixture(scope="module")
def endpoint(cluster):
    return cluster.endpoint


@pytest.fixture
def session(endpoint):
    with contextlib.closing(ConsoleSession(parse_endpoint(endpoint), "us-east-1")) as opened:
        yield opened


def streaming_table(session, api, name, functions):
    new_table(api, name, view="KEYS_ONLY")
    stream = session.details(name).stream_arn
    for function in functions:
        session.mappings.create(EventSourceArn=stream, FunctionName=function, StartingPosition="LATEST")
    return stream


def test_only_visible_and_chosen_mappings_get_a_status(session, api):
    streaming_table(session, api, "other", ["foreign"])
    stream = streaming_table(session, api, "many", [f"f{number:03}" for number in range(101)])
    watch = TriggerWatch(session, "many")
    watch.chosen = watch.read(stream, slice(0)).mappings[50]["UUID"]
    found = watch.read(stream, slice(100, 110))
    assert [at for at, each in enumerate(found.mappings) if "Owner" in each] == [50, 100]
    assert [trigger_view.mapping_row(each)[1].text for each in found.mappings[50:52]] == ["not running", "failing"]


def test_failure_records_are_shown_newest_first(session, api, monkeypatch):
    stream = streaming_table(session, api, "dropping", ["drop"])
    records = [{"timestamp": f"2026-01-31T12:00:00.{ms}Z"} for ms in (200, 300, 100)]
    monkeypatch.setattr(session.mappings, "failures", lambda _: iter(records))
    assert TriggerWatch(session, "dropping").read(stream, slice(10)).failures == [records[1], records[0], records[2]]


def test_mappings_of_an_earlier_stream_stay_listed(session, api):
    streaming_table(session, api, "renewed", ["old"])
    api.call("UpdateTable", TableName="renewed", StreamSpecification={"StreamEnabled": False})
    watch = TriggerWatch(session, "renewed")
    assert [len(watch.read("", slice(10)).mappings) for _ in range(2)] == [1, 1]


@pytest.mark.parametrize(
    ("kind", "status", "words"), [("AccessDeniedException", 403, "policies"), ("HttpError", 404, "does not list")]
)
def test_refusals_are_explained(session, api, monkeypatch, kind, status, words):
    def refuse(*_, **__):
        raise ApiError(kind, "No", status=status)

    stream, watch = streaming_table(session, api, kind, ["hidden"]), TriggerWatch(session, kind)
    for method in ("status", "failures"):
        monkeypatch.setattr(session.mappings, method, refuse)
    found = watch.read(stream, slice(10))
    assert (trigger_view.mapping_row(found.chosen)[4], found.failures_refusal) == ("–", "No")
    monkeypatch.setattr(session.mappings, "listed", refuse)
    assert words in watch.read(stream, slice(10)).refusal


@pytest.mark.slow
def test_a_trigger_is_shown_switched_and_deleted(page, cluster, api):
    def fail(_event, _context):
        raise ValueError(MARKUP)

    new_table(api, "orders", view="KEYS_ONLY")
    with running_console(cluster.endpoint) as (url, _):
        visit(page, f"{url}/tables/orders/triggers")
        expect(page.locator("pre")).to_contain_text("trigger run orders --handler app.handler")
        uuid = cluster.triggers.add("orders", fail, function_name="count")
        pattern = json.dumps({"dynamodb": {"Keys": {"pk": {"S": [MARKUP]}}}})
        MappingClient(api).update(uuid, FilterCriteria={"Filters": [{"Pattern": pattern}]})
        api.call("PutItem", TableName="orders", Item=key(MARKUP))
        api.call(
            "EnableKinesisStreamingDestination",
            TableName="orders",
            StreamArn="arn:aws:kinesis:us-east-1:000000000000:stream/changes",
        )
        selected, row = section(page, "Selected trigger"), section(page, "Triggers").get_by_role("row", name="count")
        expect(selected.get_by_role("row", name="RetryAttemptsExhausted")).to_contain_text(MARKUP)
        expect(selected).to_contain_text(pattern)
        expect(row).to_contain_text("batch 100, retries 0, filtered, local")
        expect(section(page, "Kinesis destination")).to_contain_text("enable_failed")
        selected.get_by_role("button").first.click()
        expect(page.get_by_role("dialog")).to_contain_text("startSequenceNumber")
        press(page, "Close")
        for button, following, state in (("Disable", "Enable", "Disabled"), ("Enable", "Disable", "Enabled")):
            press(row, button)
            expect(row.get_by_role("button", name=following)).to_be_visible()
            assert MappingClient(api).get(uuid)["State"] == state
        page.set_viewport_size({"width": 400, "height": 800})
        assert page.evaluate("document.documentElement.scrollWidth") <= 400
        press(row, "Delete")
        press(page.get_by_role("dialog"), "Delete trigger")
        expect(page.get_by_text("The table has no triggers.")).to_be_visible()
        expect(selected).to_be_hidden()
        page.close()  # or it would write to the socket of a console that has stopped
