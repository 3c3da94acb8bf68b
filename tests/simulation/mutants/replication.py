"""Broken rules of replication, leases and retries, each with the faults that bring it out within a few seeds."""

import asyncio
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any, Final

import msgspec

from tests.simulation.faults.storm import DEFAULT_WEIGHTS
from tests.simulation.harness.shape import Shape
from tests.simulation.scenarios.storm import Features, Plan, run_storm
from tests.support.mutants.patches import replaced, wrapped
from tests.support.mutants.registry import Mutants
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
from trizone.storagenode.replicas.proposals import Proposals
from trizone.storagenode.replicas.waiting_rows import WaitingRows
from trizone.storagenode.serving.dispatch import Dispatcher
from trizone.storagenode.serving.writes import WriteHandler
from trizone.storagenode.state.partition import Answer, Decision, PartitionMachine
from trizone.storagenode.state.writes.deduplication import IdReader
from trizone.storagenode.state.writes.unwritten_answers import UnwrittenAnswers
from trizone.storagenode.storage.store import WriteBatch

WRONG_ANSWER: Final = "is not linearizable|adds were acknowledged|never committed"
LOST_ENTRY: Final = f"have lost acknowledged writes|was applied before|differs from what was agreed|{WRONG_ANSWER}"
FORGOTTEN_VOTE: Final = "and starts in epoch|is led twice"
FORGOTTEN_OPERATION: Final = f"remember different operations|{WRONG_ANSWER}"
UNEQUAL_REPLICAS: Final = r"differ at|says otherwise|partition \d+: applied"

MUTANTS: Final = Mutants(run_storm, seeds=range(1, 31))


def mutant(
    symptom: str,
    weights: Mapping[str, float] | None = None,
    *,
    clients: int = 6,
    think: tuple[float, float] = (0.005, 0.1),
    pause: tuple[float, float] = (0.1, 1.2),
    silence: float = 0.5,
    shape: Shape | None = None,
    features: Features | None = None,
):
    """Register a mutant with the faults, the cluster and the table that it is to be looked for with."""
    plan = Plan(
        seconds=30,
        weights=weights or DEFAULT_WEIGHTS,
        clients=clients,
        think=think,
        pause=pause,
        silence=silence,
        shape=_without_roll_call(shape or Shape()),
        features=features or Features(),
    )
    return MUTANTS.register(plan, symptom)


def _without_roll_call(shape: Shape) -> Shape:
    """A restarted voter must act at once, or the wait for its peers would hide what it has forgotten."""
    return replace(shape, settings={**shape.settings, "roll_call_seconds": 0.0})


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


@mutant(LOST_ENTRY, ELECTIONS)
def acknowledge_before_the_quorum() -> Iterator[None]:
    """A leader counts an entry as committed once it is on its own disk."""
    with replaced(Leadership, "replicated", lambda _self, durable: durable):
        yield


@mutant(WRONG_ANSWER, ELECTIONS)
def acknowledge_when_proposed() -> Iterator[None]:
    """The client hears that its write is done while it is under way."""

    def make(original: Any) -> Any:
        def propose(self: Proposals) -> None:
            for answers in self._hosted.answers._answers.values():
                for asker, reply in answers:
                    asker.write(reply)
            original(self)

        return propose

    with wrapped(Proposals, "propose_gathered", make):
        yield


@mutant(LOST_ENTRY, _LOST_FLUSHES)
def acknowledge_before_the_flush() -> Iterator[None]:
    """A follower's acknowledgements and votes do not wait for its disk."""
    with replaced(Flusher, "after_flush", lambda _self, callback: callback()):
        yield


@mutant(LOST_ENTRY, {"leader forgets, its witness is away": 1.0}, pause=(2.0, 5.0))
def count_the_own_log_before_the_flush() -> Iterator[None]:
    """A leader counts its own entries as soon as they are in memory."""

    def make(original: Any) -> Any:
        return lambda self, _durable: original(self, self._log.last_position)

    with wrapped(Leadership, "replicated", make):
        yield


@mutant(LOST_ENTRY, {"split a node from the others": 4.0, "slow network": 4.0, "slow machine": 3.0, "kill node": 1.0})
def believe_a_commit_beyond_what_matches() -> Iterator[None]:
    """A follower takes its leader's commit for entries that it has not compared."""

    def hear(self: Replica, position: int) -> None:
        transitions.commit_to(self, min(position, self.last_position))

    with replaced(transitions, "adopt_commit", hear):
        yield


# --- elections ---


@mutant(
    LOST_ENTRY,
    {"voter restarted between two leaders": 1.0},
    clients=20,
    think=(0.02, 0.2),
    silence=0.1,
    pause=(1.5, 3.5),
)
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

    with wrapped(following, "step_append", make):
        yield


@mutant(LOST_ENTRY, ELECTIONS)
def vote_for_any_log() -> Iterator[None]:
    """A voter does not compare logs."""

    def up_to_date(_self: Elections, _request: VoteRequest) -> bool:
        return True

    with replaced(Elections, "_is_up_to_date", up_to_date):
        yield


@mutant(FORGOTTEN_VOTE, {**CRASHES, "kill all nodes": 2.0, "power loss everywhere": 3.0})
def forget_to_sync_the_vote() -> Iterator[None]:
    """Epoch and vote do not get to the log."""

    def append(_self: NodeLog, _partition: int, _state: HardState) -> None:
        return None

    with replaced(NodeLog, "append_hard_state", append):
        yield


# --- leases ---

LEASES = Shape(settings={"consistent_reads": "lease"})


@mutant(
    f"may read in epoch|{WRONG_ANSWER}",
    {"voter restarted beside its leader": 1.0},
    clients=6,
    think=(0.02, 0.2),
    pause=(3.5, 5.0),
    shape=LEASES,
)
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
        wrapped(LeaderBeats, "answered", make),
        replaced(Peers, "lane_changed", lane_changed),
    ):
        yield


@mutant(
    f"may read in epoch|{WRONG_ANSWER}",
    {"leader suspended with a router": 1.0},
    clients=20,
    think=(0.02, 0.2),
    silence=0.1,
    pause=(1.0, 3.0),
)
def read_without_a_lease() -> Iterator[None]:
    """A leader reads for as long as it believes that it leads."""

    def may_read(self: Replica, _now: float) -> bool:
        return self.may_write()

    with replaced(Replica, "may_read", may_read):
        yield


@mutant(
    WRONG_ANSWER, {"leader suspended with a router": 1.0}, clients=20, think=(0.02, 0.2), silence=0.1, pause=(1.0, 3.0)
)
def refuse_without_a_lease() -> Iterator[None]:
    """A leader's refusals, which rest on its state as reads do, need no lease."""
    leased = replaced(HostedReplica, "holds_lease", lambda _: True).checked()

    def make(original: Any) -> Any:
        def write(self: WriteHandler, hosted: HostedReplica, *arguments: Any) -> bool:
            with leased:
                done: bool = original(self, hosted, *arguments)
                return done

        return write

    with wrapped(WriteHandler, "write", make):
        yield


@mutant(
    f"may read in epoch|{WRONG_ANSWER}",
    {"leader hears late, then is not heard": 1.0},
    clients=20,
    think=(0.02, 0.2),
    silence=0.1,
    pause=(1.0, 2.5),
    shape=LEASES,
)
def count_the_lease_from_the_answer() -> Iterator[None]:
    """A leader counts its lease from when an answer came, not from when its beat left."""

    def make(original: Any) -> Any:
        def answered(self: LeaderBeats, reply: BeatReply, now: float) -> tuple[int, ...]:
            refused: tuple[int, ...] = original(self, reply, now)
            if self._answered_sequence == reply.sequence:
                self._confirmed_at = now
            return refused

        return answered

    with wrapped(LeaderBeats, "answered", make):
        yield


@mutant(
    f"may read in epoch|{WRONG_ANSWER}",
    {"leader cut off after handing over": 1.0},
    clients=20,
    think=(0.02, 0.2),
    silence=0.1,
    pause=(0.5, 2.0),
    shape=LEASES,
)
def resume_reads_after_a_hand_over() -> Iterator[None]:
    """A leader that ordered another to stand goes on serving."""

    def serves(self: Leadership, applied: int) -> bool:
        return self.old_leases_expired and applied >= self.first_of_epoch

    with replaced(Leadership, "serves", serves):
        yield


# --- what is applied, and what is read ---


@mutant(
    WRONG_ANSWER, {"leader cut off with a router": 1.0}, clients=20, think=(0.02, 0.2), silence=0.1, pause=(1.0, 2.5)
)
def read_unapplied_state() -> Iterator[None]:
    """Reads see writes that are still under way."""

    def get(self: PartitionMachine, request: storage_pb2.Get, **_: Any) -> storage_pb2.ItemReply:
        old, _ = self.items.current(request.key)
        if old.stored is None:
            return storage_pb2.ItemReply()
        return storage_pb2.ItemReply(item=old.body, size=codec.size_of(old.stored))

    with replaced(PartitionMachine, "get", get):
        yield


@mutant(WRONG_ANSWER, {"slow machine": 1.0}, clients=20, think=(0.001, 0.01))
def read_what_is_applied_so_far() -> Iterator[None]:
    """Reads do not look for writes that were answered before they were applied."""
    no_flush = replaced(ApplyQueue, "flush", lambda *_: None).checked()
    leading_suffices = replaced(HostedReplica, "may_begin_read", lambda hosted, *_: hosted.hears_majority()).checked()

    def make(original: Any) -> Any:
        def handle(self: Dispatcher, hosted: HostedReplica, responder: Responder) -> bool:
            with no_flush, leading_suffices:
                done: bool = original(self, hosted, responder)
                return done

        return handle

    with wrapped(Dispatcher, "handle", make):
        yield


@mutant(WRONG_ANSWER, {"slow machine": 1.0})
def get_past_a_waiting_write() -> Iterator[None]:
    """A large store does not find the key of a get among those of its waiting writes."""
    with replaced(WaitingRows, "_has_key", lambda *_: False):
        yield


@mutant(WRONG_ANSWER, {"slow machine": 1.0})
def query_past_a_waiting_write() -> Iterator[None]:
    """A large store compares its waiting writes only with the first key of a query."""

    def make(original: Any) -> Any:
        return lambda rows, start, _end: original(rows, start, start + b"\0")

    with wrapped(WaitingRows, "_has_key_in", make):
        yield


@mutant(
    WRONG_ANSWER, {"leader cut off with a router": 1.0}, clients=20, think=(0.02, 0.2), silence=0.1, pause=(1.0, 2.5)
)
def refuse_by_a_write_under_way() -> Iterator[None]:
    """A refusal that rests on a write under way does not wait for it."""

    def make(original: Any) -> Any:
        def decide(self: PartitionMachine, *arguments: Any) -> Decision:
            decision: Decision = original(self, *arguments)
            if isinstance(decision, Answer) and isinstance(decision.reply, storage_pb2.Failure):
                return Answer(decision.reply, 0)
            return decision

        return decide

    with wrapped(PartitionMachine, "decide", make):
        yield


@mutant(UNEQUAL_REPLICAS, ELECTIONS)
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

    with wrapped(PartitionMachine, "apply", make):
        yield


@mutant(f"{LOST_ENTRY}|{FORGOTTEN_VOTE}")
def drop_by_absence() -> Iterator[None]:
    """A node drops replicas that an update of the catalog does not name."""

    def make(original: Any) -> Any:
        def follow(self: CatalogUpdates, change: CatalogUpdate) -> None:
            original(self, change)
            named = {partition.id for partition in change.partitions}
            for hosted in self._replicas:
                if hosted.partition_id not in named and hosted.partition_id not in self._registry._changing:
                    self._registry._changing[hosted.partition_id] = hosted.replica.replica
                    hosted._context.tasks.essential(self._registry._drop(hosted))

        return follow

    with wrapped(CatalogUpdates, "follow", make):
        yield


# --- once, however often it is sent ---


@mutant(FORGOTTEN_OPERATION, LOSSES)
def forget_operation_ids_at_failover() -> Iterator[None]:
    """Only the leader of the time remembers what was done."""

    def make(original: Any) -> Any:
        def after_apply(self: PartitionMachine, taken: Any) -> None:
            if not self.deduplication.in_flight:
                taken.batch.operation_ids = None
            original(self, taken)

        return after_apply

    with wrapped(PartitionMachine, "_after_apply", make):
        yield


@mutant(FORGOTTEN_OPERATION, {"kill all nodes": 3.0, "lost clients": 4.0, "kill node": 3.0})
def forget_operation_ids_at_restart() -> Iterator[None]:
    """Operation ids are not read back from the store."""
    with replaced(IdReader, "step", lambda _self, _store, _count: True):
        yield


@mutant(WRONG_ANSWER, {"repeated messages": 1.0})
def do_again_what_was_refused() -> Iterator[None]:
    """A leader does not remember what it answered without an entry of the log."""
    with replaced(UnwrittenAnswers, "find", lambda *_arguments: None):
        yield


@mutant(WRONG_ANSWER, LOSSES)
def give_every_try_an_id_of_its_own() -> Iterator[None]:
    """A router does not derive operation ids from the SDK's invocation id."""

    def source(self: RequestContext) -> bytes:
        return self.random.bytes(16)

    with replaced(RequestContext, "_source", source):
        yield
