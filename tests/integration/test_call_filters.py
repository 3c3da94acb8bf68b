"""Nodes serve cold data under the filter of system calls of the current systemd unit, and of the released ones."""

import os
import re
import resource
import subprocess
import sys
import tempfile
from contextlib import contextmanager
from pathlib import Path
from random import Random
from urllib.request import urlopen

import pytest

from tests.integration.operator_tools.launcher.calls import connect, create_table
from tests.support.call_filter import UNITS, under_filter
from tests.support.cold_files import evict
from tests.support.launching import Up, called, pids_of, status_of, trizone_command
from tests.support.sources import HAS_GIT, ROOT
from tests.support.waiting import eventually
from trizone.cluster.system import call_filter

ITEMS = {str(number): Random(number).randbytes(20_000) for number in range(100)}
RELEASES = ("49acb17", "288832b", "81e4d903", "9000b285", "edb68f94", "94c48c3d")
"""Those whose unit forbids `mincore`."""


@contextmanager
def cluster(unit, data):
    """Yield a client. No process may end meanwhile."""
    up = Up("--data", str(data), "--port", "0", command=[*under_filter(unit), *trizone_command("up")])
    try:
        yield connect(up.endpoint())
    finally:
        up.stop()
    assert not [line for line in up.lines if "starting it again" in line]


def fill(client):
    create_table(client)
    for key, value in ITEMS.items():
        client.put_item(TableName="things", Item={"id": {"S": key}, "value": {"B": value}})


def pages_fetched(data):
    nodes = [each for each in status_of(data)["processes"] if each["role"] == "storagenode"]
    pages = "".join(urlopen(f"http://{each['metrics']}/metrics").read().decode() for each in nodes)
    return sum(map(float, re.findall(r"(?m)^trizone_storagenode_pages_read_total (\S+)", pages)))


@pytest.fixture(scope="module")
def data():
    """A stopped cluster's folder, on a disk even where /tmp is in memory."""
    with tempfile.TemporaryDirectory(dir="/var/tmp") as folder:
        kind = subprocess.check_output(["stat", "--file-system", "--format=%T", folder], text=True).strip()
        if kind not in ("ext2/ext3", "xfs", "btrfs"):
            pytest.skip(f"/var/tmp is on {kind}, whose reads cannot be kept from waiting")
        with cluster("released", folder) as client:
            fill(client)
        yield Path(folder)


@pytest.mark.extended
@pytest.mark.parametrize(
    ("unit", "stays_cold"),
    [
        ("released", False),
        ("current", False),
        pytest.param("released", True, marks=pytest.mark.slow),
        pytest.param("current", True, marks=pytest.mark.slow),
    ],
)
def test_cold_pages_are_fetched(data, unit, stays_cold):
    stores = list(data.glob("nodes/*/partitions/*/data.mdb"))
    evict(stores)
    with cluster(unit, data) as client:
        unread = list(ITEMS)

        def read_some():
            for key in [unread.pop() for _ in range(5)]:
                item = client.get_item(TableName="things", Key={"id": {"S": key}}, ConsistentRead=True)["Item"]
                assert item["value"]["B"] == ITEMS[key]
            if stays_cold:
                evict(stores)
            return not unread

        # The pauses let a node look at its page faults, which it does four times a second.
        eventually(read_some, "all items are read", timeout=90, step=0.1)
        assert pages_fetched(data) > 0
        assert "no_prefetch" not in status_of(data)


@pytest.mark.slow
def test_the_status_names_nodes_that_cannot_fetch_and_stays_healthy():
    with tempfile.TemporaryDirectory(dir="/dev/shm") as folder:  # tmpfs has no reads that must not wait
        with cluster("released", folder) as client:
            fill(client)
            note = status_of(folder)["no_prefetch"]
            assert note["nodes"] == sorted(name for name in pids_of(Path(folder)) if name.startswith("us-east"))
            assert "SystemCallFilter=mincore" in note["remedy"]
            assert f"delays all requests.\n  {note['remedy']}" in called("status", "--data", folder).stdout
            assert called("status", "--check", "--wait", "60", "--data", folder).stdout == "healthy\n"
        with cluster("current", folder):
            assert "no_prefetch" not in status_of(folder)


def python_under(unit, program, folder):
    def allow_core_dumps():
        resource.setrlimit(resource.RLIMIT_CORE, (resource.getrlimit(resource.RLIMIT_CORE)[1],) * 2)

    command = [*under_filter(unit), sys.executable, "-c", program]
    return subprocess.run(command, capture_output=True, text=True, cwd=folder, preexec_fn=allow_core_dumps)


@pytest.mark.parametrize(("unit", "answer"), [("current", True), ("released", False)])
def test_the_trial_of_mincore_leaves_no_output_or_core_dump(tmp_path, unit, answer):
    ended = python_under(unit, f"import {call_filter.__name__} as it; print(it.allows_mincore())", tmp_path)
    assert (ended.stdout, ended.stderr, os.listdir(tmp_path)) == (f"{answer}\n", "", [])


def test_a_forbidden_call_only_fails(tmp_path):
    assert "PermissionError" in python_under("current", "import os; os.chown('.', -1, -1)", tmp_path).stderr


def test_no_process_is_started_without_a_filter(monkeypatch):
    if not sys.platform.startswith("linux") or "Seccomp:\t0" not in Path("/proc/self/status").read_text():
        pytest.skip("the tests run under a filter themselves")
    monkeypatch.delattr(subprocess, "Popen")
    assert call_filter.allows_mincore.__wrapped__()


@pytest.mark.parametrize("release", RELEASES)
def test_the_released_unit_stands_for_every_release_up_to_0_6_0(release):
    def restrictions(unit):
        return re.findall(r"(?m)^[A-Z].*", unit.partition("\n[Service]")[2])

    command = ["git", "-C", ROOT, "show", f"{release}:deploy/systemd/trizone@.service"]
    if not HAS_GIT or (shown := subprocess.run(command, capture_output=True, text=True)).returncode:
        pytest.skip("needs earlier releases: use a git clone with its whole history")
    assert restrictions(shown.stdout) == restrictions(UNITS["released"].read_text()) != []
