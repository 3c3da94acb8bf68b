"""Faults, splits, throttling and cluster backups in Chromium, against `trizone up --console` with gathered leaders."""

import json
import re
import subprocess

import pytest
from playwright.sync_api import expect

from bench.harness.browser import ANNOUNCEMENT, visit
from tests.integration.console.samples import MARKUP, key, new_table
from tests.integration.console.user import choose, fill, finish, press, section, submit, upload
from tests.support.launching import running
from trizone.cluster.faults.model import KINDS
from trizone.dynamo.errors import ApiError
from trizone.faults import Faults

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def up(tmp_path_factory):
    data = tmp_path_factory.mktemp("console") / "data"
    with running("--port", "0", "--data", str(data), "--console", "--leaders", "gathered") as started:
        yield started
    assert (data / "logs/console.log").read_text() == ""


@pytest.fixture(scope="module")
def endpoint(up):
    return up.endpoint()


@pytest.fixture(scope="module")
def url(up):
    return up.line_with(ANNOUNCEMENT).removeprefix(ANNOUNCEMENT)


def test_a_fault_is_added_met_and_cleared(page, url, api, endpoint):
    new_table(api, "faulty")
    visit(page, f"{url}/faults")
    expect(section(page, "Add a fault").locator("tbody button")).to_have_text(list(KINDS))
    press(page, "conflict")
    fill(page, "Table", MARKUP)
    press(page, "Add conflict")
    expect(page.get_by_role("alert")).to_contain_text(MARKUP)
    press(page, "Add key attribute")
    command = finish(page, "Add conflict", {"Table": "faulty", "Attribute": "pk", "Value": MARKUP}, "--key=pk=<")
    api.call("PutItem", TableName="faulty", Item=key("other"))
    with pytest.raises(ApiError, match="ransaction"):
        api.call("PutItem", TableName="faulty", Item=key(MARKUP))
    with pytest.raises(ApiError):
        api.call("DescribeTable", TableName=MARKUP)
    active, requests = section(page, "Active faults"), section(page, "Live requests")
    expect(active.locator("tbody td").nth(0)).to_contain_text(MARKUP)
    expect(active.locator("tbody td").nth(1)).to_have_text("1")
    expect(requests.get_by_role("row", name="DescribeTable")).to_contain_text(MARKUP)
    fill(page, "Only this table", "faulty")
    expect(requests.locator("tbody .badge")).to_have_text(["400", "200"])
    requests.get_by_role("checkbox").click()
    expect(requests.locator("tbody tr")).to_contain_text(["TransactionConflictinjected: conflict"])
    subprocess.run(["sh", "-c", command], check=True)
    first, second = Faults(endpoint).list()
    assert first.fault == second.fault
    expect(active.locator("tbody tr")).to_have_count(2)
    press(active, "Clear")
    expect(active.locator("tbody tr")).to_have_count(1)
    assert [each.id for each in Faults(endpoint).list()] == [first.id]
    press(page, "Clear all")
    expect(page.get_by_text("No fault is set.")).to_be_visible()


def test_a_cluster_backup_is_created_grouped_and_deleted(page, url, api):
    new_table(api, "grouped", [key("a")])
    api.call("CreateBackup", TableName="grouped", BackupName="nightly")  # the name alone makes no member
    visit(page, f"{url}/backups")
    submit(page, "Back up the cluster", {"Name": "nightly"}, code="nightly")
    groups, rows = section(page, "Cluster backups"), page.get_by_role("row", name="grouped")
    expect(groups.locator("tbody td").nth(2)).to_have_text(str(len(api.call("ListTables")["TableNames"])))
    expect(rows.get_by_role("button")).to_have_text(["Restore", "Delete"])
    press(page, "Show tables")
    expect(rows.get_by_role("button")).to_have_text(["Restore"])
    press(groups, "Delete")
    finish(page, "Delete cluster backup", {"Type its name to confirm": "nightly"}, "--delete=nightly")
    expect(page.get_by_text("No cluster backups.")).to_be_visible()
    assert len(api.call("ListBackups")["BackupSummaries"]) == 1


def test_a_table_s_bytes_on_disk_are_in_its_tab_and_on_the_cluster_page(page, url, api):
    new_table(api, "bulky", [key(str(number)) | {"text": {"S": "x" * 300_000}} for number in range(10)], "NEW_IMAGE")
    visit(page, f"{url}/tables/bulky/disk")
    own = section(page, "Bytes on disk")
    expect(own.locator("th").nth(3)).to_have_text("Stream")
    expect(own.locator("tbody td:nth-child(4)")).to_have_text([re.compile(r"2\.\d+ MB")] * 3)
    visit(page, url)
    expect(section(page, "Disks").locator("tbody tr")).to_contain_text(["us-east-1a", "us-east-1b", "us-east-1c"])
    expect(section(page, "Largest on disk").get_by_role("link").first).to_have_text("bulky")


def test_throttling_is_switched_and_its_limits_are_drawn(page, url, api):
    new_table(api, "limited")
    visit(page, f"{url}/tables/limited/capacity")
    state, chart = section(page, "Throttling").get_by_role("status"), section(page, "Write units a second")
    expect(section(page, "Throttled keys")).to_contain_text("Throttling is off")
    submit(page, "Turn on for the cluster", code="throttling dynamodb")
    expect(state).to_have_text("on")
    expect(chart).to_contain_text("Limit: 4,000")
    expect(chart).to_contain_text("One partition: 1,000")
    expect(chart.locator("text").first).to_have_css(
        "font-family", page.evaluate("getComputedStyle(document.body).fontFamily")
    )
    press(page, "Switch for this table")
    choose(page, "Throttling", "Off")
    finish(page, "Switch for this table", code="limited off")
    expect(state).to_have_text("off")
    expect(chart).not_to_contain_text("Limit")
    submit(page, "Turn off for the cluster", code="throttling off")
    expect(section(page, "Throttling")).to_contain_text("Cluster: Off · This table: Off")


def test_a_partition_splits_and_the_gathered_leader_is_killed(page, url, api):
    new_table(api, "halved", [key(name) for name in "abcdefgh"])
    visit(page, url)
    expect(page.get_by_text("The leaders are gathered on")).to_be_visible()
    fill(page, "Filter by table or leader", "halved")
    rows = section(page, "Partitions").locator("tbody tr")
    expect(rows.filter(has_not_text="halved")).to_have_count(0)
    count, leader = rows.count(), rows.first.locator("td").nth(3).inner_text()
    submit(page, "Split partition", opener="Split", code="--partition=")
    expect(rows).to_have_count(count + 1)
    visit(page, f"{url}/faults")
    submit(page, "Add kill", {"Table": "halved"}, opener="kill", code="--table=halved")
    expect(section(page, "Active faults")).to_contain_text(f"node={leader}")
    for path, card in (("tables/halved/capacity", "Throttling"), ("backups", "Cluster backups"), ("", leader)):
        visit(page, f"{url}/{path}")
        expect(section(page, card)).to_be_visible()
        expect(page.get_by_role("alert")).to_have_count(0)
    expect(section(page, leader).locator(".badge")).to_have_text("killed")
    press(section(page, leader), "Restart")
    expect(page.get_by_role("status")).to_have_text("ok")


def test_an_upload_works_after_a_cluster_backup(page, url, api, tmp_path):
    """A backup starts gRPC's threads in the console, which then starts a worker process for the upload."""
    new_table(api, "uploaded")
    visit(page, f"{url}/backups")
    submit(page, "Back up the cluster", {"Name": "before-upload"}, code="before-upload")
    (path := tmp_path / "items.json").write_text(json.dumps([{"Item": key("a")}]))
    visit(page, f"{url}/tables/uploaded")
    expect(upload(page, path)).to_contain_text("Imported 1 row")


def test_the_cluster_page_names_a_wrong_clock(page, url, endpoint):
    visit(page, f"{url}/faults")
    press(page, "wrong-clock")
    finish(page, "Add wrong-clock", {"Process": "us-east-1a-1", "Offset": "-90"}, "--offset=-90")
    visit(page, url)
    warning = page.get_by_text("The clock of us-east-1a-1 is 90.0 s behind")
    expect(warning).to_be_visible()
    Faults(endpoint).clear()
    expect(warning).to_be_hidden()
