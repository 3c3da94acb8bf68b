"""Runs a benchmark's program in this process, where its fixed sizes can be replaced."""

import sys
from importlib import import_module

import pytest

from tests.support.sources import ROOT

SHARED_SIZES = {
    "bench.harness.requests.ITEMS": 50,
    "bench.harness.requests.PREPARED": 50,
    "bench.harness.requests.QUERY_PARTITIONS": 2,
    "bench.harness.server.SETTLE_S": 0.5,
}


@pytest.fixture
def output_of(monkeypatch, capfd):
    """A function that runs a command, as `python -m` takes it, with other constants in the command's module."""
    if sys.platform != "linux":
        pytest.skip("benchmarks read /proc")
    monkeypatch.chdir(ROOT)
    for name, size in SHARED_SIZES.items():
        monkeypatch.setattr(name, size)

    def run(command, *, has_target=False, **constants):
        monkeypatch.setattr(sys, "argv", command.split())
        program = import_module(sys.argv[0])
        for name, value in constants.items():
            monkeypatch.setattr(program, name, value)
        try:
            status = program.main()
        except SystemExit as ended:
            status = ended.code
        assert not status or (has_target and status == 1)
        return capfd.readouterr().out

    return run
