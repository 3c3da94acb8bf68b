"""The console's pure parts, and the router's page for browsers."""

from copy import replace

import pytest

from tests.unit.formats.samples import read
from trizone.api.http.landing_page import is_browser, landing_page
from trizone.cluster.catalog.jobs import Job
from trizone.console.model.actions import ApiAction
from trizone.console.model.cluster_view import CHIPS_MAX, ClusterPicture
from trizone.console.model.item_actions import is_read, reads_table
from trizone.console.model.values import parse_item
from trizone.dynamo.errors import ApiError
from trizone.formats import typed_csv
from trizone.toolkit.client.status_model import PartitionStatus, ReplicaStatus, Status
from trizone.toolkit.client.work_status import running_work
from trizone.toolkit.local.data_directory import ProcessRecord

NODES = tuple(ProcessRecord(name, "storagenode", "r", name, 1, name, "") for name in "abc")
PARTITION = PartitionStatus(
    "t", 1, ("", ""), 1, "a", tuple(ReplicaStatus(name, name, "follower", 1, 1) for name in "abc")
)


def picture(count=1, silent="", jobs=(), **changes):
    partitions = tuple(replace(PARTITION, partition=number, **changes) for number in range(count))
    work = running_work(dict(jobs), ())
    return ClusterPicture(Status("", NODES, partitions, silent=frozenset(silent), jobs=dict(jobs), work=work))


def test_a_failover_changes_the_health_and_the_layout():
    lost, healed = picture(2, "a", leader=None), picture(2, "a", leader="b")
    assert picture(read_units=5).layout == picture().layout != picture(leader="b").layout
    assert [lost.health, healed.health] == ["no leader", "degraded"]


def test_moves_repairs_and_splits_are_listed():
    split = Job(kind="split", table=1, subject="t", started=0)
    pictures = [picture(), picture(state="rebuilding"), picture(1, "c", state="rebuilding"), picture(jobs={"1": split})]
    assert [[row[0].text for row in each.work_rows()] for each in pictures] == [[], ["move"], ["repair"], ["split"]]


def test_a_large_cluster_is_surveyed_less_only_while_it_is_busy_and_healthy():
    assert (
        picture(1500).refresh_s
        == picture(1500, "c", read_units=1).refresh_s
        < 1
        < picture(1500, read_units=1).refresh_s
    )
    assert len(picture(1500).nodes["a"].chips) == CHIPS_MAX


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ('{"a": 1,\n "b" 2}', "line 2"),
        ('{"a": 1, "a": 2}', "twice"),
        ("[1]", "JSON object"),
        ('{"a": NaN}', "NaN"),
        ('{"a": ' + "1" * 39 + "}", "38"),
        ('{"a": "\\ud800"}', "half of a character"),
        pytest.param("[" * 100_000, "too deeply", id="deep"),
    ],
)
def test_bad_items_are_explained(text, message):
    with pytest.raises((ValueError, ApiError), match=message):
        parse_item(text, typed=False)


@pytest.mark.parametrize("text", ["007", "1e5", "1.5", "MAR1", "2026-01-02", "TRUE", "123456789012", "@a", " =1", ""])
def test_csv_marks_what_a_spreadsheet_would_convert(text):
    assert typed_csv.item_line([("a", "S")], {"a": {"S": text}}) == f'"\'{text}"\r\n'


@pytest.mark.parametrize(("cells", "message"), [(["x", "[]"], "two values"), (["", "5"], "not of type L")])
def test_bad_typed_rows_are_explained(cells, message):
    assert message in read(f"id (S),a (S),a (L)\n1,{','.join(cells)}", "CSV", lenient=True)[2]


@pytest.mark.parametrize(
    ("statement", "reads", "own"),
    [
        (' /* x */ select * from "t"."i"', True, True),
        ('SELECT pk, "a.b" /* both */ FROM t WHERE a.b = 1', True, True),
        ("SELECT * FROM u -- FROM t", True, False),
        ("SELECT * FROM -- a copy from t\n u", True, False),
        ("SELECT parent.pk FROM t", True, False),  # its column pk holds the key of another item
        ("SELECT parent['pk'] FROM t", True, False),
        ("-- select\nUPDATE t SET n = n + 1", False, False),
    ],
)
def test_only_selects_are_repeated_and_only_own_rows_are_edited(statement, reads, own):
    action = ApiAction("ExecuteStatement", {"Statement": statement})
    assert (is_read(action), reads_table(action, "t")) == (reads, own)


def test_only_browsers_get_the_landing_page():
    assert is_browser({b"accept": b"text/html,application/xhtml+xml,*/*;q=0.8"})
    assert not is_browser({b"accept": b"*/*, text/html;q=0"})
    assert not is_browser({b"accept": b"text/html, image/gif", b"user-agent": b"Java/17"})
    assert b"trizone console &#x27;&lt;b&gt;&#x27;" in landing_page({b"host": b"<b>"}, "")
