"""Broken rules of global tables that the random worlds must find."""

from tests.property.worlds.regions import STEPS, RegionWorld, world
from tests.support.mutants.patches import replaced
from tests.support.mutants.registry import Mutants
from tests.support.mutants.suites import MutantTests
from trizone.dynamo.codec import make_stamp
from trizone.dynamo.regions import Version, receiving_regions
from trizone.storagenode.state import regional
from trizone.storagenode.state.changes import regional_reads
from trizone.storagenode.state.partition_clock import PartitionClock


def _run(seed: int, _: None) -> None:
    """Check a random world, and again after late copies of all its messages."""
    made, copies = world(seed), []
    for _ in range(STEPS):
        made.step()
        copies += made.network
    made.check()
    made.let_go()
    made.network = copies
    made.check()


MUTANTS = Mutants(_run, seeds=range(60))


@MUTANTS.register(None, "holds something else")
def put_over_later_delete():
    """What comes in counts against items alone, not against tombstones."""
    held = regional.Regional.local_version

    def without_tombstones(self: regional.Regional, key: bytes, table: object) -> Version | None:
        old, _ = self._items.current(key)
        return None if old.stored is None else held(self, key, table)  # type: ignore[arg-type]

    with replaced(regional.Regional, "local_version", without_tombstones):
        yield


@MUTANTS.register(None, "holds something else")
def tombstones_go_one_way():
    """A tombstone goes once the others have the delete, although they may have sent what it overrules."""

    def one_way(self: RegionWorld) -> int:
        name = self.names[0]
        leader = self.regions[name]
        return min(
            regional_reads.state_of(leader.store, leader.partition.readers, (), replica.number).settled
            for replica in receiving_regions(self.tables[name])
        )

    with replaced(RegionWorld, "horizon", one_way):
        yield


@MUTANTS.register(None, "beaten by what it followed")
def stamps_below_what_was_taken():
    """A leader stamps by its clock and its own last stamp alone."""

    def by_the_clock(self: PartitionClock, wall_ms: int) -> int:
        self.last_stamp += 1
        return make_stamp(wall_ms, self.last_stamp % 1_000)

    with replaced(PartitionClock, "next_stamp", by_the_clock):
        yield


@MUTANTS.register(None, "a change was sent on")
def everything_is_sent_on():
    """Changes from elsewhere are told to all, too."""
    with replaced(regional_reads, "_is_own", lambda _stored: True):
        yield


@MUTANTS.register(None, "holds something else")
def cursor_before_the_write():
    """What is sent counts as taken."""
    send = RegionWorld.send

    def send_and_forget(self: RegionWorld) -> None:
        send(self)
        if self.network:
            sent = self.network[-1]
            self.taken[sent.source, sent.to] = max(self.taken.get((sent.source, sent.to), 0), sent.write.position)
            if self.random.random() < 0.3:
                self.network.pop()

    with replaced(RegionWorld, "send", send_and_forget):
        yield


@MUTANTS.register(None, "holds something else")
def late_copies_are_taken():
    """Nobody remembers what was taken of a source."""
    with replaced(regional.Regional, "taken", lambda _self, _source: 0):
        yield


@MUTANTS.register(None, "holds something else")
def the_last_to_come_wins():
    """Every change is applied."""
    with replaced(regional.Regional, "local_version", lambda _self, _key, _table: None):
        yield


class TestMutants(MutantTests):
    mutants = MUTANTS
