"""A cluster for all tests of stacks, and a stack for each."""

import pytest

from tests.integration.stacks.driver import StackDriver
from trizone import Cluster
from trizone.dynamo.errors import validation
from trizone.router.stacks.calls import StackCalls


@pytest.fixture(scope="package")
def cluster():
    with Cluster(lazy_partitions=False) as running:
        yield running


@pytest.fixture
def stack(cluster):
    return StackDriver(cluster)


@pytest.fixture
def refuse(monkeypatch):
    """Makes the engine's first request with this text fail."""
    invoke, texts = StackCalls.invoke, []

    async def failing(self, name, request, fixed_id=""):
        if texts and texts[0] in f"{name} {request}":
            raise validation(f"refused: {texts.pop()}")
        return await invoke(self, name, request, fixed_id)

    monkeypatch.setattr(StackCalls, "invoke", failing)
    return texts.append
