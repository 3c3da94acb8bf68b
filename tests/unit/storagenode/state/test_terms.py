"""A partition has reached a position of a named term only if that term's leader wrote it."""

import pytest

from tests.support.samples.partition import Leader
from tests.support.samples.regional import EAST, WEST, append, global_table
from trizone.cluster.key_range import ALL_KEYS
from trizone.cluster.wire import storage_pb2
from trizone.replication.messages import FIRST_OF_EPOCH, MEMBERSHIP, Entry
from trizone.storagenode.state.terms import encode_term


@pytest.mark.parametrize("kind", [FIRST_OF_EPOCH, MEMBERSHIP], ids=["election", "forced recovery"])
def test_the_first_entry_of_another_epoch_ends_a_term(kind):
    leader = Leader(table=global_table(EAST, WEST)[EAST])
    partition = leader.partition

    def has_reached(term, position):
        attestation = storage_pb2.Attestation(term=term, position=position, is_binding=True)
        return partition.roll_call.hear(2, [storage_pb2.Testimony(attestations=[attestation])], 1, ALL_KEYS, False)

    append(leader, encode_term(77))
    leader.apply()
    last = partition.applied
    assert has_reached(77, last.position)
    assert partition.roll_call.has_passed(2)
    partition.apply([Entry(last.epoch + 1, last.position + 1, b"", kind)])
    assert not partition.roll_call.has_passed(2)
    assert has_reached(77, last.position)
    assert not has_reached(77, last.position + 1)
    assert not has_reached(78, 1)
