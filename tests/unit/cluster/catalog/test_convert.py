"""Protobuf ⇄ ours loses nothing."""

import pytest

from tests.support.samples.tables import table
from trizone.cluster.catalog import convert
from trizone.cluster.catalog.topology import (
    CatalogUpdate,
    DropOrder,
    MembershipChange,
    NodePlace,
    Partition,
    PartitionState,
    ReplicaPlace,
)
from trizone.cluster.wire import common_pb2, replication_pb2
from trizone.replication.messages import MEMBERSHIP, Append, AppendReply, Entry, HandOver, VoteReply, VoteRequest
from trizone.storagenode.replicas.appends import append_from_wire, append_to_wire, serialized

ENTRIES = (Entry(3, 7, b"abc"), Entry(3, 8, b"", MEMBERSHIP), Entry(2**64 - 1, 2**64 - 1, b"\x00" * 400))


def test_a_catalog_update() -> None:
    update = CatalogUpdate(
        "c",
        2,
        4,
        6,
        tables=(table(1, "a", 5),),
        removed_tables=(2, 3),
        partitions=(
            Partition(
                1,
                1,
                bytes(16),
                b"\xff" * 16,
                (ReplicaPlace(4, 2**62, "z1"), ReplicaPlace(5, 7, "z2", log_only=True)),
                3,
                5,
                PartitionState.DROPPED,
                6,
                (4,),
                (DropOrder(3, 8, 2), DropOrder(2, 2**62, 2**63)),
                MembershipChange.DRAIN,
            ),
        ),
        removed_partitions=(8,),
        nodes=(
            NodePlace(7, "n", "r", "z2", "127.0.0.1:1", "127.0.0.1:2", 6),
            NodePlace(8, "m", "r", "z2", "127.0.0.1:3", "", 6, draining=True, removed=True),
        ),
        removed_nodes=(9,),
    )
    data = convert.update_to_wire(update).SerializeToString()
    assert convert.update_from_wire(common_pb2.CatalogUpdate.FromString(data)) == update


def test_records_that_name_no_change_of_membership_have_none() -> None:
    """As those have that were kept before there were such changes."""
    place = common_pb2.ReplicaRecord(replica=4, node=2, zone="z")
    partition = convert.partition_from_wire(common_pb2.PartitionRecord(partition=1, replicas=[place]))
    assert partition.wanted_voters == partition.replicas == (ReplicaPlace(4, 2, "z"),)
    assert (partition.leaving, partition.dropping, partition.change) == ((), (), MembershipChange.NONE)
    node = convert.node_from_wire(common_pb2.NodeRecord(node=1))
    assert not node.draining
    assert not node.removed


def test_messages_between_replicas() -> None:
    append, empty = Append(1, 2, 3, 6, 2, ENTRIES, 5), Append(1, 2, 3, 6, 2, (), 5, lowest=True)
    sent = serialized(replication_pb2.PeerFrame(to_node=4), 300, [append_to_wire(9, append), append_to_wire(8, empty)])
    frame = replication_pb2.PeerFrame.FromString(sent)
    assert (frame.to_node, frame.appends.sequence) == (4, 300)
    assert [each.partition for each in frame.appends.appends] == [9, 8]
    assert [append_from_wire(each) for each in frame.appends.appends] == [append, empty]

    for reply in (AppendReply(2, 1, 3, True, 8), AppendReply(2, 1, 3, False, 4, 2)):
        assert convert.append_reply_from_wire(convert.append_reply_to_wire(9, reply)) == reply
    for request in (VoteRequest(1, 2, 3, 4, 5), VoteRequest(1, 2, 3, 4, 5, True, True, voter_is_out=True)):
        assert convert.vote_request_from_wire(convert.vote_request_to_wire(9, request)) == request
    order = HandOver(1, 2, 3)
    assert convert.hand_over_from_wire(convert.hand_over_to_wire(9, order)) == order


@pytest.mark.parametrize("lease_left", [0.0, 0.6, 0.123456789, 1e-9])
def test_a_lease_never_gets_shorter_on_the_way(lease_left: float) -> None:
    reply = VoteReply(2, 1, 3, True, False, lease_left)
    back = convert.vote_reply_from_wire(convert.vote_reply_to_wire(9, reply))
    assert lease_left <= back.lease_left < lease_left + 0.000_002
    assert (back.sender, back.to, back.epoch, back.granted, back.pre) == (2, 1, 3, True, False)
