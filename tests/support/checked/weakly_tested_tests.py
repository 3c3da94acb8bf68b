"""Tests of weakly_tested.py."""

import pages
import weakly_tested
from shop import key, table
from shop_tests import NAMES, each, empty, filled, stored


@each([*weakly_tested.WITH_ONE_ITEM, pages.list_in_a_loop])
def test_one_item(program, empty):
    table.put_item(Item=key("a"))
    assert program()


def test_that_sets_up_through_the_application(empty):
    weakly_tested.enter_job()
    weakly_tested.finish_job_at_night()
    assert stored("sk") == ["job", "result"]


@each([weakly_tested.unordered, weakly_tested.only_the_last_page, pages.list_with_the_paginator])
def test_that_expects_a_mocks_order(program, filled):
    assert program() == NAMES[::-1]


@each([weakly_tested.count_plainly, weakly_tested.count_with_a_random_value])
def test_parallel_requests(program, filled):
    assert weakly_tested.in_any_order(program) == 4


@each(weakly_tested.RETRYING)
def test_retrying(program, empty):
    program(NAMES)
    assert stored("sk") == NAMES
