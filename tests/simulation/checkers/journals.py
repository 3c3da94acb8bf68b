"""What the voters of a journal did, and the invariants of strong tables that follow from it."""

from collections import Counter, defaultdict
from collections.abc import Collection, Iterator, Sequence
from contextlib import contextmanager
from typing import Any
from unittest.mock import patch

from tests.simulation.workloads.items import row_of, value_of
from tests.simulation.workloads.streams import StreamedChange
from tests.simulation.workloads.strong import KEYS, NOTHING, StrongHistory
from trizone.cluster.wire import regions_pb2
from trizone.dynamo.values import load
from trizone.replication.effects import Effects
from trizone.replication.messages import Entry
from trizone.replicator.strong.store import JournalStore
from trizone.replicator.strong.voter import JournalVoter
from trizone.scenario.checkers.history import Value
from trizone.scenario.checkers.linearizability import Undecided, check_item

_NAMES = {row_of(name): name for name in KEYS}


class AgreedJournal:
    """`wrong`: two leaders in an epoch, two entries at a committed position, or one that no majority has flushed."""

    def __init__(self) -> None:
        self.wrong: list[str] = []
        self.leaders: dict[int, JournalVoter] = {}
        self.entries: dict[int, Entry] = {}
        self._holders: defaultdict[Entry, set[int]] = defaultdict(set)

    @contextmanager
    def watch(self) -> Iterator[None]:
        perform, flush = JournalVoter._perform, JournalStore.flush

        async def flushing(store: JournalStore, head: Any, entries: Sequence[Entry], **options: Any) -> None:
            for entry in entries:
                self._holders[entry].add(head.voter)
            await flush(store, head, entries, **options)

        def watched(voter: JournalVoter, effects: Effects, *arguments: Any) -> None:
            self._note(voter, effects)
            perform(voter, effects, *arguments)

        with patch.object(JournalVoter, "_perform", watched), patch.object(JournalStore, "flush", flushing):
            yield

    def _note(self, voter: JournalVoter, effects: Effects) -> None:
        core = voter.core
        if core.leading is not None and effects.role_changed:
            if self.leaders.setdefault(core.epoch, voter) is not voter:
                self.wrong.append(f"two processes lead epoch {core.epoch}")
            if voter._log.store.head.epoch != core.epoch:
                self.wrong.append(f"a process leads epoch {core.epoch} by votes that it never asked for")
        for entry in effects.apply:
            if self.entries.setdefault(entry.position, entry) != entry:
                self.wrong.append(f"journals differ at position {entry.position}")
            if len(self._holders[entry]) < 2:
                self.wrong.append(f"position {entry.position} is committed, and only one region has it")

    @property
    def survivor(self) -> str:
        """The region that the journal's end names, if it has one."""
        entries = (regions_pb2.JournalEntry.FromString(entry.payload) for _, entry in sorted(self.entries.items()))
        return next((entry.region for entry in entries if entry.ends), "")

    def rows(self) -> Iterator[tuple[str, Any]]:
        """The name and the new item, None for a delete, of each write before the journal's end."""
        for position in range(1, len(self.entries) + 1):
            entry = regions_pb2.JournalEntry.FromString(self.entries[position].payload)
            if entry.ends:
                return
            yield from ((_NAMES[row.key], None if row.deleted else load(row.body)) for row in entry.rows)

    def values(self) -> dict[str, list[Value]]:
        """Each item's values in the journal's order."""
        return {name: [value_of(item) for each, item in self.rows() if each == name] for name in KEYS}

    def lost_updates(self) -> Iterator[str]:
        """Writes that were not computed from the journal's previous value of their item."""
        last: dict[str, Value] = {}
        for name, item in self.rows():
            if item is not None and "prev" in item and item["prev"]["S"] != (last.get(name) or NOTHING):
                yield f"{item} follows {last.get(name)} in the journal"
            last[name] = value_of(item)


def unlinearizable(history: StrongHistory, written: Collection[Value]) -> Iterator[str]:
    """A write with an unknown outcome whose value is not among those `written` is taken not to have happened."""
    for key, all_operations in history.strong_by_key():
        seen = {None, *written, *(each.found for each in all_operations)}
        operations = [each for each in all_operations if each.done is not None or each.value in seen]
        try:
            if (stuck := check_item(operations)) is not None:
                yield f"the history of {key} is not linearizable:\n{stuck}"
        except Undecided:
            yield f"the history of {key} is too hard to check"


def miscounted(history: StrongHistory, written: Sequence[Value]) -> Iterator[str]:
    """An acknowledged write was written once, a refused one never, and an unknown one at most once."""
    counts = Counter(written)
    for operation in (*history.operations, *history.refused):
        allowed = (0,) if operation in history.refused else {True: (1,), False: (0,), None: (0, 1)}[operation.done]
        if operation.value is not None and counts[operation.value] not in allowed:
            yield f"written {counts[operation.value]} times: {operation}"


def needless_conflicts(history: StrongHistory) -> Iterator[str]:
    """Conflicts of writes during which no other region wrote the item."""
    for lost in history.conflicts:
        region = lost.client.partition(".")[0]
        if not any(
            (other.key == lost.key and other.kind != "get" and not other.client.startswith(region))
            and (other.invoked <= lost.returned and lost.invoked <= other.returned)
            for other in history.operations
        ):
            yield f"a conflict with nothing: {lost}"


def out_of_order(
    region: str, stream: Sequence[StreamedChange], journal: AgreedJournal, *, has_direct_writes: bool
) -> Iterator[str]:
    """Items whose records are not the journal's writes, in its order and with no other between them."""
    for name, wanted in journal.values().items():
        found = [change.new for change in stream if change.name == name]
        runs = [found[at : at + len(wanted)] for at in range(len(found) + 1)] if has_direct_writes else [found]
        if wanted not in runs:
            yield f"the stream of {region} has {found} for {name}, and the journal {wanted}"
