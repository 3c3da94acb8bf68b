"""What holds for all tests."""

from __future__ import annotations

import gc

import pytest
from hypothesis import settings

# How long an example takes says something of the machine, not of the code: bounds on time belong in benchmarks.
settings.register_profile("trizone", deadline=None, derandomize=True)
settings.load_profile("trizone")


def pytest_configure(config: pytest.Config) -> None:
    """Every run tries the same examples, unless `--hypothesis-seed` asks for others."""
    if config.getoption("hypothesis_seed", None) is not None:
        settings.register_profile("trizone", deadline=None, derandomize=False)


def pytest_collection_finish() -> None:
    """Thousands of collected tests live to the end. Every full garbage collection would visit them again."""
    gc.freeze()
