"""Tells from a node's reply whether a stream's reader has lost records. Routers and nodes must agree on that."""

from trizone.cluster.wire import storage_pb2


def has_gap(reply: storage_pb2.StreamReply, position: int, number: int = 0) -> bool:
    """Return whether a record of the reply's shard has expired at this place or after it.

    A place from before a forced recovery can lie below the whole shard, although none of it has expired.
    """
    if not reply.known and position <= 1:  # the bounds of the empty shard that stands for a forgotten stream
        return False
    if not reply.expired_position:  # a trim by release 0.6.0 or older names no record
        return reply.first < reply.trimmed and position <= reply.trimmed
    last_expired = reply.expired_position, reply.expired_number
    return reply.first < reply.expired_position and (position, number) <= last_expired
