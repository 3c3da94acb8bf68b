"""Tests of `other_clients`."""

import other_clients as programs
from other_clients import run
from shop_tests import NAMES, each, stored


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


def test_saving(filled):
    assert run(programs.save_and_get, 5) == 5


def test_a_model(empty):
    programs.model_write(NAMES)
    assert programs.model_list() == NAMES
