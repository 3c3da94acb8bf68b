"""The nodes' data of both releases is encrypted in place, although the nodes are killed on the way."""

import json
import lzma
import os
import signal
import sys
import time
from contextlib import suppress
from functools import partial
from pathlib import Path

import pytest

from tests.released.checks import ROOT

HERE = Path(__file__).parent
MARKER = b'{"S":"'
"""Every item has a string attribute, and nothing else on a node has this form."""
SECONDS = 180

pytestmark = [pytest.mark.slow, pytest.mark.timeout(900)]


@pytest.fixture
def checks(monkeypatch):
    monkeypatch.setattr(sys, "path", [str(HERE / "288832b"), *sys.path])
    import check_archives

    return check_archives


def plain_files(nodes):
    return [path for node in nodes for path in node.rglob("*") if path.is_file() and MARKER in path.read_bytes()]


def until(condition):
    deadline = time.monotonic() + SECONDS
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.005)


def kill(node):
    """The launcher starts it again."""
    processes = json.loads((node.parents[1] / "run.json").read_text())["processes"]
    (pid,) = (each["pid"] for each in processes if each["name"] == node.name)
    with suppress(ProcessLookupError):
        os.kill(pid, signal.SIGKILL)


@pytest.mark.parametrize(("release", "name"), [("49acb17", "small"), ("288832b", "split"), ("288832b", "mid-split")])
def test_released_data_is_encrypted_in_place(checks, release, name, tmp_path):
    base, data = checks.base, HERE / release / "data"
    expected = base.parsed(lzma.decompress((data / f"{name}.json.xz").read_bytes()).decode())
    base.unpack(data / f"{name}.tar.xz", tmp_path, same_boot=False)
    nodes = sorted(path.parent for path in tmp_path.glob("data/nodes/*/identity.json"))
    assert plain_files(nodes)
    cluster = base.Cluster(ROOT / ".venv/bin/trizone", tmp_path, list(expected["regions"]), expected["secrets"])
    encrypting = ["--encryption-key-file", str(tmp_path / "data-keys"), "--set", "log_keep_seconds=2"]
    with base.running(cluster, 0, [*expected["arguments"], *encrypting]):
        for node in nodes[:2]:
            until(lambda node=node: any(node.glob("snapshots/*-e.data")))
            assert not (node / "encrypted").exists()
            kill(node)
        until(lambda: all((node / "encrypted").exists() for node in nodes))
    assert not plain_files(nodes)
    with base.running(cluster, 0, [*expected["arguments"], *encrypting]):
        if release == "49acb17":
            assert not checks.settled(lambda: base.differences(expected, base.read_cluster(cluster, expected)), SECONDS)
        else:
            checks.run_commands(cluster, expected["commands"])
            assert not checks.settled(partial(checks.stored_differences, cluster, expected), SECONDS)
