"""Runs one TransactWriteItems: sends its parts, and acts on what `requests` decides from their replies.

If all items are in one partition, the coordinator claims the token in the ledger and sends a single request. Otherwise
it runs two-phase commit. Every part marks its items; if all succeed, the commit is written to the ledger. The parts are
notified only once that row is durable. If the coordinator dies, other processes resolve its marks
(`cluster.settlement`).
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Sequence

import msgspec

from trizone.cluster import ledger
from trizone.cluster.ledger import ItemLocation, Row, ledger_call, row_in_the_way, row_of
from trizone.cluster.requests.call import Call, NodeOperation, PartitionSplitError
from trizone.cluster.requests.writes import atomic_writes
from trizone.cluster.settlement import finish
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.errors import ApiError, token_mismatch, transaction_in_progress, unavailable
from trizone.dynamo.table import Table
from trizone.dynamo.throttling import PROVISIONED_EXCEEDED, THROTTLING
from trizone.router.context import RequestContext
from trizone.router.transactions.invocations import find_ledger, with_unique_invocation
from trizone.router.transactions.keep_alive import KeepAlive
from trizone.router.transactions.requests import (
    Done,
    InProgress,
    Judged,
    Part,
    Replayed,
    TransactionAction,
    judge,
    parts_of,
    single_round_outcome,
)

DECIDE_SECONDS_MAX = 30.0
"""The deadline for committing a transaction."""
FINISH_SECONDS_MAX = 20.0  # below one call's retry time, so that a call that timed out is not repeated
"""How long a commit is resent to its parts before the client gets an unknown outcome."""
FINISH_PAUSE_SECONDS = 0.1
FREE_SECONDS = 1.0
"""How long the client of a cancelled transaction waits for its items to be free."""
ATTEMPTS_MAX = 5
JOIN_SECONDS = 5.0
"""How long a call waits for another one with the same token."""
JOIN_STEP_SECONDS = 0.05
_NOT_DONE = ("TransactionCanceledException", "IdempotentParameterMismatchException", PROVISIONED_EXCEEDED, THROTTLING)
"""Errors after which nothing was written. After any other the outcome may be unknown."""


class TransactionIdentity(msgspec.Struct, frozen=True):
    """`transaction` is the 16-byte idempotency key, a hash of account and client token. Without a token it comes from
    the request itself, and `token` is False. `payload` is a 16-byte hash of the request's content.
    """

    transaction: bytes
    payload: bytes
    token: bool


class Coordinator:
    """Coordinates one transaction. All times come from this process's clock."""

    def __init__(
        self,
        context: RequestContext,
        members: Sequence[TransactionAction],
        identity: TransactionIdentity,
        *,
        brief: bool = False,
    ) -> None:
        self._brief = brief
        self._context = context
        self._executor = context.executor
        self._members = members
        self._items = [member.place for member in members]
        self._identity = identity
        self._is_identified = identity.token
        self._began = context.clock.boottime()
        self._superseded = 0  # attempts that were refused, or met an expired commit of another attempt

    async def run(self) -> Done | Replayed:
        """Run the transaction. Raises ApiError: `TransactionCanceledException`, or a retryable error."""
        parts = parts_of(self._members, self._executor.topology)
        return await (self._with_claim if len(parts) == 1 and self._identity.token else self._execute)(parts)

    async def _execute(self, parts: Sequence[Part[TransactionAction]]) -> Done | Replayed:
        """Make attempts until one has an outcome. A split may turn one part into several."""
        while self._superseded < ATTEMPTS_MAX:
            try:
                outcome = await (self._at_once(parts[0]) if len(parts) == 1 else self._attempt(parts))
            except PartitionSplitError:
                if not self._may_decide():
                    raise
                parts = parts_of(self._members, self._executor.topology)
                continue
            if outcome is not None:
                return outcome
        raise unavailable("The transaction was cancelled again and again while its partitions did not answer")

    # --- one partition ---

    async def _with_claim(self, parts: Sequence[Part[TransactionAction]]) -> Done | Replayed:
        """The ledger refuses other requests with this token; the partition recognizes a repetition of this one."""
        table = await self._ledger_if_available()
        if table is None:
            return await self._execute(parts)
        if (replayed := await self._claim(table)) is not None:
            return replayed
        try:
            return await self._execute(parts)
        except ApiError as error:
            if error.type in _NOT_DONE:
                await self._release(table)
            raise

    async def _claim(self, table: Table) -> Replayed | None:
        """Claim the token; `Replayed` if this request was committed in two phases before. Raises ApiError."""
        transaction, payload = self._identity.transaction, self._identity.payload
        if await self._write_once(table, ledger.first_claim(transaction, payload, self._now_ms())) is None:
            return None
        while self._superseded < ATTEMPTS_MAX:
            row = await self._write_once(table, ledger.claim(transaction, payload, self._now_ms()))
            if row is not None and not row.attempt and row.payload == payload:
                row = await self._write_once(table, ledger.add_claims(transaction, payload, 1))
            if row is None:
                return None
            if (replayed := await self._after(table, row)) is not None:
                return replayed
        raise transaction_in_progress()

    async def _release(self, table: Table) -> None:
        """Give the claim back. If that fails, the token stays bound to this request for its 10 minutes."""
        with contextlib.suppress(ApiError, TimeoutError):
            async with asyncio.timeout(FREE_SECONDS):
                await self._write_once(table, ledger.add_claims(self._identity.transaction, self._identity.payload, -1))

    async def _write_once(self, table: Table, write: storage_pb2.Put | storage_pb2.Update) -> Row | None:
        """The conflicting ledger row, if any. The operation id keeps the executor's retries from counting twice."""
        operation_id = int.from_bytes(self._context.random.bytes(8), "big") or 1
        return row_in_the_way(await self._executor.call(ledger_call(table, write, operation_id)))

    async def _at_once(self, part: Part[TransactionAction]) -> Done | Replayed:
        operation = atomic_writes(
            actions=[member.action for member in part.members],
            transaction=self._identity.transaction if self._identity.token else b"",
            payload=self._identity.payload,
        )
        result = judge([part], [await self._executor.call(self._call(part, operation, self._context.operation_id()))])
        if isinstance(result, ApiError):
            raise result
        assert not isinstance(result, InProgress), "a transaction that is done at once meets no attempt at itself"
        return result

    def _call(self, part: Part[TransactionAction], operation: NodeOperation, operation_id: int) -> Call:
        request_id, tag = self._context.request_id, self._context.tag
        return Call(part.table, part.key, operation, operation_id, request_id=request_id, brief=self._brief, tag=tag)

    # --- two phases ---

    async def _attempt(self, parts: Sequence[Part[TransactionAction]]) -> Done | Replayed | None:
        """One attempt; None when another one must be made. Raises ApiError."""
        table = await find_ledger(self._context)
        if not self._is_identified:
            await self._identify()
        attempt = self._context.random.bytes(16)
        keep_alive = KeepAlive(self._context, table, self._identity.transaction, attempt)
        try:
            prepared = await self._executor.call_all(self._prepares(parts, attempt))
        finally:
            keep_alive.stop()
        first = single_round_outcome(self._members, prepared)
        if isinstance(first, Done):
            return first  # every part inherited the operation id, so none has set a mark
        judged = first or judge(parts, prepared)
        if isinstance(judged, Done) and self._may_decide():
            row = await self._commit(table, attempt, judged.sizes)
            if row is None or row.attempt == attempt:
                await self._finish(attempt, self._items)
                return judged
            await self._take_marks_away(attempt)
            return await self._after(table, row)
        # Only this coordinator could commit the attempt, so the abort needs no ledger write.
        await self._take_marks_away(attempt)
        return await self._without_commit(table, judged)

    async def _without_commit(self, table: Table, judged: Judged) -> Replayed | None:
        """The result after an aborted attempt; None means retry."""
        match judged:
            case Replayed():
                return judged
            case InProgress():
                return await self._join(table)
            case ApiError():
                if self._identity.token and judged.type == "TransactionCanceledException":
                    row = await self._look(table)  # its conditions may fail because it was already committed
                    if row is not None and (replayed := await self._replay(row)) is not None:
                        return replayed
                raise judged
        raise unavailable("The transaction took too long; try again")

    def _prepares(self, parts: Sequence[Part[TransactionAction]], attempt: bytes) -> list[Call]:
        identity, now_ms, single_round_id = self._identity, self._now_ms(), self._context.operation_id()
        calls = []
        for number, part in enumerate(parts):
            prepare = storage_pb2.Prepare()
            prepare.transaction, prepare.payload, prepare.attempt = identity.transaction, identity.payload, attempt
            prepare.started_ms, prepare.single_round_id = now_ms, single_round_id
            for member in part.members:
                prepare.keys.append(member.row)
                prepare.actions.add().CopyFrom(member.action)
            calls.append(self._call(part, prepare, _operation_id(attempt, number)))
        return calls

    def _may_decide(self) -> bool:
        return self._context.clock.boottime() - self._began < DECIDE_SECONDS_MAX

    async def _commit(self, table: Table, attempt: bytes, sizes: Sequence[int]) -> Row | None:
        """Write the commit to the ledger. Returns the conflicting row, or None on success. Raises ApiError if the
        outcome is unknown; no part may be notified then.
        """
        identity = self._identity
        row = (identity.transaction, attempt, identity.payload, self._items, sizes, self._now_ms())
        if await self._write_once(table, ledger.first_commit(*row)) is None:
            return None
        return row_in_the_way(await self._executor.call(ledger_call(table, ledger.commit(*row))))

    async def _finish(self, attempt: bytes, items: Sequence[ItemLocation]) -> None:
        """Send the commit to every part. Raises ApiError on a timeout."""
        until = self._context.clock.boottime() + FINISH_SECONDS_MAX
        while True:
            try:
                await finish(self._executor, attempt, items, commit=True)
            except ApiError:
                if self._context.clock.boottime() > until:
                    raise
                await asyncio.sleep(FINISH_PAUSE_SECONDS)
            else:
                return

    async def _take_marks_away(self, attempt: bytes) -> None:
        """Release the marks, so that the client's retry does not conflict with them. A slow part is left to transaction
        recovery.
        """
        with contextlib.suppress(ApiError, TimeoutError):
            async with asyncio.timeout(FREE_SECONDS):
                await finish(self._executor, attempt, self._items, commit=False)

    # --- attempts of others ---

    async def _after(self, table: Table, row: Row) -> Replayed | None:
        """The result after the ledger rejected the commit; None means retry. Raises ApiError."""
        if (replayed := await self._replay(row)) is not None:
            return replayed
        self._superseded += 1
        if row.attempt:  # the token has expired: delete its row now rather than later
            await self._finish(row.attempt, row.items)
            await self._executor.call(ledger_call(table, ledger.forget(row)))
        return None

    async def _join(self, table: Table) -> Replayed | None:
        """Wait briefly for the outcome of another attempt; None means retry. Raises ApiError."""
        if self._context.clock.boottime() - self._began > JOIN_SECONDS:
            raise transaction_in_progress()
        # Jitter lets one of several conflicting attempts retry first.
        await asyncio.sleep(JOIN_STEP_SECONDS * (1 + self._context.random.below(1_000) / 1_000))
        row = await self._look(table)
        return None if row is None or not row.attempt else await self._after(table, row)

    async def _replay(self, row: Row) -> Replayed | None:
        """If this request was committed before, make sure that every part has applied it. Raises ApiError, also if the
        token belongs to another request."""
        now_ms = self._now_ms()
        if row.rejects(self._identity.payload, now_ms):
            raise token_mismatch()
        if not row.attempt or row.expired(now_ms):
            return None
        await self._finish(row.attempt, row.items)
        return Replayed(row.sizes)

    async def _look(self, table: Table) -> Row | None:
        reply = await self._executor.call(ledger_call(table, ledger.look(self._identity.transaction)))
        return row_of(reply.item.item)

    # --- the ledger ---

    async def _identify(self) -> None:
        """Give a transaction without a token a key that no other call of the SDK has."""
        named = await with_unique_invocation(self._context)
        if named is not self._context:
            self._identity = msgspec.structs.replace(self._identity, transaction=bytes.fromhex(named.invocation_id))
        self._is_identified = True

    async def _ledger_if_available(self) -> Table | None:
        """None while no ledger exists and no auto-admin can create it: one partition can do without."""
        catalog = self._context.catalog
        if not catalog.watching:
            return catalog.topology.internal_table(ledger.PURPOSE)
        try:
            return await find_ledger(self._context)
        except ApiError:
            return None

    def _now_ms(self) -> int:
        return int(self._context.clock.wall() * 1000)


def _operation_id(attempt: bytes, number: int) -> int:
    """The operation id for preparing one part of an attempt, whose bytes are random."""
    return int.from_bytes(attempt[:8], "big") ^ number or 1
