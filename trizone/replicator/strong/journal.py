"""Runs one journal in the replicator that owns it: claims the copy, runs its parts, and starts over on failure.

The journal is the Raft log through which three regions order a strong table's writes; `dynamo.journals` has its states.
`OwnedJournal` lasts as long as the ownership, and `host.py` feeds it calls, messages and ticks. Each time that it
claims the region's stored copy, it starts a new *generation*, an `OpenJournal`, which any failure closes.

A journal ends when an entry *dissolves* it and names the *survivor*, the region that keeps the table, or when an
operator forces this region to go on alone. The state ENDING asks this region to submit that entry, and FORCED records
the operator's order. `journal.voters` is empty until all three regions have created their copies.
"""

import asyncio
import logging
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import Final

from trizone.cluster.net.owner_stream import OwnerStream
from trizone.cluster.runtime.tasks import Tasks
from trizone.cluster.wire import regions_pb2
from trizone.dynamo.errors import ApiError
from trizone.dynamo.journals import detached, without_journal
from trizone.dynamo.reasons import Reason
from trizone.dynamo.table import Journal, Table
from trizone.replication.messages import Entry
from trizone.replicator.catalog import change_journal
from trizone.replicator.entry_times import entry_time_ms
from trizone.replicator.strong.applier import JournalApplier
from trizone.replicator.strong.context import JournalContext, JournalSetbacks
from trizone.replicator.strong.log import JournalLog, StartOverError
from trizone.replicator.strong.refill import TableRefill
from trizone.replicator.strong.roll_call import JournalRollCall
from trizone.replicator.strong.store import JournalStore, recreate_copy
from trizone.replicator.strong.voter import JournalVoter
from trizone.replicator.strong.writer import JournalWriter, StrongCall

RETRY_INTERVAL_S: Final = 0.5
CUT_OFF_TIMEOUT_S: Final = 10.0
"""Without a leader for this long, calls fail at once."""
HELD_BACK_TIMEOUT_S: Final = 10.0
"""A journal that still has an entry of this age is waiting for a region."""
CUT_OFF: Final = "This region cannot reach another region of the table, so it serves only eventually consistent reads"
DISSOLVED: Final = "The table's strong consistency across regions has ended"
NO_ROOM: Final = "The table's regions are short of disk space: only reads and deletes are served"
LOST: Final = "This region has lost its copy of the table's journal: dissolve the table from another region"

_log = logging.getLogger(__name__)


def catalog_status(table: Table, *, standby: bool) -> regions_pb2.JournalStatus:
    """Return the part of a journal's status that the catalog knows.

    A witness, a region that votes but has no items, names its record `<table>/<journal id>`. The suffix is removed.
    """
    journal, name = table.journal, table.name.partition("/")[0]
    assert journal is not None
    return regions_pb2.JournalStatus(
        table=name, state=journal.state, regions=journal.regions, witness=journal.witness, standby=standby
    )


class OpenJournal:
    """One generation of a journal, which connects all its parts. It is the voter's `VoterHost`."""

    def __init__(
        self,
        context: JournalContext,
        table: Table,
        store: JournalStore,
        links: Mapping[str, OwnerStream],
    ) -> None:
        assert table.journal is not None
        self.survivor = ""  # the region that keeps the table, once the applier has reached the journal's end
        self.error: Exception | None = None
        self._tasks = Tasks()
        self.log = JournalLog(store)
        self.voter = JournalVoter(context, table.journal, self.log, self)
        self.writer = JournalWriter(context, table, self.log, self.voter.submit)
        self.applier = JournalApplier(context, table, self.log, self.writer.applied)
        self.roll_call = JournalRollCall(context, table, self.log, self.voter, self._address_and_send)
        self._refill = TableRefill(context, table, self.log, self.applier, self._address_and_send)
        self._voters = dict(zip(table.journal.regions, table.journal.voters, strict=True))
        self._links, self._ticks = links, context.ticks
        self.run(self.writer.run)
        self.run(self._apply)

    @property
    def refusal(self) -> str:
        """What the region needs after a loss of data, or "" if none is known."""
        return self.roll_call.refusal or self._refill.refusal

    def tick(self) -> None:
        """Run the timers of the roll call, and those of the voter once it is admitted. Raises StartOverError."""
        if self.log.store.is_set_back:
            raise StartOverError
        self.roll_call.tick()
        if self.roll_call.is_admitted:
            self.voter.tick()

    def receive(self, message: regions_pb2.JournalMessage) -> None:
        """Pass another region's message to the refill or the voter, if the roll call allows."""
        if not self.roll_call.hear(message):
            return
        if message.HasField("page_request"):
            self.run(partial(self._refill.donate, message))
        elif message.HasField("page"):
            self._refill.receive(message)
        else:
            self.voter.receive(message)
            if self.voter.core.wanted_snapshot is not None:
                self.roll_call.skip_trimmed(message)

    def send(self, region: str, message: regions_pb2.JournalMessage) -> None:
        """Send a message to another region's owner, or drop it if there is no stream."""
        if (link := self._links.get(region)) is not None and link.owner is not None:
            self.roll_call.add_counts(message)
            link.owner.send(self._ticks.frame(region, [message]))

    def is_congested(self, region: str) -> bool:
        """Return whether much is queued on the stream to the region."""
        return (link := self._links.get(region)) is not None and link.owner is not None and link.owner.is_congested

    def committed(self, entries: Sequence[Entry]) -> None:
        """Pass newly committed entries to the applier, the writer and the roll call."""
        self.applier.committed(entries)
        for entry in entries:
            content = regions_pb2.JournalEntry.FromString(entry.payload)
            self.writer.committed(content)
            self.roll_call.committed(content)

    def leader_changed(self) -> None:
        """Resend the submissions under way, which the old leader may have lost."""
        self.writer.resend(at_once=True)

    def run(self, work: Callable[[], Awaitable[None]]) -> None:
        """Run `work` in the background. Its failure closes this generation."""

        async def guarded() -> None:
            try:
                await work()
            except Exception as error:
                self.close(error)

        self._tasks.essential(guarded())

    def close(self, error: Exception | None = None) -> None:
        """Stop this generation's tasks and sends. `self.error` keeps the first error."""
        self.error, self._links = self.error or error, {}
        self._tasks.cancel()

    def _address_and_send(self, region: str, message: regions_pb2.JournalMessage) -> None:
        """Send a message in the voter's name. A reply keeps the generation of its request."""
        head = self.log.store.head
        message.journal, message.from_voter, message.to_voter = head.journal, head.voter, self._voters[region]
        message.generation = message.generation or head.generation
        self.send(region, message)

    async def _apply(self) -> None:
        await self._refill.run()
        self.survivor = await self.applier.run()
        self.writer.void()  # nothing after the end is applied, so the writes under way have certainly failed


class OwnedJournal:
    """One journal for as long as this replicator owns it. The host keeps `table` current."""

    def __init__(self, context: JournalContext, table: Table, links: Mapping[str, OwnerStream]) -> None:
        self.table = table
        self.open: OpenJournal | None = None
        self._context, self._links = context, links
        self._calls: list[StrongCall] = []  # routers' calls; `tick` drops the answered ones
        self._error = ""
        self._lost_at: JournalSetbacks | None = None
        self._leader_seen_at = self._trimmed_at = context.clock.boottime()
        # The end of the log at the time `_trimmed_at`. Once the log is trimmed past it, both are set anew. Only what
        # all regions have applied is trimmed, so an old `_trimmed_at` means that a region is not applying.
        self._last_position_then = 0
        self._changed = asyncio.Event()  # wakes `_serve` to look for an error or the journal's end

    @property
    def journal(self) -> Journal:
        """The journal's definition, as the catalog has it."""
        assert self.table.journal is not None
        return self.table.journal

    @property
    def _is_lost(self) -> bool:
        """Whether the copy was found to be missing or another voter's, and no recovery has explained that since."""
        return self._lost_at is not None and self._lost_at == self._context.setbacks(self.table.id)

    @property
    def is_held_back(self) -> bool:
        """Whether the journal grows because a region does not apply it."""
        return self._context.clock.boottime() - self._trimmed_at > HELD_BACK_TIMEOUT_S

    @property
    def refusal(self) -> str:
        """The reason why no call can succeed now, or "" if calls are accepted."""
        if self._is_lost:
            return LOST
        if self.journal.state == "FORCED":
            return DISSOLVED
        if self.open is not None and self.open.survivor:
            return f"{DISSOLVED}, and it stays in {self.open.survivor}"
        if self.open is not None and (refusal := self.open.refusal):
            return refusal
        return "" if self._context.clock.boottime() - self._leader_seen_at <= CUT_OFF_TIMEOUT_S else CUT_OFF

    @property
    def awaited_region(self) -> str:
        """The region for which the other two wait without a time limit, or ""."""
        return self.open.roll_call.awaited_region if self.open is not None else ""

    def accept_loss(self) -> None:
        """Go on without `awaited_region`, and give up the writes that only it may have."""
        self._call_open(lambda opened: opened.roll_call.accept_loss())

    def add(self, call: StrongCall) -> None:
        """Start a router's call, keep it until the journal is open, or fail it at once if it cannot succeed."""
        if refusal := self.refusal:
            call.give_up(refusal)
            return
        if self.open is not None and self.open.voter.lacks_room and call.may_add_data:
            call.give_up(self.open.voter.stopped or NO_ROOM)
            return
        self._calls.append(call)
        if self.open is not None:
            self.open.writer.add(call)

    def receive(self, message: regions_pb2.JournalMessage) -> None:
        """Handle a message from another region."""
        self._call_open(lambda opened: opened.receive(message))
        if self.open is not None and self.open.voter.leader:  # end a CUT_OFF refusal without waiting for a tick
            self._leader_seen_at = self._context.clock.boottime()

    def tick(self) -> None:
        """Run the timers, once per heartbeat: fail calls that are late or hopeless, and tick the open generation."""
        now, refusal = self._context.clock.boottime(), self.refusal
        for call in self._calls:
            if call.answer is not None and (refusal or call.deadline <= now):
                call.give_up(refusal or "The table's regions did not agree in time")
        self._calls = [call for call in self._calls if call.answer is not None]
        if not self.journal.voters:  # the timeouts begin only after the bootstrap
            self._leader_seen_at = self._trimmed_at = now
        self._call_open(partial(self._tick_open, now))
        if refusal or (self.open is not None and self.open.error is not None):
            self._changed.set()

    def status(self) -> regions_pb2.JournalStatus:
        """Return the journal's status, for `trizone regions status` and the metrics."""
        status = catalog_status(self.table, standby=False)
        status.trouble = self._error or self.refusal
        if not self._error and (self.journal.state == "FORCED" or (self.open is not None and self.open.survivor)):
            status.reason = Reason.DISSOLVED
        elif self.open is not None and self.open.log.store.head.has_gap:
            status.reason = Reason.NEEDS_REFILL
        if (opened := self.open) is not None:
            core, log = opened.voter.core, opened.log
            status.leader, status.epoch = opened.voter.leader, core.epoch
            status.kept, status.unapplied = core.last_position + 1 - core.first_position, core.commit - log.applied
            status.silent.extend(opened.voter.silent)
            no_room = (opened.voter.stopped or NO_ROOM) if opened.voter.lacks_room else ""
            status.trouble = status.trouble or opened.applier.error or no_room
            status.writes, status.conflicts = opened.writer.writes, opened.writer.conflicts
        return status

    async def run(self) -> None:
        """Run one generation after another until cancelled. None starts before the voters are known."""
        try:
            while True:
                try:
                    if self.journal.state == "FORCED":
                        await self._detach()
                    elif self.journal.voters and not self._is_lost:
                        await self._serve()
                except StartOverError:
                    _log.warning("table %s: this region was restored from an older copy, and recovers", self.table.name)
                except ApiError as error:
                    self._error = f"The journal's copy cannot be written: {error.message}"
                    _log.info("the journal of %s starts over: %s", self.table.name, error.message)
                await asyncio.sleep(RETRY_INTERVAL_S if self._error else RETRY_INTERVAL_S / 5)
        finally:
            for call in self._calls:
                call.give_up("The table's journal has moved or ended")

    async def _serve(self) -> None:
        """Claim the copy and run one generation, until it fails or the journal is FORCED."""
        context, journal = self._context, self.journal
        store = await JournalStore.claim(context, journal.id)
        voter = journal.voters[journal.regions.index(context.settings.region)]
        if store is None and context.setbacks(self.table.id).copy:
            await recreate_copy(context, journal.id, voter)
            return
        if store is None or store.head.voter != voter:
            _log.error("table %s: %s", self.table.name, LOST)
            self._error, self._lost_at = LOST, context.setbacks(self.table.id)
            return
        opened = self.open = OpenJournal(context, self.table, store, self._links)
        self._error = ""
        try:
            for call in self._calls:
                opened.writer.add(call)
            self.tick()
            while self.journal.state != "FORCED":
                await self._changed.wait()
                self._changed.clear()
                if opened.error is not None:
                    raise opened.error
                if opened.survivor == context.settings.region:
                    await self._survive()
        finally:
            self.open = None
            opened.close()
            for call in self._calls:
                call.give_up("The table's journal has moved or ended")
            self._calls.clear()

    async def _survive(self) -> None:
        """Make this region's table the only replica, open to direct writes, and have the others delete theirs.

        The voter goes on if this fails, since the other regions may not know yet that the end is committed.
        """
        change = partial(without_journal, others="DELETING", now_ms=entry_time_ms(self._context.clock))
        with suppress(ApiError):
            await change_journal(self._context.catalog, self.table, change)

    async def _detach(self) -> None:
        """Apply the whole copy and detach the table from its other regions, as an operator has ordered.

        Entries that are not known to be committed are applied too: this copy and the leader's are a majority, so they
        may have been acknowledged.
        """
        context = self._context
        if (store := await JournalStore.claim(context, self.journal.id)) is not None:
            log = JournalLog(store)
            log.applied = max(log.applied, store.head.first - 1)  # an unfinished refill is given up
            await JournalApplier(context, self.table, log, lambda _: None).apply_to(store.head.last)
        await change_journal(context.catalog, self.table, partial(detached, now_ms=entry_time_ms(context.clock)))

    def _tick_open(self, now: float, opened: OpenJournal) -> None:
        """Tick the voter, note whether there is a leader and trimming advances, and run the writer's timers."""
        opened.tick()
        core = opened.voter.core
        if opened.voter.leader or opened.roll_call.awaited_region:  # an election follows that wait
            self._leader_seen_at = now
        if core.first_position > self._last_position_then:
            self._last_position_then, self._trimmed_at = core.last_position, now
        if self.journal.state == "ENDING" and not opened.survivor and not opened.refusal:  # a survivor must be whole
            opened.writer.dissolve()
        opened.writer.drop_ended()
        if not opened.is_congested(opened.voter.leader):
            opened.writer.resend(at_once=False)

    def _call_open(self, work: Callable[[OpenJournal], None]) -> None:
        """Call `work` on the open generation, if any. An exception closes only that, so the other journals go on."""
        if (opened := self.open) is not None and opened.error is None:
            try:
                work(opened)
            except Exception as error:
                opened.close(error)
