"""Answers the routers and auto-admins of release 0.7.0, which have a store verified once a job has filled it.

Every read checks its own pages, so their jobs have nothing to wait for.
"""

from typing import Final

from trizone.cluster.wire import node_pb2

METHOD: Final = "Node/Verify"


async def end_check(_request: bytes) -> bytes:
    """Say that the check has ended."""
    return node_pb2.VerifyReply(has_ended=True).SerializeToString()
