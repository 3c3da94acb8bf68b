"""Shard lineage: a parent before its children, with few stored positions."""

import pytest

from trizone.dynamo.triggers.cursor import FINISHED, OLDEST, ShardCursor, ShardInfo, latest

# a rolled over into b, which split into c and d; x has always been open.
SHARDS = [
    ShardInfo("a"),
    ShardInfo("b", "a"),
    ShardInfo("c", "b", "7"),
    ShardInfo("d", "b", "8"),
    ShardInfo("x", "", "9"),
]


def cursor_at(positions, shards=SHARDS):
    cursor = ShardCursor(positions)
    cursor.update(shards)
    return cursor


@pytest.mark.parametrize(
    ("positions", "ready"),
    [
        ({}, {"a": OLDEST, "x": OLDEST}),
        ({"a": "3", "x": "5"}, {"a": "3", "x": "5"}),
        ({"a": FINISHED}, {"b": OLDEST, "x": OLDEST}),
        ({"b": "4"}, {"b": "4", "x": OLDEST}),
        ({"b": FINISHED, "c": "6"}, {"c": "6", "d": OLDEST, "x": OLDEST}),
    ],
)
def test_a_shard_is_ready_once_its_parent_is_done(positions, ready):
    assert cursor_at(positions).ready() == ready


def test_an_expired_parent_holds_its_child_back_only_if_it_was_left_unfinished():
    assert cursor_at({}, SHARDS[1:2]).ready() == {"b": OLDEST}
    assert cursor_at({"a": "3"}, SHARDS[1:2]).ready() == {"a": "3"}
    assert cursor_at({"a": FINISHED}, SHARDS[1:2]).positions == {}


def test_an_unfinished_shard_that_has_expired_holds_back_its_distant_descendants():
    assert cursor_at({"a": "3"}, SHARDS[2:]).ready() == {"a": "3", "x": OLDEST}


def test_positions_do_not_grow_with_rollovers():
    shards, cursor = [ShardInfo("0")], ShardCursor()
    for number in range(1, 200):
        cursor.positions[shards[-1].id] = FINISHED
        shards.append(ShardInfo(str(number), shards[-1].id))
        cursor.update(shards)
        assert cursor.ready() == {str(number): OLDEST}
    assert cursor.positions == {"198": FINISHED}


def test_a_split_parent_stays_done_when_its_children_expire_first():
    cursor = cursor_at({"b": FINISHED, "c": "6", "d": "6"})
    assert cursor_at(cursor.positions | {"c": FINISHED, "d": FINISHED}, SHARDS[:2]).ready() == {}


def test_latest_skips_everything_that_exists():
    assert latest(SHARDS) == {"b": FINISHED, "c": "7", "d": "8", "x": "9"}


def test_a_finished_shard_without_a_child_asks_for_a_new_list():
    assert cursor_at({}, []).lacks_children
    assert cursor_at({"a": FINISHED}, SHARDS[:1]).lacks_children
    assert not cursor_at({"a": FINISHED}).lacks_children
