"""The generator of steady load finds every kind of bad answer, counts a stall in full, and measures real servers."""

import csv
import json
import re
import subprocess
import sys
import threading
import time
from collections import Counter
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from bench.gigabytes.items import WrongItemsError, key_of, number_of
from bench.harness import etcd
from bench.steady.__main__ import main
from bench.steady.generating import SOURCE, fill, flags_for_endpoint, flags_for_etcd, generating
from bench.steady.items import VersionedItems, random_text
from bench.steady.loads import Load
from bench.steady.measuring import JOBS
from tests.support.launching import is_alive
from tests.support.programs import needs, path_of
from tests.support.waiting import eventually

pytestmark = [pytest.mark.extended, pytest.mark.skipif(sys.platform != "linux", reason="the generator needs Linux")]

COUNT = 300
ONE_CLIENT = Load(3, 1, clients=1)
TINY = "--stores 2000 --rounds 1 --seconds 0.3"


class Table:
    """A correct table. A test replaces one of its operations, which return a status and a body, or None to hang up."""

    def __init__(self, items):
        self.items = {number: items.item_of(number, 1) for number in range(COUNT)}
        self.calls = Counter()

    def get(self, number):
        return 200, {"Item": self.items[number]}

    def put(self, item):
        self.items[number_of(item)] = item
        return 200, {}


@contextmanager
def serving(table):
    """Yield the generator's flags for a server of this table."""

    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"
        disable_nagle_algorithm = True

        def do_POST(self):
            body = json.loads(self.rfile.read(int(self.headers["content-length"])))
            table.calls["put" if "Item" in body else "get"] += 1
            answer = table.put(body["Item"]) if "Item" in body else table.get(number_of(body["Key"]))
            self.close_connection = answer is None
            if answer:
                content = json.dumps(answer[1], separators=(",", ":")).encode()
                self.wfile.write(b"HTTP/1.1 %d -\r\nContent-Length: %d\r\n\r\n%b" % (answer[0], len(content), content))

    class Server(ThreadingHTTPServer):
        request_queue_size = 256

    with Server(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        try:
            yield flags_for_endpoint(f"http://127.0.0.1:{server.server_port}")
        finally:
            server.shutdown()


@pytest.fixture
def items(tmp_path):
    """Items that all have their first version."""
    loaded = VersionedItems(tmp_path, COUNT, random_text()[:1_000_000])
    for number in range(COUNT):
        loaded.acknowledge(number)
    return loaded


def run(table, items, load=ONE_CLIENT, *, calls=5_000, flags=()):
    """Send a load until the table has had so many calls, or the generator has given up."""
    with serving(table) as reach, generating([*reach, *flags], items, COUNT, load) as trace:
        eventually(lambda: table.calls.total() >= calls or not is_alive(trace.pid), timeout=60)
    return trace.samples


@needs("go")
def test_concurrent_clients_leave_the_items_that_the_versions_say_and_spare_the_reserved_ones(items):
    table = Table(items)
    samples = run(table, items, Load(3, 1, clients=16), calls=1_000, flags=["-reserved=3"])
    assert table.items == {number: items.current(number) for number in range(COUNT)}
    assert {number % 3 for number in range(COUNT) if table.items[number] != items.item_of(number, 1)} == {1, 2}
    assert Counter(each.kind for each in samples) == table.calls - Counter(get=16), "the first gets open connections"


def with_last_letter_changed(item):
    return item | {"data": {"S": item["data"]["S"][:-1] + "!"}}


@needs("go")
@pytest.mark.parametrize(
    ("answer", "fault"),
    [
        (lambda _items, _number: {}, "missing"),
        (lambda items, number: {"Item": items.item_of(number, 1)}, "stale: version 1 instead of 2"),
        (lambda items, number: {"Item": with_last_letter_changed(items.item_of(number, 1))}, "wrong"),
        (lambda items, number: {"Item": items.item_of(number + 1, 1) | key_of(number)}, "wrong"),
        (lambda items, number: {"Item": items.item_of(number, 1) | key_of(number + 1)}, "wrong"),
        (lambda items, number: {"Item": items.item_of(number, 1) | {"more": {"N": "1"}}}, "wrong"),
    ],
    ids=["missing", "stale", "damaged", "other value", "other key", "further attribute"],
)
def test_a_bad_answer_ends_the_load(items, answer, fault):
    table = Table(items)
    table.get = lambda number: (200, answer(items, number))
    with pytest.raises(WrongItemsError, match=rf"found item \d+ {fault}"):
        run(table, items)


@needs("go")
def test_an_item_that_goes_back_while_its_put_is_unanswered_is_stale(items):
    table, shown, is_over = Table(items), {}, threading.Event()
    first_put = threading.Lock()

    def put(item):
        if not first_put.acquire(blocking=False):
            return Table.put(table, item)
        shown[number_of(item)] = item
        is_over.wait()
        return None

    table.put, table.get = put, lambda number: (200, {"Item": shown.pop(number, table.items[number])})
    try:
        with pytest.raises(WrongItemsError, match="stale"):
            run(table, items, Load(3, 1, clients=2), calls=20_000)
    finally:
        is_over.set()


@needs("go")
def test_a_stall_counts_for_every_request_that_was_due_in_it(items):
    table, is_serving = Table(items), threading.Event()
    table.get = lambda number: is_serving.wait() and Table.get(table, number)
    is_serving.set()
    with serving(table) as flags, generating(flags, items, COUNT, Load(2_000, 0)) as trace:
        is_serving.clear()
        began = time.monotonic()
        eventually(lambda: time.monotonic() > began + 0.3)  # far more are due than there are connections
        ended = time.monotonic()
        is_serving.set()
    delayed = trace.due_between(began, ended)
    assert len(delayed) == pytest.approx(2_000 * (ended - began), rel=0.2)
    assert min(each.due_at + each.seconds for each in delayed) >= ended - 0.1


@needs("go")
def test_refusals_and_broken_connections_are_retried_and_counted(items):
    table = Table(items)
    failures = [(500, {}), None, (400, {"__type": "ThrottlingException"})]
    table.put = lambda item: failures.pop() if failures else Table.put(table, item)
    samples = run(table, items, calls=100)
    assert [(each.kind, *each[3:]) for each in samples if each.refusals or each.reconnections] == [("put", 2, 1)]


@needs("go")
@pytest.mark.parametrize(
    ("answer", "message"),
    [((400, {"__type": "ValidationException"}), "answered with 400 .*Validation"), ((503, {}), "has failed for 1s")],
    ids=["invalid", "unavailable"],
)
def test_a_request_that_fails_for_good_ends_the_load(items, answer, message):
    table = Table(items)
    table.put = lambda _item: answer
    with pytest.raises(ConnectionError, match=message):
        run(table, items, flags=["-patience=1s"])


def figures_in(output, name):
    """Return each server's figure from every table but those of ratios."""
    tables = [table for table in output.split("\n\n") if table.startswith("| ") and not table.startswith("| ratio")]
    rows = (re.search(rf"(?m)^\| {name} \| (.*) \|$", table)[1] for table in tables)
    return [[float(cell.replace(",", "")) for cell in row.split(" | ")] for row in rows]


@needs("go")
def test_a_deployed_cluster_is_measured_and_traced(output_of, tmp_path):
    output = output_of(f"bench.steady.__main__ {TINY} --modes deployed --loads 300+100 --trace {tmp_path}/t")
    with (tmp_path / "t").open() as file:
        rows = list(csv.DictReader(file))
    for kind in ("get", "put"):
        slowest_ms = max(float(row["latency_ms"]) for row in rows if row["kind"] == kind)
        assert figures_in(output, f"{kind} max, ms") == [[pytest.approx(slowest_ms, rel=0.01)]]
    assert {(row["mode"], row["load"], row["retries"]) for row in rows} == {("deployed", "300+100", "0")}


@pytest.mark.slow
@needs("go", "git")
def test_a_commit_and_etcd_take_turns_in_both_modes(output_of):
    program = etcd.installed_program() or path_of("etcd")
    output = output_of(f"bench.steady.__main__ {TINY} --loads 300+100 mix@64 --against HEAD --etcd {program}")
    rates = figures_in(output, "answers a second")
    assert [len(each) for each in rates] == [3] * 4
    assert min(map(min, rates)) > 0
    assert output.count("| this checkout / HEAD | this checkout / etcd ") == 4


@pytest.mark.slow
@needs("go")
def test_a_deployed_etcd_needs_its_token_and_its_answers_are_checked(tmp_path):
    items = VersionedItems(tmp_path, COUNT, random_text())
    with etcd.started_etcd(etcd.installed_program() or path_of("etcd"), tmp_path, is_deployed=True) as server:
        flags = flags_for_etcd(server)
        with pytest.raises(ConnectionError, match="refused a call"):
            fill([*flags, "-secret="], items, COUNT)
        fill(flags, items, COUNT)
        for number in range(COUNT):
            items.acknowledge(number)
        with pytest.raises(WrongItemsError, match="stale"), generating(flags, items, COUNT, ONE_CLIENT):
            pass


@pytest.mark.rotating
@needs("go")
@pytest.mark.parametrize("job", JOBS)
def test_a_deployed_cluster_is_measured_before_and_beside_a_job(output_of, job):
    output = output_of(f"bench.steady.__main__ {TINY} --modes deployed --loads 300+100 --beside {job}")
    assert re.findall(r"300\+100, (.*?) \|", output) == [f"before a {job}", f"beside a {job}"]
    assert min(figures_in(output, "answers a second")) > [0]


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ("--loads 0+0", "neither GETS"),
        ("--loads scan@4", "neither GETS"),
        ("--stores 10", "at least 2000"),
        ("--seconds nan", "above 0"),
        ("--etcd absent", "not a program"),
        ("--etcd --beside split", "not allowed with"),
        ("--trace absent/trace", "cannot be written"),
    ],
)
def test_a_run_that_cannot_work_is_refused(arguments, message, monkeypatch, capsys):
    monkeypatch.setattr(sys, "argv", ["bench", *arguments.split()])
    with pytest.raises(SystemExit):
        main()
    assert message in capsys.readouterr().err


@pytest.mark.slow
@needs("go")
def test_the_generator_is_formatted_and_passes_vet():
    tools = subprocess.check_output(["go", "env", "GOROOT"], text=True).strip()
    assert subprocess.check_output([f"{tools}/bin/gofmt", "-d", SOURCE], text=True) == ""
    subprocess.run(["go", "vet"], cwd=SOURCE, check=True)
