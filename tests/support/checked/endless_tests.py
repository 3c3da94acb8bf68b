"""The test of `endless`, and a test that must still be checked after it."""

import pytest

import batches
import endless
from shop_tests import empty, stored


def test_spinning(empty):
    endless.spin()


@pytest.fixture
def awaited(empty):
    yield
    while stored("sk") != ["a", "b"]:
        sum(range(1_000_000))


def test_cleaning_up(awaited):
    batches.write_and_log("ab")


def test_writing(empty):
    batches.write_and_forget("ab")
    assert stored("sk") == ["a", "b"]
