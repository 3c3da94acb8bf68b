"""Ways in which transactions could be wrong. The simulation must find each of them, with few seeds of its plan."""

from collections.abc import Iterator, Sequence
from contextlib import nullcontext
from typing import Any, Final

from tests.simulation.scenarios.bank import Plan, run_bank
from tests.support.mutants.patches import replaced
from tests.support.mutants.registry import Mutants
from trizone.cluster import ledger
from trizone.cluster.ledger import ItemLocation
from trizone.cluster.settlement import finish_calls
from trizone.cluster.wire import storage_pb2
from trizone.router.apis.dynamodb import transact_write_items
from trizone.router.core.context import RequestContext
from trizone.router.transactions import reads as transaction_reads
from trizone.router.transactions.coordinator import Coordinator, TransactionIdentity
from trizone.router.transactions.requests import Part, Read, judge_reads
from trizone.storagenode.state.commands.transactions import Mark, OnCommit
from trizone.storagenode.state.partition import PartitionMachine
from trizone.storagenode.state.transactions.marks import Marks
from trizone.storagenode.state.transactions.tokens import Tokens
from trizone.storagenode.state.writes.pipeline import WriteRun

_NOT_ATOMIC: Final = "not serializable|not linearizable|the accounts hold|accounts were touched|happened on one side"
MUTANTS: Final = Mutants(run_bank, seeds=range(1, 13))


USUAL: Final = Plan(seconds=20)
_SLOW: Final = Plan(seconds=20, clients=8, think=(0.0, 0.05), weights={"slow way from a router": 1.0}, pause=(0.2, 1.0))
"""Messages of one request come at very different times."""


@MUTANTS.register(USUAL, "was answered, and is not there|not serializable|not linearizable")
def answer_before_the_parts_have_applied() -> Iterator[None]:
    """The client is told once the ledger says committed."""

    async def finish_later(self: Coordinator, attempt: bytes, items: Sequence[ItemLocation]) -> None:
        for call in finish_calls(self._context.catalog.topology, attempt, items, commit=True):
            self._executor.submit(call, lambda _: None)

    with replaced(Coordinator, "_finish", finish_later):
        yield


@MUTANTS.register(USUAL, _NOT_ATOMIC)
def commit_what_recovery_has_cancelled() -> Iterator[None]:
    """The coordinator does not heed that the ledger refuses to commit."""
    commit = Coordinator._commit

    async def commit_anyway(self: Coordinator, *arguments: Any) -> None:
        await commit(self, *arguments)

    with replaced(Coordinator, "_commit", commit_anyway):
        yield


@MUTANTS.register(_SLOW, "saw .*, in all|not serializable")
def reads_that_ignore_marks() -> Iterator[None]:
    """Only versions are compared."""

    def judge(
        parts: Sequence[Part[Read]], first: Sequence[storage_pb2.Reply], second: Sequence[storage_pb2.Reply]
    ) -> Any:
        for reply in (*first, *second):
            for read in reply.transact_get.reads:
                read.marked = False
        return judge_reads(parts, first, second)

    with replaced(transaction_reads, "judge_reads", judge):
        yield


@MUTANTS.register(_SLOW, "saw .*, in all|not serializable")
def reads_of_one_look() -> Iterator[None]:
    """The second look is left out."""

    def judge(parts: Sequence[Part[Read]], first: Sequence[storage_pb2.Reply], _: Sequence[storage_pb2.Reply]) -> Any:
        return judge_reads(parts, first, [])

    with replaced(transaction_reads, "judge_reads", judge):
        yield


@MUTANTS.register(USUAL, _NOT_ATOMIC)
def marks_that_single_writes_ignore() -> Iterator[None]:
    """A put or update goes through a mark."""
    add = WriteRun._add
    no_marks = replaced(Marks, "current", lambda *_: (None, 0)).checked()

    def heedless(self: WriteRun, call: Any) -> Any:
        with nullcontext() if call.transaction else no_marks:
            return add(self, call)

    with replaced(WriteRun, "_add", heedless):
        yield


@MUTANTS.register(USUAL, _NOT_ATOMIC)
def marks_lost_at_failover() -> Iterator[None]:
    """A replica that is opened again, or loses leadership, forgets the marks."""
    load, abandon = Marks.__init__, PartitionMachine.abandon

    def load_none(self: Marks, *arguments: Any) -> None:
        load(self, *arguments)
        self.applied.clear()

    def abandon_all(self: PartitionMachine) -> None:
        abandon(self)
        self.items.marks.applied.clear()

    with (
        replaced(Marks, "__init__", load_none),
        replaced(PartitionMachine, "abandon", abandon_all),
    ):
        yield


@MUTANTS.register(USUAL, _NOT_ATOMIC)
def tokens_that_are_forgotten() -> Iterator[None]:
    """Every try of a client is a transaction of its own."""
    identity_of = transact_write_items.identity_of

    def anew(context: RequestContext, _token: str | None, payload: object) -> TransactionIdentity:
        return identity_of(context, context.random.bytes(8).hex(), payload)

    with replaced(transact_write_items, "identity_of", anew):
        yield


@MUTANTS.register(USUAL, "on duty|not serializable")
def checks_that_hold_nothing() -> Iterator[None]:
    """A condition check holds when its part is prepared, and nobody hinders others from making it false since."""

    decide = WriteRun.decide
    no_marks_of_checks = replaced(Marks, "current", _unless_checked).checked()

    def heedless(self: WriteRun, first: int) -> Any:
        with no_marks_of_checks:
            return decide(self, first)

    with replaced(WriteRun, "decide", heedless):
        yield


_current = Marks.current


def _unless_checked(marks: Marks, key: bytes) -> tuple[Mark | None, int]:
    mark, since = _current(marks, key)
    return (None, since) if mark is not None and mark.on_commit is OnCommit.NOTHING else (mark, since)


@MUTANTS.register(USUAL, _NOT_ATOMIC)
def tokens_that_one_partition_forgets() -> Iterator[None]:
    """A transaction within one partition is done again when its token comes again."""
    with replaced(Tokens, "find", lambda _self, _transaction, _now: None):
        yield


@MUTANTS.register(USUAL, _NOT_ATOMIC)
def tokens_that_the_ledger_forgets() -> Iterator[None]:
    """A transaction over partitions may begin again as soon as it is done."""
    with replaced(ledger, "ROW_MS", -120_000):
        yield
