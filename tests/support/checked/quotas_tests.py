"""Tests of quotas.py. They have room for two calls at first, and reach the limit only later."""

import pytest

import quotas
from shop_tests import each, empty

LIMIT = 8


def test_a_refusal_amid_other_calls(empty):
    for _ in range(LIMIT):
        quotas.add_or_raise("ada", LIMIT)
    with pytest.raises(PermissionError):
        quotas.add_or_raise("ada", LIMIT)
    quotas.add_or_raise("bob", LIMIT)


def test_filling_without_a_refusal(empty):
    for _ in range(3):
        quotas.add_if_there_is_room("ada", 3)
    assert quotas.count("ada") == 3


@each([quotas.add_to_a_counter, quotas.add_with_a_condition])
def test_a_counter(program, empty):
    for _ in range(5):
        program("ada", 4)
    assert quotas.used("ada") == 4
