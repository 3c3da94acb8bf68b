"""The load harness loads, measures every workload, and counts what goes wrong."""

import asyncio
import json
import signal
import sys
import uuid
from argparse import Namespace
from importlib import import_module
from itertools import islice
from pathlib import Path
from urllib.error import HTTPError
from xml.etree import ElementTree

import pytest
import uvloop

from bench import sick_nodes
from bench.__main__ import bench, measure
from bench.comparison import COMPARISON, INDEX_KEYS, TABLE_WORKLOADS
from bench.harness import requests
from bench.harness.calls import call, prepare
from bench.harness.load import Measured, all_of, run
from bench.harness.requests import ANSWER_CHECKS, WORKLOADS, Requests, http_request
from bench.harness.results import Results
from bench.peers import INDEXED, compare, running

pytestmark = pytest.mark.extended


async def test_every_workload_is_measured(
    trizone: str, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(requests, "ITEMS", 50)
    monkeypatch.setattr(requests, "QUERY_PARTITIONS", 2)
    monkeypatch.setattr("bench.__main__.WARM_UP_S", 0.05)
    await bench(trizone, [], [2], 0.2)
    _, *rows = capsys.readouterr().out.splitlines()
    assert [row[:14].strip() for row in rows] == list(WORKLOADS)
    assert all(row.split()[-1] == "0" for row in rows), "errors"
    assert all(float(row[19:29].replace(",", "")) > 0 for row in rows), "requests a second"


@pytest.mark.slow
async def test_other_workloads_are_measured(
    trizone: str, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(requests, "ITEMS", 50)
    monkeypatch.setattr(requests, "QUERY_PARTITIONS", 2)
    monkeypatch.setattr(requests, "PREPARED", 100)
    monkeypatch.setattr("bench.__main__.WARM_UP_S", 0.05)
    monkeypatch.setattr("bench.__main__.WORKLOADS", COMPARISON)
    await bench(trizone, [], [1], 0.2)
    _, *rows = capsys.readouterr().out.splitlines()
    assert [row[:14].strip() for row in rows] == list(COMPARISON)
    assert all(row.split()[-1] == "0" for row in rows), "one client is in nobody's way"


async def test_wrong_answers_and_broken_connections_are_errors(trizone: str) -> None:
    nonsense = http_request(trizone, "GetItem", {})
    measured = await run(trizone, all_of([nonsense] * 3), connections=1)
    assert (measured.errors, measured.latencies) == (3, [])
    assert b"ValidationException" in measured.last_error

    async def hang_up(_: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.close()

    async with await asyncio.start_server(hang_up, "127.0.0.1", 0) as server:
        port = server.sockets[0].getsockname()[1]
        measured = await run(f"http://127.0.0.1:{port}", all_of([nonsense] * 3), connections=1)
    assert measured.errors == 1
    assert measured.latencies == []


def test_percentiles() -> None:
    measured = Measured(latencies=[float(number) for number in range(100, 0, -1)])
    assert (measured.percentile(0.5), measured.percentile(0.99)) == (51.0, 100.0)
    assert Measured().percentile(0.5) == 0.0


def test_a_comparison_is_written_as_tables_plot_and_figures(tmp_path: Path) -> None:
    results = Results("requests a second", ("ours",))
    for ours, another in ((3_000, 2_000), (2_000, 2_000), (9_000, 1_000)):
        results.add("ours", {"put": ours, "transaction": 50})
        results.add("another", {"put": another, "transaction": 0})
    results.write(tmp_path / "peers")
    lines = (tmp_path / "peers").with_suffix(".md").read_text().splitlines()
    assert "| put | 3,000 (2,000 to 9,000) | 2,000 (1,000 to 2,000) |" in lines
    assert "| transaction | 50.0 (50.0 to 50.0) | – |" in lines
    assert lines[-4] == "| ratio of requests a second | ours / another |"
    assert lines[-2:] == ["| put | 1.50 (1.00 to 9.00) |", "| transaction | – |"]
    assert json.loads((tmp_path / "peers.json").read_text())["rounds"]["put"]["ours"] == [3_000, 2_000, 9_000]
    drawn = ElementTree.parse(tmp_path / "peers.svg")
    widths = [float(bar.get("width", "")) for bar in drawn.iter("{http://www.w3.org/2000/svg}rect")]
    assert widths[1] / widths[0] == pytest.approx(2 / 3, abs=0.01)


def test_the_spread_of_many_rounds_is_their_quartiles() -> None:
    results = Results("milliseconds", ("ours",))
    for number in range(1, 12):
        results.add("ours", {"test": 100 * number})
    assert "| test | 600 (300 to 900) |" in results.tables()
    assert "| test | 100 to 1,100 |" in results.tables()


@pytest.mark.parametrize("name", [name for name, make in WORKLOADS.items() if make in ANSWER_CHECKS])
async def test_a_read_that_finds_nothing_is_an_error(name: str, trizone: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(requests, "PREPARED", 1)
    monkeypatch.setattr("bench.__main__.WARM_UP_S", 0)
    made = Requests(trizone, f"empty-{uuid.uuid4()}")
    prepare(trizone, made.table)
    measured, _ = await measure(made, name, 1, 0, [])
    unchecked = await run(trizone, all_of([next(made.workload(name, WORKLOADS[name]))]), 1)
    call(trizone, "DeleteTable", {"TableName": made.table})
    assert (measured.errors, measured.latencies, unchecked.errors) == (1, [], 0)


def test_unprocessed_keys_and_an_ignored_projection_are_errors() -> None:
    key = requests.key_of(0)
    unprocessed = {"Responses": {"t": []}, "UnprocessedKeys": {"t": {"Keys": [key]}}}
    whole = {"Item": key, "ConsumedCapacity": {"CapacityUnits": 1}}
    for name, answer in (("batch get 1", unprocessed), ("get projected", whole)):
        assert not ANSWER_CHECKS[WORKLOADS[name]](json.dumps(answer).encode())


@pytest.mark.slow
def test_an_ephemeral_cluster_takes_puts_with_two_indexes(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(requests, "ITEMS", 20)
    monkeypatch.setattr(requests, "QUERY_PARTITIONS", 1)
    monkeypatch.setattr(requests, "PREPARED", 10)
    monkeypatch.setattr("bench.peers.WARM_UP_S", 0.01)
    results = Results("requests a second", ("ours",))
    with running({"ours": ["--ephemeral"]}) as servers:
        compare(results, servers, [INDEXED], Namespace(connections=4, rounds=1, seconds=0.1))
        endpoint = servers["ours"].endpoint
        table = max(call(endpoint, "ListTables", {})["TableNames"])
        counts = [call(endpoint, "Scan", {"TableName": table, "IndexName": name})["Count"] for name in INDEX_KEYS]
        assert counts == [call(endpoint, "Scan", {"TableName": table, "ConsistentRead": True})["Count"]] * 2
    assert [(each["connections"], each["errors"]) for each in results.details] == [(4, 0), (1, 0)]
    assert all(found["ours"][0] > 0 for found in results.rounds.values())


@pytest.mark.extended_once
@pytest.mark.parametrize("name", TABLE_WORKLOADS)
def test_workloads_with_their_own_table_succeed(name: str, trizone: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(requests, "ITEMS", 20)
    monkeypatch.setattr(requests, "PREPARED", 10)
    monkeypatch.setattr("bench.harness.nested.ORDERS", 20)
    sent = list(islice(TABLE_WORKLOADS[name].start(trizone, name), 20))
    measured = uvloop.run(run(trizone, all_of(sent), connections=2))
    call(trizone, "DeleteTable", {"TableName": name})
    assert (measured.errors, len(measured.latencies)) == (0, 20)


@pytest.mark.extended_once
def test_a_refused_call_names_its_operation_and_the_error(trizone: str) -> None:
    with pytest.raises(HTTPError, match=r"400: CreateBackup .*Table not found: absent"):
        call(trizone, "CreateBackup", {"TableName": "absent", "BackupName": "any"})


@pytest.mark.parametrize(
    "program", ["__main__", "gigabytes.__main__", "latency.__main__", "pairs", "peers", "steady.__main__"]
)
def test_a_program_gives_sigterm_back(program: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sys, "argv", ["bench", "--help"])
    before = signal.getsignal(signal.SIGTERM)
    with pytest.raises(SystemExit):
        import_module(f"bench.{program}").main()
    assert signal.getsignal(signal.SIGTERM) is before


@pytest.mark.slow
def test_a_slow_disk_is_measured_on_real_processes(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sick_nodes, "WARM_UP_S", 0.2)
    found = sick_nodes.measure("slow-disk", sick_nodes.Load(seconds=1.0, grace_s=0.1, rate=20))
    assert (len(found.puts.latencies), len(found.reads.latencies)) == (18, 18)
    assert found.p99s_s[0] >= 0.2
    assert sick_nodes.line("slow-disk", found, found).split()[:3] == ["slow-disk", "36", "0"]
