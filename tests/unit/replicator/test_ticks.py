"""A region's ticks, which show that its journals come from an old copy."""

from trizone.cluster.wire.regions_pb2 import JournalFrame
from trizone.replicator.strong.ticks import RegionTicks, StoredTicks


def ticks_at(own):
    ticks = RegionTicks("here")
    ticks.load(StoredTicks(own))
    return ticks


def test_only_stored_ticks_are_sent():
    ticks = ticks_at(5)
    assert ticks.hear(JournalFrame(region="there", ticks=9, heard_ticks=5))
    assert ticks.next(is_ticking=True) == StoredTicks(6, {"there": 9})
    assert JournalFrame.FromString(ticks.frame("there")) == JournalFrame(region="here", ticks=5, heard_ticks=9)


def test_evidence_holds_messages_back_until_it_is_stored():
    ticks, frame = ticks_at(5), JournalFrame(region="there", heard_ticks=8)
    assert not ticks.hear(frame)
    assert not ticks.stored.old_copy
    ticks.stored = ticks.next(is_ticking=True)
    assert (ticks.stored.own, ticks.stored.old_copy) == (8, 8)
    assert ticks.hear(frame)


def test_a_deposed_owner_forgets_its_evidence_when_it_reads_the_row():
    ticks = ticks_at(5)
    ticks.hear(JournalFrame(region="there", heard_ticks=8))
    ticks.load(StoredTicks(9))
    assert ticks.next(is_ticking=True) == StoredTicks(9)


def test_a_region_of_an_older_release_is_heard_but_starts_no_ticks():
    ticks = ticks_at(5)
    assert ticks.hear(JournalFrame())
    assert ticks.next(is_ticking=True) == StoredTicks(5)
