"""Idempotency tokens of single-partition transactions, which make a client's retry a no-op.

A token lasts 10 minutes on the partition's clock. Expiry depends only on the log: every new token deletes a few of
the oldest expired tokens.

Here `transaction` is the token's key, and is empty if there is no token. Each token has two rows: one under that key,
and an *age row* under its log position, by which the oldest are found. Times are *stamps* of the partition's clock. A
*rewind* is a log entry that has set that clock back, and `ClockHistory.ages_from` corrects a time for rewinds.
"""

import struct
from collections import deque
from contextlib import closing
from itertools import islice
from typing import Final

import msgspec

from trizone.cluster.wire import storage_pb2
from trizone.dynamo.codec import make_stamp, stamp_milliseconds
from trizone.dynamo.keys import next_key
from trizone.storagenode.state.clock_history import ClockHistory, load_history
from trizone.storagenode.state.commands.writes import WritesCommand
from trizone.storagenode.state.in_flight import InFlight, InFlightMaps
from trizone.storagenode.state.writes.decisions import Answer
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.store import StoreBroken, StoreRows, WriteBatch

REMEMBERED_MS: Final = 600_000
"""ClientRequestToken's 10 minutes."""
FORGOTTEN_AT_ONCE_MAX: Final = 4

_TOKEN: Final = struct.Struct("<16sQH")
_AGE: Final = struct.Struct("<Q16s")


class TokenRow(msgspec.Struct, frozen=True):
    """A completed transaction: its payload hash, its stamp, and per action the larger of the item's two sizes."""

    payload: bytes
    stamp: int
    sizes: tuple[int, ...]


def encode_token(row: TokenRow) -> bytes:
    """The value of a token's row in the store."""
    count = len(row.sizes)
    return layout.checked(_TOKEN.pack(row.payload, row.stamp, count) + struct.pack(f"<{count}I", *row.sizes))


def decode_token(value: bytes) -> TokenRow:
    """Decode the row's value. Raises StoreBroken if it is damaged."""
    data = layout.unchecked(value)
    try:
        payload, stamp, count = _TOKEN.unpack_from(data)
        return TokenRow(payload, stamp, struct.unpack_from(f"<{count}I", data, _TOKEN.size))
    except struct.error as error:
        raise StoreBroken("a token's row has another length") from error


class Tokens:
    """The tokens of a partition as its leader sees them: applied, or in flight."""

    def __init__(self, store: StoreRows, in_flight: InFlightMaps) -> None:
        self._store = store
        self._in_flight: InFlight[bytes, TokenRow] = in_flight.new_map()

    def find(self, transaction: bytes, now: int) -> tuple[TokenRow, int] | None:
        """The transaction with this key, if within 10 minutes of the stamp `now`, and its position (0: applied)."""
        if not transaction:
            return None
        if (pending := self._in_flight.get(transaction)) is not None:
            return pending[1], pending[0]  # the map holds (position, row)
        value = self._store.row(layout.token_key(transaction))
        if value is None:
            return None
        row = decode_token(value)
        history = load_history(self._store)
        return None if _has_expired(history, self._latest_position(history, row), row.stamp, now) else (row, 0)

    def _latest_position(self, history: ClockHistory, row: TokenRow) -> int:
        """Return the latest log position at which the token can have been written, since its row does not say.

        A stamp outside the range that the clock has covered since the last rewind must be from before that rewind.
        """
        applied = self._store.applied()
        if history.rewinds and not make_stamp(history.rewinds[-1].to_ms, 0) <= row.stamp <= applied.stamp:
            return history.rewinds[-1].position - 1
        return applied.position

    def earlier_answer(self, transaction: bytes, payload: bytes, now: int) -> Answer | None:
        """Return None for an unused token, or else a reply that says whether it had the SAME or OTHER actions."""
        if (found := self.find(transaction, now)) is None:
            return None
        row, depends_on = found
        reply = storage_pb2.TransactReply
        if row.payload == payload:
            return Answer(reply(earlier=reply.SAME, sizes=row.sizes), depends_on)
        return Answer(reply(earlier=reply.OTHER), depends_on)

    def add(self, transaction: bytes, row: TokenRow, position: int) -> None:
        """Record the token of the transaction that is proposed at `position`."""
        if transaction:
            self._in_flight.put(transaction, position, row)


class _Age(msgspec.Struct, frozen=True):
    position: int
    stamp: int
    transaction: bytes


class TokenUpdates:
    """Accumulates the changes to tokens during apply. The result does not depend on how entries are batched."""

    def __init__(self, store: StoreRows, batch: WriteBatch) -> None:
        self._store = store
        self._rows = batch.rows
        self._old: deque[_Age] = deque()  # the next ones in the store
        self._old_from: bytes | None = layout.TOKEN_AGE  # where those after them begin; None: there are none
        self._new: deque[_Age] = deque()  # those of this batch

    def add(self, command: WritesCommand, position: int, history: ClockHistory) -> None:
        """Record the transaction if it has a key, and delete expired tokens."""
        if not command.transaction:
            return
        self._forget(history, command.stamp)
        row = TokenRow(command.payload, command.stamp, command.sizes)
        self._rows[layout.token_key(command.transaction)] = encode_token(row)
        self._rows[layout.token_age_key(position)] = layout.checked(_AGE.pack(command.stamp, command.transaction))
        self._new.append(_Age(position, command.stamp, command.transaction))

    def _forget(self, history: ClockHistory, now: int) -> None:
        for _ in range(FORGOTTEN_AT_ONCE_MAX):
            oldest = self._oldest()
            if not oldest or not _has_expired(history, oldest[0].position, oldest[0].stamp, now):
                return
            age = oldest.popleft()
            self._rows[layout.token_age_key(age.position)] = None
            if self._stamp_of(age.transaction) == age.stamp:  # else the token was used again since
                self._rows[layout.token_key(age.transaction)] = None

    def _oldest(self) -> deque[_Age]:
        """Return the queue that begins with the oldest token: the store's, refilled if empty, or else this batch's."""
        if not self._old and self._old_from is not None:
            with closing(self._store.rows(self._old_from, layout.prefix_end(layout.TOKEN_AGE))) as found:
                rows = list(islice(found, FORGOTTEN_AT_ONCE_MAX))
            self._old.extend(_age(*row) for row in rows)
            self._old_from = next_key(rows[-1][0]) if rows else None
        return self._old or self._new

    def _stamp_of(self, transaction: bytes) -> int:
        key = layout.token_key(transaction)
        value = self._rows[key] if key in self._rows else self._store.row(key)
        return 0 if value is None else decode_token(value).stamp


def _has_expired(history: ClockHistory, position: int, stamp: int, now: int) -> bool:
    if history.rewinds:
        stamp = make_stamp(history.ages_from(position, stamp_milliseconds(stamp), stamp_milliseconds(now)), 0)
    return stamp < now - make_stamp(REMEMBERED_MS, 0)


def _age(key: bytes, value: bytes) -> _Age:
    stamp, transaction = _AGE.unpack(layout.unchecked(value))
    return _Age(layout.position_of(key), stamp, transaction)
