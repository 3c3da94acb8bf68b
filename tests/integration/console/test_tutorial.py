"""Everyday work on tables with forms alone, in a cluster of three regions."""

import json
import subprocess
import sys

import pytest
from playwright.sync_api import expect

from bench.harness.browser import running_console, visit
from tests.integration.console.samples import MARKUP, key, new_table, stored
from tests.integration.console.user import choose, fill, finish, press, section, submit, upload
from tests.support.waiting import eventually
from trizone import Cluster

pytestmark = pytest.mark.slow
CONFIRM = "Type its name to confirm"


@pytest.fixture(scope="module")
def cluster():
    with Cluster(other_regions=["us-east-2", "us-west-2"]) as started:
        yield started


@pytest.fixture(scope="module")
def endpoint(cluster):
    return cluster.endpoint


@pytest.fixture(scope="module")
def url(endpoint):
    with running_console(endpoint) as (address, _):
        yield address


def described(api, name):
    return api.call("DescribeTable", TableName=name)["Table"]


def units(owner):
    return [owner["ProvisionedThroughput"][f"{way}CapacityUnits"] for way in ("Read", "Write")]


def await_active(page):
    expect(page.locator("h1 + .badge")).to_have_text("active")


def test_a_table_gets_an_index_recovery_protection_and_a_replica(page, url, api, cluster):
    visit(page, f"{url}/tables")
    submit(page, "Create table", {"Table name": "Music", "Partition key": "Artist", "Sort key (optional)": "Song"})
    page.get_by_role("link", name="Music").click()
    visit(page, f"{url}/tables/Music/overview")
    await_active(page)
    press(page, "Create index")
    choose(page, "Projection", "Keys and more")
    fields = {"Index name": "by-album", "Partition key": "Album", "Other attributes (a, b)": f"Year, {MARKUP}"}
    finish(page, "Create index", fields, "Year")
    expect(page.get_by_role("row", name="by-album")).to_contain_text(["active"])
    expect(page.get_by_role("row", name="by-album")).to_contain_text(MARKUP)
    submit(page, "Turn on recovery")
    submit(page, "Turn on protection")
    await_active(page)
    submit(page, "Add replica", {"Region": "us-west-2"}, code="us-west-2")
    expect(section(page, "Replicas").get_by_role("row", name="us-west-2")).to_contain_text("active")

    table = described(api, "Music")
    assert table["DeletionProtectionEnabled"]
    assert set(table["GlobalSecondaryIndexes"][0]["Projection"]["NonKeyAttributes"]) == {"Year", MARKUP}
    backups = api.call("DescribeContinuousBackups", TableName="Music")["ContinuousBackupsDescription"]
    assert backups["PointInTimeRecoveryDescription"]["PointInTimeRecoveryStatus"] == "ENABLED"
    api.call("PutItem", TableName="Music", Item=(song := {"Artist": {"S": "a"}, "Song": {"S": "b"}}))
    assert eventually(lambda: cluster.client(region="us-west-2").scan(TableName="Music")["Items"]) == [song]

    press(page, "Delete table")
    fill(page, CONFIRM, "Music")
    press(page.get_by_role("dialog"), "Delete table")
    expect(page.get_by_role("alert")).to_contain_text("protected")
    press(page, "Cancel")
    press(section(page, "Replicas"), "Remove")
    finish(page, "Remove replica", {CONFIRM: "Music"})
    expect(page.get_by_text("The table is only in this region.")).to_be_visible()


def test_a_table_becomes_strong_is_emptied_and_is_dissolved(page, url, api):
    new_table(api, "strong")
    visit(page, f"{url}/tables/strong/overview")
    press(page, "Add replica")
    choose(page, "Consistency", "Strong")
    choose(page, "Its role", "Witness")
    finish(page, "Add replica", code="--global-table-witness-updates")
    expect(section(page, "Replicas").locator(".badge")).to_have_text(["active", "active"])
    expect(section(page, "Schema and settings")).to_contain_text("Strong")
    api.call("PutItem", TableName="strong", Item=key("a"))
    visit(page, f"{url}/tables/strong")
    press(page, "Empty table")
    expect(page.get_by_role("dialog")).to_contain_text("in all its regions")
    fill(page, CONFIRM, "strong")
    press(page.get_by_role("dialog"), "Empty table")
    expect(page.get_by_text("Deleted 1 item.")).to_be_visible()
    visit(page, f"{url}/tables/strong/overview")
    press(section(page, "Replicas"), "Remove")
    finish(page, "Remove both regions", {CONFIRM: "strong"})
    expect(page.get_by_text("The table is only in this region.")).to_be_visible()
    assert stored(api, "strong") == []


def test_a_provisioned_table_with_both_kinds_of_index_changes_its_capacity_and_tags(page, url, api):
    visit(page, f"{url}/tables")
    press(page, "Create table")
    choose(page, "Capacity", "Provisioned")
    for label, value in {"Table name": "full", "Partition key": "pk", "Sort key (optional)": "sk"}.items():
        fill(page, label, value)
    fill(page, "Write units", "7")
    press(page, "Add local index")
    fill(page, "Index name", "local")
    fill(page, "Sort key", MARKUP)
    press(page, "Add global index")
    expect(page.get_by_label("Index name")).to_have_count(2)
    finish(page, "Create table", {"Index name": "global", "Partition key": "owner", "Read units": "3"}, "owner")
    visit(page, f"{url}/tables/full/overview")
    await_active(page)
    table = described(api, "full")
    assert [each["AttributeName"] for each in table["LocalSecondaryIndexes"][0]["KeySchema"]] == ["pk", MARKUP]
    assert (units(table), units(table["GlobalSecondaryIndexes"][0])) == ([5, 7], [3, 5])

    submit(page, "Change capacity", {"Write units of global": "9"})
    assert units(described(api, "full")["GlobalSecondaryIndexes"][0]) == [3, 9]
    press(page, "Change capacity")
    choose(page, "Capacity", "On demand")
    finish(page, "Change capacity", {"Maximum read units (optional)": "50"}, "MaxReadRequestUnits")
    assert described(api, "full")["OnDemandThroughput"]["MaxReadRequestUnits"] == 50
    press(page, "Change capacity")
    choose(page, "Capacity", "Provisioned")
    finish(page, "Change capacity", {"Read units": "11"}, "11")
    expect(section(page, "Schema and settings")).to_contain_text("11 read, 5 write units")

    press(page, "Set tag")
    fill(page, "Key", "team")
    finish(page, "Set tag", {"Value": "a b"}, "a b")
    expect(section(page, "Tags").get_by_role("row", name="team")).to_contain_text("a b")
    press(section(page, "Tags"), "Remove")
    finish(page, "Remove tag")
    assert api.call("ListTagsOfResource", ResourceArn=table["TableArn"])["Tags"] == []


def test_selected_items_and_then_all_are_deleted_although_batches_come_back(page, url, api, cluster):
    items = [key(MARKUP, n) for n in range(60)]
    new_table(api, "many", items)
    visit(page, f"{url}/tables/many")
    press(page, "Next")
    expect(page.get_by_role("status")).to_contain_text("Page 2")
    press(page, "Select")
    for row in (0, 2, 3):
        page.locator("tbody").get_by_role("checkbox").nth(row).click()
    with cluster.faults.unprocessed(table="many") as fault:
        submit(page, "Delete items", opener="Delete selected")
        assert fault.hits
        assert stored(api, "many") == [each for at, each in enumerate(items) if at not in (25, 27, 28)]
        press(page, "Empty table")
        program = page.get_by_role("dialog").locator("pre").text_content()
        press(page.get_by_role("dialog"), "Empty table")
        expect(page.get_by_role("alert")).to_have_text("Type many to confirm")
        fill(page, CONFIRM, "many")
        page.keyboard.press("Enter")
        expect(page.get_by_text("Deleted 57 items.")).to_be_visible()
    assert stored(api, "many") == []
    api.call("PutItem", TableName="many", Item=key("a"))
    subprocess.run([sys.executable, "-c", program], check=True, env={"AWS_EC2_METADATA_DISABLED": "true"})
    assert stored(api, "many") == []


def test_a_reload_keeps_the_search(page, url, api):
    new_table(api, "searched", [key("a", 1), key("a", 2), key("b", 1)])
    visit(page, f"{url}/tables/searched")
    expect(page.get_by_role("status")).to_contain_text("3 items")
    page.get_by_label("(partition key)").fill("a")
    press(page, "Run")
    page.wait_for_url("**?search=*")
    visit(page, page.url)
    expect(page.get_by_role("status")).to_contain_text("2 items")
    expect(page.get_by_label("(partition key)")).to_have_value("a")


ID = {"AttributeName": "id", "AttributeType": "N"}
SCHEMA = {"TableName": "made", "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}], "AttributeDefinitions": [ID]}
MODEL = {
    "DataModel": [{"TableName": "modelled", "KeyAttributes": {"PartitionKey": ID}, "TableData": [{"id": {"N": "1"}}]}]
}


@pytest.mark.parametrize(
    ("file", "content", "fields", "table", "count"),
    [
        ("schema.json", json.dumps(SCHEMA), {}, "made", 0),
        ("model.json", json.dumps(MODEL), {}, "modelled", 1),
        ("rows.csv", "id,a\n1,x\n2,y\n", {"Partition key (id, or id:N for numbers)": "id:N"}, "rows", 2),
    ],
    ids=["schema", "model", "items"],
)
def test_a_table_is_created_from_a_file(page, url, api, tmp_path, file, content, fields, table, count):
    (tmp_path / file).write_text(content)
    visit(page, f"{url}/tables")
    expect(upload(page, tmp_path / file, "Table from a file", fields)).to_contain_text(table)
    assert described(api, table)["AttributeDefinitions"] == [ID]
    assert api.call("Scan", TableName=table, ConsistentRead=True)["Count"] == count


def test_the_option_that_a_failed_import_asks_for_describes_its_field(page, url, tmp_path):
    (tmp_path / "keyless.csv").write_text("id\n1\n")
    visit(page, f"{url}/tables")
    expect(upload(page, tmp_path / "keyless.csv", "Table from a file")).to_contain_text("add --key")
    page.locator(".q-field", has_text="--key").get_by_role("textbox").fill("id")
    press(page.get_by_role("dialog"), "Import")
    expect(page.get_by_role("dialog").get_by_role("status")).to_contain_text("Imported 1 row")


def test_a_locked_table_shows_its_tabs_and_refuses_to_be_emptied(page, url, api, cluster):
    new_table(api, "locked", [key("a")])
    with cluster.faults.key_disabled("locked"):
        for tab, card in (("overview", "Tags"), ("capacity", "Throttling"), ("backups", "Backups")):
            visit(page, f"{url}/tables/locked/{tab}")
            expect(section(page, card)).to_be_visible()
        visit(page, f"{url}/tables/locked")
        press(page, "Empty table")
        fill(page, CONFIRM, "locked")
        page.keyboard.press("Enter")
        expect(page.get_by_role("dialog").get_by_role("alert")).to_contain_text("KMS")
    assert stored(api, "locked") == [key("a")]


@pytest.mark.parametrize("action", ["Delete table", "Turn on TTL", "Delete items", "Import"])
def test_an_open_dialog_leaves_a_new_table_of_the_same_name_alone(page, url, api, tmp_path, action):
    new_table(api, name := action.replace(" ", "-"), [key("a")])
    visit(page, f"{url}/tables/{name}/{'items' if action in ('Delete items', 'Import') else 'overview'}")
    dialog = page.get_by_role("dialog")
    if action == "Delete items":
        press(page, "Select")
        page.get_by_role("checkbox").last.check()
        press(page, "Delete selected")
    elif action == "Import":
        (tmp_path / "items.json").write_text(json.dumps(key("b")))
        press(page, "Import")
        dialog.locator("input[type=file]").set_input_files(tmp_path / "items.json")
        expect(dialog).to_contain_text("items.json")
    else:
        press(page, action)
        fill(dialog, CONFIRM if action == "Delete table" else "Attribute", name)
    api.call("DeleteTable", TableName=name)
    new_table(api, name, [key("a")])
    press(dialog, action)
    expect(dialog.get_by_role("alert")).to_contain_text("deleted and created again")
    assert stored(api, name) == [key("a")]
    assert api.call("DescribeTimeToLive", TableName=name)["TimeToLiveDescription"]["TimeToLiveStatus"] == "DISABLED"
