"""Checks that a partition owns every key of a request.

A router with an outdated catalog may send a request to a partition that has split. `serving/refusals.py` runs this
check before a request is served, and the *refusal* makes the router retry elsewhere.
"""

from trizone.cluster.key_range import KeyRange, Split
from trizone.cluster.requests.call import reads_changes
from trizone.cluster.requests.kinds import kind_of
from trizone.cluster.wire import common_pb2, storage_pb2

_Refusal = common_pb2.Refusal


def range_refusal(request: storage_pb2.Request, keys: KeyRange, split: Split | None) -> common_pb2.Refusal | None:
    """Return a refusal of the whole request if it needs a key outside `keys`, and otherwise None.

    `split` is set if the partition has split. It then owns no key, and serves only reads of its past changes, such as
    stream records. The refusal of any other request names the two children.
    """
    kind = kind_of(request)
    operation = getattr(request, kind.field)
    if split is not None:
        if reads_changes(operation):
            return None
        children = common_pb2.Split(cut=split.cut, left=split.left, right=split.right)
        return _Refusal(reason=_Refusal.OUT_OF_RANGE, split=children)
    if kind.one_item:
        owned = keys.low <= operation.key < keys.high
    elif isinstance(operation, storage_pb2.Query):
        owned = keys.covers(operation.start or keys.low, operation.end)  # an empty bound stands for the partition's own
    else:
        named = kind.keys(operation)
        owned = not named or (keys.low <= min(named) and max(named) < keys.high)
    return None if owned else _Refusal(reason=_Refusal.OUT_OF_RANGE)
