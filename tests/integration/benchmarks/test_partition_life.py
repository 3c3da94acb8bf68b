"""The benchmark of a partition's life runs all steps, resumes, judges its limits and finds wrong items."""

import json
import subprocess
import sys

import pytest

from bench.gigabytes.items import WrongItemsError, key_of
from bench.gigabytes.life.__main__ import main
from bench.gigabytes.life.records import StepRecord, limits
from bench.gigabytes.life.steps import STEPS
from bench.harness.calls import call, prepare
from bench.steady.items import TABLE, VersionedItems, word_text
from tests.support.programs import needs
from tests.support.sources import ROOT
from trizone import Cluster


@pytest.mark.slow
@pytest.mark.skipif(sys.platform != "linux", reason="it reads /proc")
@pytest.mark.timeout(400)
@needs("go")
def test_a_run_resumes_and_records_every_step(tmp_path):
    def run(*options):
        command = [sys.executable, "-m", "bench.gigabytes.life", tmp_path, "--seconds=1", "--settle-seconds=0"]
        ended = subprocess.run([*command, *options], cwd=ROOT, capture_output=True, text=True, check=False)
        assert "disk / items" in ended.stdout, ended.stderr
        assert ended.returncode == ("MISSED" in ended.stdout)
        return json.loads((tmp_path / "record.json").read_text())["steps"]

    first, whole = run("--gibibytes=0.002", "--until=serve"), run()
    assert list(whole) == list(STEPS)
    assert first == {name: whole[name] for name in ("load", "overwrite", "serve")}
    assert whole["load"]["item_bytes"] < 0.002 * 2**30 < whole["split"]["item_bytes"]
    assert whole["kill"]["elections"] > 0
    assert whole["kill"]["retried"] > 0
    assert {name: each["restarts"] for name, each in whole.items() if each["restarts"]} == {"kill": 5, "rebuild": 1}
    assert not any(each["mismatches"] or each["is_resumed"] or each["elections"] < 0 for each in whole.values())


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (["new", "--gibibytes=nan"], "must be from"),
        (["new", "--beside=0"], "from 0.01 to 1"),
        (["new", "--from=kill"], "load has not run"),
        (["new", "--against=absent"], "no readable record"),
        (["other"], "no readable record"),
        (["begun", "--gibibytes=2"], "has a run of 1 GiB"),
        (["huge"], "the run needs"),
    ],
)
def test_a_run_that_cannot_work_is_refused(arguments, message, tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    files = {"other/notes": 0, "begun/record.json": 2**30, "huge/record.json": 2**60}
    for name, size in files.items():
        (tmp_path / name).parent.mkdir()
        (tmp_path / name).write_text(json.dumps({"partition_bytes": size}))
    with pytest.raises(SystemExit):
        main(arguments)
    assert message in capsys.readouterr().err
    assert not (tmp_path / "new").exists()


def step(**figures):
    none = dict.fromkeys(("elections", "restarts", "mismatches", "retried", "is_resumed"), 0)
    return StepRecord(**dict.fromkeys(StepRecord.__struct_fields__, 1) | none | figures)


def test_only_what_exceeds_a_limit_is_missed():
    large = {
        "load": step(item_bytes=10, cpu_seconds=15, heap_bytes=2.1),
        "overwrite": step(restarts=1, slowest_seconds=4, retried=1),
        "serve": step(item_bytes=10, cpu_seconds=2),
        "kill": step(elections=1, restarts=5, slowest_seconds=4, retried=1, disk_bytes=3),
        "rebuild": step(restarts=1, mismatches=1),
        "scrub": step(cpu_seconds=2, rounds=1.5),
        "backup": step(item_bytes=10, cpu_seconds=16),
        "split": step(elections=1, disk_bytes=3, heap_bytes=3, is_resumed=True),
    }
    assert [each.name for each in limits(large, dict.fromkeys(large, step())) if not each.holds] == [
        "load: heap / the smaller run's",
        "overwrite: restarts",
        "overwrite: retried",
        "overwrite: slowest request / a second",
        "serve: CPU for a request / the smaller run's",
        "kill: disk / items",
        "rebuild: mismatches",
        "backup: CPU for a GB / the smaller run's",
        "split: elections",
    ]


@pytest.mark.rotating
async def test_the_check_finds_an_unacknowledged_an_older_and_a_missing_item(tmp_path):
    items = VersionedItems(tmp_path, 80, word_text())
    with Cluster() as cluster:
        endpoint = cluster.endpoint
        prepare(endpoint, TABLE)
        await items.put_all(endpoint, items.absent(60))
        await items.check(endpoint)
        call(endpoint, "PutItem", {"TableName": TABLE, "Item": items.item_of(7, 2)})
        with pytest.raises(WrongItemsError, match=r"Item 7 .* is wrong"):
            await items.check(endpoint)
        await items.check(endpoint, was_interrupted=True)
        call(endpoint, "PutItem", {"TableName": TABLE, "Item": items.item_of(7, 1)})
        with pytest.raises(WrongItemsError, match=r"Item 7 .* is wrong"):
            await items.check(endpoint, was_interrupted=True)
        call(endpoint, "DeleteItem", {"TableName": TABLE, "Key": key_of(7)})
        with pytest.raises(WrongItemsError, match="59 items instead of 60"):
            await items.check(endpoint)
