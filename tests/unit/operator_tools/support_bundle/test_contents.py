"""A bundle's paths are safe, its size is bounded, and its status has nothing of an item."""

import pytest

from tests.support.markers import decoded
from trizone.cluster.catalog.jobs import Job, PartProgress
from trizone.operator_tools.support_bundle.contents import BundleContents, MissingPart, ProcessSummary, indented_json
from trizone.operator_tools.support_bundle.public_status import public_events, public_findings, public_status
from trizone.operator_tools.support_bundle.summary import summary_files
from trizone.toolkit.client.status_model import NodeProblem, PartitionStatus, Status

KEY = b"ada@example.com/2026-07"


@pytest.mark.parametrize(
    ("name", "folder"),
    [
        ("us-east-1a-1", "us-east-1a-1"),
        ("10.0.0.1:7001", "10-0-0-1-7001"),
        ("../../etc/passwd", "etc-passwd"),
        ("C:\\nodes\\$(one)\n", "c-nodes-one"),
        ("..", "unnamed"),
        ("节点", "unnamed"),
        ("status.json", "status-json"),
        ("n" * 300, "n" * 60),
    ],
)
def test_a_name_becomes_one_safe_folder(name, folder):
    assert BundleContents().new_folder(name, "region") == f"region/{folder}"


def test_processes_of_one_name_get_a_folder_each_on_any_file_system():
    contents = BundleContents()
    folders = [contents.new_folder(name) for name in ("router", "Router", "router-2")]
    assert folders == ["router", "router-2", "router-2-2"]


def test_a_file_past_the_size_limit_is_listed_and_smaller_ones_still_fit():
    contents = BundleContents(bytes_max=10)
    for name, size in (("first", 6), ("second", 6), ("third", 4)):
        contents.add("node", name, bytes(size))
    assert list(contents.files) == ["node/first", "node/third"]
    assert contents.missing == [MissingPart("node", "second", "Its 6 bytes exceed the size limit of a bundle.")]


def test_a_process_cannot_forge_a_line_of_the_summary():
    contents = BundleContents()
    contents.processes.append(ProcessSummary("node", "router", "a:1\nNothing is missing.", False, None, None))
    contents.lacks("node", "metrics", "\x1b[2J\nNothing is missing.\nSee https://ada:secret@example.com")
    text = summary_files(contents, 0)["summary.txt"].decode()
    assert "Nothing is missing." not in text.splitlines()
    assert "\x1b" not in text
    assert "secret@" not in text


def test_the_summary_has_the_first_findings_of_each_region_without_keys():
    problems = tuple(NodeProblem(f"n{n}", "stopped", (), f"row {KEY.hex()} is damaged", "Look.") for n in range(30))
    contents = BundleContents()
    contents.findings = {"east": public_findings(Status("", (), (), problems=problems)), "west": []}
    lines = summary_files(contents, 0)["summary.txt"].decode().splitlines()
    assert "  warning: n0 is stopped: row (hidden) is damaged. Look." in lines
    assert not [line for line in lines if "n29" in line]
    assert f"  east/status.json lists all {len(contents.findings['east'])}." in lines
    assert "The status of west has no findings." in lines


def test_the_status_keeps_no_key_hash_or_row():
    hash_ = "5f4dcc3b5aa765d61d8327deb882cf99"
    keys = (hash_ + KEY.hex(), hash_ + KEY.hex())
    hot = f"one item (key hash {hash_}) has 90% of the load"
    partition = PartitionStatus("orders", 7, (hash_, hash_), 1, None, (), keys=keys, unsplittable=hot)
    job = Job("import", 1, "orders", 1.0, parts={"7": PartProgress(checkpoint=KEY)}).with_details({"key": KEY})
    status = Status(
        "",
        (),
        (partition,),
        sealed_partitions=(partition,),
        jobs={
            "coded": job.ended_as("FAILED", 2.0, f"ItemValidationError: {KEY.decode()} is too long"),
            "plain": job.ended_as("FAILED", 2.0, KEY.decode()),
        },
        problems=(NodeProblem("node", "stopped", (), f"row {KEY.hex()} is damaged", f"KeyError: {KEY!r}"),),
    )
    shown = public_status(status)
    assert not [form for form in decoded(indented_json(shown)) if KEY in form or hash_[:5].encode() in form]
    assert shown["partitions"][0]["unsplittable"] == "one item (key hash (hidden)) has 90% of the load"
    assert [job["failure_code"] for job in shown["jobs"].values()] == ["ItemValidationError", None]


def test_the_events_of_all_members_are_in_order():
    status = Status("", (), (), events=((61.5, "b is up again"), (0.0, "b is down")))
    assert public_events(status) == [
        {"time": "1970-01-01T00:00:00.000+00:00", "text": "b is down"},
        {"time": "1970-01-01T00:01:01.500+00:00", "text": "b is up again"},
    ]
