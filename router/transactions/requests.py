"""The pure decisions of a transaction, made from the replies to its parts; `coordinator` sends and acts.

A transaction has one part for each partition that holds some of its items. It succeeds if every part does. A failed
part cancels all, and the client gets a cancellation reason for each action.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Protocol

import msgspec

from trizone.cluster.catalog.topology import Topology
from trizone.cluster.failures import error_of
from trizone.cluster.ledger import ItemLocation
from trizone.cluster.requests.call import StalePlanError
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.errors import ApiError, token_mismatch, transaction_canceled, transaction_conflict, unavailable
from trizone.dynamo.table import Table
from trizone.dynamo.throttling import ThrottledError
from trizone.dynamo.values import Item, load

VALIDATION = "ValidationError"
_CODES = {
    "ConditionalCheckFailedException": "ConditionalCheckFailed",
    "ItemCollectionSizeLimitExceededException": "ItemCollectionSizeLimitExceeded",
    "TransactionConflictException": "TransactionConflict",
    "ProvisionedThroughputExceededException": "ProvisionedThroughputExceeded",
    "ThrottlingException": "ThrottlingError",
    "ValidationException": VALIDATION,
}
"""The codes of `CancellationReasons`, by the error of the equivalent single write."""


class Placed(Protocol):
    """The `index`-th action or read of a transaction, on the item with row key `row`."""

    @property
    def index(self) -> int: ...

    @property
    def table(self) -> Table: ...

    @property
    def row(self) -> bytes: ...


class TransactionAction(msgspec.Struct, frozen=True):
    """An action of TransactWriteItems. `key` has at least the item's key attributes."""

    index: int
    table: Table
    key: Item
    row: bytes
    action: storage_pb2.Action

    @property
    def place(self) -> ItemLocation:
        """Where its item is."""
        return ItemLocation(self.table.id, self.row)


class Read(msgspec.Struct, frozen=True):
    """A Get of TransactGetItems; `projection` as it goes to the storage node."""

    index: int
    table: Table
    row: bytes
    projection: bytes


class Part[M: Placed](msgspec.Struct, frozen=True):
    """Those members of a transaction whose items are in one partition."""

    table: Table
    members: tuple[M, ...]

    @property
    def key(self) -> bytes:
        """The row key that routes the part to its partition."""
        return self.members[0].row


class Done(msgspec.Struct, frozen=True):
    """All actions succeeded or are prepared. `sizes` has the larger of each item's old and new size."""

    sizes: tuple[int, ...]
    replies: Sequence[tuple[Part[TransactionAction], storage_pb2.TransactReply]]

    @property
    def writes(self) -> list[storage_pb2.WriteReply]:
        """The result of each action, in order. Few responses need them."""
        writes: dict[int, storage_pb2.WriteReply] = {}
        for part, reply in self.replies:
            of_part = [each.write for each in reply.results] or [
                storage_pb2.WriteReply(old_size=old, new_size=new)
                for old, new in zip(reply.old_sizes, reply.new_sizes, strict=True)
            ]
            writes.update(zip([member.index for member in part.members], of_part, strict=True))
        return [writes[index] for index in range(len(writes))]


@dataclass(frozen=True, slots=True)
class Replayed:
    """The token's transaction was already committed. Holds the larger of each item's old and new size at that time."""

    sizes: tuple[int, ...]


@dataclass(frozen=True, slots=True)
class InProgress:
    """Another request with the same token is in progress."""


type Judged = Done | Replayed | InProgress | ApiError


def partition_id(topology: Topology, table: int, row: bytes) -> int:
    """The id of the partition that holds a row; 0 if unknown, which the executor handles when it routes the call."""
    try:
        return topology.partition_for(table, row).id
    except LookupError:
        return 0


def parts_of[M: Placed](members: Sequence[M], topology: Topology) -> list[Part[M]]:
    """The members by partition."""
    parts: dict[tuple[int, int], list[M]] = {}
    for member in members:
        partition = partition_id(topology, member.table.id, member.row)
        parts.setdefault((member.table.id, partition), []).append(member)
    return [Part(each[0].table, tuple(each)) for each in parts.values()]


def judge(parts: Sequence[Part[TransactionAction]], results: Sequence[storage_pb2.Reply | ApiError]) -> Judged:
    """Combine the parts' replies into one outcome. After an error other than `TransactionCanceledException`, a part may
    or may not have been executed.
    """
    return _all_done(parts, results) or _earlier(results) or _error(parts, results)


def _all_done(parts: Sequence[Part[TransactionAction]], results: Sequence[storage_pb2.Reply | ApiError]) -> Done | None:
    """Return `Done` if every action of every part has succeeded, or else None."""
    sizes, replies = {}, []
    for part, result in zip(parts, results, strict=True):
        if isinstance(result, ApiError):
            return None
        reply = result.transact
        # A node that ran several writes as a group, all successfully, sends their sizes in place of results.
        if old_sizes := reply.old_sizes[:]:  # from a group
            of_part = list(map(max, old_sizes, reply.new_sizes[:]))
        elif sum([each.HasField("write") for each in reply.results[:]]) == len(part.members):
            of_part = reply.sizes[:]
        else:
            return None
        replies.append((part, reply))
        for at, member in enumerate(part.members):
            sizes[member.index] = of_part[at]
    return Done(tuple([sizes[index] for index in range(len(sizes))]), replies)


def _error(parts: Sequence[Part[TransactionAction]], results: Sequence[storage_pb2.Reply | ApiError]) -> ApiError:
    """Return the error of a transaction that has not succeeded.

    Failed actions come first, and cancel it. Next is a stale plan, for which the gateway plans the request again.
    """
    failures: dict[int, storage_pb2.Failure] = {}
    errors = []
    count = sum(len(part.members) for part in parts)
    for part, result in zip(parts, results, strict=True):
        if (throttled := _throttle_of(result)) is not None:
            if count == 1:
                return throttled
            failures.update((member.index, throttle_failure(throttled)) for member in part.members)
        elif isinstance(result, ApiError):
            errors.append(result)
        elif result.HasField("failure"):  # an earlier try executed it, and its result is no longer stored
            errors.append(ApiError(result.failure.type, result.failure.message, status=500))
        elif result.transact.results:
            of_members = zip(part.members, result.transact.results, strict=True)
            failures.update((member.index, each.failure) for member, each in of_members if each.HasField("failure"))
    if failures:
        return _canceled(count, failures)
    return next((error for error in errors if isinstance(error, StalePlanError)), errors[0])


def single_round_outcome(
    members: Sequence[TransactionAction], prepared: Iterable[storage_pb2.Reply | ApiError]
) -> Judged | None:
    """The outcome of an earlier try of this request that ran in one partition, which has split since.

    A child that remembers that try answers its prepare with the results of all actions, not only of its own.
    """
    for result in prepared:
        if not isinstance(result, ApiError) and len(result.transact.results) == len(members):
            return judge([Part(members[0].table, tuple(members))], [result])
    return None


def _throttle_of(result: storage_pb2.Reply | ApiError) -> ThrottledError | None:
    error = error_of(result.failure) if isinstance(result, storage_pb2.Reply) and result.failure.throttle else result
    return error if isinstance(error, ThrottledError) else None


def throttle_failure(error: ThrottledError) -> storage_pb2.Failure:
    """In `CancellationReasons` every throttling text ends with a full stop (API reference)."""
    return storage_pb2.Failure(type=error.type, message=error.message.removesuffix(".") + ".")


def _earlier(results: Iterable[storage_pb2.Reply | ApiError]) -> Replayed | InProgress | ApiError | None:
    """A part's record of the same transaction. A completed one takes precedence over one in progress."""
    in_progress = None
    for result in results:
        if isinstance(result, ApiError) or not result.transact.earlier:
            continue
        if result.transact.earlier == storage_pb2.TransactReply.SAME:
            return Replayed(tuple(result.transact.sizes))
        if result.transact.earlier == storage_pb2.TransactReply.OTHER:
            return token_mismatch()
        if result.transact.earlier == storage_pb2.TransactReply.IN_PROGRESS:
            in_progress = InProgress()
    return in_progress


def _canceled(count: int, failures: Mapping[int, storage_pb2.Failure]) -> ApiError:
    unforeseen = [failure for failure in failures.values() if failure.type not in _CODES]
    if unforeseen:
        return unavailable(unforeseen[0].message)
    return canceled(count, {index: cancellation_reason(failure) for index, failure in failures.items()})


def cancellation_reason(failure: storage_pb2.Failure) -> dict[str, Any]:
    """A member of `CancellationReasons`."""
    reason: dict[str, Any] = {"Code": _CODES[failure.type], "Message": failure.message}
    if failure.item:
        reason["Item"] = load(failure.item)
    return reason


def canceled(count: int, reasons: Mapping[int, dict[str, Any]]) -> ApiError:
    """`TransactionCanceledException` for `count` actions. Actions after an invalid one get no reason."""
    invalid = min((index for index, reason in reasons.items() if reason["Code"] == VALIDATION), default=count)
    none = {"Code": "None"}
    return transaction_canceled([reasons.get(index, none) if index <= invalid else none for index in range(count)])


# --- reads ---


def throttled_reads(parts: Sequence[Part[Read]], results: Sequence[storage_pb2.Reply | ApiError]) -> ApiError | None:
    """The error if a part was throttled: the plain exception for a single read, otherwise a cancellation."""
    count = sum(len(part.members) for part in parts)
    failures: dict[int, storage_pb2.Failure] = {}
    for part, result in zip(parts, results, strict=True):
        if (throttled := _throttle_of(result)) is not None:
            if count == 1:
                return throttled
            failures.update((member.index, throttle_failure(throttled)) for member in part.members)
    return _canceled(count, failures) if failures else None


def judge_reads(
    parts: Sequence[Part[Read]], first: Sequence[storage_pb2.Reply], second: Sequence[storage_pb2.Reply]
) -> list[storage_pb2.ItemReply] | ApiError:
    """The items, in order, as of one moment between the two read rounds. For a single part, `second` is empty."""
    items: dict[int, storage_pb2.ItemReply] = {}
    conflicts: set[int] = set()
    versions: dict[int, int] = {}
    for replies in (first, second):
        for part, reply in zip(parts, replies, strict=False):
            for member, read in zip(part.members, reply.transact_get.reads, strict=True):
                index = member.index
                # A conflict: a write transaction has locked the item, or it has changed between the rounds.
                if read.marked or versions.setdefault(index, read.version) != read.version:
                    conflicts.add(index)
                items.setdefault(index, read.item)
    count = sum(len(part.members) for part in parts)
    if conflicts:
        error = transaction_conflict()
        reason = {"Code": _CODES[error.type], "Message": error.message}
        return canceled(count, dict.fromkeys(conflicts, reason))
    return [items[index] for index in range(count)]
