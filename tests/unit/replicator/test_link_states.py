"""The two sides of a link agree on one generation, which knows of every rollback."""

from itertools import product

import pytest

from tests.support.samples.regional import EAST, SOUTH, WEST, global_table
from trizone.dynamo import link_states
from trizone.dynamo.regions import replica_of, with_entries
from trizone.dynamo.table import LinkRecord

TABLES = global_table(EAST, WEST, SOUTH)


def having(region, other, link):
    return link_states.with_link(TABLES[region], replica_of(TABLES[region], other), link)


def settled(east, west):
    """Return both records after some exchanges, on clocks that are behind every generation."""
    for _ in range(4):
        east, west = link_states.merged(east, west, 1), link_states.merged(west, east, 1)
    return replica_of(east, WEST).link, replica_of(west, EAST).link


@pytest.mark.parametrize(("east_at", "west_at"), list(product((10, 20), repeat=2)))
def test_two_rollbacks_at_once_are_both_recorded(east_at, west_at):
    east = having(EAST, WEST, link_states.after_rollback(LinkRecord(), EAST, east_at))
    west = having(WEST, EAST, link_states.after_rollback(LinkRecord(), WEST, west_at))
    ours, theirs = settled(east, west)
    assert ours.generation == theirs.generation > max(east_at, west_at)
    assert set(ours.went_back) == set(theirs.went_back) == {EAST, WEST}


def test_a_region_that_has_forgotten_a_finished_refill_went_back():
    for link in settled(having(EAST, WEST, LinkRecord(generation=10)), TABLES[WEST]):
        assert (link.state, link.generation, link.went_back) == ("REFILLING", 11, (WEST,))


def test_a_third_region_learns_nothing_of_a_link():
    east = having(EAST, WEST, link_states.reopened(LinkRecord(), 10))
    assert link_states.merged(with_entries(TABLES[SOUTH], east.replicas), east, 1) == TABLES[SOUTH]
