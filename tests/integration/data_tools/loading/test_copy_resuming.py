"""`trizone table copy` outlasts outages and expired credentials, and resumes only where that is safe."""

import errno
import subprocess
import sys
import threading
from contextlib import closing
from pathlib import Path

import pytest

from tests.integration.data_tools.loading.copy_sides import INDEXED, Refusal, on_calls, orders
from tests.support.waiting import eventually
from trizone.toolkit.local.checkpoint_file import CheckpointFile

pytestmark = pytest.mark.extended

OUTAGE, DENIED = Refusal("InternalServerError", 500), Refusal("AccessDeniedException")


def stop_after_two_pages(sides, *options, **members):
    """Leave a copy of 20 of 35 items, and return its checkpoint."""
    sides.source.create("orders", orders(35), **members)
    sides.source.before["Scan"] = on_calls([3], Refusal("ExpiredTokenException"))
    assert sides.copy(*options) == 1
    assert len(sides.destination.items()) == 20
    sides.source.calls.clear()
    [checkpoint] = Path().glob("*.json")
    return checkpoint


def index_states(side):
    return {each["IndexName"]: each["IndexStatus"] for each in side.table().get("GlobalSecondaryIndexes", ())}


@pytest.mark.rotating
@pytest.mark.parametrize("options", [[], ["--append"]])
def test_a_copy_resumes_after_its_credentials_expire(sides, options):
    checkpoint = stop_after_two_pages(sides, **INDEXED)
    assert "Renew the credentials" in sides.err
    assert f"resumes from {checkpoint}" in sides.err
    assert sides.copy(*options) == 0
    assert "Copied 35 items" in sides.out
    assert sides.source.count("Scan") == 2
    assert sides.destination.items() == orders(35)
    assert index_states(sides.destination) == {"owners": "ACTIVE"}
    assert not list(Path().iterdir())


@pytest.mark.extended_once
@pytest.mark.parametrize("command", ["copy", "backfill"])
def test_renewed_credentials_of_a_profile_are_picked_up(sides, command):
    def sign_in(token):
        profile = f"[work]\naws_access_key_id=DUMMY\naws_secret_access_key=s\naws_session_token={token}\n"
        Path("AWS_SHARED_CREDENTIALS_FILE").write_text(profile)

    def expire(request):
        if "ExclusiveStartKey" in request and sides.source.last_headers["x-amz-security-token"] == "old":
            sign_in("new")
            raise Refusal("ExpiredTokenException")

    sign_in("old")
    sides.source.create("orders", orders(15))
    sides.source.before["Scan"] = expire
    if command == "copy":
        assert sides.copy("--from-profile", "work") == 0
        assert sides.destination.items() == orders(15)
    else:
        options = [
            "--set-json",
            "total=7",
            "--overwrite",
            "--write-units",
            "5000",
            "--segments",
            "1",
            "--profile",
            "work",
        ]
        assert sides.run("table", "backfill", "orders", *options, "--endpoint", sides.source.url) == 0
        assert sides.source.items() == orders(15, total="7")
    assert sides.source.last_headers["x-amz-security-token"] == "new"


def test_ten_failures_in_a_row_of_either_side_are_retried(sides):
    sides.source.create("orders", orders(25))
    sides.source.before["ListTables"] = on_calls(range(1, 11), OUTAGE)
    sides.source.before["Scan"] = on_calls(range(2, 12), OUTAGE)
    sides.destination.before["BatchWriteItem"] = on_calls(range(2, 12), OUTAGE)
    assert sides.copy() == 0
    assert sides.destination.items() == orders(25)


@pytest.mark.rotating
def test_a_longer_outage_of_the_destination_loses_no_page(sides):
    sides.source.create("orders", orders(35))
    sides.destination.before["BatchWriteItem"] = on_calls(range(2, 99), OUTAGE)
    assert sides.copy() == 1
    assert sides.copy() == 0
    assert sides.destination.items() == orders(35)


def test_a_damaged_page_is_read_again(sides):
    def damage_once(body):
        if b'"100"' in body:
            sides.source.damage = lambda body: body
        return body.replace(b'"100"', b'"900"')

    sides.source.create("orders", orders(5))
    sides.source.damage = damage_once
    assert sides.copy() == 0
    assert (sides.source.count("Scan"), sides.destination.items()) == (2, orders(5))


@pytest.mark.parametrize("operation", ["CreateTable", "UpdateTable", "UpdateTimeToLive"])
@pytest.mark.parametrize("ends_the_run", [False, True])
@pytest.mark.extended_once
def test_the_response_to_a_change_of_the_table_may_be_lost(sides, operation, ends_the_run):
    sides.source.create("orders", orders(5), **INDEXED)
    lifetime = {"Enabled": True, "AttributeName": "ends"}
    sides.source.client.call("UpdateTimeToLive", TableName="orders", TimeToLiveSpecification=lifetime)
    sides.destination.after[operation] = on_calls([1], OUTAGE)
    if ends_the_run:
        describing = {"DescribeTable": on_calls(range(1, 12), OUTAGE)}
        retry = 3 if operation == "UpdateTable" else 2  # the first UpdateTable only asks for the permission
        sides.destination.before[operation] = on_calls([retry], lambda: sides.destination.before.update(describing))
        assert sides.copy() == 1
    assert sides.copy() == 0
    assert (sides.destination.items(), index_states(sides.destination)) == (orders(5), {"owners": "ACTIVE"})
    described = sides.destination.client.call("DescribeTimeToLive", TableName="orders")
    assert described["TimeToLiveDescription"]["AttributeName"] == "ends"


@pytest.mark.slow
def test_a_killed_copy_resumes(sides):
    sides.source.create("orders", orders(45), **INDEXED)
    released = threading.Event()
    sides.source.before["Scan"] = on_calls([4], released.wait)
    with subprocess.Popen([sys.executable, "-m", "trizone", *sides.words]) as process:
        try:
            eventually(lambda: sides.source.count("Scan") == 4 and len(sides.destination.items()) == 30)
            assert sides.copy() == 2
            assert "Another copy is using" in sides.err
        finally:
            process.kill()
            released.set()
    assert sides.copy() == 0
    assert sides.source.count("Scan") == 4 + 3
    assert (sides.destination.items(), index_states(sides.destination)) == (orders(45), {"owners": "ACTIVE"})


@pytest.mark.rotating
def test_finished_tables_are_not_copied_again(sides):
    sides.source.create("first", orders(2))
    sides.source.create("second", orders(2))
    sides.source.before["Scan"] = on_calls([2], DENIED)
    assert sides.copy() == 1
    sides.destination.client.call("DeleteItem", TableName="first", Key={"id": {"S": "000"}})
    assert sides.copy("--append") == 0
    assert (sides.destination.items("first"), sides.destination.items("second")) == (orders(2)[1:], orders(2))


@pytest.mark.parametrize(("options", "newer"), [([], 35), (["--append"], 20)])
@pytest.mark.slow
def test_a_resumed_copy_replaces_newer_items_only_with_append(sides, options, newer):
    stop_after_two_pages(sides)
    for item in orders(35, "7"):
        sides.destination.client.call("PutItem", TableName="orders", Item=item)
    assert sides.copy(*options) == 0
    assert sum(item["total"] == {"N": "7"} for item in sides.destination.items()) == newer
    assert ("not replaced: 15." in sides.err) == (not options)


@pytest.mark.rotating
def test_a_recreated_source_is_not_mixed_into_the_copy(sides):
    stop_after_two_pages(sides)
    sides.source.recreate(orders(35, "7"))
    before = sides.destination.items()
    assert sides.copy("--append") == 2
    assert "has items of the earlier one" in sides.err
    assert sides.copy("--restart") == 2
    assert sides.destination.items() == before
    assert sides.copy("--restart", "--append") == 0
    assert sides.destination.items() == orders(35, "7")


@pytest.mark.rotating
def test_a_recreated_destination_keeps_its_items(sides):
    stop_after_two_pages(sides, **INDEXED)
    sides.destination.recreate(orders(35, "7"))
    assert sides.copy("--append") == 2
    assert "is not the one that" in sides.err
    assert sides.destination.items() == orders(35, "7")
    assert sides.copy("--restart", "--append") == 0
    assert (sides.destination.items(), index_states(sides.destination)) == (orders(35), {})


@pytest.mark.parametrize("change", ["delete", "recreate"])
@pytest.mark.slow
def test_a_destination_that_lost_its_items_gets_all_of_them(sides, change):
    stop_after_two_pages(sides)
    getattr(sides.destination, change)()
    assert sides.copy() == 0
    assert "starts from the first item" in sides.err
    assert sides.destination.items() == orders(35)


def test_a_source_that_is_recreated_during_the_copy_ends_it(sides):
    sides.source.create("orders", orders(25))
    sides.source.before["Scan"] = on_calls([2], lambda: sides.source.recreate(orders(25, "7")))
    assert sides.copy() == 1
    assert "was recreated during the copy" in sides.err


def test_a_destination_that_is_recreated_during_the_copy_is_left_alone(sides):
    def recreate():
        eventually(lambda: len(sides.destination.items()) == 10)
        sides.destination.recreate(orders(25, "7"))

    sides.source.create("orders", orders(25))
    sides.source.before["Scan"] = on_calls([2], recreate)
    assert sides.copy("--append") == 1
    assert "was deleted during the copy" in sides.err
    assert sides.destination.items() == orders(25, "7")


@pytest.mark.rotating
def test_a_restart_still_adds_the_indexes(sides):
    stop_after_two_pages(sides, **INDEXED)
    assert sides.copy("--restart", "--append") == 0
    assert (sides.source.count("Scan"), index_states(sides.destination)) == (4, {"owners": "ACTIVE"})


@pytest.mark.rotating
def test_a_checkpoint_that_does_not_fit_is_refused(sides):
    named = ("--checkpoint", "saved.json")
    checkpoint = stop_after_two_pages(sides, *named)
    assert sides.copy(*named, "orders", "--name", "other") == 2
    assert "other tables" in sides.err
    saved = checkpoint.read_text()
    for content, problem in (
        (saved.replace('"copied": 20', '"copied": 21'), "is damaged"),
        (saved[: len(saved) // 2], "is damaged"),
        (saved.replace('"format": 1', '"format": 2'), "newer version"),
    ):
        checkpoint.write_text(content)
        assert sides.copy(*named, "--append") == 2
        assert problem in sides.err
    Path("notes.json").write_text("{}")
    assert sides.copy("--checkpoint", "notes.json", "--restart", "--append") == 2
    assert Path("notes.json").read_text() == "{}"
    with closing(CheckpointFile(checkpoint, "copy")):
        assert sides.copy(*named, "--restart", "--append") == 2
    assert sides.copy(*named, "--restart", "--append") == 0


def test_only_a_named_checkpoint_must_be_writable(sides, monkeypatch):
    def fill_disk(*_):
        raise OSError(errno.ENOSPC, "No space left on device")

    sides.source.create("orders", orders(15))
    monkeypatch.setattr("trizone.toolkit.local.checkpoint_file.write_json", fill_disk)
    for name in ("absent/saved.json", "saved.json"):
        assert sides.copy("--checkpoint", name) == 2
        assert not sides.destination.names()
    assert sides.copy() == 0
    assert sides.err.count("The copy goes on without it") == 1
    assert sides.destination.items() == orders(15)


@pytest.mark.rotating
@pytest.mark.parametrize(("table_id", "code"), [("same", 0), ("", 1)])
def test_a_changing_time_of_creation_stops_a_run_only_without_a_table_id(sides, table_id, code):
    sides.source.create("orders", orders(3))
    sides.source.after["DescribeTable"] = lambda response: response["Table"].update(
        TableId=table_id, CreationDateTime=len(sides.source.calls)
    )
    assert sides.copy() == code
    options = ["--set", "a=b", "--write-units", "5000", "--segments", "1", "--endpoint", sides.source.url]
    assert sides.run("table", "backfill", "orders", *options) == code


def tags_of(side):
    return side.client.call("ListTagsOfResource", ResourceArn=side.table()["TableArn"])["Tags"]


@pytest.mark.rotating
def test_append_completes_an_unfinished_copy_without_its_checkpoint(sides):
    ceilings, tags = {"MaxReadRequestUnits": 900, "MaxWriteRequestUnits": 900}, [{"Key": "a", "Value": "b"}]
    lifetime = {"TimeToLiveStatus": "ENABLED", "AttributeName": "ends"}
    sides.source.after["DescribeTimeToLive"] = lambda response: response.update(TimeToLiveDescription=lifetime)
    checkpoint = stop_after_two_pages(sides, **INDEXED, OnDemandThroughput=ceilings, Tags=tags)
    assert sides.copy("orders") == 2
    assert f"{checkpoint} is the checkpoint of an unfinished copy" in sides.err
    checkpoint.unlink()
    assert sides.copy() == 2
    assert "it is an unfinished copy" in sides.err
    assert (sides.copy("--append"), sides.err) == (0, "")
    assert (sides.destination.items(), index_states(sides.destination)) == (orders(35), {"owners": "ACTIVE"})
    assert (sides.destination.table()["OnDemandThroughput"], tags_of(sides.destination)) == (ceilings, tags)
    assert sides.destination.client.call("DescribeTimeToLive", TableName="orders")["TimeToLiveDescription"] == lifetime


def test_an_unfinished_copy_of_another_source_keeps_its_schema(sides):
    stop_after_two_pages(sides, **INDEXED).unlink()
    sides.source.create("other", orders(2), **INDEXED)
    assert sides.copy("other", "--name", "orders", "--append") == 0
    assert "does not get these indexes" in sides.err
    assert index_states(sides.destination) == {}


@pytest.mark.extended_once
@pytest.mark.parametrize("options", [[], ["--checkpoint", "saved.json"]])
def test_swapped_sides_get_no_advice_to_append(sides, options):
    checkpoint = stop_after_two_pages(sides, *options, **INDEXED)
    for has_checkpoint in (True, False):
        assert (
            sides.run("table", "copy", "--from", sides.destination.url, "--endpoint", sides.source.url, *options) == 2
        )
        assert "swapped" in sides.err
        assert "--append" not in sides.err
        assert (str(checkpoint) in sides.err) == has_checkpoint
        checkpoint.unlink(missing_ok=True)


@pytest.mark.slow
@pytest.mark.parametrize("refused", ["", "CreateTable", "ListTagsOfResource", "UntagResource"])
def test_a_copy_needs_neither_room_nor_permission_for_its_tag(sides, refused):
    tags = [{"Key": f"{each:02}", "Value": ""} for each in range(1 if refused else 50)]
    sides.source.create("orders", orders(2), **INDEXED, Tags=tags)
    sides.destination.before[refused] = on_calls([1], DENIED)
    assert sides.copy() == 0
    assert index_states(sides.destination) == {"owners": "ACTIVE"}
    assert (
        (len(tags_of(sides.destination)) > len(tags)) == ("remove its tag" in sides.err) == (refused == "UntagResource")
    )
