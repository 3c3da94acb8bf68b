"""Runs all journals of a region while this replicator owns them, and serves their streams.

A journal is the log through which three regions order a strong table's writes. A region's replicators compete to own
all its journals (`ownership.py`). The owner runs an `OwnedJournal` for each, and dispatches to them the messages of
other regions and the requests of this region's routers. The others stand by, and end such streams at once.

Each region stores its own *copy* of a journal, as rows of the internal table `JOURNALS`. A *witness* is a region that
keeps a copy and votes, but has no table; its catalog has a `Table` with the id 0 in place of one. A router's request is
a write or a *barrier*, the wait that precedes a consistent read.

Without a journal in the catalog it does nothing.
"""

import asyncio
import logging
from collections.abc import Callable, Iterable
from contextlib import suppress
from functools import partial
from typing import Final

from trizone.cluster.failures import failed_action
from trizone.cluster.net.envelope import Envelope
from trizone.cluster.net.owner_stream import PAUSE_SECONDS, BatchedStream, OwnerStream
from trizone.cluster.net.transport import Stream, Transport
from trizone.cluster.runtime.tasks import Tasks
from trizone.cluster.wire import regions_pb2, storage_pb2
from trizone.dynamo.errors import ApiError, overloaded
from trizone.dynamo.journals import JOURNALS
from trizone.replicator.peers import PeerError, PeerRegions
from trizone.replicator.strong.context import JournalContext
from trizone.replicator.strong.journal import DISSOLVED, OwnedJournal, catalog_status
from trizone.replicator.strong.ownership import RENEW_INTERVAL_S, JournalOwnership
from trizone.replicator.strong.store import delete_orphans
from trizone.replicator.strong.voter import TIMING
from trizone.replicator.strong.writer import StrongCall

METHOD: Final = "Regions/Journal"
CALL_BYTES_MAX: Final = 128 << 20
"""Routers' requests are refused as overload while the unanswered ones take more memory than this."""
CALL_OVERHEAD: Final = 2 << 10
SIZE_CHECK_INTERVAL_S: Final = 2.0
ADMIT_TIMEOUT_S: Final = 2.0
FULL: Final = "The table's journal has reached journal_bytes_max, because one of its regions does not apply it"
STANDBY: Final = "This replicator does not run the region's strong tables: name the one that does with --config"

_log = logging.getLogger(__name__)


class JournalHost:
    """Competes for ownership of the region's journals, and runs them. The replicator calls `wake` periodically."""

    def __init__(self, context: JournalContext, transport: Transport, peers: PeerRegions) -> None:
        self._context, self._transport, self._peers = context, transport, peers
        self._ownership = JournalOwnership(context)
        self._tasks = Tasks()
        self._running: asyncio.Task[None] | None = None
        self._sweeping: asyncio.Task[None] | None = None
        # The journal ids seen since the last sweep began; None before the first. Losing one calls for a sweep.
        self._journals_since_sweep: frozenset[int] | None = None
        self._term: _OwnerTerm | None = None  # None while this replicator stands by

    async def wake(self) -> None:
        """Start to compete for the journals if there are any, and delete the copies of those that are gone."""
        catalog = self._context.catalog
        if catalog.topology.internal_table(JOURNALS) is None:
            return
        journals = frozenset(catalog.journals())
        if journals and (self._running is None or self._running.done()):
            self._running = self._tasks.restarting("journals", self._run)
        # A sweep deletes leftover copies. One is needed after the start, and whenever a known journal has disappeared.
        if self._journals_since_sweep is not None and self._journals_since_sweep <= journals:
            self._journals_since_sweep = journals
        elif self._sweeping is None or self._sweeping.done():
            self._sweeping = self._tasks.restarting("journal_sweep", partial(self._sweep, journals))

    async def stop(self) -> None:
        """Stop running the journals and competing for them."""
        await self._tasks.stop()

    def status(self) -> list[regions_pb2.JournalStatus]:
        """Return each journal's status. A standby lists them too, so that those without an owner are noticed."""
        if self._term is None:
            return [catalog_status(table, standby=True) for table in self._context.catalog.journals().values()]
        return self._term.status()

    def awaited_regions(self) -> list[str]:
        """Return the regions for which journals wait without a time limit."""
        journals = self._term.journals.values() if self._term is not None else ()
        return sorted({each.awaited_region for each in journals} - {""})

    def accept_loss(self, without: str) -> regions_pb2.AcceptLossReply:
        """Let the journals go on that wait for this region, and name their tables."""
        if self._term is None:
            return regions_pb2.AcceptLossReply(error=STANDBY if self._context.catalog.journals() else "")
        waiting = [each for each in self._term.journals.values() if each.awaited_region == without]
        for journal in waiting:
            journal.accept_loss()
        return regions_pb2.AcceptLossReply(tables=sorted(each.status().table for each in waiting))

    async def serve_region(self, stream: Stream) -> None:
        """Serve `Regions/Journal`, the stream of consensus messages from another region, if this is the owner."""
        if (term := self._term) is not None:
            await term.serve(stream, term.receive_frame)

    async def serve_router(self, stream: Stream) -> None:
        """Serve `Replicator/Strong`, the stream of a router's writes and barriers, if this is the owner."""
        if (term := self._term) is not None:
            await term.serve(stream, term.receive_requests)

    async def _sweep(self, journals: frozenset[int]) -> None:
        """Delete the copies of journals that are gone. After a failure, the next `wake` tries again."""
        with suppress(ApiError):
            await delete_orphans(self._context)
            self._journals_since_sweep = journals

    async def _run(self) -> None:
        while self._context.catalog.journals():
            try:
                await self._ownership.acquire()
                await self._own()
            except ApiError as error:
                _log.info("the region's journals cannot be reached: %s", error.message)
                await asyncio.sleep(RENEW_INTERVAL_S)

    async def _own(self) -> None:
        """Run the journals until ownership is lost or none is left."""
        _log.info("this replicator owns the region's journals")
        term = self._term = _OwnerTerm(self._context, self._transport, self._peers)
        try:
            while await self._ownership.renew() and term.journals:  # `renew` sleeps for one interval
                pass
        finally:
            self._term = None
            await term.stop()


class _OwnerTerm:
    """The journals and streams of one period of ownership."""

    def __init__(self, context: JournalContext, transport: Transport, peers: PeerRegions) -> None:
        self.journals: dict[int, OwnedJournal] = {}
        self._context, self._transport, self._peers = context, transport, peers
        self._tasks = Tasks()
        self._running: dict[int, asyncio.Task[None]] = {}
        self._catalog_at = (0, 0)  # the catalog's (epoch, version) that `journals` matches
        self._links: dict[str, OwnerStream] = {}  # outgoing streams by region, shared by all journals
        self._streams: dict[BatchedStream, int] = {}  # incoming streams, each with the id of its last request
        self._calls: dict[tuple[BatchedStream, int], StrongCall] = {}  # the unanswered ones, by stream and id
        self._awaiting_catalog: list[StrongCall] = []  # calls for journals that are not known here
        self._call_bytes = 0  # the size of all unanswered calls
        self._is_full = False  # the table of journals exceeds `journal_bytes_max`
        self._follow_catalog()
        self._tasks.repeating("journal_beats", self._tick, lambda: TIMING.beat)
        self._tasks.repeating("journal_size", self._check_size, lambda: SIZE_CHECK_INTERVAL_S)

    def status(self) -> list[regions_pb2.JournalStatus]:
        statuses = []
        for journal in self.journals.values():
            statuses.append(status := journal.status())
            status.trouble = status.trouble or (FULL if self._is_full and journal.is_held_back else "")
        return statuses

    async def stop(self) -> None:
        try:
            await self._tasks.stop()
            await asyncio.sleep(0)  # let the streams send the last answers before they close
        finally:
            for stream in list(self._streams):
                stream.close()

    async def serve(self, stream: Stream, receive: Callable[[BatchedStream, bytes], None]) -> None:
        """Pass a stream's messages to `receive` until the stream or the ownership ends."""
        batched = BatchedStream(stream)
        self._streams[batched] = 0
        try:
            await batched.serve(partial(receive, batched))
        finally:
            del self._streams[batched]
            self._cancel(batched, [id_ for each, id_ in self._calls if each is batched])

    def _cancel(self, stream: BatchedStream, ids: Iterable[int]) -> None:
        """Give up calls for which nobody waits, so that they cannot overwrite later writes."""
        for id_ in ids:
            if (call := self._calls.get((stream, id_))) is not None:
                call.give_up("The request's client has gone")

    def receive_frame(self, _: BatchedStream, encoded: bytes) -> None:
        """Dispatch another region's messages to their journals."""
        frame = regions_pb2.JournalFrame.FromString(encoded)
        if not self._context.ticks.hear(frame):
            return
        for message in frame.messages:
            if (journal := self.journals.get(message.journal)) is not None:
                journal.receive(message)

    def receive_requests(self, stream: BatchedStream, message: bytes) -> None:
        """Start a call for each of a router's requests, and give up those that it has cancelled."""
        now, received = self._context.clock.boottime(), regions_pb2.StrongRequests.FromString(message)
        for request in received.requests:
            if request.id <= self._streams[stream]:
                continue  # a repeated message must not write twice
            self._streams[stream], size = request.id, request.ByteSize() + CALL_OVERHEAD
            self._call_bytes += size
            call = self._calls[stream, request.id] = StrongCall(
                request, now + request.deadline_ms / 1000, partial(self._answer, stream, request.id, size)
            )
            if self._call_bytes > CALL_BYTES_MAX:
                call.end(failed_action(overloaded(may_have_written=False)))
            elif request.journal in self.journals:
                self._start(call)
            else:
                if not self._awaiting_catalog:  # the first waiting call starts one refresh for all
                    self._tasks.restarting("journal_lookup", self._refresh_and_start)
                self._awaiting_catalog.append(call)
        self._cancel(stream, received.cancelled)

    def _start(self, call: StrongCall) -> None:
        """Hand a call to its journal, unless that is gone or only a witness's, or the call is a write without room.

        `give_up` answers with an error that SDKs retry. While the table of journals is full, only the journals that are
        *held back* refuse writes: those that cannot be trimmed, because a region does not apply them.
        """
        if (journal := self.journals.get(call.request.journal)) is None or not journal.table.id:
            call.give_up(DISSOLVED)
        elif self._is_full and journal.is_held_back and call.request.HasField("write"):
            call.give_up(FULL)
        else:
            journal.add(call)

    def _answer(self, stream: BatchedStream, id_: int, size: int, result: storage_pb2.ActionResult) -> None:
        self._call_bytes -= size
        del self._calls[stream, id_]
        stream.send(regions_pb2.StrongReplies(replies=[{"id": id_, "result": result}]).SerializeToString())

    async def _refresh_and_start(self) -> None:
        """Refresh the catalog, then start the calls for unknown journals: the router's catalog may have been newer."""
        calls, self._awaiting_catalog = self._awaiting_catalog, []
        await self._context.catalog.refresh()  # does not raise if nobody answers, so the calls are not lost
        self._follow_catalog()
        for call in calls:
            self._start(call)

    def _follow_catalog(self) -> None:
        """Start and stop journals to match the catalog, and open a stream to each of their other regions."""
        catalog = self._context.catalog
        if catalog.topology.at == self._catalog_at:
            return
        self._catalog_at, tables = catalog.topology.at, catalog.journals()
        for id_ in [id_ for id_ in self.journals if id_ not in tables]:
            del self.journals[id_]
            self._running.pop(id_).cancel()
        for id_, table in tables.items():
            if id_ not in self.journals:
                self.journals[id_] = OwnedJournal(self._context, table, self._links)
                self._running[id_] = self._tasks.restarting("journal", self.journals[id_].run)
            self.journals[id_].table = table
            for region in self.journals[id_].journal.regions:
                if region not in self._links and region != table.region:
                    link = self._links[region] = OwnerStream(
                        self._transport, self._peers.addresses(region), METHOD, to=Envelope(region=region)
                    )
                    self._tasks.restarting("journal_link", partial(self._run_link, region, link))

    async def _run_link(self, region: str, link: OwnerStream) -> None:
        """Keep the stream to a region open, from the moment that it is known to be new enough."""
        while not self._peers.is_admitted(region):
            try:
                await self._peers.admit(region, ADMIT_TIMEOUT_S)
            except PeerError:
                await asyncio.sleep(PAUSE_SECONDS)
        await link.run()

    async def _tick(self) -> None:
        self._follow_catalog()
        for journal in self.journals.values():
            journal.tick()
        for region, link in self._links.items():  # two idle followers exchange nothing else
            if link.owner is not None and not link.owner.is_congested:
                link.owner.send(self._context.ticks.frame(region))

    async def _check_size(self) -> None:
        """Update `_is_full`, but only while a journal grows because a region does not apply it.

        The size is that of the partition of `JOURNALS` in which the rows begin, not that of a single journal.
        """
        if any(journal.is_held_back for journal in self.journals.values()):
            with suppress(ApiError):
                self._is_full = await self._context.rows.partition_size() > self._context.settings.journal_bytes_max
