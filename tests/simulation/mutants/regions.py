"""Patches that break one rule of global tables each, which the scenario of regions must find.

Each has a plan that brings it out with few seeds: links that are cut for longer than tombstones stay, late copies,
clocks that step.
"""

from collections.abc import Iterator
from typing import Any, Final

from tests.simulation.scenarios.regions import RegionsPlan, run_regions
from tests.support.mutants.patches import replaced, wrapped
from tests.support.mutants.registry import Mutants
from trizone.dynamo.regions import Version
from trizone.replicator.horizon import Horizon
from trizone.replicator.link import Link, LinkError
from trizone.replicator.peers import PeerError
from trizone.storagenode.state.changes import regional_reads
from trizone.storagenode.state.partition_clock import PartitionClock
from trizone.storagenode.state.regional import Regional

_WRONG_WINNER: Final = "and the last writer left|although it knew of"
MUTANTS: Final = Mutants(run_regions, seeds=range(1, 21))


_CUTS: Final = {"calls refused one way": 4.0, "region cut off": 1.0}
_CALM: Final = {"hand over": 1.0}
"""Within regions next to nothing happens: what is looked for lies between them."""
_SHORT: Final = {"tombstone_seconds": 0.5, "compared": False, "grain": 0.0}


def mutant(symptom: str, **plan: Any):
    """Register a mutant with what its runs consist of."""
    members = {"seconds": 15.0, "within": _CALM, "pause_between": (0.3, 1.5), "think": (0.01, 0.15), **plan}
    return MUTANTS.register(RegionsPlan(**members), symptom)


@mutant(_WRONG_WINNER, between=_CUTS, lasts=(2.0, 6.0), **_SHORT)
def tombstones_go_one_way() -> Iterator[None]:
    """A tombstone goes once the others have the delete, although they may have sent what it overrules."""

    async def nothing(_self: Horizon, *_: Any) -> dict:
        return {}

    with replaced(Horizon, "_settled_there", nothing):
        yield


@mutant(_WRONG_WINNER, between=_CUTS, lasts=(2.0, 6.0), **_SHORT)
def tombstones_go_by_the_clock() -> Iterator[None]:
    """A tombstone goes after a while, whoever has the delete."""

    def make(_: Any) -> Any:
        async def round_(self: Horizon, table: Any) -> None:
            stamp = int((self._clock.wall() - self._retention_s) * 1000) << 16
            points = (await self._settled_here(table, 0)).points
            positions = {partition: point.position for partition, point in points.items()}
            await self._drop_tombstones(table, stamp, positions, orphans=True)

        return round_

    with wrapped(Horizon, "_collect", make):
        yield


@mutant(_WRONG_WINNER, **_SHORT)
def stamps_below_what_came_from_elsewhere() -> Iterator[None]:
    """A leader stamps above its own writes alone, not above those, and deletes, that it took from other regions."""
    with replaced(PartitionClock, "observe_stamp", lambda _self, _stamp: None):
        yield


@mutant(r"a change of \S+ on")
def everything_is_sent_on() -> Iterator[None]:
    """Changes from elsewhere are told to all, too."""
    with replaced(regional_reads, "_is_own", lambda _stored: True):
        yield


@mutant(_WRONG_WINNER, between={**_CUTS, "kill replicator": 2.0}, compared=False)
def cursor_before_the_write() -> Iterator[None]:
    """What was sent counts as taken, whatever became of it."""

    def make(send: Any) -> Any:
        async def sent(self: Link, *arguments: Any) -> None:
            try:
                await send(self, *arguments)
            except PeerError, LinkError:
                return

        return sent

    with wrapped(Link, "_send", make):
        yield


@mutant(
    _WRONG_WINNER,
    grain=0.5,
    skew=0.0,
    tombstone_seconds=300.0,
    compared=False,
    between={"slow link": 1.0},
    think=(0.05, 0.5),
    seconds=8.0,
    regions=2,
)
def equal_stamps_are_not_told_apart() -> Iterator[None]:
    """Of two writes with one stamp the one that comes last wins, whatever its region."""

    def make(held: Any) -> Any:
        def stamp_alone(self: Regional, *arguments: Any) -> Version | None:
            found: Version | None = held(self, *arguments)
            return None if found is None else Version(found.stamp, "")

        return stamp_alone

    with wrapped(Regional, "local_version", make):
        yield


@mutant(_WRONG_WINNER)
def tombstones_count_for_nothing() -> Iterator[None]:
    """What comes in counts against items alone, not against deletes."""

    def make(held: Any) -> Any:
        def of_items(self: Regional, key: bytes, table: Any) -> Version | None:
            old, _ = self._items.current(key)
            return None if old.stored is None else held(self, key, table)

        return of_items

    with wrapped(Regional, "local_version", make):
        yield


@mutant(_WRONG_WINNER, between={"late copies": 3.0, "calls refused one way": 1.0}, lasts=(3.0, 8.0), **_SHORT)
def late_copies_are_taken() -> Iterator[None]:
    """Nobody remembers what was taken of a source."""
    nothing_taken = replaced(Regional, "taken", lambda _self, _source: 0).checked()

    def make(decide: Any) -> Any:
        def decided(self: Regional, *arguments: Any) -> Any:
            self._in_flight.clear()
            with nothing_taken:
                return decide(self, *arguments)

        return decided

    with wrapped(Regional, "decide", make):
        yield
