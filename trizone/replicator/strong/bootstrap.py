"""Starts the journal of a new strong table in its three regions, and forgets the witness of an ended one.

A copy of the journal is made only on the founder's request, and votes only under the id that the founder recorded. So a
region that has lost its copy never votes again. Every step may be repeated, by any number of replicators.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Mapping
from functools import partial
from typing import Final

from msgspec.structs import replace

from trizone.cluster.catalog.topology import Partition
from trizone.cluster.catalog.witnesses import WITNESSES
from trizone.cluster.failures import error_of
from trizone.cluster.features import Feature
from trizone.cluster.requests.call import Call
from trizone.cluster.requests.fan_out import fan_out
from trizone.cluster.runtime.running_time import RunningTime
from trizone.cluster.wire import regions_pb2, storage_pb2
from trizone.dynamo.errors import ApiError
from trizone.dynamo.journals import with_news, with_voters, without_journal
from trizone.dynamo.regions import without_keys
from trizone.dynamo.table import Journal, Table, encode_table
from trizone.replicator.catalog import change_journal, change_table
from trizone.replicator.peers import PeerError, PeerRegions
from trizone.replicator.strong.context import JournalContext
from trizone.replicator.strong.store import create_copy

FORGET_SECONDS: Final = 30.0
"""How long the survivor waits for a silent witness, and a witness for a journal that no region has."""
ROUND_SECONDS: Final = 2.0
"""A round begins no more journals after this long, since all global tables wait for it."""
NOT_EMPTY: Final = "The table was not empty"

_log = logging.getLogger(__name__)


class JournalFounding:
    """The part of a replicator's membership round that concerns journals."""

    def __init__(self, context: JournalContext, peers: PeerRegions) -> None:
        self._context, self._catalog, self._peers = context, context.catalog, peers
        self._region = context.settings.region
        self._time = RunningTime(context.clock, FORGET_SECONDS / 2)
        self._waiting_since: dict[int, float] = {}
        self._round_ends = 0.0

    async def join(self, told: Table) -> regions_pb2.JoinReply:
        """Make this region's copy of the founder's journal, after its table or as the witness."""
        journal = told.journal
        assert journal is not None
        try:
            if journal.witness == self._region:
                name = f"{told.name}/{journal.id}"
                witness = Table(0, name, 1, {}, told.keys, told.created, "ACTIVE", region=self._region, journal=journal)
                await self._catalog.changes.change_record(WITNESSES, str(journal.id), lambda known: known or witness)
            if journal.id not in self._catalog.journals():
                return regions_pb2.JoinReply(error=f"Region {self._region} does not know the journal yet")
            return regions_pb2.JoinReply(voter=await create_copy(self._context, journal.id))
        except ApiError as error:
            return regions_pb2.JoinReply(error=error.message)

    async def round(self, heard: Mapping[str, Mapping[str, Table]], must_wait: Callable[[str, str], bool]) -> None:
        """Take the next step for each journal. `heard` has the tables of the regions that answered.

        `must_wait(name, region)`: the region may still hold an earlier table of this name.
        """
        ours = [each for each in self._catalog.advertised() if each.journal or each.ended_journal]
        if not ours:
            return
        theirs = {
            region: {each.journal.id: each.journal for each in tables.values() if each.journal}
            for region, tables in heard.items()
        }
        ended = {each.ended_journal.id for tables in heard.values() for each in tables.values() if each.ended_journal}
        waiting, self._waiting_since = self._waiting_since, {}
        self._round_ends = self._time.now() + ROUND_SECONDS
        ours.sort(key=lambda _: self._context.random.below(1 << 30))  # one that hangs must not always come first
        for table in ours:
            try:
                if table.status == "ACTIVE":
                    await self._step(table, theirs, must_wait)
                    await self._forget(table, theirs, ended, waiting)
            except (ApiError, PeerError) as error:
                _log.info("the journal of %s has to wait: %s", table.name, error)

    async def _step(
        self, table: Table, theirs: Mapping[str, Mapping[int, Journal]], must_wait: Callable[[str, str], bool]
    ) -> None:
        if (journal := table.journal) is None:
            return
        founder, *others = journal.regions
        if journal.state == "CREATING" and founder == self._region:
            has_time = self._time.now() < self._round_ends
            if has_time and all(region in theirs and not must_wait(table.name, region) for region in others):
                await self._found(table, journal)
            return
        views = [each[journal.id] for each in theirs.values() if journal.id in each]
        if with_news(table, views) != table:
            await change_journal(self._catalog, table, partial(with_news, heard=views))

    async def _found(self, table: Table, journal: Journal) -> None:
        for region in journal.regions[1:]:  # a new cluster starts at its own highest level, whatever its peers run
            level = self._catalog.region_levels.get(region, 0)
            if level < (Feature.VECTOR_INDEXES if table.vector_indexes else Feature.STRONG_REGIONS):
                lacking = "strong consistency" if level < Feature.STRONG_REGIONS else "vector indexes"
                await self._fail(table, f"Region {region} runs a version without {lacking}: upgrade it first")
                return
        if await self._is_occupied(table):
            await self._fail(table, NOT_EMPTY)
            return
        voters = [await create_copy(self._context, journal.id)]
        definition = encode_table(without_keys(table))
        for region in journal.regions[1:]:
            request = regions_pb2.JoinRequest(region=self._region, to_region=region, definition=definition)
            reply = await self._peers.call(region, "Join", request, regions_pb2.JoinReply)
            if reply.refused:
                await self._fail(table, reply.error)
                return
            if not reply.voter:
                raise PeerError(reply.error or f"Region {region} runs a version without strong consistency")
            voters.append(reply.voter)
        await change_journal(self._catalog, table, partial(with_voters, voters=tuple(voters)))

    async def _is_occupied(self, table: Table) -> bool:
        """Each partition answers only once it refuses direct writes for good."""
        executor = self._context.executor

        async def ask(partition: Partition) -> bool:
            reply = await executor.call(Call.to(partition, table, storage_pb2.Evaluate()))
            if reply.HasField("failure"):
                raise error_of(reply.failure)
            return reply.transact.occupied

        return any(await fan_out(executor, table.id, ask))

    async def _fail(self, table: Table, why: str) -> None:
        _log.error("table %s does not get strong consistency: %s", table.name, why)
        now_ms = int(self._context.clock.wall() * 1000)
        change = partial(without_journal, others="CREATION_FAILED", now_ms=now_ms, failure=why)
        await change_journal(self._catalog, table, change)

    async def _forget(
        self, table: Table, theirs: Mapping[str, Mapping[int, Journal]], ended: set[int], waiting: Mapping[int, float]
    ) -> None:
        """Drop a witness whose journal has ended, and the survivor's note of it once the witness is gone."""
        journal = table.ended_journal if table.id else table.journal
        if journal is None or journal.failure:
            return
        lacking = {region for region, journals in theirs.items() if journal.id not in journals}
        if table.id or lacking >= {*journal.regions} - {self._region}:
            self._waiting_since[journal.id] = waiting.get(journal.id, self._time.now())
        is_late = self._time.now() - self._waiting_since.get(journal.id, float("inf")) >= FORGET_SECONDS
        if not table.id and (is_late or journal.id in ended):
            await self._catalog.changes.change_record(WITNESSES, str(journal.id), lambda _: None)
        elif table.id and (is_late or not journal.witness or journal.witness in lacking):
            await change_table(
                self._catalog,
                table.name,
                lambda newest: replace(newest, ended_journal=None) if newest.ended_journal == journal else newest,
            )
