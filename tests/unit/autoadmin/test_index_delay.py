"""Backfilled indexes wait for `index_activation_delay`."""

import math

from trizone.autoadmin.catalog.actions import ActivateIndexes, ActivateTables
from trizone.autoadmin.index_delay import IndexDelay

TABLES = ActivateTables((1, 1), frozenset({9}))


def activate(*indexes):
    return ActivateIndexes((1, 1), frozenset(indexes))


def test_no_delay_keeps_the_plan():
    assert IndexDelay(0).due([TABLES, activate(1, 2)], 100) == [TABLES, activate(1, 2)]


def test_each_index_waits_from_the_end_of_its_own_backfill():
    delay = IndexDelay(5)
    assert delay.due([TABLES, activate(1)], 100) == [TABLES]
    assert delay.due([activate(1, 2)], 104) == []
    assert delay.next_deadline == 105
    assert delay.due([activate(1, 2)], 105) == [activate(1)]
    assert delay.due([activate(2)], 109) == [activate(2)]


def test_a_deleted_index_leaves_no_deadline():
    delay = IndexDelay(5)
    delay.due([activate(1)], 100)
    delay.due([], 101)
    assert delay.next_deadline == math.inf
