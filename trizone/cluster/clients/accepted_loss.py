"""Names the calls with which `trizone cluster accept-loss` ends the wait for a partner, and words their refusal.

Each waiting process is called directly, because auto-admin may wait too (`trizone/replication/partners.py`).
"""

from typing import Final

from trizone.cluster.wire import node_pb2

NODE_METHOD: Final = "Node/AcceptLoss"
MEMBER_METHOD: Final = "Admin/AcceptLoss"
COMMAND: Final = "trizone cluster accept-loss --unsafe"


def foreign_refusal(request: node_pb2.AcceptLossRequest, own_cluster_id: str) -> bytes:
    """Return the reply to a request that is meant for another cluster."""
    reason = f"It is of cluster {own_cluster_id}, not of {request.cluster_id}."
    return node_pb2.AcceptLossReply(error_message=reason).SerializeToString()
