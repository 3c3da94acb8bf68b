"""Seeds that no run has had before, shared among all scenarios until the soak's deadline."""

import subprocess
import sys
import time

import pytest

from tests.simulation.__main__ import SCENARIOS
from tests.tiers.plans import CORES

DEFAULT_S = 60


@pytest.mark.soak
@pytest.mark.timeout(0)
@pytest.mark.parametrize("scenario", SCENARIOS)
def test_fresh_seeds_break_no_guarantee(scenario, request):
    """A failure prints the command that replays its seed."""
    deadline, tests = request.config.option.deadline, request.session.items
    seconds = (deadline - time.time()) / (len(tests) - tests.index(request.node)) if deadline else DEFAULT_S
    options = {"scenario": scenario, "first": int(time.time()) * 100, "count": 10_000, "limit": seconds}
    arguments = [f"--{name}={value}" for name, value in options.items()]
    command = [sys.executable, "-m", "tests.simulation", f"--workers={CORES}", *arguments]
    assert subprocess.run(command).returncode == 0
