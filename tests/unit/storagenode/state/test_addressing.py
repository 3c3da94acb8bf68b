"""A partition refuses keys that it does not own."""

import pytest

from trizone.cluster.key_range import KeyRange, Split
from trizone.cluster.wire.common_pb2 import Refusal
from trizone.cluster.wire.storage_pb2 import Request
from trizone.storagenode.state.addressing import range_refusal

HASH = b"h" * 16
KEYS = KeyRange(HASH + b"c", HASH + b"x")
OWN = HASH + b"m"
SPLIT = Split(OWN, 2, 3)


def requests_with(key):
    both = [{"key": OWN}, {"key": key}]
    actions = [{"put": both[0]}, {"check": both[1]}]
    return [
        *(Request(**{kind: {"key": key}}) for kind in ("get", "put", "update", "delete")),
        *(Request(**{kind: {"keys": [OWN, key]}}) for kind in ("writes", "finish")),
        Request(prepare={"actions": actions}),
        *(Request(**{kind: {"rows": both}}) for kind in ("index_write", "regional_write")),
        Request(transact_get={"gets": both}),
        Request(query={"start": min(OWN, key), "end": max(OWN, key) + b"\0"}),
    ]


@pytest.mark.parametrize(("sort_key", "owned"), [(b"b\xff", False), (b"c", True), (b"w\xff", True), (b"x", False)])
def test_one_foreign_key_refuses_the_whole_request(sort_key, owned):
    for request in requests_with(HASH + sort_key):
        assert range_refusal(request, KEYS, None) == (None if owned else Refusal(reason=Refusal.OUT_OF_RANGE)), request


def test_a_sealed_partition_names_its_children():
    expected = Refusal(reason=Refusal.OUT_OF_RANGE, split={"cut": OWN, "left": 2, "right": 3})
    for request in (*requests_with(OWN), Request(statistics={}), Request(digest={}), Request(index_write={})):
        assert range_refusal(request, KEYS, SPLIT) == expected, request


@pytest.mark.parametrize("kind", ["read_stream", "read_changes", "read_region"])
def test_a_sealed_partition_serves_its_changes(kind):
    assert range_refusal(Request(**{kind: {}}), KEYS, SPLIT) is None
