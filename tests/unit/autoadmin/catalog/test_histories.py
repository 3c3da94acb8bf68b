"""Which of two catalogs wins after they have parted, and whom adoption waits for."""

from dataclasses import replace

import pytest

from tests.support.samples.autoadmin import create, nodes, sample_catalog, sample_table
from trizone.autoadmin.catalog import changes
from trizone.autoadmin.catalog.histories import Winner, awaited, choose, lacks, on_branch, replaced_by

LOST, RESTORED = 7, 8


def moved(catalog, branch, times=1):
    for _ in range(times):
        place = replace(catalog.topology.nodes[1], address=f"moved-{branch}:{catalog.topology.version}")
        catalog = catalog.after(on_branch(catalog.topology, changes.with_node(catalog, place), branch))
    return catalog


def created(catalog, branch):
    return create(moved(catalog, branch), sample_table(f"table-{branch}"))


def deleted(catalog, branch):
    catalog = moved(catalog, branch)
    return catalog.after(changes.without_table(catalog, "orders"))


def common():
    catalog = create(sample_catalog(nodes()), sample_table())
    return moved(catalog.after(changes.with_active_tables(catalog, {1})), LOST)


def is_rival(own, copy):
    return lacks(own.topology, copy.topology.history.id, copy.topology.history.branch, copy.topology.at)


@pytest.mark.parametrize(
    ("ours", "theirs", "winner"),
    [
        (moved, created, Winner.COPY),
        (moved, deleted, Winner.COPY),
        (created, moved, Winner.OWN),
        (deleted, moved, Winner.OWN),
        (created, deleted, Winner.NEITHER),
    ],
)
def test_the_side_with_changes_wins_whatever_the_versions(ours, theirs, winner):
    own, copy = moved(ours(common(), RESTORED), RESTORED, 5), theirs(common(), LOST)
    assert (is_rival(own, copy), is_rival(own, common())) == (True, False)
    assert choose(own.topology, copy.topology) is winner


def test_a_later_copy_of_a_branch_that_was_given_up_drops_no_table():
    own, first = created(common(), RESTORED), moved(common(), LOST, 5)
    own = own.after(replaced_by(own, own.topology, [first.topology], RESTORED))
    second = moved(first, LOST)
    assert (is_rival(own, first), is_rival(own, second)) == (False, True)
    assert choose(own.topology, second.topology) is Winner.OWN


def test_one_missing_node_in_each_of_two_zones_holds_adoption_back():
    topology = sample_catalog(nodes(2)).topology
    first, second, third, *rest = sorted(topology.nodes.values(), key=lambda node: node.zone)
    assert awaited(topology, [each.id for each in (third, *rest)]) == []
    assert set(awaited(topology, [each.id for each in (second, *rest)])) == {first, third}
