"""The fixtures of these tests."""

from tests.unit.cluster.requests.executors import make

__all__ = ["make"]
