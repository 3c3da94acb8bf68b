"""The ledger: the outcome of each multi-partition transaction, and the request that uses each client token. Pure.

This module builds the operations on it and decodes their replies. The *coordinator* is the router that runs a
transaction's two-phase commit, the *participants* are its partitions, and a *mark* is its lock on one item. A parameter
`transaction` is a row's key, and `payload` is the hash of the client's request.

The ledger is an internal table with one row per transaction, keyed by a hash of account and client token. A failed
transaction may be retried with its token, so a row names the committed *attempt*, if any, and the refused ones. The
first of two conditional writes to arrive decides an attempt permanently:

- commit: by the coordinator, once every participant holds its marks, if nothing was committed under this key.
- refuse: by any process that finds a mark of an undecided attempt and presumes its coordinator dead.

Participants therefore learn only durable outcomes, and even an abandoned attempt gets one. Only the coordinator can
commit, so it aborts by notifying the participants, without writing to the ledger.

A coordinator whose prepares take long keeps changing the row, so that it is not presumed dead.

A transaction within one partition is decided there, and only *claims* its token here, so that a different request with
that token is refused whatever items it names. The row counts the claims. A cancelled transaction releases its claim.

`first_attempt` and `later_attempt` write rows of another kind, which tell apart SDK calls with the same invocation id
and body (`router.transactions.invocations`). A call's first attempt stores a name for it as the payload, and its
retries take that name. A retry that arrives first stores an empty name in `overtaken`, which the first attempt adopts.

Rows stay for 10 minutes after their last change.
"""

import struct
from base64 import b64decode, b64encode
from binascii import b2a_base64
from collections.abc import Sequence
from functools import cache, lru_cache
from typing import Any, Final

import msgspec
import orjson

from trizone.cluster.requests.call import Call
from trizone.cluster.wire import storage_pb2
from trizone.dynamo import number
from trizone.dynamo.errors import ApiError
from trizone.dynamo.expressions.compile import compile_expressions
from trizone.dynamo.item import item_size
from trizone.dynamo.keys import partition_hash
from trizone.dynamo.table import KeySchema, Table
from trizone.dynamo.values import Item, dump, load

PURPOSE: Final = "ledger"
"""The ledger's `Table.internal`."""
ROW_MS: Final = 600_000
"""How long a row stays at least after its last change: ClientRequestToken's 10 minutes."""

_KEYS = KeySchema(hash=("id",))
_TYPES: Any = {"id": "B"}
_NAMES = {"#at": "at", "#items": "items"}
_UNCLAIMED = "NOT claims > :zero OR #at < :oldest"
_PLACE = struct.Struct("<QH")  # a table's id, and the length of the row key that follows
# Every transaction writes one of these rows. Their canonical JSON takes half the time of building and sizing an item.
_CLAIM_ROW = b'{"at":{"N":"%d"},"claims":{"N":"1"},"id":{"B":"%b"},"payload":{"B":"%b"},"version":{"N":"1"}}'
_COMMIT_ROW = (
    b'{"at":{"N":"%d"},"attempt":{"B":"%b"},"id":{"B":"%b"},"items":{"B":"%b"},"payload":{"B":"%b"},'
    b'"sizes":{"B":"%b"},"version":{"N":"1"}}'
)
# The item sizes of those rows without the values that are filled in.
_CLAIM_ROW_SIZE = item_size(load(_CLAIM_ROW % (0, b"", b""))) - number.size("0")
_COMMIT_ROW_SIZE = item_size(load(_COMMIT_ROW % (0, b"", b"", b"", b"", b""))) - number.size("0")


class ItemLocation(msgspec.Struct, frozen=True):
    """Where a participating item is: its table's id and its row key."""

    table: int
    key: bytes


class Row(msgspec.Struct, frozen=True):
    """A transaction's ledger row.

    `attempt` is the committed attempt; if it is empty, only `refused` is known. `payload` is the hash of the client's
    request. `sizes` has, per action, the larger of the item's old and new size in DynamoDB's bytes. `at_ms` is the
    writer's wall-clock time of the last change, and `version` increases with every change. `claims` counts the
    single-partition calls that may have succeeded with this payload. `alive` is the attempt whose coordinator last
    showed that it lives.
    """

    transaction: bytes
    attempt: bytes = b""
    payload: bytes = b""
    items: tuple[ItemLocation, ...] = ()
    sizes: tuple[int, ...] = ()
    refused: frozenset[bytes] = frozenset()
    at_ms: int = 0
    version: int = 0
    claims: int = 0
    alive: bytes = b""

    def rejects(self, payload: bytes, now_ms: int) -> bool:
        """Whether the token belongs to a request with another payload."""
        return bool(self.attempt or self.claims) and self.payload != payload and not self.expired(now_ms)

    def expired(self, now_ms: int) -> bool:
        """Whether its token is free again, once every participant is known to have applied it."""
        return now_ms - self.at_ms > ROW_MS


def ledger_table(created: float) -> Table:
    """The definition from which auto-admin creates the ledger."""
    return Table(
        id=0,
        name="",
        schema_version=1,
        attribute_types=_TYPES,
        keys=_KEYS,
        created=created,
        billing="PAY_PER_REQUEST",
        internal=PURPOSE,
    )


def ledger_call(
    table: Table,
    operation: storage_pb2.Get | storage_pb2.Put | storage_pb2.Update | storage_pb2.Delete,
    operation_id: int = 0,
    request_id: str = "",
) -> Call:
    """The call that carries one of the operations below to its partition."""
    return Call(table, operation.key, operation, operation_id, for_request=request_id)


# --- operations ---


def commit(
    transaction: bytes, attempt: bytes, payload: bytes, items: Sequence[ItemLocation], sizes: Sequence[int], now_ms: int
) -> storage_pb2.Update:
    """Commit the attempt. Fails if it was refused, if any attempt was committed under this key, or if another payload
    has claimed the key.
    """
    return _update(
        transaction,
        "SET attempt = :attempt, payload = :payload, sizes = :sizes, #at = :now, #items = :items ADD version :one",
        f"attribute_not_exists(attempt) AND NOT contains(refused, :attempt) AND ({_UNCLAIMED} OR payload = :payload)",
        {
            **_claim_values(payload, now_ms),
            ":attempt": _binary(attempt),
            ":items": _binary(_packed_places(items)),
            ":sizes": _binary(_packed_sizes(sizes)),
        },
    )


def first_commit(
    transaction: bytes, attempt: bytes, payload: bytes, items: Sequence[ItemLocation], sizes: Sequence[int], now_ms: int
) -> storage_pb2.Put:
    """A cheaper `commit` for a new key. Fails if there is any row, and does not return it."""
    places, packed_sizes = _packed_places(items), _packed_sizes(sizes)
    row = _COMMIT_ROW % (now_ms, *map(b64encode, (attempt, transaction, places, payload, packed_sizes)))
    size = _COMMIT_ROW_SIZE + len(attempt) + len(places) + len(packed_sizes)
    return _first_row(transaction, row, size + len(payload), now_ms)


def refuse(transaction: bytes, attempt: bytes, now_ms: int) -> storage_pb2.Update:
    """Abort the attempt. Fails if it was committed."""
    return _update(
        transaction,
        "SET #at = :now ADD version :one, refused :attempts",
        "attempt <> :attempt",
        {
            ":attempt": _binary(attempt),
            ":attempts": {"BS": [_text(attempt)]},
            ":now": {"N": str(now_ms)},
            ":one": {"N": "1"},
        },
    )


def keep_alive(transaction: bytes, attempt: bytes, now_ms: int) -> storage_pb2.Update:
    """Show that the attempt's coordinator lives. A claim's 10 minutes do not restart. Fails after a commit."""
    return _update(
        transaction,
        "SET alive = :attempt, #at = if_not_exists(#at, :now) ADD version :one",
        "attribute_not_exists(attempt)",
        {":attempt": _binary(attempt), ":now": {"N": str(now_ms)}, ":one": {"N": "1"}},
    )


def claim(transaction: bytes, payload: bytes, now_ms: int) -> storage_pb2.Update:
    """Bind a free token to this payload. Fails if the token is claimed, or an attempt was committed under it."""
    return _update(
        transaction,
        "SET payload = :payload, claims = :one, #at = :now ADD version :one",
        f"attribute_not_exists(attempt) AND ({_UNCLAIMED})",
        _claim_values(payload, now_ms),
    )


def first_claim(transaction: bytes, payload: bytes, now_ms: int) -> storage_pb2.Put:
    """A cheaper `claim` for a new key. Fails if there is any row, and does not return it."""
    row = _CLAIM_ROW % (now_ms, b64encode(transaction), b64encode(payload))
    return _first_row(transaction, row, _CLAIM_ROW_SIZE + len(payload), now_ms)


def add_claims(transaction: bytes, payload: bytes, count: int) -> storage_pb2.Update:
    """Join (1) or leave (-1) the calls that claim the token. Its 10 minutes do not restart. Fails unless this payload
    claims it."""
    return _update(
        transaction,
        "ADD claims :count, version :one",
        "attribute_not_exists(attempt) AND claims >= :one AND payload = :payload",
        {":payload": _binary(payload), ":count": {"N": str(count)}, ":one": {"N": "1"}},
    )


def first_attempt(key: bytes, name: bytes, now_ms: int) -> storage_pb2.Update:
    """Give the latest call this name, unless its retry has come first. Returns the new row."""
    update = _update(
        key,
        "SET payload = if_not_exists(overtaken, :name), #at = :now REMOVE overtaken ADD version :one",
        "attribute_not_exists(attempt)",
        {":name": _binary(name), ":now": {"N": str(now_ms)}, ":one": {"N": "1"}},
    )
    update.return_values = storage_pb2.Update.ALL_NEW
    return update


def later_attempt(key: bytes, now_ms: int) -> storage_pb2.Update:
    """Record a call with an empty name, whose first attempt has not arrived. Fails if there is any row."""
    return _update(
        key,
        "SET overtaken = :name, #at = :now ADD version :one",
        "attribute_not_exists(id)",
        {":name": _binary(b""), ":now": {"N": str(now_ms)}, ":one": {"N": "1"}},
    )


def _claim_values(payload: bytes, now_ms: int) -> Item:
    return {
        ":payload": _binary(payload),
        ":now": {"N": str(now_ms)},
        ":oldest": {"N": str(now_ms - ROW_MS)},
        ":zero": {"N": "0"},
        ":one": {"N": "1"},
    }


def look(transaction: bytes) -> storage_pb2.Get:
    """Read the row."""
    return storage_pb2.Get(key=_row_key(transaction), consistent=True)


def forget(row: Row) -> storage_pb2.Delete:
    """Delete the row unless it has changed since it was read."""
    delete = storage_pb2.Delete()
    delete.key = _row_key(row.transaction)
    delete.condition.CopyFrom(_version_is(row.version))
    return delete


# --- replies ---


def row_of(body: bytes) -> Row | None:
    """The row in the canonical JSON of an item; None if that is empty."""
    if not body:
        return None
    item = load(body)
    return Row(
        transaction=_bytes(item, "id"),
        attempt=_bytes(item, "attempt"),
        payload=_bytes(item, "payload"),
        items=_places(_bytes(item, "items")),
        sizes=_sizes(_bytes(item, "sizes")),
        refused=frozenset(b64decode(each) for each in item.get("refused", {"BS": []})["BS"]),
        at_ms=int(item["at"]["N"]),
        version=int(item["version"]["N"]),
        claims=int(item["claims"]["N"]) if "claims" in item else 0,
        alive=_bytes(item, "alive"),
    )


def conflicting_row(reply: storage_pb2.Reply) -> Row | None:
    """The row that failed a write's condition; None if the write succeeded.

    Raises ApiError for any other failure, after which the write's outcome is unknown.
    """
    if not reply.HasField("failure"):
        return None
    if reply.failure.type != _CONDITION_FAILED:
        raise ApiError(reply.failure.type, reply.failure.message, status=500)
    return row_of(reply.failure.item) or _NO_ROW


_NO_ROW = Row(b"")  # stands for the row of a failed condition whose reply has none
_CONDITION_FAILED = "ConditionalCheckFailedException"


def _first_row(transaction: bytes, row: bytes, size: int, now_ms: int) -> storage_pb2.Put:
    """Return a put of `row` that fails if it exists. `size` is its item size without the values of `id` and `at`."""
    put = storage_pb2.Put()
    put.key, put.item, put.size = _row_key(transaction), row, size + len(transaction) + number.size(str(now_ms))
    put.condition.tree = _no_row_yet()
    return put


@cache
def _no_row_yet() -> bytes:
    return compile_expressions(condition="attribute_not_exists(id)").encoded_condition


@lru_cache(maxsize=16)
def _version_is(version: int) -> storage_pb2.Condition:
    compiled = compile_expressions(condition="version = :version", values={":version": {"N": str(version)}})
    return storage_pb2.Condition(tree=compiled.encoded_condition, values=orjson.dumps(compiled.values))


def _update(transaction: bytes, update: str, condition: str, values: Item) -> storage_pb2.Update:
    names = {name: attribute for name, attribute in _NAMES.items() if name in update or name in condition}
    compiled = compile_expressions(update=update, condition=condition, names=names or None, values=values)
    return storage_pb2.Update(
        key=_row_key(transaction),
        key_attributes=dump({"id": _binary(transaction)}),
        tree=compiled.encoded_update,
        condition=compiled.encoded_condition,
        values=orjson.dumps(compiled.values),
        condition_return_old=True,
    )


def _row_key(transaction: bytes) -> bytes:
    return partition_hash("B", _text(transaction))


def _text(data: bytes) -> str:
    return b2a_base64(data, newline=False).decode()


def _binary(data: bytes) -> dict[str, Any]:
    return {"B": _text(data)}


def _bytes(item: Item, name: str) -> bytes:
    return b64decode(item[name]["B"]) if name in item else b""


def _packed_places(items: Sequence[ItemLocation]) -> bytes:
    return b"".join([_PLACE.pack(item.table, len(item.key)) + item.key for item in items])


def _packed_sizes(sizes: Sequence[int]) -> bytes:
    return struct.pack(f"<{len(sizes)}I", *sizes)


def _places(data: bytes) -> tuple[ItemLocation, ...]:
    places, at = [], 0
    while at < len(data):
        table, length = _PLACE.unpack_from(data, at)
        at += _PLACE.size + length
        places.append(ItemLocation(table, data[at - length : at]))
    return tuple(places)


def _sizes(data: bytes) -> tuple[int, ...]:
    return struct.unpack(f"<{len(data) // 4}I", data)
