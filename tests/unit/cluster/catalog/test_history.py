"""Which copies a catalog covers, also after it has forgotten old branches."""

from trizone.cluster.catalog.history import BRANCHES_KEPT, covers, merged, parting


def test_a_restored_catalog_does_not_cover_what_it_has_counted_again():
    restored, node = {7: (1, 20), 8: (1, 25)}, {7: (1, 23)}
    assert [covers(restored, 7, (1, version)) for version in (20, 21)] == [True, False]
    assert not covers(restored, 9, (1, 3))
    assert parting(restored, node) == (1, 20)


def test_a_node_that_has_missed_more_leaders_than_are_remembered_is_covered():
    ends = merged(*({branch: (1, branch)} for branch in range(1, 101)))
    assert len(ends) == BRANCHES_KEPT
    assert all(covers(ends, branch, (1, branch)) for branch in range(1, 101))
    assert not covers(ends, 555, (1, 90))
