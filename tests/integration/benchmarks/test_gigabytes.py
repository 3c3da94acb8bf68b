"""The benchmark of data sizes measures, finds lost items and leaves nothing behind."""

import os
import signal
import subprocess
import sys
import uuid
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest

from bench.gigabytes.__main__ import main
from bench.gigabytes.items import Items, WrongItemsError, item_of, key_of
from bench.gigabytes.ratios import ratios
from bench.gigabytes.steps import STEPS
from bench.harness.calls import call, prepare
from tests.support.sources import ROOT

needs_linux = pytest.mark.skipif(sys.platform != "linux", reason="it reads /proc")


@contextmanager
def benchmark(folder):
    """A tiny run, which must leave neither files nor processes."""
    command = [sys.executable, "-m", "bench.gigabytes", "--sizes=0.002", "--seconds=1", "--idle-seconds=1"]
    variables = os.environ | {"TMPDIR": str(folder)}
    with subprocess.Popen(command, cwd=ROOT, env=variables, stdout=subprocess.PIPE, text=True) as process:
        try:
            yield process
        finally:
            process.terminate()
    assert not list(folder.iterdir())
    for path in Path("/proc").glob("[0-9]*/cmdline"):
        with suppress(OSError):
            assert bytes(folder) not in path.read_bytes()


@pytest.mark.slow
@needs_linux
@pytest.mark.timeout(400)
def test_every_step_prints_a_figure(tmp_path):
    with benchmark(tmp_path) as process:
        output = process.communicate()[0]
    assert {"load", *STEPS} <= {line.partition(" ")[0] for line in output.splitlines()}
    assert output.count("all 2,000 items are there") == 4
    assert output.count("major page faults") == output.count("; CPU ") > 0
    assert "idle rebuild / synced copy, at 0.002 GB" in output
    assert process.returncode == ("MISSED" in output)


@pytest.mark.slow
@needs_linux
@pytest.mark.parametrize(("number", "code"), [(signal.SIGINT, 130), (signal.SIGTERM, 1)])
def test_an_interrupted_run_cleans_up(tmp_path, number, code):
    with benchmark(tmp_path) as process:
        assert any(line.startswith("load") for line in process.stdout)
        process.send_signal(number)
        assert process.wait() == code


@pytest.mark.parametrize(
    ("arguments", "message"),
    [("--sizes=1e9", "set TMPDIR"), ("--sizes=0", "at least"), ("--sizes=nan", "at least"), ("--seconds=0", "than 0")],
)
def test_a_run_that_cannot_work_is_refused(arguments, message, capsys):
    with pytest.raises(SystemExit):
        main([arguments])
    assert message in capsys.readouterr().err


def test_only_ratios_of_measured_figures_are_judged():
    runs = {0.2: {"backup": 2, "restore": 2, "heap": 50}, 2.0: {"backup": 23, "restore": 25, "disk": 6, "split": 1}}
    assert [(each.name, each.value, each.holds) for each in ratios(runs, {"disk": 8})] == [
        ("backup, 2 GB / 0.2 GB", 11.5, True),
        ("restore, 2 GB / 0.2 GB", 12.5, False),
        ("disk at rest / the other commit's, at 2 GB", 0.75, True),
    ]


@pytest.mark.extended
async def test_the_check_finds_an_older_value_and_a_missing_item(trizone, monkeypatch):
    items = Items(f"items-{uuid.uuid4()}", 60)
    prepare(trizone, items.table)
    await items.load(trizone)
    sent = await items.overwrite_until_cut(trizone, 60, lambda: None)
    await items.check(trizone, sent)
    call(trizone, "PutItem", {"TableName": items.table, "Item": item_of(7, 0)})
    with pytest.raises(WrongItemsError, match=r"Item 7 .* is wrong"):
        await items.check(trizone, sent)
    call(trizone, "DeleteItem", {"TableName": items.table, "Key": key_of(7)})
    monkeypatch.setattr("bench.gigabytes.items.SAMPLE", 0)
    with pytest.raises(WrongItemsError, match="59 items instead of 60"):
        await items.check(trizone)
    call(trizone, "DeleteTable", {"TableName": items.table})
