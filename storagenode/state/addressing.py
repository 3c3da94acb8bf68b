"""Checks that a partition owns every key of a request."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import Final

from trizone.cluster.key_range import KeyRange, Split
from trizone.cluster.requests.call import reads_changes
from trizone.cluster.requests.writes import action_key
from trizone.cluster.wire import common_pb2, storage_pb2

_Refusal = common_pb2.Refusal
_ONE_ITEM: Final = frozenset({"get", "put", "update", "delete"})


def _action_keys(actions: Iterable[storage_pb2.Action]) -> list[bytes]:
    return list(map(action_key, actions))


_KEYS: Final[dict[str, Callable[[storage_pb2.Request], Sequence[bytes]]]] = {
    "writes": lambda request: request.writes.keys[:],
    "batch": lambda request: request.batch.keys,
    "transact": lambda request: _action_keys(request.transact.actions),
    "prepare": lambda request: _action_keys(request.prepare.actions[:]),
    "finish": lambda request: request.finish.keys[:],
    "prepares": lambda request: [key for each in request.prepares.prepares[:] for key in each.keys[:]],
    "commits": lambda request: [key for each in request.commits.commits[:] for key in each.keys[:]],
    "transact_get": lambda request: [get.key for get in request.transact_get.gets],
    "index_write": lambda request: [row.key for row in request.index_write.rows],
    "regional_write": lambda request: [row.key for row in request.regional_write.rows],
}
"""The row keys of each kind of request that has several."""


def range_refusal(request: storage_pb2.Request, keys: KeyRange, split: Split | None) -> common_pb2.Refusal | None:
    """The refusal of a request that needs a key outside `keys`, or None. It applies to the whole request.

    `split` is the committed split of a sealed partition, which owns no key and serves only its changes.
    """
    kind = request.WhichOneof("operation")
    if split is not None:
        if kind and reads_changes(getattr(request, kind)):
            return None
        children = common_pb2.Split(cut=split.cut, left=split.left, right=split.right)
        return _Refusal(reason=_Refusal.OUT_OF_RANGE, split=children)
    if kind in _ONE_ITEM:
        owned = keys.low <= getattr(request, kind).key < keys.high
    elif kind == "query":
        query = request.query
        owned = keys.covers(query.start or keys.low, query.end)  # an empty bound stands for the partition's own
    else:
        named = _KEYS[kind](request) if kind in _KEYS else ()
        owned = not named or (keys.low <= min(named) and max(named) < keys.high)
    return None if owned else _Refusal(reason=_Refusal.OUT_OF_RANGE)
