"""The design lab in Chromium, on an empty cluster and as a user who is no admin."""

import contextlib
import json

import pytest
from playwright.sync_api import expect

from bench.harness.browser import ANNOUNCEMENT, visit
from tests.integration.console.samples import MARKUP
from tests.integration.console.user import choose, fill, press, section, tab_to
from tests.support.launching import running
from tests.support.waiting import eventually
from trizone.data_tools.design.file.reading import prediction_of
from trizone.toolkit.client.router_client import RouterClient
from trizone.toolkit.client.target import parse_endpoint

pytestmark = pytest.mark.slow
KEY, SECRET = "TRIZEXAMPLEEXAMPLE03", "a-secret-for-this-test"
ALLOWED = {"Effect": "Allow", "Action": "dynamodb:*", "Resource": "*"}
DENIED = {"Effect": "Deny", "Action": "dynamodb:BatchWriteItem", "Resource": "arn:aws:dynamodb:*:*:table/locked"}
USERS = f"""
[users.root]
admin = true
keys = {{ TRIZEXAMPLEEXAMPLE01 = "{SECRET}" }}
[users.learner]
keys = {{ {KEY} = "{SECRET}" }}
policies = {{ tables = '{json.dumps({"Version": "2012-10-17", "Statement": [ALLOWED, DENIED]})}' }}
"""


@pytest.fixture(scope="module")
def up(tmp_path_factory):
    folder = tmp_path_factory.mktemp("lab")
    (users := folder / "users.toml").write_text(USERS)
    users.chmod(0o600)
    options = ("--port", "0", "--data", str(folder / "data"), "--console", "--auth", "enforce")
    with running(*options, "--credentials", str(users)) as started:
        yield started
    assert (folder / "data/logs/console.log").read_text() == ""


@pytest.fixture(scope="module")
def api(up):
    variables = {"AWS_ACCESS_KEY_ID": KEY, "AWS_SECRET_ACCESS_KEY": SECRET, "AWS_REGION": "us-east-1"}
    with contextlib.closing(RouterClient(parse_endpoint(up.endpoint()), variables)) as client:
        yield client


@pytest.fixture(scope="module")
def url(up):
    return up.line_with(ANNOUNCEMENT).removeprefix(ANNOUNCEMENT).partition("/enter")[0]


@pytest.fixture
def lab(page, url):
    visit(page, url)
    fill(page, "Access key ID", KEY)
    fill(page, "Secret access key", SECRET)
    press(page, "Sign in")
    expect(page.get_by_role("button", name="Sign out")).to_be_visible()
    page.get_by_role("link", name="Lab", exact=True).click()
    expect(page.get_by_role("heading", name="Design lab")).to_be_visible()
    page.wait_for_function("window.did_handshake")
    return page


def problem(scope):
    return scope.get_by_role("alert").filter(visible=True)


def test_the_challenge_is_solved_and_its_table_created(lab, api):
    state, load = section(lab, "Challenge").get_by_role("status"), section(lab, "Writes to the table")
    expect(state).to_have_text("1 of 4")
    expect(load.get_by_role("listitem")).to_have_count(8)
    expect(load.locator(".over")).to_contain_text("1,500")
    expect(load.locator(".lab-limit")).to_have_css("border-top-style", "dashed")
    choose(lab, "Partition key", "customerId")
    expect(state).to_have_text("3 of 4")
    lab.get_by_text("Hint", exact=True).click()
    expect(section(lab, "Challenge").locator("details")).to_contain_text("the date must come first")
    choose(lab, "Sort key", "orderKey")
    expect(state).to_have_text("Solved")
    expect(load).to_contain_text("The busiest partition takes 275")
    expect(lab.get_by_role("row", name="in a period")).to_contain_text("Query with BETWEEN")

    press(lab, "Add global index")
    expect(section(lab, "Writes to the index by_storeId").locator(".over")).to_contain_text("1,050")
    expect(state).to_have_text("3 of 4")
    fill(lab, "Index shards", "4")
    expect(state).to_have_text("Solved")
    expect(lab.get_by_role("row", name="A store's orders")).to_contain_text("by_storeId, 4 requests")
    with lab.expect_download() as download:
        press(lab, "Download design file")
    assert max(prediction_of(download.value.path().read_bytes()).usage.loads[0].partitions) == 275

    press(lab, "Create table")
    dialog = lab.get_by_role("dialog")
    fill(dialog, "Table name", MARKUP)
    press(dialog, "Create table")
    expect(problem(dialog)).to_contain_text(MARKUP)
    fill(dialog, "Table name", "locked")
    press(dialog, "Create table")
    expect(problem(dialog)).to_contain_text("locked was created, but not all of its items were stored")
    fill(dialog, "Table name", "solved")
    expect(dialog.locator("pre")).to_contain_text("--table-name solved")
    press(dialog, "Create table")
    expect(section(lab, "Try it for real").get_by_role("status")).to_have_text("Created solved with 1,500 items.")
    table = api.call("DescribeTable", TableName="solved")["Table"]
    assert [each["AttributeName"] for each in table["KeySchema"]] == ["customerId", "orderKey"]
    assert [each["IndexName"] for each in table["GlobalSecondaryIndexes"]] == ["by_storeId"]
    query = {"KeyConditionExpression": "customerId = :c", "ExpressionAttributeValues": {":c": {"S": "C001"}}}
    assert api.call("Query", TableName="solved", ConsistentRead=True, **query)["Count"] == 25


def test_cancel_stops_a_throttled_sample(lab, api):
    admin = RouterClient(api.endpoint, {"AWS_ACCESS_KEY_ID": "TRIZEXAMPLEEXAMPLE01", "AWS_SECRET_ACCESS_KEY": SECRET})
    fault = admin.add_fault("throttle", operation="BatchWriteItem")
    press(lab, "Create table")
    fill(dialog := lab.get_by_role("dialog"), "Table name", "cancelled")
    press(dialog, "Create table")
    eventually(lambda: admin.faults("GET", fault)[0].hits)
    press(dialog, "Cancel")
    expect(section(lab, "Try it for real")).to_contain_text("not all of its items were stored: You cancelled it.")
    admin.faults("DELETE", fault)


def test_the_keyboard_is_enough(lab, api):
    def hit(target):
        tab_to(lab, target)
        lab.keyboard.press("Enter")

    hit(lab.get_by_role("combobox", name="Partition key"))
    expect(lab.get_by_role("option", name="storeId")).to_be_visible()
    for key in ("ArrowDown", "ArrowDown", "Enter"):
        lab.keyboard.press(key)
    expect(section(lab, "Writes to the table").locator(".over")).to_contain_text("1,050")
    hit(lab.get_by_role("button", name="Add local index"))
    expect(section(lab, "Writes to the table").locator(".over")).to_contain_text("2,100")
    hit(lab.get_by_role("button", name="Remove"))
    expect(section(lab, "Writes to the table").locator(".over")).to_contain_text("1,050")
    expect(lab.get_by_role("button", name="Add global index")).to_be_focused()
    hit(lab.get_by_role("button", name="Create table"))
    expect(lab.get_by_label("Table name")).to_be_focused()
    tab_to(lab, items := lab.get_by_role("checkbox", name="Store the sample items"))
    lab.keyboard.press("Space")
    expect(items).not_to_be_checked()
    hit(lab.get_by_role("dialog").get_by_role("button", name="Create table"))
    expect(section(lab, "Try it for real").get_by_role("status")).to_have_text("Created orders with 0 items.")
    assert api.call("DescribeTable", TableName="orders")["Table"]["KeySchema"][0]["AttributeName"] == "storeId"


def test_the_counter_and_the_calculator(lab):
    press(lab, "Sharded counter")
    expect(section(lab, "Reading the total")).to_contain_text("takes 1 read")
    fill(section(lab, "A popular post"), "Shards", "4")
    expect(section(lab, "Reading the total")).to_contain_text("Counting the 9,999 likes takes 4 reads")

    press(lab, "Capacity and cost")
    month, total = section(lab, "Cost of a month"), lab.get_by_role("row", name="Total").get_by_role("cell")
    expect(total).to_have_text(["$2,463.75", "$711.75"])
    expect(month).to_contain_text("break even at 28.9%")
    fill(lab, "Average use, % of peak", MARKUP)
    expect(problem(lab)).to_have_text("Average use, % of peak: enter a number from 0.1 to 100.")
    fill(lab, "Average use, % of peak", "20")
    expect(total).to_have_text(["$492.75", "$711.75"])
    lab.get_by_text("Change the prices").click()
    fill(lab, "Million writes", "1.25")
    fill(lab, "Date of the prices", date := "<img src=x onerror=ran=1>{{ran=1}}")
    expect(month).to_contain_text(f"Your prices, dated {date}.")
    expect(total).to_have_text(["$985.50", "$711.75"])
    press(lab, "Reset prices")
    choose(lab, "Preset", "The shop with three indexes")
    expect(section(lab, "One write")).to_contain_text("300% more")
    expect(month).to_contain_text("price list of 2026-09-11")

    press(lab, "Sharded counter")
    expect(section(lab, "Reading the total")).to_contain_text("takes 4 reads")
