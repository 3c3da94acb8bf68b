"""The test of `endless`, and a test that must still be checked after it."""

import batches
import endless
from shop_tests import empty, stored


def test_spinning(empty):
    endless.spin()


def test_writing(empty):
    batches.write_and_forget("ab")
    assert stored("sk") == ["a", "b"]
