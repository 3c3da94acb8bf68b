"""What holds for all tests."""

import gc
import os
from collections.abc import Iterator

import pytest
from hypothesis import HealthCheck, settings

from tests.support.programs import require
from tests.support.scratch import scratch_space

pytest_plugins = ["tests.tiers.plugin", "tests.support.unforeseen"]

os.environ["AWS_EC2_METADATA_DISABLED"] = "true"
gc.set_threshold(50_000)  # as in the services


@pytest.hookimpl(tryfirst=True)
def pytest_configure(config: pytest.Config) -> None:
    """Every run tries the same examples, unless `--hypothesis-seed` asks for others. Their duration is not judged."""
    is_fixed = config.getoption("hypothesis_seed", None) is None
    settings.register_profile("all", deadline=None, derandomize=is_fixed, suppress_health_check=[HealthCheck.too_slow])
    settings.register_profile("quick", settings.get_profile("all"), max_examples=25)
    settings.load_profile("all")


def pytest_runtest_setup(item: pytest.Item) -> None:
    """Skip a test that lacks a program. This comes after pytest's own `skipif`, and before the test's fixtures."""
    for marker in item.iter_markers("needs"):
        require(*marker.args)


@pytest.fixture(autouse=True)
def _scratch() -> Iterator[None]:
    with scratch_space():
        yield


def pytest_collection_finish() -> None:
    """Thousands of collected tests live to the end. Every full garbage collection would visit them again."""
    gc.freeze()
