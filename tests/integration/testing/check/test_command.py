"""`trizone run --check` on a program of which it sees only the requests."""

import shlex
import sys

import pytest

from tests.support.checked.running import check
from tests.support.suites.running import run_python

pytestmark = [pytest.mark.slow, pytest.mark.timeout(600)]
RUN = ("trizone", "run", "--check")


def check_programs(folder, *names):
    return check(folder, "--", sys.executable, "whole_program.py", *names, command=RUN)


def shapes(checked):
    confirmed = (each for each in checked.report["findings"] if each["confirmed"])
    return {(each["kind"], each["table"], each["operation"], each["expression"]) for each in confirmed}


def test_bugs_are_named_by_table_operation_and_expression(tmp_path):
    checked = check_programs(tmp_path, "write_and_forget", "list_one_page", "count_by_adding", "count_and_swallow")
    assert shapes(checked) == {
        ("unprocessed", "shop", "BatchWriteItem", ""),
        ("short-page", "shop", "Query", "#n0 = :v0"),
        ("lost-reply", "shop", "UpdateItem", "ADD n :one"),
        ("conflict", "shop", "TransactWriteItems", "ADD n :one"),
    }, checked.output
    assert checked.code == 1
    repeat = next(each["repeat"] for each in checked.report["findings"] if each["kind"] == "short-page")
    assert "1 confirmed" in run_python(tmp_path, *shlex.split(repeat)).stdout


def test_correct_programs_pass(tmp_path):
    checked = check_programs(
        tmp_path, "write_or_raise", "list_in_a_loop", "count_with_a_request_id", "count_in_a_transaction"
    )
    assert (shapes(checked), checked.code) == (set(), 0), checked.output


def test_a_command_that_fails_anyway_is_not_checked(tmp_path):
    checked = check_programs(tmp_path, "list_one_page", "no_such_program")
    assert (checked.code, checked.report) == (1, {})
    assert "fails without any fault" in checked.output
