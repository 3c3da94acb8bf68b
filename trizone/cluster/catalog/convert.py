"""Converts catalog, topology and replica messages to and from protobuf. For appends, see
`storagenode.replicas.appends`.
"""

from functools import lru_cache

from trizone.cluster.catalog.records import CatalogRecord
from trizone.cluster.catalog.topology import (
    CatalogTable,
    CatalogUpdate,
    CatalogUser,
    DropOrder,
    MembershipChange,
    NodePlace,
    Partition,
    PartitionState,
    ReplicaPlace,
)
from trizone.cluster.key_range import KeyRange, Split
from trizone.cluster.wire import common_pb2, members_pb2, replication_pb2
from trizone.dynamo.access.user import User, decode_user, encode_user
from trizone.dynamo.table import Table, decode_table, encode_table
from trizone.replication.membership import UNKNOWN, Membership
from trizone.replication.messages import Append, AppendReply, Entry, HandOver, VoteReply, VoteRequest

_MICROSECONDS = 1_000_000


def node_to_wire(node: NodePlace) -> common_pb2.NodeRecord:
    """A node's record."""
    return common_pb2.NodeRecord(
        node=node.id,
        name=node.name,
        region=node.region,
        zone=node.zone,
        address=node.address,
        metrics=node.metrics,
        version=node.version,
        draining=node.draining,
        removed=node.removed,
    )


def node_from_wire(record: common_pb2.NodeRecord) -> NodePlace:
    """A node's record."""
    return NodePlace(
        record.node,
        record.name,
        record.region,
        record.zone,
        record.address,
        record.metrics,
        record.version,
        record.draining,
        record.removed,
    )


def table_to_wire(table: Table, version: int) -> common_pb2.TableRecord:
    """A table's record, with its description as JSON."""
    return common_pb2.TableRecord(
        table=table.id,
        name=table.name,
        schema_version=table.schema_version,
        definition=encode_table(table),
        version=version,
    )


def table_from_wire(record: common_pb2.TableRecord) -> CatalogTable:
    """A table's record."""
    return CatalogTable(decode_table(record.definition), record.version)


def partition_to_wire(partition: Partition) -> common_pb2.PartitionRecord:
    """A partition's record."""
    keys = partition.keys
    # On the wire, `low` and `high` are inclusive hashes of partition keys. The exact bounds `low_key` and `high_key`
    # are set only where a split has cut between the items of one partition key.
    hashes = KeyRange.of_hashes(keys.first_hash, keys.last_hash)
    return common_pb2.PartitionRecord(
        partition=partition.id,
        table=partition.table,
        low=keys.first_hash,
        high=keys.last_hash,
        low_key=b"" if keys.low == hashes.low else keys.low,
        high_key=b"" if keys.high == hashes.high else keys.high,
        replicas=[
            common_pb2.ReplicaRecord(replica=place.replica, node=place.node, zone=place.zone, log_only=place.log_only)
            for place in partition.replicas
        ],
        membership_version=partition.membership_version,
        preferred_leader=partition.preferred_leader,
        state=common_pb2.PartitionRecord.State.Name(partition.state),
        version=partition.version,
        leaving=partition.leaving,
        dropping=[
            common_pb2.DropRecord(replica=order.replica, node=order.node, membership_version=order.membership_version)
            for order in partition.dropping
        ],
        change=common_pb2.PartitionRecord.Change.Name(partition.change),
        founders=partition.founders,
        first_leader=partition.first_leader,
        move_reason=partition.move_reason,
        leader_reason=partition.leader_reason,
        parent=partition.parent,
        children=partition.children,
        split=None if partition.split is None else split_to_wire(partition.split),
    )


def split_to_wire(split: Split) -> common_pb2.Split:
    """The wire form of a split."""
    return common_pb2.Split(cut=split.cut, left=split.left, right=split.right)


def split_from_wire(split: common_pb2.Split) -> Split:
    """A split from its wire form."""
    return Split(split.cut, split.left, split.right)


def partition_from_wire(record: common_pb2.PartitionRecord) -> Partition:
    """A partition's record."""
    return Partition(
        record.partition,
        record.table,
        record.low_key or record.low,
        record.high_key or KeyRange.of_hashes(record.low, record.high).high,
        tuple(ReplicaPlace(place.replica, place.node, place.zone, place.log_only) for place in record.replicas),
        record.membership_version,
        record.preferred_leader,
        PartitionState(record.state),
        record.version,
        tuple(record.leaving),
        tuple(DropOrder(order.replica, order.node, order.membership_version) for order in record.dropping),
        MembershipChange(record.change),
        tuple(record.founders),
        record.parent,
        tuple(record.children),
        split_from_wire(record.split) if record.HasField("split") else None,
        record.first_leader,
        record.move_reason,
        record.leader_reason,
    )


def user_to_wire(user: User, version: int) -> common_pb2.UserRecord:
    """A user's record, with its description as JSON."""
    return common_pb2.UserRecord(user=user.id, name=user.name, definition=encode_user(user), version=version)


def user_from_wire(record: common_pb2.UserRecord) -> CatalogUser:
    """A user's record."""
    return CatalogUser(decode_user(record.definition), record.version)


def record_to_wire(record: CatalogRecord) -> common_pb2.KindRecord:
    """A record of any other kind."""
    return common_pb2.KindRecord(key=record.key, body=record.body, version=record.version)


def record_from_wire(record: common_pb2.KindRecord) -> CatalogRecord:
    """A record of any other kind."""
    return CatalogRecord(record.key, record.body, record.version)


def update_to_wire(update: CatalogUpdate) -> common_pb2.CatalogUpdate:
    """A change of catalog and topology."""
    return common_pb2.CatalogUpdate(
        cluster_id=update.cluster_id,
        epoch=update.epoch,
        from_version=update.from_version,
        version=update.version,
        tables=[table_to_wire(record.table, record.version) for record in update.tables],
        removed_tables=update.removed_tables,
        partitions=[partition_to_wire(partition) for partition in update.partitions],
        removed_partitions=update.removed_partitions,
        nodes=[node_to_wire(node) for node in update.nodes],
        removed_nodes=update.removed_nodes,
        users=[user_to_wire(record.user, record.version) for record in update.users],
        removed_users=update.removed_users,
        tombstones=[table_to_wire(record.table, record.version) for record in update.tombstones],
        removed_tombstones=update.removed_tombstones,
        records=[record_to_wire(record) for record in update.records],
        removed_records=update.removed_records,
        feature_level=update.feature_level,
        required_level=update.required_level,
    )


def update_from_wire(update: common_pb2.CatalogUpdate) -> CatalogUpdate:
    """A change of catalog and topology. The services of one process decode each delta only once.

    An update with `from_version` 0 is the whole catalog, and is not cached.
    """
    return _shared_update(update.SerializeToString()) if update.from_version else _decoded_update(update)


@lru_cache(maxsize=1)
def _shared_update(message: bytes) -> CatalogUpdate:
    return _decoded_update(common_pb2.CatalogUpdate.FromString(message))


def _decoded_update(update: common_pb2.CatalogUpdate) -> CatalogUpdate:
    return CatalogUpdate(
        update.cluster_id,
        update.epoch,
        update.from_version,
        update.version,
        tables=tuple(table_from_wire(record) for record in update.tables),
        removed_tables=tuple(update.removed_tables),
        partitions=tuple(partition_from_wire(record) for record in update.partitions),
        removed_partitions=tuple(update.removed_partitions),
        nodes=tuple(node_from_wire(record) for record in update.nodes),
        removed_nodes=tuple(update.removed_nodes),
        users=tuple(user_from_wire(record) for record in update.users),
        removed_users=tuple(update.removed_users),
        tombstones=tuple(table_from_wire(record) for record in update.tombstones),
        removed_tombstones=tuple(update.removed_tombstones),
        records=tuple(record_from_wire(record) for record in update.records),
        removed_records=tuple(update.removed_records),
        feature_level=update.feature_level,
        required_level=update.required_level,
    )


def append_to_wire(message: Append) -> members_pb2.Append:
    """Encode the log entries that a leader sends to a follower. Storage nodes have another form.

    `lowest` says that the leader's log starts here. Only such a message carries the membership.
    """
    return members_pb2.Append(
        epoch=message.epoch,
        previous_position=message.previous_position,
        previous_epoch=message.previous_epoch,
        entries=[
            members_pb2.Entry(epoch=entry.epoch, position=entry.position, payload=entry.payload, kind=entry.kind)
            for entry in message.entries
        ],
        commit=message.commit,
        lowest=message.lowest,
        membership=message.membership.encode() if message.lowest else b"",
    )


def append_from_wire(sender: int, to: int, append: members_pb2.Append) -> Append:
    """A leader's entries."""
    return Append(
        sender,
        to,
        append.epoch,
        append.previous_position,
        append.previous_epoch,
        tuple(Entry(entry.epoch, entry.position, entry.payload, entry.kind) for entry in append.entries),
        append.commit,
        append.lowest,
        Membership.decode(append.membership) if append.membership else UNKNOWN,
    )


def append_reply_to_wire(partition: int, message: AppendReply) -> replication_pb2.Appended:
    """A follower's acknowledgement or refusal."""
    return replication_pb2.Appended(
        partition=partition,
        from_replica=message.sender,
        to_replica=message.to,
        epoch=message.epoch,
        accepted=message.accepted,
        match=message.match,
        hint_epoch=message.hint_epoch,
    )


def append_reply_from_wire(message: replication_pb2.Appended) -> AppendReply:
    """A follower's acknowledgement or refusal."""
    return AppendReply(
        message.from_replica, message.to_replica, message.epoch, message.accepted, message.match, message.hint_epoch
    )


def vote_request_to_wire(partition: int, message: VoteRequest) -> replication_pb2.VoteRequest:
    """A candidate's vote request."""
    return replication_pb2.VoteRequest(
        partition=partition,
        from_replica=message.sender,
        to_replica=message.to,
        epoch=message.epoch,
        last_position=message.last_position,
        last_epoch=message.last_epoch,
        pre=message.pre,
        ordered=message.ordered,
        voter_is_out=message.voter_is_out,
    )


def vote_request_from_wire(message: replication_pb2.VoteRequest) -> VoteRequest:
    """A candidate's vote request."""
    return VoteRequest(
        message.from_replica,
        message.to_replica,
        message.epoch,
        message.last_position,
        message.last_epoch,
        message.pre,
        message.ordered,
        message.voter_is_out,
    )


def vote_reply_to_wire(partition: int, message: VoteReply) -> replication_pb2.VoteReply:
    """A voter's reply. The remaining lease time is rounded up to whole microseconds, never down."""
    return replication_pb2.VoteReply(
        partition=partition,
        from_replica=message.sender,
        to_replica=message.to,
        epoch=message.epoch,
        granted=message.granted,
        pre=message.pre,
        lease_left_us=-int(-message.lease_left * _MICROSECONDS // 1),
        doubtful=message.doubtful,
        free_of_leases=message.free_of_leases,
    )


def vote_reply_from_wire(message: replication_pb2.VoteReply) -> VoteReply:
    """A voter's reply."""
    return VoteReply(
        message.from_replica,
        message.to_replica,
        message.epoch,
        message.granted,
        message.pre,
        message.lease_left_us / _MICROSECONDS,
        message.doubtful,
        message.free_of_leases,
    )


def hand_over_to_wire(partition: int, message: HandOver) -> replication_pb2.HandOver:
    """A leader's request that a follower start an election."""
    return replication_pb2.HandOver(
        partition=partition, from_replica=message.sender, to_replica=message.to, epoch=message.epoch
    )


def hand_over_from_wire(message: replication_pb2.HandOver) -> HandOver:
    """A leader's request that a follower start an election."""
    return HandOver(message.from_replica, message.to_replica, message.epoch)
