"""Tests of wrappers.py."""

import wrappers
from shop_tests import NAMES, each, empty, filled, stored


@each(wrappers.LISTERS)
def test_listing(program, filled):
    assert program() == NAMES


@each([wrappers.write_all, wrappers.write_once])
def test_writing(program, empty):
    program(NAMES)
    assert stored("sk") == NAMES


@each(wrappers.COUNTERS)
def test_counting(program, filled):
    program()
    assert stored("n") == [1, 0, 0, 0]
