"""Each page and action in Chromium, against `trizone up --console`."""

import csv
import http.client
import json
import subprocess

import pytest
from playwright.sync_api import expect

from bench.harness.browser import ANNOUNCEMENT, visit
from tests.integration.console.samples import ATTRIBUTES, BINARY, DIGITS, MARKUP, key, new_table, stored
from tests.integration.console.user import choose, fill, press, section, submit, tab_to, upload, write_item
from tests.support.launching import running
from tests.support.waiting import eventually
from trizone.console.model import forms
from trizone.faults import Faults

pytestmark = pytest.mark.extended

LIVE = "/_nicegui_ws/socket.io/?EIO=4&transport="
UPGRADE = {
    "Connection": "Upgrade",
    "Upgrade": "websocket",
    "Sec-WebSocket-Version": "13",
    "Sec-WebSocket-Key": "AAAAAAAAAAAAAAAAAAAAAA==",
}


@pytest.fixture(scope="module")
def up(tmp_path_factory):
    data = tmp_path_factory.mktemp("console") / "data"
    with running("--port", "0", "--data", str(data), "--console", "--leaders", "spread") as started:
        yield started
    logged = (data / "logs/console.log").read_text().splitlines()
    assert [line for line in logged if not line.startswith("Payload size ")] == []


@pytest.fixture(scope="module")
def endpoint(up):
    return up.endpoint()


@pytest.fixture(scope="module")
def url(up):
    return up.line_with(ANNOUNCEMENT).removeprefix(ANNOUNCEMENT)


def get(url, path, headers):
    connection = http.client.HTTPConnection(url.removeprefix("http://"), timeout=60)
    try:
        connection.request("GET", path, headers=headers)
        response = connection.getresponse()
        return response.status, response.read().decode()
    finally:
        connection.close()


@pytest.mark.parametrize(
    ("path", "headers", "accepted"), [("/", {}, 200), (LIVE + "polling", {}, 200), (LIVE + "websocket", UPGRADE, 101)]
)
def test_other_origins_and_hosts_are_refused(url, endpoint, path, headers, accepted):
    assert get(url, path, headers | {"Origin": url})[0] == accepted
    for foreign in (
        {"Origin": "http://other.example"},
        {"Origin": endpoint},
        {"Origin": "null"},
        {"Host": "127.0.0.1.other.example"},
        {"Host": "other.example", "Origin": "http://other.example"},
        {"Sec-Fetch-Site": "cross-site", "Sec-Fetch-Dest": "iframe"},
    ):
        assert get(url, path, headers | foreign)[0] == 403, foreign


@pytest.mark.slow
def test_the_router_leads_browsers_to_the_console(page, url, endpoint):
    assert get(endpoint, "/", {"Accept": "*/*"})[1].startswith("healthy: ")
    page.goto(endpoint)
    page.get_by_role("link", name="Open the console").click()
    expect(page.get_by_role("heading", name="Cluster")).to_be_visible()
    assert page.url == url + "/"


def test_a_table_is_created_changed_and_deleted(page, url, api):
    visit(page, f"{url}/tables")
    submit(page, "Create table", {"Table name": "made", "Partition key": MARKUP})
    expect(page.get_by_role("row", name="made")).to_contain_text("active")
    fill(page, "Filter by name", "no such")
    expect(page.get_by_text("No tables to show.")).to_be_visible()
    visit(page, f"{url}/tables/made/overview")
    expect(section(page, "Schema and settings")).to_contain_text(MARKUP)
    submit(page, "Turn on TTL", {"Attribute": "expires"})
    assert api.call("DescribeTimeToLive", TableName="made")["TimeToLiveDescription"]["AttributeName"] == "expires"
    submit(page, "Create index", {"Index name": "by-owner", "Partition key": "owner"})
    expect(page.get_by_role("row", name="by-owner")).to_contain_text("active")
    press(page, "Terraform")
    expect(page.locator("pre")).to_contain_text("global_secondary_index")
    submit(page, "Delete index", opener="Delete")
    expect(page.get_by_text("The table has no indexes.")).to_be_visible()
    press(page, "Delete table")
    press(page.get_by_role("dialog"), "Delete table")
    expect(page.get_by_role("alert")).to_have_text("Type made to confirm")
    fill(page, "Type its name to confirm", "made")
    page.keyboard.press("Enter")
    page.wait_for_url("**/tables")
    eventually(lambda: "made" not in api.call("ListTables")["TableNames"])


@pytest.mark.slow
@pytest.mark.parametrize("width", [800, 1280])
def test_long_keys_and_values_push_no_column_out_of_view(page, url, api, width):
    name, long = f"long{width}", "w" * 200
    api.create_and_wait(forms.new_table(name, "NEW_IMAGE", long, "S", "", "S").request)
    item = {long: {"S": long}, "text": {"S": long}}
    page.set_viewport_size({"width": width, "height": 800})
    for path in (f"/tables/{name}/stream", f"/tables/{name}/capacity", "/tables"):
        visit(page, url + path)
        grid = page.locator(".q-table__middle", has_text=long[:20])
        eventually(lambda grid=grid: (api.call("PutItem", TableName=name, Item=item), grid.is_visible())[1])
        assert grid.evaluate("grid => grid.scrollWidth - grid.clientWidth") == 0, path


@pytest.mark.slow
def test_items_are_paged_queried_and_filtered(page, url, api):
    new_table(api, "paged", [key("a", n) | {"odd": {"N": str(n % 2)}} for n in range(30)])
    visit(page, f"{url}/tables/paged")
    sort_keys = page.locator("tbody td:nth-child(2)")
    press(page, "Next")
    expect(sort_keys).to_have_text(["25", "26", "27", "28", "29"])
    press(page, "Previous")
    expect(sort_keys).to_have_count(25)
    fill(page, "pk (partition key)", "a")
    choose(page, "Condition", "between")
    fill(page, "sk (sort key)", "10")
    fill(page, "and", "15")
    press(page, "Add filter")
    fill(page, "Attribute", "odd")
    choose(page, "Type", "Number")
    fill(page, "Value", "1")
    page.get_by_role("checkbox").click()
    press(page, "Run")
    expect(sort_keys).to_have_text(["15", "13", "11"])
    page.get_by_text("Equivalent code").click()
    press(page, "Copy")
    expect(page.get_by_text("Copied")).to_be_visible()
    assert "aws dynamodb query \\\n" in page.evaluate("navigator.clipboard.readText()")
    press(page, "Remove")
    press(page, "Run")
    expect(sort_keys).to_have_count(6)
    press(page, "PartiQL")
    for statement, expected in (
        ("SELECT * FROM paged WHERE sk > 27", ["28", "29"]),
        ("DELETE FROM paged WHERE pk = 'a' AND sk = 28", ["29"]),
    ):
        fill(page, "Statement", statement)
        press(page, "Run")
        expect(sort_keys).to_have_text(expected)


def test_an_item_is_edited_unless_it_has_changed(page, url, api):
    item = key("a") | ATTRIBUTES | BINARY
    new_table(api, "edited", [item])
    visit(page, f"{url}/tables/edited")
    editor, dialog = page.locator(".cm-content"), page.get_by_role("dialog")
    press(page, "a")
    expect(editor).to_contain_text(f'"big": {DIGITS}')
    item |= {"0": {"S": "theirs"}}
    api.call("PutItem", TableName="edited", Item=item)
    write_item(page, '{"pk": "a", "sk": 0}')
    press(page, "Save")
    expect(page.get_by_role("alert")).to_contain_text("has changed")
    press(page, "Reload")
    expect(editor).to_contain_text("theirs")
    press(page, "DynamoDB JSON")
    expect(editor).to_contain_text('"S": "theirs"')
    editor.press("Control+End")
    editor.press("ArrowLeft")
    page.keyboard.insert_text(f', "mine": {{"N": "0.{DIGITS}"}}')
    press(page, "Save")
    expect(dialog).to_have_count(0)
    assert stored(api, "edited") == [item | {"mine": {"N": f"0.{DIGITS}"}}]
    press(page, "a")
    press(page, "Duplicate")
    press(page, "Create")
    expect(page.get_by_role("alert")).to_contain_text("exists already")
    write_item(page, '{"pk": "b", "sk": 0}')
    press(page, "Create")
    expect(dialog).to_have_count(0)
    press(page, "a")
    press(page, "Delete")
    press(page, "Delete item")
    expect(page.locator("tbody tr")).to_have_count(1)
    assert stored(api, "edited") == [key("b")]


@pytest.mark.slow
def test_a_paste_beyond_the_message_limit_is_saved(page, url, api):
    new_table(api, "pasted", [key("a")])
    visit(page, f"{url}/tables/pasted")
    page.evaluate("() => { console.error = () => {} }")  # NiceGUI logs the message that it drops
    press(page, "a")
    write_item(page, json.dumps({"pk": "a", "sk": 0, "v": "é" * 150_000}))
    press(page, "Save")
    expect(page.get_by_role("dialog")).to_have_count(0)
    assert api.call("GetItem", TableName="pasted", Key=key("a"), ConsistentRead=True)["Item"]["v"]["S"] == "é" * 150_000


@pytest.mark.slow
def test_the_keyboard_is_enough(page, url, api):
    new_table(api, "typed")
    visit(page, f"{url}/tables/typed")
    tab_to(page, page.get_by_role("button", name="Create item"))
    page.keyboard.press("Enter")
    tab_to(page, page.locator(".cm-content"))
    write_item(page, '{"pk": "keys", "sk": 1}')
    page.keyboard.press("Control+Enter")
    expect(page.get_by_role("dialog")).to_have_count(0)
    assert stored(api, "typed") == [key("keys", 1)]
    tab_to(page, page.get_by_role("button", name="keys"))
    page.keyboard.press("Enter")
    tab_to(page, page.locator(".cm-content"))
    page.keyboard.press("Escape")
    page.keyboard.press("Tab")
    expect(page.get_by_role("button", name="Save")).to_be_focused()


@pytest.mark.parametrize("kind", ["CSV", pytest.param("JSON", marks=pytest.mark.slow)])
def test_markup_and_formulas_stay_text_through_export_and_import(page, url, api, tmp_path, kind):
    items = [key(MARKUP) | ATTRIBUTES | BINARY, key("=1+1", -5) | {"big": {"S": "007"}}]
    new_table(api, f"from{kind}", items)
    new_table(api, f"to{kind}")
    visit(page, f"{url}/tables/from{kind}")
    expect(page.get_by_role("columnheader", name=MARKUP)).to_have_count(1)
    press(page, "Export")
    with page.expect_download() as download:
        press(page, f"Download {kind}")
    download.value.save_as(path := tmp_path / download.value.suggested_filename)
    if kind == "CSV":
        with path.open(encoding="utf-8-sig", newline="") as file:
            assert {"'=1+1", "'=2+2", "'=1+1 (S)", "'007", f"'{DIGITS}"} <= {
                cell for row in csv.reader(file) for cell in row
            }
    visit(page, f"{url}/tables/to{kind}")
    expect(upload(page, path)).to_contain_text("Imported 2 rows")
    expect(page.locator(".cell-button", has_text=MARKUP)).to_have_count(1)
    assert stored(api, f"to{kind}") == items


@pytest.mark.slow
def test_an_import_reports_bad_rows(page, url, api, tmp_path):
    new_table(api, "partly")
    (path := tmp_path / "-it's.csv").write_bytes(b"\xef\xbb\xbfpk;sk\r\na;1\r\nb;two\r\n")
    visit(page, f"{url}/tables/partly")
    expect(upload(page, path)).to_contain_text("-it's.csv:3:")
    assert stored(api, "partly") == [key("a", 1)]


@pytest.mark.slow
def test_stream_records_and_hot_keys_appear_as_text(page, url, api):
    new_table(api, "watched")
    visit(page, f"{url}/tables/watched/stream")
    submit(page, "Turn on stream")
    for count in "12":
        api.call("PutItem", TableName="watched", Item=key(MARKUP) | {"count": {"N": count}})
    expect(page.locator("tbody tr").first).to_contain_text("count: 1 → 2")
    press(page, "Pause")
    press(page, "Resume")
    press(page, f"{MARKUP} · 0")
    assert json.loads(page.get_by_role("dialog").locator("pre").text_content())["dynamodb"]["Keys"] == key(MARKUP)
    page.keyboard.press("Escape")
    submit(page, "Turn off stream")
    expect(page.get_by_text("The stream is off.")).to_be_visible()
    visit(page, f"{url}/tables/watched/capacity")
    expect(section(page, "Hot keys")).to_contain_text(MARKUP)
    expect(section(page, "Write units a second").locator("svg")).to_contain_text("Throttled")


@pytest.mark.slow
def test_a_backup_is_created_restored_and_deleted(page, url, api):
    new_table(api, "saved", [key("a")])
    visit(page, f"{url}/tables/saved/backups")
    submit(page, "Create backup", {"Backup name": "first"})
    expect(page.get_by_role("row", name="first")).to_contain_text("available")
    submit(page, "Restore backup", {"Name of the new table": "restored"}, opener="Restore")
    page.wait_for_url("**/restored/overview")
    expect(page.locator("h1 + .badge")).to_have_text("active")
    assert stored(api, "restored") == [key("a")]
    visit(page, f"{url}/backups")
    page.set_viewport_size({"width": 400, "height": 800})
    for label in ("Restore", "Delete"):
        expect(page.get_by_role("row", name="first").get_by_role("button", name=label)).to_be_in_viewport(ratio=1)
    submit(page, "Delete backup", opener="Delete")
    expect(page.get_by_role("row", name="first")).to_have_count(0)


@pytest.mark.slow
def test_a_table_is_restored_to_a_time(page, url, api):
    new_table(api, "history", [key("a")])
    visit(page, f"{url}/tables/history/backups")
    submit(page, "Turn on recovery")
    expect(section(page, "Point-in-time recovery")).to_contain_text("UTC")
    submit(page, "Restore to a time", {"Name of the new table": "earlier"})
    page.wait_for_url("**/earlier/overview")
    expect(page.locator("h1 + .badge")).to_have_text("active")
    assert stored(api, "earlier") == [key("a")]
    visit(page, f"{url}/tables/history/backups")
    submit(page, "Turn off recovery")
    expect(section(page, "Point-in-time recovery")).to_contain_text("Off")


@pytest.mark.slow
def test_every_page_fits_a_phone_and_keeps_the_theme(page, url, api):
    new_table(api, name := "long" * 40, [key(MARKUP) | ATTRIBUTES], "NEW_IMAGE")
    page.set_viewport_size({"width": 400, "height": 800})
    visit(page, url)
    press(page, "Theme")
    expect(page.locator(".body--dark")).to_have_count(1)
    tabs = [f"/tables/{name}/{tab}" for tab in ("items", "overview", "capacity", "stream", "triggers", "backups")]
    for path in ("/", "/tables", "/faults", "/backups", *tabs, "/tables/<img src=x onerror=window.ran=1>"):
        visit(page, url + path)
        expect(page.locator(".body--dark")).to_have_count(1)
        assert page.evaluate("document.documentElement.scrollWidth") <= 400, path


@pytest.mark.slow
def test_a_long_table_name_leaves_room_for_other_columns(page, url, api):
    new_table(api, name := "a" * 255)
    api.call("CreateBackup", TableName=name, BackupName="wide")
    page.set_viewport_size({"width": 800, "height": 800})
    for path in ("/", "/tables", "/backups"):
        visit(page, url + path)
        assert page.get_by_role("cell", name=name, exact=True).first.bounding_box()["width"] < 400, path
    api.call("DeleteTable", TableName=name)


@pytest.mark.parametrize(
    ("button", "state"), [("Kill", "killed"), pytest.param("Freeze", "frozen", marks=pytest.mark.slow)]
)
@pytest.mark.slow
def test_another_node_takes_over_from_a_stopped_leader(page, url, api, endpoint, button, state):
    new_table(api, state)
    visit(page, url)
    fill(page, "Filter by table or leader", state)
    leaders = section(page, "Partitions").locator("tbody td:nth-child(4)")
    expect(leaders).to_contain_text(["us-east-1"] * 3)
    expect(leaders).to_have_count(3)
    node = section(page, name := leaders.first.inner_text())
    press(node, button)
    expect(node.locator(".badge")).to_have_text(state)
    expect(leaders.filter(has_text="us-east-1", has_not_text=name)).to_have_count(3)
    expect(section(page, "Events")).to_contain_text("took over")
    expect(section(page, "In progress")).to_contain_text(name)
    command = page.locator("pre").text_content()
    press(node, "Restart")
    expect(node.locator(".badge")).to_have_text("up")
    subprocess.run(["sh", "-c", command], check=True)
    expect(node.locator(".badge")).to_have_text(state)
    Faults(endpoint).clear()
    expect(page.get_by_role("status")).to_have_text("ok")
