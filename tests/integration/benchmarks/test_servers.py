"""The benchmark of real servers measures every load and job, applies its limits, and leaves nothing behind."""

import json
import os
import signal
import subprocess
import sys
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path

import pytest

from bench.servers import report
from bench.servers.__main__ import main
from bench.servers.host import missing
from bench.servers.options import GROUPS
from tests.support.programs import require
from tests.support.sources import ROOT


@pytest.fixture(scope="module")
def kept(tmp_path_factory):
    """The folder of the loaded data, on a machine that can run the benchmark."""
    require("unshare", "gcc")
    if missing() or subprocess.run(["unshare", "--mount", "--net", "true"], check=False).returncode:
        pytest.skip("it needs root, namespaces, FUSE, loop devices and a compiler")
    return tmp_path_factory.mktemp("kept")


@contextmanager
def benchmark(folder, kept, *arguments):
    """A tiny run, which must leave no files, processes or loop devices."""
    sizes = ["--items=3000", "--indexed-items=200", "--seconds=0.2", f"--keep={kept}", f"--json={kept}/found.json"]
    command = [sys.executable, "-m", "bench.servers", *sizes, *arguments]
    variables = os.environ | {"TMPDIR": str(folder)}
    hears_interrupts = partial(signal.signal, signal.SIGINT, signal.SIG_DFL)  # a background shell ignores them
    with subprocess.Popen(
        command, preexec_fn=hears_interrupts, cwd=ROOT, env=variables, stdout=subprocess.PIPE, text=True
    ) as process:
        try:
            yield process
        finally:
            process.terminate()
    assert not list(folder.iterdir())
    for path in (*Path("/proc").glob("[0-9]*/cmdline"), *Path("/sys/block").glob("loop*/loop/backing_file")):
        with suppress(OSError):
            assert bytes(folder) not in path.read_bytes()


def measured(folder, kept, *arguments):
    with benchmark(folder, kept, *arguments) as process:
        process.communicate()
    assert process.returncode == 0
    return json.loads((kept / "found.json").read_text())["summaries"][str(ROOT)]


@pytest.mark.slow
@pytest.mark.timeout(400)
def test_every_load_runs_over_delayed_links_once_the_leaders_have_settled(tmp_path, kept):
    found = measured(tmp_path, kept, "--only=loads", "--round-trip-ms=10")
    assert [name for name, each in found.items() if each["items"] and not each["failures"]] == GROUPS["loads"]
    assert found["gets"]["checkpoints"] < found["puts"]["checkpoints"]
    assert found["puts"]["p50_ms"] > 10
    assert found["puts"]["written_kb_per_item"] > 3


@pytest.mark.slow
@pytest.mark.timeout(800)
def test_every_job_finishes_on_cold_data(tmp_path, kept):
    found = measured(tmp_path, kept, "--only=jobs", "--no-settle", "--job-seconds=120")
    assert [name for name, each in found.items() if each["items"] and "unfinished" not in each] == GROUPS["jobs"]
    assert found["scrub"]["read_kb_per_item"] > 3
    assert found["split"]["new_partitions"] == 2
    assert found["new-index"]["new_partitions"] == 3


@pytest.mark.slow
def test_an_interrupted_run_cleans_up(tmp_path, kept):
    with benchmark(tmp_path, kept, "--only=gets", "--seconds=60") as process:
        assert any("served after" in line for line in process.stdout)
        groups = list(Path("/sys/fs/cgroup").rglob(f"trizone-{process.pid}-*"))
        process.send_signal(signal.SIGINT)
        assert process.wait() == 130
    assert [group.exists() for group in groups] == [False] * 3


@pytest.mark.parametrize(
    ("argument", "message"),
    [
        ("--only=stream", "set --indexed-items"),
        ("--items=500", "at least"),
        ("--seconds=nan", "between"),
        ("--set=scrub_interval", "NAME=VALUE"),
        ("--set=foo=1", "no setting foo"),
        (f"--keep={sys.executable}", "is no folder"),
        ("--json=no/such/file", "no folder"),
    ],
)
def test_a_run_that_cannot_work_is_refused(argument, message, capsys):
    with pytest.raises(SystemExit):
        main([argument])
    assert message in capsys.readouterr().err


@pytest.mark.skipif(sys.platform != "linux", reason="it names Linux alone")
def test_all_that_the_machine_lacks_is_named(monkeypatch, tmp_path):
    monkeypatch.setattr(os, "geteuid", lambda: 1000)
    monkeypatch.setattr("bench.servers.host.DEVICES", {str(tmp_path / "fuse"): "FUSE"})
    monkeypatch.setenv("PATH", str(tmp_path))
    with pytest.raises(SystemExit, match=r"needs root, FUSE .*, a compiler of C23"):
        main([])


def test_figures_are_medians_but_one_rounds_event_is_not_lost():
    rounds = [{"p99_ms": 10, "election_timeouts": 0}, {"p99_ms": 900, "election_timeouts": 1}]
    new = report.summary([*rounds, {"p99_ms": 20, "election_timeouts": 0}])
    assert new == {"p99_ms": 20, "election_timeouts": 1}
    assert report.ratios({"gets": new, "puts": new}, {"gets": {"p99_ms": 80}}) == {"gets": {"p99_ms": 0.25}}
