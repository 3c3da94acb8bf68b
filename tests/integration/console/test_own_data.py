"""A user's own data model and requests in Chromium, at 800 pixels."""

from concurrent.futures import ThreadPoolExecutor
from urllib.request import urlopen

import pytest
from playwright.sync_api import expect

from bench.harness.browser import ANNOUNCEMENT, visit
from tests.integration.console.samples import ATTRIBUTES, BINARY, MARKUP, key
from tests.integration.console.user import choose, fill, press, section
from tests.support.launching import running
from tests.support.waiting import eventually
from trizone.console.model import forms
from trizone.dynamo.errors import ApiError
from trizone.faults import Faults
from trizone.toolkit.client import connect

HIDE_TAB = """Object.defineProperty(document, "visibilityState", {value: "hidden"});
document.dispatchEvent(new Event("visibilitychange"))"""
pytestmark = pytest.mark.slow
OVERFLOW = "[...document.querySelectorAll('html, .q-table__middle')].some(each => each.scrollWidth > each.clientWidth)"


@pytest.fixture(scope="module")
def up(tmp_path_factory):
    data = tmp_path_factory.mktemp("console") / "data"
    options = ("--console", "--routers", "2", "--leaders", "spread", "--set", "capture_values=true")
    with running("--port", "0", "--data", str(data), *options) as started:
        yield started
    assert (data / "logs/console.log").read_text() == ""
    assert not any("window.ran" in each.read_text() for each in (data / "logs").iterdir())


@pytest.fixture(scope="module")
def endpoint(up):
    return up.endpoint()


@pytest.fixture(scope="module")
def url(up, api):
    index = {"IndexName": "inverse", "KeySchema": [{"AttributeName": "sk", "KeyType": "HASH"}]}
    indexes = {"GlobalSecondaryIndexes": [index | {"Projection": {"ProjectionType": "KEYS_ONLY"}}]}
    api.create_and_wait(forms.new_table("shop", "", "pk", "S", "sk", "N").request | indexes)
    api.call("PutItem", TableName="shop", Item=key(MARKUP) | ATTRIBUTES | BINARY | {"type": {"S": MARKUP}})
    for number in range(8, 17):
        api.call("PutItem", TableName="shop", Item=key("ann", number) | {"type": {"S": "order"}, "sum": {"N": "5"}})
    return up.line_with(ANNOUNCEMENT).removeprefix(ANNOUNCEMENT)


@pytest.fixture(autouse=True)
def _narrow(page):
    page.set_viewport_size({"width": 800, "height": 900})


def test_items_are_grouped_with_their_own_attributes_also_through_an_index(page, url):
    visit(page, f"{url}/tables/shop/model")
    rows = section(page, "Items by partition key").locator("tbody tr")
    expect(rows.first.locator(".label", has_text=MARKUP)).to_be_visible()
    expect(rows.nth(1).locator(".label")).to_have_text(["type", "sum"])
    expect(rows.nth(1)).to_contain_text("5 of 9 items")
    assert not page.evaluate(OVERFLOW)
    press(page, "ann")
    expect(rows.get_by_role("button")).to_have_text(["ann", *map(str, range(8, 17))])
    press(page, "16")
    expect(page.locator(".cm-content")).to_contain_text("order")
    press(page, "Save")
    press(page, "inverse")
    expect(rows.locator(".chip")).to_have_text([MARKUP[:60], *["order"] * 9])
    fill(page, "sk (partition key)", "many")
    press(page, "Show")
    expect(page.get_by_role("alert")).to_contain_text("numeric")
    press(page, "All keys")
    expect(rows).to_have_count(10)


def test_the_lab_tries_other_keys_on_the_table(page, url):
    visit(page, f"{url}/tables/shop/model")
    page.get_by_role("link", name="Try other keys").click()
    load = section(page, "Writes to the table")
    expect(load).to_contain_text('"ann" takes 1,350')
    expect(section(page, "Lookups")).to_contain_text(MARKUP)
    assert not page.evaluate(OVERFLOW)
    choose(page, "Sort key", "type")
    expect(section(page, "Lookups")).to_contain_text("8 items would be overwritten")
    choose(page, "Partition key", "sk")
    expect(load.locator(".badge")).to_have_text("fine")
    choose(page, "New index on", MARKUP)
    expect(section(page, "Writes to the index (new)")).to_contain_text("150")
    choose(page, "Sort key", "sum")
    expect(section(page, "Lookups").locator(".badge.bad")).to_have_text("keys are missing")
    field = page.get_by_role("combobox", name="Table")
    field.fill("missing")
    field.press("Enter")
    expect(page.get_by_role("alert")).to_contain_text("not found")


def test_requests_are_recorded_in_a_hidden_tab_and_grouped_by_shape(page, url, api):
    visit(page, f"{url}/requests")
    page.evaluate(HIDE_TAB)
    for value in ("order", MARKUP):
        api.call("ExecuteStatement", Statement=f"SELECT * FROM shop WHERE type = '{value}'")
    rows = page.get_by_role("row", name="ExecuteStatement")
    expect(rows).to_contain_text([MARKUP, "order"])
    assert not page.evaluate(OVERFLOW)
    press(rows.first, "ExecuteStatement")
    expect(page.get_by_role("dialog")).to_contain_text("1 of 10 items returned")
    press(page, "Close")
    press(page, "By shape")
    expect(rows.locator(".widest span")).to_have_text(["Select: type = ?", "full scan", "returns 10 of 20 items read"])
    fill(page, "Only this table", "Shop")
    expect(page.get_by_text("No request matches")).to_be_visible()
    fill(page, "Only this table", "shop")
    expect(rows).to_have_count(1)
    press(page, "Reset")
    expect(rows).to_have_count(0)


def test_a_page_is_served_while_many_searches_wait(url, endpoint):
    def fetch(path):
        with urlopen(url + path) as response:
            return response.read()

    faults, count = Faults(endpoint), 33  # more than Python's default pool has on any machine
    with faults.add("slow", table="shop", delay=30), ThreadPoolExecutor(count) as pool:
        searches = [pool.submit(fetch, "/tables/shop") for _ in range(count)]
        eventually(lambda: faults.list()[0].hits == count)
        assert b"inverse" in fetch("/tables/shop/overview")
        assert not any(each.done() for each in searches)


def test_a_long_table_name_leaves_the_split_button_in_view(page, url, api):
    name = "customer_complaints_with_comments_and_escalations"
    api.create_and_wait(forms.new_table(name, "", "pk", "S", "sk", "N").request)
    visit(page, url)
    expect(section(page, "Partitions").get_by_role("row", name=name).first).to_contain_text("Split")
    expect(section(page, "Events")).to_contain_text(name)
    assert not page.evaluate(OVERFLOW)


def test_the_cluster_page_shows_what_happened_before_it_was_opened(page, url, api, endpoint):
    with Faults(endpoint).kill("us-east-1b-1"):
        eventually(lambda: "is down" in str(connect(api.endpoint).status().events))
        visit(page, url)
        expect(section(page, "Events")).to_contain_text("us-east-1b-1 is down")
        expect(section(page, "Latency in ms")).to_contain_text("99th percentile")
        expect(page.get_by_text("in the last five minutes")).not_to_contain_text(": 0.")


def test_the_first_page_of_events_has_room_for_a_failure_and_its_elections(page, url, api, endpoint):
    def events():
        return [text for _, text in connect(api.endpoint).status().events]

    def count(change):
        return sum(change in each for each in events())

    while len(events()) < 8:  # a failure, a return, and three rounds of elections after each
        eventually(lambda: count("is down") == count("is up again"))
        with Faults(endpoint).kill("us-east-1b-1"):
            eventually(lambda: count("is down") > count("is up again"))
    visit(page, url)
    expect(section(page, "Events").locator("tbody tr").nth(7)).to_be_visible()


def test_changes_and_failed_requests_from_before_a_page_was_opened_are_shown(page, url, api):
    api.create_and_wait(forms.new_table("audited", "", "pk", "S", "sk", "N").request)
    with pytest.raises(ApiError):
        api.call("DeleteItem", TableName="audited", Key=key("a"), ConditionExpression="attribute_exists(pk)")
    visit(page, url)
    expect(section(page, "Events")).to_contain_text("CreateTable audited")
    visit(page, f"{url}/requests")
    kept = section(page, "Slow and failed requests")
    expect(kept).to_contain_text("audited partition")
    kept.get_by_label("Request id").fill("unknown")
    expect(kept.get_by_text("No router keeps such a request.")).to_be_visible()
