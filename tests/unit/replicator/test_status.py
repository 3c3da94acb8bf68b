"""What a replicator tells of its links, in metrics and on the terminal."""

import json
from unittest.mock import Mock

import pytest
from prometheus_client import CollectorRegistry
from prometheus_client.exposition import generate_latest

from tests.support.samples.regional import WEST
from trizone.cli.regions import show_status
from trizone.cluster.clients.survey import ReplicatorSurvey
from trizone.cluster.wire import regions_pb2
from trizone.replicator.status import JournalMetrics, LinkState, ReplicatorMetrics, TableLink
from trizone.toolkit.client.replicators import links_through

NOW = 1_000.0


class Replicator:
    """One table on its way to one region, in two partitions."""

    def __init__(self) -> None:
        self.states = [
            LinkState(sent=5, conflicts=1, waiting=3, waiting_since_ms=990_000),
            LinkState(sent=2, waiting=1, waiting_since_ms=995_000, parked=True),
        ]
        self.states[1].failed("a clock is wrong", 999.0)

    def table_links(self) -> list[TableLink]:
        return [TableLink("orders", WEST, "ACTIVE", self.states)]

    def now(self) -> float:
        return NOW

    def unreachable(self) -> list[str]:
        return [WEST]


def test_metrics_add_partitions_up_and_tell_the_longest_lag() -> None:
    registry = CollectorRegistry()
    registry.register(ReplicatorMetrics(Replicator()))
    shown = generate_latest(registry).decode()
    labels = f'{{receiving_region="{WEST}",table="orders"}}'
    for line in (
        f"trizone_region_lag_seconds{labels} 10.0",
        f"trizone_region_pending_changes{labels} 4.0",
        f"trizone_region_parked{labels} 1.0",
        f"trizone_region_changes_sent_total{labels} 7.0",
        f"trizone_region_conflicts_total{labels} 1.0",
        f'trizone_region_unreachable{{receiving_region="{WEST}"}} 1.0',
    ):
        assert line in shown


def reply() -> regions_pb2.StatusReply:
    (link,) = Replicator().table_links()
    peer = regions_pb2.PeerStatus(region=WEST, reachable=False, last_error="nobody there")
    return regions_pb2.StatusReply(region="us-east-1", links=[link.to_wire(NOW)], peers=[peer])


def test_status_for_programs(capsys: pytest.CaptureFixture[str]) -> None:
    assert show_status({"us-east-1": reply(), "sa-east-1": None}, as_json=True) == 1
    here, missing = json.loads(capsys.readouterr().out)
    assert missing == {"region": "sa-east-1", "answers": False}
    assert here["peers"] == [{"region": WEST, "reachable": False, "last_error": "nobody there"}]
    assert here["links"] == [
        {
            "table": "orders",
            "region": WEST,
            "state": "ACTIVE",
            "pending": 4,
            "lag_seconds": 10.0,
            "sent": 7,
            "conflicts": 1,
            "parked": True,
            "last_error": "a clock is wrong",
            "link": "INTACT",
            "explanation": "",
            "last_error_ms": 999_000,
        }
    ]


def test_status_adds_the_directions_of_a_table_up_in_one_whole_line(capsys: pytest.CaptureFixture[str]) -> None:
    there, back = reply(), reply()
    there.links[0].table = back.links[0].table = name = "x" * 255
    back.links[0].region, back.links[0].lag_seconds, back.links[0].parked = "us-east-1", 12.0, False
    show_status({"us-east-1": there, WEST: back}, as_json=False)
    (line,) = [line for line in capsys.readouterr().out.splitlines() if name in line]
    assert line.split()[1:7] == [f"us-east-1,{WEST}", "parked", "12.0", "s", "8", "14"]


def test_status_for_people(capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("COLUMNS", "200")
    assert show_status({"us-east-1": reply()}, as_json=False, details=True) == 0
    shown = capsys.readouterr().out
    assert f"us-east-1 cannot reach {WEST}: nobody there" in shown
    (line,) = [line for line in shown.splitlines() if line.startswith("orders")]
    assert line.split() == [
        "orders",
        "us-east-1",
        WEST,
        "parked",
        "10.0",
        "s",
        "4",
        "7",
        "1",
        *["a", "clock", "is", "wrong"],
    ]


def test_status_without_any_table(capsys: pytest.CaptureFixture[str]) -> None:
    assert show_status({"us-east-1": regions_pb2.StatusReply()}, as_json=False) == 0
    assert capsys.readouterr().out == "no global tables yet\n"


OWNED = regions_pb2.JournalStatus(
    table="accounts", state="ACTIVE", leader=WEST, kept=9, unapplied=2, silent=["sa-east-1"], writes=7, conflicts=3
)
STANDBY = regions_pb2.JournalStatus(table="locks", state="ACTIVE", witness=WEST, standby=True)


def test_a_standby_reports_only_that_it_knows_no_leader() -> None:
    families = JournalMetrics(WEST, lambda: [OWNED, STANDBY]).collect()
    found = {(each.name, *each.labels.values()): each.value for family in families for each in family.samples}
    owned = {"has_leader": 1, "kept_entries": 9, "unapplied_entries": 2, "silent_regions": 1, "trouble": 0}
    owned |= {"writes_total": 7, "conflicts_total": 3}
    wanted = {(f"trizone_journal_{name}", WEST, "accounts"): value for name, value in owned.items()}
    assert found == wanted | {("trizone_journal_has_leader", WEST, "locks"): 0}


def test_status_shows_journals(capsys: pytest.CaptureFixture[str]) -> None:
    found = {WEST: regions_pb2.StatusReply(journals=[STANDBY, OWNED])}
    assert show_status(found, as_json=False) == 0
    assert [" ".join(line.split()) for line in capsys.readouterr().out.splitlines()[1:]] == [
        f"accounts {WEST} ACTIVE {WEST} 9 2 7 3 no answer from sa-east-1",
        f"locks {WEST} (witness) ACTIVE - - - - - no replicator that answered runs this journal",
    ]
    show_status(found, as_json=True)
    standby, owned = json.loads(capsys.readouterr().out)[0]["journals"]
    assert (standby["standby"], owned["standby"], owned["kept"], owned["silent"]) == (True, False, 9, ["sa-east-1"])


def test_a_router_gives_the_journals_of_their_owner() -> None:
    first, owner = reply(), regions_pb2.StatusReply(journals=[OWNED])
    first.journals.append(STANDBY)
    survey = ReplicatorSurvey(WEST, [None, first.SerializeToString(), owner.SerializeToString()])
    merged = links_through(Mock(ask=lambda *_: survey))[WEST]
    assert merged is not None
    assert (list(merged.links), list(merged.journals)) == (list(first.links), [OWNED])
