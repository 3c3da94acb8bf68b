"""Which requests get a trial. A rerun is spared only where its fault cannot change anything."""

import json
from dataclasses import replace

import pytest

from trizone.testing.check.candidates import candidates
from trizone.testing.check.model import ItemEffect, Origin, RecordedRun
from trizone.testing.check.recording.exchanges import exchange_of, members_of, values_of

KEY = {"id": {"S": "a"}}
ORIGIN = Origin(file="app.py", line=1, call="1")
SOUGHT = {"S": "a team whose name is too long to be recorded whole"}
OTHER = {"S": "another team"}


def exchange(operation, **request):
    body, members = members_of(operation, json.dumps({"TableName": "users", **request}).encode())
    return exchange_of(operation, body, members, {"users": ["id"], "users/by-team": []}, ORIGIN)


def proposed(kind, *exchanges):
    run = RecordedRun(list(exchanges), "passed")
    return [each for each in candidates("test", run, {}) if each.kind == kind and each.trial]


@pytest.mark.parametrize(
    ("update", "condition", "trials"),
    [
        ("SET a = :x", "attribute_exists(id)", 0),
        ("SET a = :x", "attribute_not_exists(a)", 1),
        ("SET a = :x", "attribute_exists(a.b)", 1),
        ("SET a = :x remove b", "attribute_exists(b)", 1),
        ("DELETE a :x", "attribute_exists(a)", 1),
        ("ADD a :x", "attribute_exists(id)", 1),
    ],
)
def test_a_reply_is_lost_only_if_the_retry_may_differ(update, condition, trials):
    request = {"UpdateExpression": update, "ConditionExpression": condition}
    write = exchange("UpdateItem", Key=KEY, ExpressionAttributeValues={":x": {"SS": ["x"]}}, **request)
    assert len(proposed("lost-reply", write)) == trials


@pytest.mark.parametrize(
    ("sought", "before", "after", "trials"),
    [
        (SOUGHT, {}, {"team": OTHER}, 0),
        (SOUGHT, {"team": OTHER}, {}, 0),
        (SOUGHT, {}, {"team": SOUGHT}, 1),
        (SOUGHT, {"team": SOUGHT}, {"team": OTHER}, 1),
        (SOUGHT, {}, {"long": {"L": [OTHER] * 300}, "team": SOUGHT}, 1),
        ({"N": "1.0"}, {}, {"team": {"N": "1"}}, 1),
    ],
)
def test_an_index_lags_only_after_a_write_that_the_query_may_see(sought, before, after, trials):
    write = exchange("PutItem", Item=KEY)
    request = {"KeyConditionExpression": "team = :team", "ExpressionAttributeValues": {":team": sought}}
    query = exchange("Query", IndexName="by-team", **request)
    assert proposed("stale-read", write, query), "without its effects, any write may matter"
    write.effects = [ItemEffect(write.keys[0], "users", [], values_of(before), values_of(after), {}, None, [])]
    assert len(proposed("stale-read", write, query)) == trials


def test_the_blame_for_a_generator_that_the_test_has_made_stays_on_the_stack():
    read = replace(exchange("GetItem", Key=KEY), origin=replace(ORIGIN, forwarders=1, consumers=1))
    (candidate,) = proposed("stale-read", exchange("PutItem", Item=KEY), read)
    assert (candidate.depth, candidate.depth_max) == (0, 0)
