"""Patches that break one rule each. The simulation must find every one of them within a bounded number of seeds:
a check that no mutant can fail proves nothing.

A mutant is a context manager that holds for one run. `PLANS` gives those the faults that bring them out, so that few
seeds suffice.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager
from dataclasses import replace
from functools import wraps
from typing import Any, Final, TypeAlias
from unittest.mock import patch

import msgspec

from tests.simulation.faults.storm import DEFAULT_WEIGHTS
from tests.simulation.harness.shape import Shape
from tests.simulation.scenarios.storm import Features, Plan, run_storm
from trizone.cluster.catalog.topology import CatalogUpdate
from trizone.cluster.wire import storage_pb2
from trizone.dynamo import codec
from trizone.replication import following, transitions
from trizone.replication.effects import HardState
from trizone.replication.elections import Elections
from trizone.replication.heartbeats import BeatReply, LeaderBeats
from trizone.replication.leadership import Leadership
from trizone.replication.messages import Append, AppendReply, Entry, VoteRequest
from trizone.replication.replica import Replica
from trizone.router.core.context import RequestContext
from trizone.storagenode.connections.router_connection import Responder
from trizone.storagenode.control.catalog_updates import CatalogUpdates
from trizone.storagenode.log.node_log import NodeLog
from trizone.storagenode.replicas.apply_queue import ApplyQueue
from trizone.storagenode.replicas.flusher import Flusher
from trizone.storagenode.replicas.hosted import HostedReplica
from trizone.storagenode.replicas.links import PeerLink
from trizone.storagenode.replicas.peers import Peers, replica_on
from trizone.storagenode.serving.dispatch import Dispatcher
from trizone.storagenode.serving.writes import WriteHandler
from trizone.storagenode.state.partition import Answer, Decision, PartitionMachine
from trizone.storagenode.state.writes.unwritten_answers import UnwrittenAnswers
from trizone.storagenode.storage.store import WriteBatch

Mutant: TypeAlias = Callable[[], AbstractContextManager[object]]
MUTANTS: Final[dict[str, Mutant]] = {}
PLANS: Final[dict[str, Plan]] = {}


def mutant(
    weights: Mapping[str, float] | None = None,
    *,
    clients: int = 6,
    think: tuple[float, float] = (0.005, 0.1),
    pause: tuple[float, float] = (0.1, 1.2),
    silence: float = 0.5,
    shape: Shape | None = None,
    features: Features | None = None,
) -> Callable[[Callable[[], Iterator[None]]], Mutant]:
    """Register a mutant with the faults, the cluster and the table that it is to be looked for with."""

    def register(function: Callable[[], Iterator[None]]) -> Mutant:
        name = function.__name__.replace("_", " ")
        MUTANTS[name] = contextmanager(function)
        PLANS[name] = Plan(
            seconds=30,
            weights=weights or DEFAULT_WEIGHTS,
            clients=clients,
            think=think,
            pause=pause,
            silence=silence,
            shape=_without_roll_call(shape or Shape()),
            features=features or Features(),
        )
        return MUTANTS[name]

    return register


def _without_roll_call(shape: Shape) -> Shape:
    """A restarted voter must act at once, or the wait for its peers would hide what it has forgotten."""
    return replace(shape, settings={**shape.settings, "roll_call_seconds": 0.0})


def patched(target: Any, name: str, make: Callable[[Any], Callable[..., Any]]) -> AbstractContextManager[object]:
    """Replace a method by what `make` makes of it."""
    original = getattr(target, name)
    return patch.object(target, name, wraps(original)(make(original)))


CRASHES: Final = {"kill node": 2.0, "power loss": 3.0, "power loss while writing": 4.0, "kill while writing": 2.0}
_LOST_FLUSHES: Final = {
    "slow disk": 4.0,
    "power loss everywhere": 4.0,
    "power loss": 2.0,
    "power loss while writing": 2.0,
    "isolate": 2.0,
}
_DEPOSED: Final = {"leader cut off with a router": 6.0, "stopped process": 1.0, "slow machine": 2.0, "kill router": 1.0}
SPLITS: Final = {"two sides": 4.0, "stopped process": 2.0, "split a node from the others": 2.0, **_DEPOSED}
ELECTIONS: Final = {**CRASHES, **SPLITS, "isolate": 2.0, "hand over": 2.0}
LOSSES: Final = {"lost clients": 4.0, "kill node": 2.0, "broken connections": 2.0, "kill router": 2.0}


# --- the quorum ---


@mutant(ELECTIONS)
def acknowledge_before_the_quorum() -> Iterator[None]:
    """A leader counts an entry as committed once it is on its own disk."""
    with patched(Leadership, "replicated", lambda _: lambda _self, durable: durable):
        yield


@mutant(ELECTIONS)
def acknowledge_when_proposed() -> Iterator[None]:
    """The client hears that its write is done while it is under way."""

    def make(original: Any) -> Any:
        def propose(self: HostedReplica) -> None:
            for answers in self.answers._answers.values():
                for asker, reply in answers:
                    asker.write(reply)
            original(self)

        return propose

    with patched(HostedReplica, "propose_gathered", make):
        yield


@mutant(_LOST_FLUSHES)
def acknowledge_before_the_flush() -> Iterator[None]:
    """A follower's acknowledgements and votes do not wait for its disk."""
    with patched(Flusher, "after_flush", lambda _: lambda _self, callback: callback()):
        yield


@mutant({"leader forgets, its witness is away": 1.0}, pause=(2.0, 5.0))
def count_the_own_log_before_the_flush() -> Iterator[None]:
    """A leader counts its own entries as soon as they are in memory."""

    def make(original: Any) -> Any:
        return lambda self, _durable: original(self, self._log.last_position)

    with patched(Leadership, "replicated", make):
        yield


@mutant({"split a node from the others": 4.0, "slow network": 4.0, "slow machine": 3.0, "kill node": 1.0})
def believe_a_commit_beyond_what_matches() -> Iterator[None]:
    """A follower takes its leader's commit for entries that it has not compared."""

    def hear(self: Replica, position: int) -> None:
        transitions.commit_to(self, min(position, self.last_position))

    with patched(transitions, "adopt_commit", lambda _: hear):
        yield


# --- elections ---


@mutant({"voter restarted between two leaders": 1.0}, clients=20, think=(0.02, 0.2), silence=0.1, pause=(1.5, 3.5))
def ignore_the_epoch_on_append() -> Iterator[None]:
    """A follower takes entries of a leader that was deposed."""

    def make(original: Any) -> Any:
        def step(self: Replica, message: Append, now: float, duties: Any) -> None:
            if message.epoch >= self.epoch or self.leading is not None:
                original(self, message, now, duties)
                return
            accepted, match, hint = following._accept(self, message, duties)
            reply = AppendReply(self.replica, message.sender, message.epoch, accepted, match, hint)
            duties.send_after_flush.append(reply)

        return step

    with patched(following, "step_append", make):
        yield


@mutant(ELECTIONS)
def vote_for_any_log() -> Iterator[None]:
    """A voter does not compare logs."""

    def up_to_date(_self: Elections, _request: VoteRequest) -> bool:
        return True

    with patched(Elections, "_is_up_to_date", lambda _: up_to_date):
        yield


@mutant({**CRASHES, "kill all nodes": 2.0, "power loss everywhere": 3.0})
def forget_to_sync_the_vote() -> Iterator[None]:
    """Epoch and vote do not get to the log."""

    def append(_self: NodeLog, _partition: int, _state: HardState) -> None:
        return None

    with patched(NodeLog, "append_hard_state", lambda _: append):
        yield


# --- leases ---


@mutant({"leader cut off, its voter restarted": 1.0}, clients=20, think=(0.02, 0.2), silence=0.1, pause=(1.0, 3.0))
def skip_the_lease_wait() -> Iterator[None]:
    """A new leader serves at once."""
    with patch("trizone.replication.elections.serve_from", lambda _timing, _left, now: now):
        yield


@mutant({"voter restarted beside its leader": 1.0}, clients=6, think=(0.02, 0.2), pause=(3.5, 5.0))
def one_beat_renews_every_lease() -> Iterator[None]:
    """An answer from a node counts for all partitions that are led beside it, whatever it says of them, and a node that
    is back is not asked whom its replicas follow."""

    def make(original: Any) -> Any:
        def answered(self: LeaderBeats, reply: BeatReply, now: float) -> tuple[int, ...]:
            original(self, reply, now)
            self._refused = {}
            return ()

        return answered

    def lane_changed(self: Peers, link: PeerLink) -> None:
        for hosted in self._replicas:
            if (peer := replica_on(hosted, link.node)) is not None:
                hosted.replica.sending.lane_broken(peer)

    with (
        patched(LeaderBeats, "answered", make),
        patched(Peers, "lane_changed", lambda _: lane_changed),
    ):
        yield


@mutant({"leader suspended with a router": 1.0}, clients=20, think=(0.02, 0.2), silence=0.1, pause=(1.0, 3.0))
def read_without_a_lease() -> Iterator[None]:
    """A leader reads for as long as it believes that it leads."""

    def may_read(self: Replica, _now: float) -> bool:
        return self.may_write()

    with patched(Replica, "may_read", lambda _: may_read):
        yield


@mutant({"leader suspended with a router": 1.0}, clients=20, think=(0.02, 0.2), silence=0.1, pause=(1.0, 3.0))
def refuse_without_a_lease() -> Iterator[None]:
    """A leader's refusals, which rest on its state as reads do, need no lease."""

    def make(original: Any) -> Any:
        def write(self: WriteHandler, hosted: HostedReplica, *arguments: Any) -> bool:
            with patch.object(hosted, "holds_lease", lambda: True):
                done: bool = original(self, hosted, *arguments)
                return done

        return write

    with patched(WriteHandler, "write", make):
        yield


@mutant({"leader hears late, then is not heard": 1.0}, clients=20, think=(0.02, 0.2), silence=0.1, pause=(1.0, 2.5))
def count_the_lease_from_the_answer() -> Iterator[None]:
    """A leader counts its lease from when an answer came, not from when its beat left."""

    def make(original: Any) -> Any:
        def answered(self: LeaderBeats, reply: BeatReply, now: float) -> tuple[int, ...]:
            refused: tuple[int, ...] = original(self, reply, now)
            if self._answered_sequence == reply.sequence:
                self._answered_sent_at = now
            return refused

        return answered

    with patched(LeaderBeats, "answered", make):
        yield


@mutant({"leader cut off after handing over": 1.0}, clients=20, think=(0.02, 0.2), silence=0.1, pause=(0.5, 2.0))
def resume_reads_after_a_hand_over() -> Iterator[None]:
    """A leader that ordered another to stand goes on serving."""

    def serves(self: Leadership, applied: int) -> bool:
        return self.old_leases_expired and applied >= self.first_of_epoch

    with patched(Leadership, "serves", lambda _: serves):
        yield


# --- what is applied, and what is read ---


@mutant({"leader cut off with a router": 1.0}, clients=20, think=(0.02, 0.2), silence=0.1, pause=(1.0, 2.5))
def read_unapplied_state() -> Iterator[None]:
    """Reads see writes that are still under way."""

    def get(self: PartitionMachine, request: storage_pb2.Get) -> storage_pb2.ItemReply:
        old, _ = self.items.current(request.key)
        if old.stored is None:
            return storage_pb2.ItemReply()
        return storage_pb2.ItemReply(item=old.body, size=codec.size_of(old.stored))

    with patched(PartitionMachine, "get", lambda _: get):
        yield


@mutant({"slow machine": 1.0}, clients=20, think=(0.001, 0.01))
def read_what_is_applied_so_far() -> Iterator[None]:
    """Reads do not look for writes that were answered before they were applied."""

    def make(original: Any) -> Any:
        def handle(self: Dispatcher, hosted: HostedReplica, responder: Responder) -> bool:
            with (
                patch.object(ApplyQueue, "flush", lambda _: None),
                patch.object(hosted, "may_read", hosted.holds_lease),
            ):
                done: bool = original(self, hosted, responder)
                return done

        return handle

    with patched(Dispatcher, "handle", make):
        yield


@mutant({"leader cut off with a router": 1.0}, clients=20, think=(0.02, 0.2), silence=0.1, pause=(1.0, 2.5))
def refuse_by_a_write_under_way() -> Iterator[None]:
    """A refusal that rests on a write under way does not wait for it."""

    def make(original: Any) -> Any:
        def decide(self: PartitionMachine, *arguments: Any) -> Decision:
            decision: Decision = original(self, *arguments)
            if isinstance(decision, Answer) and isinstance(decision.reply, storage_pb2.Failure):
                return Answer(decision.reply, 0)
            return decision

        return decide

    with patched(PartitionMachine, "decide", make):
        yield


@mutant(ELECTIONS)
def apply_the_clock() -> Iterator[None]:
    """Apply takes something from outside of the log."""

    def make(original: Any) -> Any:
        def apply(self: PartitionMachine, entries: Sequence[Entry]) -> None:
            late = int(asyncio.get_running_loop().time()) % 2
            original(self, entries)
            applied = self._store.applied()
            if late:
                self._store.write(WriteBatch(msgspec.structs.replace(applied, size=applied.size + 1)))

        return apply

    with patched(PartitionMachine, "apply", make):
        yield


@mutant()
def drop_by_absence() -> Iterator[None]:
    """A node drops replicas that an update of the catalog does not name."""

    def make(original: Any) -> Any:
        def follow(self: CatalogUpdates, change: CatalogUpdate) -> None:
            original(self, change)
            named = {partition.id for partition in change.partitions}
            for hosted in self._replicas:
                if hosted.partition_id not in named:
                    hosted._context.tasks.essential(self._registry._drop(hosted))

        return follow

    with patched(CatalogUpdates, "follow", make):
        yield


# --- once, however often it is sent ---


@mutant(LOSSES)
def forget_operation_ids_at_failover() -> Iterator[None]:
    """Only the leader of the time remembers what was done."""

    def make(original: Any) -> Any:
        def after_apply(self: PartitionMachine, taken: Any) -> None:
            if not self.deduplication.in_flight:
                taken.batch.operation_ids = None
            original(self, taken)

        return after_apply

    with patched(PartitionMachine, "_after_apply", make):
        yield


@mutant({"kill all nodes": 3.0, "lost clients": 4.0, "kill node": 3.0})
def forget_operation_ids_at_restart() -> Iterator[None]:
    """Operation ids are not read back from the store."""

    def make(original: Any) -> Any:
        def start(self: PartitionMachine, store: Any, *others: Any, **named: Any) -> None:
            with patch.object(type(store), "operation_ids", lambda _: iter(())):
                original(self, store, *others, **named)

        return start

    with patched(PartitionMachine, "__init__", make):
        yield


@mutant({"repeated messages": 1.0})
def do_again_what_was_refused() -> Iterator[None]:
    """A leader does not remember what it answered without an entry of the log."""
    with patched(UnwrittenAnswers, "find", lambda _: lambda *_arguments: None):
        yield


@mutant(LOSSES)
def give_every_try_an_id_of_its_own() -> Iterator[None]:
    """A router does not derive operation ids from the SDK's invocation id."""

    def source(self: RequestContext) -> bytes:
        return self.random.bytes(16)

    with patched(RequestContext, "_source", lambda _: source):
        yield


def finding_seed(name: str, seeds: Iterable[int]) -> int | None:
    """Return the first of these seeds that finds the mutant, or None."""
    for seed in seeds:
        outcome = run_storm(seed, PLANS[name], MUTANTS[name])
        if outcome.violations:
            return seed
    return None
