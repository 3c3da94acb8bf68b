"""Faults aimed at the journal of a strong table, besides all that happens between regions."""

import asyncio
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from typing import Any, Final
from unittest.mock import patch

import orjson

from tests.simulation.faults.between_regions import CLOCKS_APART, BetweenRegions
from tests.simulation.harness.copies import disks_of, put_disks
from tests.simulation.harness.region_cluster import RegionCluster
from tests.support.simulated.process import current_process
from trizone.api.http.messages import HttpRequest
from trizone.cluster.requests.executor import Executor
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.errors import ApiError
from trizone.replicator.strong import store
from trizone.replicator.strong.applier import JournalApplier
from trizone.replicator.strong.journal import OwnedJournal
from trizone.replicator.strong.ownership import RENEW_INTERVAL_S, JournalOwnership
from trizone.replicator.strong.store import JournalStore

WEIGHTS: Final = {
    "region cut off": 3.0,
    "leader cut off": 3.0,
    "link cut one way": 1.5,
    "slow link": 2.0,
    "kill replicator": 3.0,
    "stopped replicator": 2.0,
    "kill region": 1.5,
    "region loses power": 1.0,
    "wrong clocks": 1.0,
    "slow apply": 2.0,
    "slow flush": 2.0,
    "late evaluations": 1.0,
    "two owners": 2.0,
    "lost copy": 0.15,
}


class JournalFaults(BetweenRegions):
    """`lost`: the region that has lost its copy of the journal, if any. `restored`: the one that went back.

    A run has only one of the two, because an acknowledged write may be in no more than two regions.
    """

    def __init__(self, *arguments: Any, **options: Any) -> None:
        super().__init__(*arguments, **options)
        self.lost = self.restored = ""
        self._delays: dict[tuple[str, str], float] = {}
        self._duels: set[str] = set()
        self._kinds |= {
            "leader cut off": lambda: self._cut_off(self._leader()),
            "link cut one way": self._cut_one_way,
            "slow apply": lambda: self._delay("apply"),
            "slow flush": lambda: self._delay("flush"),
            "late evaluations": lambda: self._delay("evaluation"),
            "two owners": self._duel,
            "lost copy": self._lose_copy,
            "region restored": self._restore,
        }

    @contextmanager
    def installed(self) -> Iterator[None]:
        """Let the faults inside replicators take effect."""
        acquire, renew, call_all = JournalOwnership.acquire, JournalOwnership.renew, Executor.call_all

        async def acquire_or_duel(ownership: JournalOwnership) -> None:
            waiting = asyncio.ensure_future(_quietly(acquire, ownership))
            try:
                while not waiting.done() and (self._over or _region() not in self._duels):
                    await asyncio.wait([waiting], timeout=RENEW_INTERVAL_S)
            finally:
                waiting.cancel()
            if waiting.done() and (error := waiting.result()):
                raise error

        async def renew_or_duel(ownership: JournalOwnership) -> bool:
            if self._over or _region() not in self._duels:
                return await renew(ownership)
            await asyncio.sleep(RENEW_INTERVAL_S)
            with suppress(ApiError):
                await ownership._read_row()  # with older ticks, it would hear no other region
            return True

        async def answered_late(executor: Executor, calls: Any) -> Any:
            results = await call_all(executor, calls)
            if calls and isinstance(calls[0].operation, storage_pb2.Evaluate):
                await self._pause_for("evaluation")
            return results

        with ExitStack() as stack:
            stack.enter_context(patch.object(Executor, "call_all", answered_late))
            stack.enter_context(patch.object(JournalOwnership, "acquire", acquire_or_duel))
            stack.enter_context(patch.object(JournalOwnership, "renew", renew_or_duel))
            for target, name, kind in ((JournalApplier, "_write", "apply"), (JournalStore, "flush", "flush")):
                stack.enter_context(patch.object(target, name, self._delayed(getattr(target, name), kind)))
            yield

    def _delayed(self, method: Any, kind: str) -> Any:
        async def delayed(*arguments: Any, **options: Any) -> Any:
            await self._pause_for(kind)
            return await method(*arguments, **options)

        return delayed

    async def _pause_for(self, kind: str) -> None:
        if not self._over and (seconds := self._delays.get((_region(), kind))):
            await asyncio.sleep(self._random.uniform(0, seconds))

    def _leader(self) -> RegionCluster:
        leading = [
            cluster
            for cluster in self._clusters
            if any(each.open and each.open.voter.core.leading for each in owned_journals(cluster))
        ]
        return self._random.choice(leading or self._clusters)

    async def _cut_one_way(self) -> None:
        one, other = self._two()
        self._network.weather.cut.add(link := (one.name, other.name))
        await self._last()
        self._network.weather.cut.discard(link)

    async def _delay(self, kind: str) -> None:
        key = (self._region().place.region, kind)
        self._delays[key] = self._random.choice((0.3, 1.0, 4.0))
        await self._last()
        self._delays.pop(key, None)

    async def _duel(self) -> None:
        """Both replicators of a region believe that they own its journals."""
        self._duels.add(region := self._region().place.region)
        await self._last()
        self._duels.discard(region)

    async def _wrong_clocks(self) -> None:
        step = self._random.uniform(-CLOCKS_APART, CLOCKS_APART)
        for member in self._region().members:
            member.clock.skew += step

    async def _lose_copy(self) -> None:
        """The follower of a majority loses its copy, a late Join makes an empty one, and the leader is cut off."""
        leader = self._leader()
        loser, away = self._random.sample([each for each in self._clusters if each is not leader], 2)
        member = loser.replicators[0]
        if self.lost or self.restored or not any(each.journal.state == "ACTIVE" for each in owned_journals(leader)):
            return
        self.lost = loser.place.region
        await self._cut_off(away, seconds=1.0)
        if member.process is not None and member.replicator is not None and not self._over:
            member.process.start(_replace_copies(member.replicator.journals._context))
            await self._cut_off(leader)

    async def _restore(self) -> None:
        """A region is copied, goes on for a while, and starts again from the copy."""
        cluster = next((each for each in self._clusters if each.place.region == self.restored), self._region())
        if self.lost or not any(each.journal.state == "ACTIVE" for each in owned_journals(cluster)):
            return
        self.restored = cluster.place.region
        disks, agreed = disks_of(cluster), cluster.agreed.copy()
        await asyncio.sleep(self._random.uniform(0.2, 3.0))
        if self._over:
            return
        while not all(member.down for member in cluster.members):  # the region's storm restarts them
            await asyncio.gather(*(member.crash() for member in cluster.members))
        put_disks(cluster, disks)
        cluster.agreed = agreed
        self.counts["completed restores"] += 1


def owned_journals(cluster: RegionCluster) -> list[OwnedJournal]:
    """What the region's running replicators own."""
    terms = [each.replicator.journals._term for each in cluster.replicators if each.up and each.replicator]
    return [journal for term in terms if term is not None for journal in term.journals.values()]


async def order_detach(cluster: RegionCluster, table: str) -> None:
    """As `trizone regions detach --unsafe` does."""
    body = orjson.dumps({"table": table, "unsafe": True})
    request = HttpRequest(b"PUT", b"/trizone/commands/DetachTable", {b"host": b"127.0.0.1"}, body)
    answer = await cluster.routers[0].request(request)
    assert answer.status == 200, answer.body


async def _replace_copies(context: Any) -> None:
    for journal in context.catalog.journals():
        with suppress(ApiError):
            while copy := await JournalStore.claim(context, journal):
                with suppress(ApiError):
                    await copy.delete()
            await store.create_copy(context, journal)


async def _quietly(work: Any, argument: Any) -> ApiError | None:
    try:
        await work(argument)
    except ApiError as error:
        return error
    return None


def _region() -> str:
    process = current_process()
    assert process is not None
    return process.name.partition(".")[0]
