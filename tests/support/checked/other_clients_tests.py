"""Tests of `other_clients`."""

import asyncio

import aioboto3

import other_clients as programs
from other_clients import run
from shop_tests import NAMES, each, empty, filled, stored


@each([programs.write_once, programs.write_with_the_writer])
def test_writing(program, empty):
    run(program, NAMES)
    assert stored("sk") == NAMES


@each([programs.list_one_page, programs.list_all])
def test_listing(program, filled):
    assert run(program) == NAMES


def test_paging(filled):
    assert run(programs.page_and_token) == (NAMES, None)


def test_counting(filled):
    run(programs.count)
    programs.model_count()
    programs.model_count_and_swallow()
    assert stored("n") == [3, 0, 0, 0]


def test_reading_and_writing(filled):
    async def count_twice():
        async with aioboto3.Session().resource("dynamodb", "us-east-1") as resource:
            table = await resource.Table("shop")
            await programs.count_blindly(table)
            await programs.count_under_a_lock(table, asyncio.Lock())

    asyncio.run(count_twice())
    programs.model_count_blindly()
    assert stored("n") == [3, 0, 0, 0]


def test_saving(filled):
    assert run(programs.save_and_get, 5) == 5


def test_a_model(empty):
    programs.model_write(NAMES)
    assert programs.model_list() == NAMES
