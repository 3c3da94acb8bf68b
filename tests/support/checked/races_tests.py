"""Tests of races.py, none of which makes two calls at once."""

import asyncio
import inspect

import races
from shop import table
from shop_tests import each, empty, filled, stored


@each(races.ADDERS)
def test_adding(program, filled):
    result = program({"name": "a"})
    if inspect.iscoroutine(result):
        asyncio.run(result)
    assert stored("n") == [1, 0, 0, 0]


@each(races.CHANGERS + races.CREATORS)
def test_writing(program, filled):
    before = table.scan()["Items"]
    program()
    assert table.scan()["Items"] != before
