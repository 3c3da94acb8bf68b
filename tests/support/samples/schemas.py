"""Partitions with readers, a time to live or a stream."""

import msgspec

from tests.support.samples.partition import NOW_MS, TABLE, Leader, item
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.table import Index, KeySchema, StreamView, Table, TableStream
from trizone.dynamo.values import Item
from trizone.replication.messages import NORMAL, Entry
from trizone.storagenode.state.changes.streams import begin, read_slice

FOLLOWED = msgspec.structs.replace(
    TABLE,
    attribute_types={"pk": "S", "sk": "N", "g": "S"},
    global_indexes=(Index("by_g", KeySchema(("g",)), "ALL", table=70),),
)


NOW = NOW_MS // 1000
LABEL = "2027-01-15T08:00:00.000"
TTL = msgspec.structs.replace(TABLE, ttl_attribute="expires", streams=(TableStream(LABEL, "OLD_IMAGE", 1.0),))


def expiring(sk: int, time: int | None, **attributes: object) -> Item:
    return item("a", sk, **({} if time is None else {"expires": {"N": str(time)}}), **attributes)  # type: ignore[arg-type]


def append(leader: Leader, payload: bytes) -> None:
    leader.position += 1
    leader.log.append(Entry(1, leader.position, payload, NORMAL))
    leader.apply()


def schema(leader: Leader, attribute: str) -> None:
    known = leader.partition.schema
    assert known is not None
    changed = msgspec.structs.replace(known, ttl_attribute=attribute, schema_version=known.schema_version + 1)
    append(leader, leader.partition.propose_schema(changed))


def streamed(view: StreamView = "NEW_AND_OLD_IMAGES", table: Table = TABLE) -> Table:
    return msgspec.structs.replace(table, streams=(TableStream(LABEL, view, 1.0),))


def read(
    leader: Leader, *, label: str = LABEL, place: tuple[int, int] = (0, 0), limit: int = 1000, max_bytes: int = 1 << 20
) -> storage_pb2.StreamReply:
    """All that one request gets."""
    request = storage_pb2.ReadStream(label=label, position=place[0], number=place[1], limit=limit, max_bytes=max_bytes)
    schema = leader.partition.applied_schema
    assert schema is not None
    ranges = leader.partition.readers.streams
    reply = begin(leader.store, request, schema, ranges)
    while not read_slice(leader.store, request, schema, ranges, reply):
        pass
    return reply
