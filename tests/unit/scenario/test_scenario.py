"""Scenario files, and the verdicts on histories with known defects."""

import re
from pathlib import Path

import orjson
import pytest

from trizone.cluster.faults.model import Fault
from trizone.errors import CommandError
from trizone.scenario.chronicle import FaultSpan
from trizone.scenario.definition import Expectations, Scenario, TimedFault, read_scenario, shipped
from trizone.scenario.durability import EMPTY_START, UNKNOWN_START, TableContent, TableStart, audit
from trizone.scenario.history import calls_of, seen
from trizone.scenario.verdicts import ScenarioRun, checks_of

KEY = {"id": {"S": "a"}}
OK, LOST, THROTTLED, REFUSED = (
    {},
    None,
    {"__type": "x#ThrottlingException"},
    {"__type": "x#ConditionalCheckFailedException"},
)
ADD = (
    "UpdateItem",
    {"TableName": "t", "Key": KEY, "UpdateExpression": "ADD n :n", "ExpressionAttributeValues": {":n": {"N": "1"}}},
)
ADD_ONCE = ("TransactWriteItems", {"TransactItems": [{"Update": ADD[1]}], "ClientRequestToken": "token"})
DELETE = ("DeleteItem", {"TableName": "t", "Key": KEY})


def item(number):
    return KEY | {"n": {"N": str(number)}}


def put(number):
    return "PutItem", {"TableName": "t", "Item": item(number)}


def calls(steps, seconds=0.5):
    """One request begins each second."""
    return calls_of(
        seen(at, at + seconds, operation, orjson.dumps(body), None if reply is None else orjson.dumps(reply))
        for at, ((operation, body), reply) in enumerate(steps)
    )


def verdict(history, stored, start=EMPTY_START):
    found = audit(history, {"t": TableContent(["id"], [] if stored is None else [item(stored)], start)})
    return "lost" if found.lost else "twice" if found.repeated else "fine" if found.checked else "unchecked"


@pytest.mark.parametrize(
    ("steps", "verdicts"),
    [
        ([(put(1), OK), (put("2.0"), OK)], {2: "fine", 1: "lost", None: "lost"}),
        ([(put(1), OK), (put(2), LOST)], {1: "fine", 2: "fine", None: "lost"}),
        ([(put(1), OK), (put(2), THROTTLED)], {1: "fine", 2: "lost"}),
        ([(put(1), OK), (DELETE, OK)], {None: "fine", 1: "lost"}),
        ([(put(5), OK), (ADD, OK), (ADD, OK)], {7: "fine", 6: "lost"}),
        ([(ADD, LOST), (ADD, OK)], {1: "fine", 2: "twice", None: "lost"}),
        ([(ADD, LOST), (ADD, REFUSED)], {1: "fine", None: "fine"}),
        ([(ADD_ONCE, LOST), (ADD_ONCE, OK), (ADD_ONCE, OK)], {1: "fine", 2: "twice"}),
        ([(put(1), OK), (("DeleteTable", {"TableName": "t"}), OK)], {None: "unchecked"}),
        ([(put(1), OK), (("ExecuteStatement", {"Statement": "DELETE FROM t WHERE id='a'"}), OK)], {None: "unchecked"}),
    ],
)
def test_items_are_compared_with_the_acknowledged_writes(steps, verdicts):
    assert {stored: verdict(calls(steps), stored) for stored in verdicts} == verdicts


def test_overlapping_writes_may_apply_in_any_order():
    assert verdict(calls([(put(1), OK), (put(2), OK)], seconds=5), 1) == "fine"
    assert verdict(calls([(put(1), OK), (ADD, OK)], seconds=5), 1) == "unchecked"
    assert verdict(calls([(ADD, OK), (ADD, OK)], seconds=5), 1) == "lost"


def failures(steps, timeline=(), spans=(), exit_code=0, **expect):
    scenario, history = Scenario("", "", 10, {}, timeline, Expectations(**expect)), calls(steps)
    run = ScenarioRun(scenario, 0, 10, exit_code, spans, [], history, audit(history, {}))
    return [each.observed for each in checks_of(run) if not each.passed]


def test_a_pause_includes_the_retries():
    steps = [(put(1), THROTTLED), (put(1), LOST), (put(1), OK), (put(1), OK)]
    assert failures(steps, write_pause_under=3) == []
    assert failures(steps, write_pause_under=2) == ["the longest of 2 took 2.50 s"]


def test_an_unprocessed_member_is_abandoned_unless_it_is_sent_again():
    first, second = ({"PutRequest": {"Item": {"id": {"S": name}}}} for name in "ab")
    steps = [(("BatchWriteItem", {"RequestItems": {"t": [first, second]}}), {"UnprocessedItems": {"t": [second]}})]
    assert failures(steps, abandoned_max=0) == ["1 of 2, first a PutItem"]
    assert failures([*steps, (("BatchWriteItem", {"RequestItems": {"t": [second]}}), OK)], abandoned_max=0) == []


def test_a_run_that_tests_nothing_fails():
    fault = Fault("throttle")
    assert failures([], read_pause_under=1, nothing_lost=True) == ["it made no reads", "0 items checked"]
    assert failures([], [TimedFault(1, fault)], exit_code=3) == [
        "it ended with exit code 3",
        "it ended before throttle",
    ]
    assert failures([], [TimedFault(1, fault)], [FaultSpan("throttle", 1, 2, hits=0)]) == [
        "no request matched throttle"
    ]


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        ("", "missing required field `seconds`"),
        ("seconds = \n", "line 1"),
        ("seconds = 5\nexpect.nothing_lots = true", "unknown field `nothing_lots`"),
        ("seconds = 5\n[[fault]]\nat = 5", "fault 1: at must be"),
        ("seconds = 5\n[[fault]]\nkind = 'kill'", "fault 1: The fault kill needs a node"),
    ],
)
def test_a_wrong_file_is_refused(tmp_path, text, problem):
    (tmp_path / "s.toml").write_text(text)
    with pytest.raises(CommandError, match=problem):
        read_scenario(str(tmp_path / "s.toml"))


def test_the_shipped_and_documented_scenarios_are_valid(tmp_path):
    page = (Path(__file__).parents[3] / "docs/using/scenarios.md").read_text()
    (tmp_path / "s.toml").write_text(re.search(r"```toml\n(.*?)```", page, re.DOTALL)[1])
    assert [bool(read_scenario(name).timeline) for name in (*shipped(), str(tmp_path / "s.toml"))] == [True] * 8


@pytest.mark.parametrize(
    ("steps", "result"), [([(ADD, OK)], "undecided"), ([(put(6), OK), (ADD, OK)], "passed"), ([(put(1), OK)], "failed")]
)
def test_an_item_that_may_be_older_than_the_run_is_judged_only_after_a_put(steps, result):
    items = audit(calls(steps), {"t": TableContent(["id"], [item(7)], UNKNOWN_START)})
    scenario = Scenario("", "", 10, {}, [], Expectations(nothing_lost=True))
    *_, check = checks_of(ScenarioRun(scenario, 0, 10, 0, [], [], [], items))
    assert (check.result, any("0.500000 Put" in each for each in check.proofs)) == (result, result == "failed")


@pytest.mark.parametrize("is_whole", [True, False])
@pytest.mark.parametrize(
    ("steps", "verdicts"),
    [
        ([(ADD, LOST), (ADD, OK)], {1: "lost", 5: "lost", 6: "fine", 7: "twice"}),
        ([(put(1), LOST)], {5: "fine", 1: "fine", None: "lost"}),
    ],
)
def test_an_older_item_is_judged_from_its_value_at_the_start(steps, verdicts, is_whole):
    start = TableStart([item(5)], is_whole)
    assert {stored: verdict(calls(steps), stored, start) for stored in verdicts} == verdicts


def test_a_deleted_table_has_lost_its_values_at_the_start():
    history = calls([(("DeleteTable", {"TableName": "t"}), OK), (ADD, OK)])
    assert verdict(history, 1, TableStart([item(5)], is_whole=True)) == "fine"


def test_only_created_and_written_tables_count_as_the_programs():
    requests = [
        ("CreateTable", {"TableName": "new"}),
        ("GetItem", {"TableName": "read", "Key": KEY}),
        ("TransactWriteItems", {"TransactItems": [{"Update": ADD[1]}, {"ConditionCheck": {"TableName": "read"}}]}),
        ("ExecuteStatement", {"Statement": "DELETE FROM other WHERE id='a'"}),
    ]
    assert [call[0].changed_tables for call in calls((each, OK) for each in requests)] == [
        {"new"},
        set(),
        {"t"},
        {"other"},
    ]
