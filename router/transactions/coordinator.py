"""Runs one write transaction, for TransactWriteItems or ExecuteTransaction.

It sends the transaction's parts, and acts on what `requests` decides from their replies. The terms:

- A *part* is the transaction's actions within one partition.
- The *ledger* (`cluster.ledger`) is an internal table with a row for each client token or transaction. The row says
  which request *claims* the token, and which attempt was committed. A token expires after 10 minutes.
- An *attempt* is one run of two-phase commit, with a random id.
- An *intent*, which storage nodes call a mark, is an attempt's lock on one item.

If all items are in one partition, the coordinator claims the token in the ledger and sends a single request. Otherwise
it runs two-phase commit. Every part sets intents on its items; if all succeed, the commit is written to the ledger. The
parts are notified only once that row is durable. If the coordinator dies, other processes resolve its intents
(`cluster.settlement`).

A transaction *begins* with its first call to a part. One whose client has gone by then is not run.

In a ledger row, `attempt` is the id of the committed attempt, and empty if none is committed.
"""

import asyncio
import contextlib
from collections.abc import Sequence

import msgspec

from trizone.cluster import ledger
from trizone.cluster.ledger import ItemLocation, Row, conflicting_row, ledger_call, row_of
from trizone.cluster.requests.call import Call, NodeOperation, PartitionSplitError
from trizone.cluster.requests.deadlines import client_has_gone
from trizone.cluster.requests.writes import atomic_writes
from trizone.cluster.settlement import finish
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.errors import ApiError, token_mismatch, transaction_in_progress, unavailable
from trizone.dynamo.table import Table
from trizone.dynamo.throttling import PROVISIONED_EXCEEDED, THROTTLING
from trizone.router.core.context import RequestContext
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

DECIDE_TIMEOUT_S = 30.0
"""How long after its start a transaction may still be committed, or be divided again after a split."""
FINISH_TIMEOUT_S = 20.0  # below one call's retry time, so that a call that timed out is not repeated
"""How long a commit is resent to its parts before the client gets an unknown outcome."""
FINISH_RETRY_INTERVAL_S = 0.1
RELEASE_TIMEOUT_S = 1.0
"""How long the client of a cancelled transaction waits for its intents or its claim to be released."""
ATTEMPTS_MAX = 5
"""How often a transaction may be superseded in the ledger before it fails."""
JOIN_TIMEOUT_S = 5.0
"""How long a call waits for another one with the same token."""
JOIN_POLL_INTERVAL_S = 0.05
_UNWRITTEN = ("TransactionCanceledException", "IdempotentParameterMismatchException", PROVISIONED_EXCEEDED, THROTTLING)
"""Errors after which nothing was written. After any other the outcome may be unknown."""


class TransactionIdentity(msgspec.Struct, frozen=True):
    """What identifies a transaction across a client's retries.

    `transaction` is the 16-byte idempotency key, a hash of account and client token. Without a token it comes from the
    request itself, and `token` is False. `payload` is a 16-byte hash of the request's content.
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
        self._brief = brief  # whether replies may omit index units and item collection metrics
        self._context = context
        self._executor = context.executor
        self._members = members
        self._items = [member.place for member in members]
        self._identity = identity
        self._has_unique_key = identity.token  # otherwise the key is made unique before the first two-phase attempt
        self._started_at = context.clock.boottime()
        self._has_begun = False
        self._superseded = 0  # attempts that were refused, or met an expired commit of another attempt

    async def run(self) -> Done | Replayed:
        """Run the transaction, and return `Done`, or `Replayed` if the same request was committed before.

        Raises ApiError: `TransactionCanceledException`, a mismatch of the token, or a retryable error.
        """
        self._require_client()
        parts = parts_of(self._members, self._executor.topology)
        return await (self._with_claim if len(parts) == 1 and self._identity.token else self._execute)(parts)

    def _require_client(self) -> None:
        """Raise ApiError if the client has gone before the transaction has begun."""
        if not self._has_begun and self._executor.clients.has_gone(self._context.request_id):
            raise client_has_gone()

    async def _execute(self, parts: Sequence[Part[TransactionAction]]) -> Done | Replayed:
        """Make attempts until one has an outcome. A split may turn one part into several."""
        while self._superseded < ATTEMPTS_MAX:
            try:
                outcome = await (self._run_in_partition(parts[0]) if len(parts) == 1 else self._attempt(parts))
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
        """Claim the client token, and run the transaction. Release the claim if certainly nothing was written.

        The ledger refuses other requests with this token; the partition recognizes a repetition of this one.
        """
        table = await self._ledger_if_available()
        if table is None:
            return await self._execute(parts)
        if (replayed := await self._claim(table)) is not None:
            return replayed
        try:
            return await self._execute(parts)
        except ApiError as error:
            if error.type in _UNWRITTEN or not self._has_begun:
                await self._release_claim(table)
            raise

    async def _claim(self, table: Table) -> Replayed | None:
        """Claim the token. Return `Replayed` if this request was committed in two phases before. Raises ApiError."""
        transaction, payload = self._identity.transaction, self._identity.payload
        # Fast path for a new token: a cheaper write, which fails if there is any row.
        if await self._write_once(table, ledger.first_claim(transaction, payload, self._now_ms())) is None:
            return None
        while self._superseded < ATTEMPTS_MAX:
            row = await self._write_once(table, ledger.claim(transaction, payload, self._now_ms()))
            if row is not None and not row.attempt and row.payload == payload:  # claimed by this same request: share it
                row = await self._write_once(table, ledger.add_claims(transaction, payload, 1))
            if row is None:
                return None
            if (replayed := await self._after_conflict(table, row)) is not None:
                return replayed
        raise transaction_in_progress()

    async def _release_claim(self, table: Table) -> None:
        """Give the claim back. If that fails, the token stays bound to this request for its 10 minutes."""
        with contextlib.suppress(ApiError, TimeoutError):
            async with asyncio.timeout(RELEASE_TIMEOUT_S):
                await self._write_once(table, ledger.add_claims(self._identity.transaction, self._identity.payload, -1))

    async def _write_once(self, table: Table, write: storage_pb2.Put | storage_pb2.Update) -> Row | None:
        """Make a conditional write to the ledger. Return the row that failed its condition, or None on success.

        The operation id keeps the executor's retries from counting twice.
        """
        operation_id = int.from_bytes(self._context.random.bytes(8), "big") or 1
        call = ledger_call(table, write, operation_id, self._context.request_id)
        return conflicting_row(await self._executor.call(call))

    async def _run_in_partition(self, part: Part[TransactionAction]) -> Done | Replayed:
        """Run a transaction of one part as a single atomic write, without intents. Raises ApiError."""
        self._require_client()
        self._has_begun = True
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
        """Run two-phase commit once. Return None if another attempt must be made. Raises ApiError."""
        table = await find_ledger(self._context)
        if not self._has_unique_key:
            await self._make_key_unique()
        self._require_client()
        self._has_begun = True
        attempt = self._context.random.bytes(16)
        keep_alive = KeepAlive(self._context, table, self._identity.transaction, attempt)
        try:
            prepared = await self._executor.call_all(self._prepares(parts, attempt))
        finally:
            keep_alive.stop()
        # An earlier try of this request may have run within one partition, which has split since.
        earlier_outcome = single_round_outcome(self._members, prepared)
        if isinstance(earlier_outcome, Done):
            return earlier_outcome  # every part inherited the operation id, so none has set an intent
        judged = earlier_outcome or judge(parts, prepared)
        if isinstance(judged, Done) and self._may_decide():
            row = await self._commit(table, attempt, judged.sizes)
            if row is None or row.attempt == attempt:  # the latter: a resent commit has met its own row
                await self._finish(attempt, self._items)
                return judged
            await self._abort(attempt)
            return await self._after_conflict(table, row)
        # Only this coordinator could commit the attempt, so the abort needs no ledger write.
        await self._abort(attempt)
        return await self._after_abort(table, judged)

    async def _after_abort(self, table: Table, judged: Judged) -> Replayed | None:
        """Return or raise the outcome of an aborted attempt; None means retry. A `Done` here came too late."""
        match judged:
            case Replayed():
                return judged
            case InProgress():
                return await self._join(table)
            case ApiError():
                if self._identity.token and judged.type == "TransactionCanceledException":
                    row = await self._read_row(table)  # its conditions may fail because it was already committed
                    if row is not None and (replayed := await self._replay(row)) is not None:
                        return replayed
                raise judged
        raise unavailable("The transaction took too long; try again")

    def _prepares(self, parts: Sequence[Part[TransactionAction]], attempt: bytes) -> list[Call]:
        """Build the calls of the first phase, one Prepare for each part."""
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
        return self._context.clock.boottime() - self._started_at < DECIDE_TIMEOUT_S

    async def _commit(self, table: Table, attempt: bytes, sizes: Sequence[int]) -> Row | None:
        """Write the commit to the ledger. Returns the conflicting row, or None on success. Raises ApiError if the
        outcome is unknown; no part may be notified then.
        """
        identity = self._identity
        row = (identity.transaction, attempt, identity.payload, self._items, sizes, self._now_ms())
        # Fast path for a new key: a cheaper write, which fails if there is any row.
        if await self._write_once(table, ledger.first_commit(*row)) is None:
            return None
        call = ledger_call(table, ledger.commit(*row), request_id=self._context.request_id)
        return conflicting_row(await self._executor.call(call))

    async def _finish(self, attempt: bytes, items: Sequence[ItemLocation]) -> None:
        """Send the commit to every part, again after any error. Raises ApiError after `FINISH_TIMEOUT_S`."""
        until = self._context.clock.boottime() + FINISH_TIMEOUT_S
        while True:
            try:
                await finish(self._executor, attempt, items, commit=True)
            except ApiError:
                if self._context.clock.boottime() > until:
                    raise
                await asyncio.sleep(FINISH_RETRY_INTERVAL_S)
            else:
                return

    async def _abort(self, attempt: bytes) -> None:
        """Release the attempt's intents, so that the client's retry does not conflict with them.

        A slow part is left to transaction recovery.
        """
        with contextlib.suppress(ApiError, TimeoutError):
            async with asyncio.timeout(RELEASE_TIMEOUT_S):
                await finish(self._executor, attempt, self._items, commit=False)

    # --- attempts of others ---

    async def _after_conflict(self, table: Table, row: Row) -> Replayed | None:
        """Handle the ledger row that stood in the way: return `Replayed` for this request's own commit, or None to
        retry.

        Raises ApiError, also if the token belongs to another request.
        """
        if (replayed := await self._replay(row)) is not None:
            return replayed
        self._superseded += 1
        if row.attempt:  # the token has expired: delete its row now rather than later
            await self._finish(row.attempt, row.items)
            await self._executor.call(ledger_call(table, ledger.forget(row)))
        return None

    async def _join(self, table: Table) -> Replayed | None:
        """Wait briefly for the outcome of another attempt; None means retry. Raises ApiError."""
        if self._context.clock.boottime() - self._started_at > JOIN_TIMEOUT_S:
            raise transaction_in_progress()
        # Jitter lets one of several conflicting attempts retry first.
        await asyncio.sleep(JOIN_POLL_INTERVAL_S * (1 + self._context.random.below(1_000) / 1_000))
        row = await self._read_row(table)
        return None if row is None or not row.attempt else await self._after_conflict(table, row)

    async def _replay(self, row: Row) -> Replayed | None:
        """Return `Replayed` if the row is an unexpired commit of this request, after every part has applied it.

        Raises ApiError, also if the token belongs to another request.
        """
        now_ms = self._now_ms()
        if row.rejects(self._identity.payload, now_ms):
            raise token_mismatch()
        if not row.attempt or row.expired(now_ms):
            return None
        await self._finish(row.attempt, row.items)
        return Replayed(row.sizes)

    async def _read_row(self, table: Table) -> Row | None:
        look = ledger.look(self._identity.transaction)
        reply = await self._executor.call(ledger_call(table, look, request_id=self._context.request_id))
        return row_of(reply.item.item)

    # --- the ledger ---

    async def _make_key_unique(self) -> None:
        """Give a transaction without a token a key that no other call of the SDK has."""
        named = await with_unique_invocation(self._context)
        # The context comes back unchanged if the call has no unique name; the key then stays.
        if named is not self._context:
            self._identity = msgspec.structs.replace(self._identity, transaction=bytes.fromhex(named.invocation_id))
        self._has_unique_key = True

    async def _ledger_if_available(self) -> Table | None:
        """Return the ledger, or None while none exists and no auto-admin can create it. One part needs none."""
        catalog = self._context.catalog
        # Without a connection to auto-admin, use the ledger only if it is already known.
        if not catalog.watching:
            return catalog.topology.internal_table(ledger.PURPOSE)
        try:
            return await find_ledger(self._context)
        except ApiError:
            return None

    def _now_ms(self) -> int:
        return int(self._context.clock.wall() * 1000)


def _operation_id(attempt: bytes, number: int) -> int:
    """Derive the operation id for preparing one part from the attempt's random bytes. It is never 0."""
    return int.from_bytes(attempt[:8], "big") ^ number or 1
