"""A table of two partitions, an index of two, and a network that delays, doubles and loses what goes between them.

Each leader is a real hosted replica, for whose followers the world answers. A successor begins with its predecessor's
entries, while a leader that was deposed goes on with what it knew and commits nothing more.
Partitions of both may split, and nodes learn of that late.
"""

from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from random import Random

import msgspec
import pytest

from tests.support.builders.node import LoneNode, commit
from tests.support.fakes.router import ManualClock
from tests.support.samples.splits import child_store, seal_entry
from tests.support.simulated.virtual_time import in_virtual_time
from trizone.cluster.catalog.topology import CatalogTable, CatalogUpdate, NodePlace, Partition, ReplicaPlace, Topology
from trizone.cluster.key_range import Split
from trizone.cluster.requests.call import Call, PartitionSplitError
from trizone.cluster.runtime.pace import TimeShare
from trizone.cluster.wire import storage_pb2
from trizone.dynamo import codec
from trizone.dynamo.errors import ApiError, unavailable
from trizone.dynamo.indexes import IndexProjection
from trizone.dynamo.item import item_size
from trizone.dynamo.keys import row_key, split_hashes
from trizone.dynamo.table import Index, KeySchema, Table
from trizone.dynamo.values import Item, dump, load
from trizone.replication.messages import Entry
from trizone.storagenode.feeds import index_feed, propagation
from trizone.storagenode.feeds.propagation import Propagation
from trizone.storagenode.feeds.reader_loop import ReaderLoop
from trizone.storagenode.state.changes import slices as change_slices
from trizone.storagenode.state.partition import PartitionMachine
from trizone.storagenode.state.writes.decisions import Propose
from trizone.storagenode.storage import layout
from trizone.storagenode.storage.lmdb_store import LmdbStore, memory_store
from trizone.storagenode.storage.store import WriteBatch

BASE, ROWS = 1, 2
PLAIN = Table(
    id=BASE,
    name="t",
    schema_version=1,
    attribute_types={"pk": "S", "sk": "S", "g": "S", "r": "N"},
    keys=KeySchema(("pk",), ("sk",)),
    created=0.0,
)
BY_G = Index("by_g", KeySchema(("g",), ("r",)), "INCLUDE", ("x",), table=ROWS)
INDEXED = msgspec.structs.replace(PLAIN, schema_version=2, global_indexes=(BY_G,))
INDEX_TABLE = Table(
    id=ROWS,
    name="",
    schema_version=1,
    attribute_types=PLAIN.attribute_types,
    keys=BY_G.keys,
    created=0.0,
    index_of=BASE,
    base_keys=PLAIN.keys,
)
HALVES = split_hashes(2)
PARTITIONS = [
    Partition(10 * table + half, table, low, high, (ReplicaPlace(1, 1, "a"),))
    for table in (BASE, ROWS)
    for half, (low, high) in enumerate(HALVES)
]
TOPOLOGY = Topology().with_update(
    CatalogUpdate(
        "c",
        1,
        0,
        1,
        tables=(CatalogTable(INDEXED), CatalogTable(INDEX_TABLE)),
        partitions=tuple(PARTITIONS),
        nodes=(NodePlace(1, "n", "r", "a", "x:1"),),
    )
)


@dataclass(frozen=True)
class History:
    """A partition's first state, and the entries that follow it."""

    first_state: Callable[[], LmdbStore] = memory_store
    entries: tuple[Entry, ...] = ()

    def replay(self) -> LmdbStore:
        """Return a new store that has applied all of it."""
        store = self.first_state()
        if self.entries:
            PartitionMachine(store).apply(self.entries)
        return store


class Leader:
    """Drives a replica that leads a partition, or thinks so."""

    def __init__(self, host: LoneNode, id_: int, table: Table, inherited: History) -> None:
        self.hosted = host.leader(id_, table, inherited.replay())
        self.store = self.hosted.store
        self.partition = self.hosted.partition
        self.deposed = False
        self.waiting: list[tuple[int, Callable[[], None]]] = []
        self._inherited = inherited

    @property
    def last_position(self) -> int:
        return self.hosted.replica.last_position

    def history(self, position: int) -> History:
        """Return what a successor inherits if its log ends at this position."""
        log = self.hosted.replica.log
        return History(self._inherited.first_state, self._inherited.entries + log.between(log.first_position, position))

    def apply(self, position: int) -> None:
        """Commit and apply entries up to a position, and answer what waited for it."""
        if position > self.partition.applied.position:
            commit(self.hosted, position)
        ready = [answer for at, answer in self.waiting if at <= position]
        self.waiting = [(at, answer) for at, answer in self.waiting if at > position]
        for answer in ready:
            answer()

    def decide(self, request: storage_pb2.Request, answer: Callable[[], None]) -> None:
        """A request; the answer is given once what it rests on is applied."""
        decision = self.partition.decide(request, 1_000, self.hosted.proposals.next_position)
        if isinstance(decision, Propose):
            self.waiting.append((self.hosted.propose(decision.payload), answer))
        elif getattr(decision, "after", 0):
            self.waiting.append((decision.after, answer))
        else:
            answer()


@dataclass
class Message:
    """A request under way. It may arrive more than once; it is answered once."""

    call: Call
    done: Callable[[storage_pb2.Reply | ApiError], None]
    answered: bool = False

    def answer(self, result: storage_pb2.Reply | ApiError) -> None:
        if not self.answered:
            self.answered = True
            self.done(result)


class Propagator:
    """The propagation from one leader of the table. It sends its calls into the world's network."""

    def __init__(self, world: World, leader: Leader) -> None:
        self.clock = ManualClock()
        self.topology = world.topology
        self.leader = leader
        self._world = world
        self.loop = ReaderLoop(self.clock, list, self, lambda: None, TimeShare(self.clock, lambda: False, 1.0))
        self.propagation = Propagation(self.loop, self.clock, self)

    def submit(self, call: Call, done: Callable[[storage_pb2.Reply | ApiError], None]) -> None:
        message = Message(call, done)
        self._world.network.append(message)
        self._world.messages.append(message)

    def advance(self) -> bool:
        return self.loop.advance(self.leader.hosted)

    @property
    def filled(self) -> bool:
        if self.leader.partition.split:
            return self.leader.partition.readers.drained
        return ROWS in self.propagation.filled(self.leader.hosted)


class World:
    """All of it. `indexed`: the table has its index from the start."""

    def __init__(self, dice: Random, *, indexed: bool, splits: int = 0) -> None:
        self.topology = TOPOLOGY
        self.splits = splits
        self.dice = dice
        self.network: list[Message] = []  # what may still arrive
        self.messages: list[Message] = []  # all that was ever sent
        self._hosts: list[LoneNode] = []
        first = INDEXED if indexed else PLAIN
        self.sources = {id_: self._lead(id_, first, History()) for id_ in (10, 11)}
        self.indexes = {id_: self._lead(id_, INDEX_TABLE, History()) for id_ in (20, 21)}
        self.nodes = [Propagator(self, leader) for leader in self.sources.values()]
        self.indexed = indexed
        self.operation_id = 0

    def _lead(self, id_: int, table: Table, inherited: History) -> Leader:
        """Open a leader on a node that has no replica of this partition yet."""
        if all(host.hosted(id_) for host in self._hosts):
            self._hosts.append(LoneNode())
        return Leader(next(host for host in self._hosts if not host.hosted(id_)), id_, table, inherited)

    # --- what happens ---

    def write(self, keys: int = 4) -> None:
        """A put, with keys and values from few, or a delete."""
        key: Item = {"pk": {"S": f"p{self.dice.randrange(keys)}"}, "sk": {"S": f"s{self.dice.randrange(2)}"}}
        row = row_key(PLAIN.keys, PLAIN.attribute_types, key)
        self.operation_id += 1
        request = storage_pb2.Request(operation_id=self.operation_id)
        if self.dice.random() < 0.3:
            request.delete.key = row
        else:
            item = dict(key)
            if self.dice.random() < 0.8:
                item["g"] = {"S": self.dice.choice("abc")}
            if self.dice.random() < 0.8:
                item["r"] = {"N": str(self.dice.randrange(2))}
            item["x"] = {"S": str(self.operation_id)}
            request.put.MergeFrom(storage_pb2.Put(key=row, item=dump(item), size=item_size(item)))
        leader = self.sources[self.topology.partition_for(BASE, row).id]
        leader.decide(request, lambda: None)

    def add_index(self) -> None:
        """The index is made, in each partition of the table at its own time."""
        for leader in self.sources.values():
            schema = leader.partition.schema
            assert schema is not None
            if not schema.global_indexes:
                leader.hosted.want_schema(INDEXED)
        self.indexed = True

    def apply_some(self) -> None:
        """Some leader applies some more of its log."""
        leader = self.dice.choice([*self.sources.values(), *self.indexes.values()])
        applied = leader.partition.applied.position
        leader.apply(self.dice.randint(applied, leader.last_position))

    def propagate(self) -> None:
        """Some node, perhaps a deposed one, reads and sends."""
        self.dice.choice(self.nodes).advance()

    def note(self) -> None:
        """Some leader tells its log how far it has come."""
        node = self.dice.choice(self.nodes)
        node.loop.tick(node.leader.hosted)

    def deliver(self) -> None:
        """Some request arrives, out of turn or once more; or it is given up, and may arrive all the same."""
        if not self.network:
            return
        message = self.dice.choice(self.network)
        fate = self.dice.random()
        if fate < 0.1 or fate >= 0.9:
            message.answer(unavailable("no answer in time"))
        if 0.1 <= fate < 0.9:
            self._arrive(message)
        if fate >= 0.4:
            self.network.remove(message)

    def _arrive(self, message: Message) -> None:
        operation = message.call.operation
        if isinstance(operation, storage_pb2.Statistics):
            position = self.sources[message.call.partition].partition.readers.positions.get(operation.reader, 0)
            message.answer(storage_pb2.Reply(statistics=storage_pb2.StatisticsReply(reader_position=position)))
            return
        leader = self.indexes[message.call.partition]
        if leader.partition.split:
            message.answer(PartitionSplitError())
            return
        assert all(row.key in self.topology.partitions[message.call.partition].keys for row in operation.rows)
        request = storage_pb2.Request(index_write=operation)
        done = storage_pb2.Reply(write=storage_pb2.WriteReply())
        leader.decide(request, lambda: message.answer(done))

    def depose_source(self) -> None:
        """Another node leads a partition of the table, with all that was agreed on. The old one does not know yet."""
        id_, old = self.dice.choice(list(self.sources.items()))
        old.deposed = True
        self.sources[id_] = self._lead(id_, old.partition.schema, old.history(old.last_position))
        self.nodes.append(Propagator(self, self.sources[id_]))
        if len(self.nodes) > len(self.sources) + 3:
            self.nodes.remove(next(node for node in self.nodes if node.leader.deposed))

    def depose_index(self) -> None:
        """Another node leads a partition of the index: what was not agreed on may be lost, and nobody is answered."""
        id_, old = self.dice.choice(list(self.indexes.items()))
        kept = self.dice.randint(old.partition.applied.position, old.last_position)
        self.indexes[id_] = self._lead(id_, INDEX_TABLE, old.history(kept))

    def split(self) -> None:
        """A partition of the table or the index splits at one of its rows, often inside an item collection."""
        table, leaders = self.dice.choice(((BASE, self.sources), (ROWS, self.indexes)))
        partition = self.dice.choice(self.topology.partitions_of(table))
        parent = leaders[partition.id]
        cuts = [key for key, _ in parent.store.scan(b"", b"") if partition.keys.can_cut(key)]
        if not cuts:
            return
        self.splits -= 1
        last = max(self.topology.partitions)
        split = Split(self.dice.choice(cuts), last + 1, last + 2)
        parent.apply(parent.hosted.propose(seal_entry(split, partition.keys, parent.hosted.proposals.next_position)))
        self.topology = self.topology.with_split(partition.id, split)
        sealed = parent.history(parent.last_position).replay()
        for id_, keys in zip((split.left, split.right), partition.keys.cut(split.cut), strict=True):
            birth = History(partial(child_store, sealed, partition.id, keys))
            leaders[id_] = self._lead(id_, parent.partition.schema, birth)
            if table == BASE:
                self.nodes.append(Propagator(self, leaders[id_]))

    def learn(self) -> None:
        """Some node learns of the splits."""
        self.dice.choice(self.nodes).topology = self.topology

    def release(self) -> None:
        """Sealed partitions delete their items as soon as they may."""
        for leader in self.sources.values():
            if leader.partition.split and not leader.partition.readers.needs_items:
                items = dict.fromkeys(key for key, _ in leader.store.scan(b"", b""))
                leader.store.write(WriteBatch(leader.store.applied(), items=items))

    def step(self) -> None:
        """One of the above."""
        actions: list[tuple[Callable[[], None], int]] = [
            (self.write, 8),
            (self.apply_some, 8),
            (self.propagate, 8),
            (self.deliver, 8),
            (self.note, 2),
            (self.depose_source, 1),
            (self.depose_index, 1),
        ]
        if self.splits:
            actions.append((self.split, 2))
        if self.topology is not TOPOLOGY:
            actions += [(self.learn, 3), (self.release, 2), (self.propagate, 8), (self.deliver, 8)]
        if not self.indexed:
            actions.append((self.add_index, 1))
        ((action, _),) = self.dice.choices(actions, [weight for _, weight in actions])
        action()

    # --- and in the end ---

    def settle(self) -> None:
        """No more faults: everything arrives, in whatever order, until nothing is left to be done."""
        if not self.indexed:
            self.add_index()
        self.nodes = [node for node in self.nodes if not node.leader.deposed]
        for node in self.nodes:
            node.topology = self.topology
        for message in self.messages:
            message.answer(unavailable("no answer in time"))
        for _ in range(1_000):
            for leader in (*self.sources.values(), *self.indexes.values()):
                leader.apply(leader.last_position)
            more = [node.advance() for node in self.nodes]
            waiting, self.network = self.network, []
            self.dice.shuffle(waiting)
            for message in waiting:
                self._arrive(message)
                if message.answered:
                    continue
                self.network.append(message)
            started = all(
                each.partition.readers.passed >= each.partition.readers.span.start for each in self.sources.values()
            )
            if not any(more) and not waiting and started and all(node.filled for node in self.nodes):
                break
        else:
            raise AssertionError("the index is never filled")
        self.dice.shuffle(self.messages)
        for message in self.messages:  # whatever comes late, or again, changes nothing
            self._arrive(message)
        for leader in self.indexes.values():
            leader.apply(leader.last_position)

    def shown(self) -> dict[bytes, Item]:
        """What the index holds."""
        rows: dict[bytes, Item] = {}
        for leader in _active(self.indexes):
            for key, stored in leader.store.scan(b"", b""):
                codec.verify(key, stored)
                rows[key] = load(codec.body_of(stored))
        return rows

    def wanted(self) -> dict[bytes, Item]:
        """What the table says that it should hold."""
        projection, rows = IndexProjection(INDEXED, BY_G), {}
        for leader in _active(self.sources):
            for key, stored in leader.store.scan(b"", b""):
                body = codec.body_of(stored)
                entry = projection.entry(key, load(body), body, codec.size_of(stored))
                if entry is not None:
                    rows[entry.key] = load(entry.body)
        return rows

    def counted(self) -> tuple[int, int]:
        """Rows and bytes of the index, as its partitions count them."""
        applied = [leader.partition.applied for leader in _active(self.indexes)]
        return sum(each.items for each in applied), sum(each.size for each in applied)

    def is_right(self) -> bool:
        """Whether the index holds what it should, and counts it rightly."""
        wanted = self.wanted()
        return self.shown() == wanted and self.counted() == (len(wanted), sum(map(item_size, wanted.values())))

    def change_rows(self) -> int:
        """Change rows that are left."""
        bounds = layout.CHANGE, layout.prefix_end(layout.CHANGE)
        return sum(1 for leader in self.sources.values() for _ in leader.store.rows(*bounds))


def _active(leaders: dict[int, Leader]) -> list[Leader]:
    return [leader for leader in leaders.values() if not leader.partition.split]


STEPS = 150


def shrink_limits(patch: pytest.MonkeyPatch, dice: Random) -> None:
    """Small limits, so that every boundary is met in a short run."""
    request_rows = dice.randint(1, 4)
    patch.setattr(index_feed, "REQUEST_ROWS_MAX", request_rows)
    patch.setattr(index_feed, "WAITING_ROWS_MAX", 3 * request_rows)
    patch.setattr(change_slices, "SLICE_ITEMS", dice.randint(1, 6))
    patch.setattr(propagation, "TOUCHED_ROWS", 2)
    patch.setattr(propagation, "CHECKPOINT_ITEMS", 4)


@in_virtual_time
async def split_world(seed: int, patch: pytest.MonkeyPatch) -> World:
    dice = Random(seed)
    shrink_limits(patch, dice)
    world = World(dice, indexed=dice.random() < 0.4, splits=6)
    for _ in range(12):
        world.write(keys=100)  # most are never written again, so only a backfill brings them
    for _ in range(2 * STEPS):
        world.step()
    world.settle()
    return world
