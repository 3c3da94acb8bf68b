"""Gossips which regions replicate each global table, and reconciles this region with the result.

Regions periodically exchange their tables and adopt newer entries (`dynamo.regions`). The region that adds a replica
asks the new region to join. A removed region deletes its own table. Each long operation is a separate idempotent step
that any number of replicators may run.
"""

from __future__ import annotations

import logging
from collections.abc import Awaitable, Callable, Mapping
from functools import partial
from typing import Final

import msgspec

from trizone.cluster.features import Feature
from trizone.cluster.runtime.clock import Clock
from trizone.cluster.runtime.running_time import RunningTime
from trizone.cluster.wire import regions_pb2
from trizone.dynamo.errors import ApiError
from trizone.dynamo.regions import (
    PRESENT,
    is_same_table,
    joined,
    next_since,
    readers_of,
    replica_of,
    with_entries,
    with_entry,
    with_state,
    without_keys,
)
from trizone.dynamo.table import RegionReplica, Table, decode_table, encode_table, label_at
from trizone.replicator.catalog import RegionCatalog, change_table
from trizone.replicator.exchange import AdvertisedTables, ExchangeCache
from trizone.replicator.peers import PeerError, PeerRegions
from trizone.replicator.shared_settings import with_answer, with_newer_settings, with_request_served
from trizone.replicator.strong.bootstrap import JournalFounding
from trizone.replicator.tombstones import Tombstones

LOST_SECONDS: Final = 60.0
"""A reachable region that lacks its replica for this long has lost it. Its entry does not order a deletion, so if the
table reappears, the region keeps it as a local table.
"""
EXCHANGE_SECONDS: Final = 3.0
"""Timeout of one exchange. Regions are contacted in turn, so a slow one delays the rest."""
FORGET_SECONDS: Final = 30.0
"""How long an unreachable removed region is shown as being deleted."""

_log = logging.getLogger(__name__)


class RegionMembership:
    """Reconciles this region's global tables.

    `items(table)`: the local item count. `filled(table, replica)`: whether the region's backfill is complete.
    `cut_off(table, replica)`: whether the region fell too far behind. `founding` starts and forgets journals.
    """

    def __init__(
        self,
        region: str,
        catalog: RegionCatalog,
        peers: PeerRegions,
        clock: Clock,
        *,
        items: Callable[[Table], Awaitable[int]],
        filled: Callable[[Table, RegionReplica], bool],
        cut_off: Callable[[Table, RegionReplica], bool],
        founding: JournalFounding,
    ) -> None:
        self._founding = founding
        self._region = region
        self._catalog = catalog
        self._peers = peers
        self._clock = clock
        self._time = RunningTime(clock, FORGET_SECONDS / 2)
        self._items = items
        self._filled = filled
        self._cut_off = cut_off
        self._since: dict[tuple[str, str, int], float] = {}
        self._logged_errors: dict[str, str] = {}
        self.tombstones = Tombstones(region, catalog, peers, clock)
        self._heard = ExchangeCache()
        self._told_at: tuple[tuple[int, int], AdvertisedTables] | None = None

    # --- requests from other regions ---

    async def exchange(self, request: regions_pb2.ExchangeRequest) -> regions_pb2.ExchangeReply:
        """Regions/Exchange."""
        reply = await self._answer_exchange(request)
        if reply.known:
            reply.required_level = self._catalog.topology.required_level
        return reply

    async def _answer_exchange(self, request: regions_pb2.ExchangeRequest) -> regions_pb2.ExchangeReply:
        if request.to_region != self._region:
            return regions_pb2.ExchangeReply(error=f"This is region {self._region}, not {request.to_region}")
        if not self._catalog.known:
            return regions_pb2.ExchangeReply()
        theirs = self._heard.asked(request)
        if theirs is None:
            return self._heard.reply(request, self._told(), not_known=True)
        error = ""
        try:
            await self._take_over(request.region, theirs)
        except ApiError as failure:
            error = failure.message
        return self._heard.reply(request, self._told(), error=error)

    async def join(self, request: regions_pb2.JoinRequest) -> regions_pb2.JoinReply:
        """Regions/Join."""
        told = decode_table(request.definition)
        if told.journal is None or request.to_region != self._region:
            return await self._join(request, told)
        if told.journal.witness != self._region and (reply := await self._join(request, told)).error:
            return reply
        return await self._founding.join(told)

    async def _join(self, request: regions_pb2.JoinRequest, told: Table) -> regions_pb2.JoinReply:
        entry = replica_of(told, self._region)
        if request.to_region != self._region or entry is None or entry.state not in PRESENT:
            return regions_pb2.JoinReply(refused=True, error=f"Region {self._region} is not asked to join")
        await self._catalog.refresh()
        if not self._catalog.known:
            return regions_pb2.JoinReply(error=f"Region {self._region} has no catalog yet")
        here = self._catalog.topology.table_named(told.name)
        table = joined(told, self._region, entry)
        if here is not None:
            if can_be_adopted(here, told):
                return await self._adopt(here, table)
            return _joined_before(here, entry)
        now = self._clock.wall()
        # With the source's label, a replica that is added again would have the ARN of its predecessor's stream.
        streams = tuple(msgspec.structs.replace(stream, label=label_at(now), enabled=now) for stream in table.streams)
        try:
            await self._catalog.changes.create_table(
                msgspec.structs.replace(table, created=now, streams=streams), inherits_key=True
            )
        except ApiError as error:
            return regions_pb2.JoinReply(error=error.message)
        _log.info("table %s is made here, as %s asked", told.name, request.region)
        return regions_pb2.JoinReply()

    async def _adopt(self, here: Table, table: Table) -> regions_pb2.JoinReply:
        """Turn an empty local table into a replica, as global tables version 2017.11.29 does."""
        if await self._items(here):
            return regions_pb2.JoinReply(refused=True, error=f"The table {here.name} in {self._region} is not empty")

        def change(newest: Table) -> Table:
            if not can_be_adopted(newest, table):
                return newest
            own = replica_of(table, self._region)
            assert own is not None
            # Existing region numbers keep their meaning.
            alone = msgspec.structs.replace(
                newest,
                region=self._region,
                origins=newest.origins or (self._region, self._region),
                replicas=(own,),
                global_version=table.global_version,
            )
            return with_entries(alone, table.replicas)

        try:
            await change_table(self._catalog, here.name, change)
        except ApiError as error:
            return regions_pb2.JoinReply(error=error.message)
        return regions_pb2.JoinReply()

    # --- periodic work ---

    async def round(self) -> None:
        """Exchange tables with all regions, then take the next step for each table."""
        await self._catalog.refresh()
        if not self._catalog.known:
            return
        heard = {}
        for region in self._peers.regions:
            theirs = await self._exchange_with(region)
            if theirs is not None:
                heard[region] = theirs
                await self.tombstones.send(region)
            for table in self._catalog.global_tables():
                try:
                    await self._step(table, region, theirs)
                except ApiError as error:
                    _log.info("table %s: %s", table.name, error.message)
                except PeerError as error:
                    _log.debug("table %s: %s", table.name, error)
        await self._founding.round(heard, self.tombstones.pending)
        for table in self._catalog.global_tables():
            await self._leave(table)
        await self.tombstones.drop_delivered()

    async def _exchange_with(self, region: str) -> Mapping[str, Table] | None:
        """Another region's tables, or None if they are unavailable."""
        told = self._told()
        request = self._heard.request(self._region, region, told)
        try:
            reply = await self._peers.call(region, "Exchange", request, regions_pb2.ExchangeReply, EXCHANGE_SECONDS)
        except PeerError:
            return None
        if reply.error:
            _log.info("region %s: %s", region, reply.error)
        if reply.known:
            self._catalog.region_levels[region] = reply.required_level
        theirs = self._heard.answered(region, told, reply)
        if theirs is None:
            return None
        try:
            await self._take_over(region, theirs)
        except ApiError as error:
            _log.info("what region %s told cannot be taken over: %s", region, error.message)
        return theirs

    def _told(self) -> AdvertisedTables:
        """This region's table definitions in wire form."""
        at = self._catalog.topology.at
        if self._told_at is None or self._told_at[0] != at:
            self._told_at = (at, AdvertisedTables(self._catalog.advertised()))
        return self._told_at[1]

    async def _take_over(self, region: str, theirs: Mapping[str, Table]) -> None:
        """Adopt newer state for the tables that both regions have."""
        for name, told in theirs.items():
            here = self._catalog.topology.table_named(name)
            if here is None or not here.region or here.status != "ACTIVE" or told.region != region:
                continue
            if self._merged(told, here) != here:
                await change_table(self._catalog, name, partial(self._merged, told))

    def _merged(self, told: Table, here: Table) -> Table:
        if not is_same_table(here, told):  # after a conflict, the name may belong to a new table
            return here
        here = with_newer_settings(with_entries(here, told.replicas), told)
        if not self._catalog.topology.enabled(Feature.STACKS):
            return here
        return with_answer(with_request_served(here, told, self._clock.wall()), told)

    async def _step(self, table: Table, region: str, theirs: Mapping[str, Table] | None) -> None:
        """The next step with one region of one table."""
        entry = replica_of(table, region)
        if entry is None or table.status != "ACTIVE" or (table.journal is not None and entry.state in PRESENT):
            return
        there = None if theirs is None else theirs.get(table.name)
        if there is not None and not is_same_table(table, there):
            there = None
        its_own = None if there is None else replica_of(there, region)
        is_there = its_own is not None and its_own.since == entry.since
        match entry.state:
            case "CREATING" if is_there:
                await self._set_state(table, entry, "FILLING")
            case "CREATING" if entry.by == self._region and theirs is not None:
                await self._ask_to_join(table, entry)
            case "FILLING" if is_there and self._filled(table, entry):
                await self._set_state(table, entry, "ACTIVE")
            case "FILLING" | "ACTIVE" if self._cut_off(table, entry):
                await self._replace(table, entry, "CUT_OFF")
            case "FILLING" | "ACTIVE" if theirs is not None:
                await self._look_for_lost(table, entry, lost=there is None)
            case "DELETING":
                gone = theirs is not None and not is_there and (its_own is None or its_own.state not in PRESENT)
                if (gone and there is None) or self._waited(table, entry, FORGET_SECONDS):
                    await self._set_state(table, entry, "REMOVED")

    async def _ask_to_join(self, table: Table, entry: RegionReplica) -> None:
        if entry not in readers_of(table) or self.tombstones.pending(table.name, entry.region):
            return  # this table is being deleted, or the region still holds a replica of its predecessor
        if table.vector_indexes and self._catalog.region_levels[entry.region] < Feature.VECTOR_INDEXES:
            _log.error("table %s has no replica in %s, which is too old for vector indexes", table.name, entry.region)
            await self._replace(table, entry, "CREATION_FAILED")
            return
        request = regions_pb2.JoinRequest(
            region=self._region, to_region=entry.region, definition=encode_table(without_keys(table))
        )
        reply = await self._peers.call(entry.region, "Join", request, regions_pb2.JoinReply)
        if reply.refused:
            _log.error("table %s has no replica in %s: %s", table.name, entry.region, reply.error)
            await self._replace(table, entry, "CREATION_FAILED")
        elif reply.error:
            _log.info("table %s has no replica in %s yet: %s", table.name, entry.region, reply.error)

    async def _look_for_lost(self, table: Table, entry: RegionReplica, *, lost: bool) -> None:
        key = (table.name, entry.region, entry.since)
        if not lost:
            self._since.pop(key, None)
        elif self._waited(table, entry, LOST_SECONDS):
            _log.error("region %s has no table %s any more: it is no replica from now on", entry.region, table.name)
            await self._replace(table, entry, "CUT_OFF")

    async def _leave(self, table: Table) -> None:
        """Delete the table here if this region was removed from it."""
        own = replica_of(table, self._region)
        never_started = ("CREATION_FAILED",) if table.journal is not None and not table.journal.voters else ()
        if own is None or own.state not in ("DELETING", "REMOVED", *never_started) or table.status != "ACTIVE":
            return
        record = self._catalog.topology.tables.get(table.id)
        if record is None or record.table.deleted_name:
            return
        try:
            # Another replicator may have deleted it already, and the name may belong to a new table.
            await self._catalog.changes.delete_table(table.name, record.version)
        except ApiError as error:
            if self._logged_errors.get(table.name) != error.message:
                _log.warning("table %s cannot be deleted: %s", table.name, error.message)
            self._logged_errors[table.name] = error.message
            return
        _log.info("table %s is deleted: this region is no replica of it any more", table.name)

    def _waited(self, table: Table, entry: RegionReplica, seconds: float) -> bool:
        """Whether this process has seen the entry unchanged for the given time."""
        now = self._time.now()
        return now - self._since.setdefault((table.name, entry.region, entry.since), now) >= seconds

    async def _set_state(self, table: Table, entry: RegionReplica, state: str) -> None:
        await change_table(
            self._catalog,
            table.name,
            lambda newest: with_state(newest, entry.region, entry.since, state) if newest.region else newest,
        )

    async def _replace(self, table: Table, entry: RegionReplica, state: str) -> None:
        """Replace a region's entry. Gossip spreads it to all regions."""
        now_ms = int(self._clock.wall() * 1000)

        def change(newest: Table) -> Table:
            known = replica_of(newest, entry.region)
            if known is None or known.since != entry.since:
                return newest
            replaced = msgspec.structs.replace(entry, since=next_since(newest, now_ms), state=state, by=self._region)
            return with_entry(newest, replaced)

        await change_table(self._catalog, table.name, change)


def can_be_adopted(here: Table, told: Table) -> bool:
    """Whether a local table can become a replica: only in version 2017.11.29, and if the definitions match."""
    own = replica_of(here, here.region) if here.region else None
    return (
        told.global_version == "2017.11.29"
        and told.journal is None
        and (not here.region or (own is not None and own.state == "CUT_OFF"))
        and here.keys == told.keys
        and here.stream is not None
        and here.stream.view == "NEW_AND_OLD_IMAGES"
    )


def _joined_before(here: Table, entry: RegionReplica) -> regions_pb2.JoinReply:
    own = replica_of(here, entry.region) if here.region else None
    if own is not None and own.since == entry.since:
        return regions_pb2.JoinReply()
    if own is not None and own.state in ("DELETING", "REMOVED"):
        return regions_pb2.JoinReply(error=f"The table's former replica in {entry.region} is being deleted")
    return regions_pb2.JoinReply(refused=True, error=f"Region {entry.region} has a table {here.name} of its own")
