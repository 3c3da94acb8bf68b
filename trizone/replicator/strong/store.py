"""A region's copy of one journal: a head row and a row per entry, in the internal table of journals.

An owner claims the copy by raising the head's generation. Each flush writes entries and head atomically, on condition
that the head is unchanged, so nothing that an earlier owner writes can land afterwards. All calls raise ApiError.
"""

from __future__ import annotations

from base64 import b64decode, b64encode
from collections.abc import Sequence
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from trizone.cluster.features import Feature
from trizone.cluster.internal_rows import PAGE_BYTES, condition_of
from trizone.cluster.wire import storage_pb2
from trizone.dynamo.errors import ApiError, unavailable
from trizone.dynamo.values import AttributeValue, Item
from trizone.replication.messages import Entry
from trizone.replicator.strong.context import JournalContext

DELETES_MAX: Final = 32
"""Rows that one write deletes. The node reads each, and one may have a megabyte."""
_HEAD_PREFIX: Final = "head/"


class JournalHead(msgspec.Struct, frozen=True):
    """Everything about a copy but its entries, which are those from `first` to `last`.

    `made_at`: a version of the catalog that knew the journal. `spans`: as in `LogSummary`. `highest`: no row lies
    beyond it. Up to `commit` the log is final, and up to `applied` the table has it. `overdraft`: the bytes of items
    taken since the disks are full.
    """

    journal: int
    voter: int
    made_at: tuple[int, int]
    generation: int = 0
    flushes: int = 0
    epoch: int = 0
    vote: int = 0
    first: int = 1
    last: int = 0
    highest: int = 0
    spans: tuple[tuple[int, int], ...] = ()
    commit: int = 0
    applied: int = 0
    overdraft: int = 0


class JournalStore:
    """The copy as one generation of owner has last written it."""

    def __init__(self, context: JournalContext, head: JournalHead) -> None:
        self.head = head
        self._rows = context.rows

    @classmethod
    async def claim(cls, context: JournalContext, journal: int) -> JournalStore | None:
        """Take the copy over; None if this region has none."""
        while (row := await context.rows.get(_head_name(journal))) is not None:
            claimed = replace(head := _head_of(row), generation=head.generation + 1)
            rows: dict[str, Item | None] = {_head_name(journal): _row_of(claimed)}
            if await context.rows.write_all(rows, _head_unchanged(head), adds_no_items=True):
                return cls(context, claimed)
        return None

    async def flush(self, head: JournalHead, entries: Sequence[Entry], *, adds_no_items: bool) -> None:
        """Write the head and the entries, and delete those that now lie before `head.first`."""
        head = replace(head, flushes=self.head.flushes + 1)
        rows: dict[str, Item | None] = {_head_name(head.journal): _row_of(head)}
        rows.update(dict.fromkeys(map(self._entry_name, range(self.head.first, head.first))))
        for entry in entries:
            rows[self._entry_name(entry.position)] = {
                "epoch": {"N": str(entry.epoch)},
                "kind": {"N": str(entry.kind)},
                "payload": {"B": b64encode(entry.payload).decode()},
            }
        if not await self._rows.write_all(rows, _head_unchanged(self.head), adds_no_items=adds_no_items):
            raise _deposed_error()
        self.head = head

    async def read(self, first: int, last: int, max_bytes: int = PAGE_BYTES) -> list[Entry]:
        """Entries from `first` on, at least one. Unless they are committed, a later owner may have replaced them."""
        rows: list[Any] = await self._rows.page(self._entry_name(first), self._entry_name(last), max_bytes)
        if not rows or rows[0]["name"]["S"] != self._entry_name(first):
            raise _deposed_error()
        if rows[-1]["name"]["S"] != self._entry_name(first + len(rows) - 1):
            raise unavailable("A damaged store hides an entry of the journal")
        return [
            Entry(int(row["epoch"]["N"]), position, b64decode(row["payload"]["B"]), int(row["kind"]["N"]))
            for position, row in enumerate(rows, first)
        ]

    async def delete(self) -> None:
        """Delete the copy, the head last."""
        while self.head.first <= self.head.highest:
            await self.flush(replace(self.head, first=self.head.first + DELETES_MAX), (), adds_no_items=True)
        await self._rows.delete(_head_name(self.head.journal))

    def _entry_name(self, position: int) -> str:
        return f"log/{self.head.journal:016x}/{position:016x}"


async def create_copy(context: JournalContext, journal: int) -> int:
    """Make an empty copy, unless there is one, and return its voter id. The catalog must know the journal."""
    await context.rows.create_table(Feature.STRONG_REGIONS)
    head = JournalHead(journal, context.new_id(), context.catalog.topology.at)
    await context.rows.put(_head_name(journal), _row_of(head), "attribute_not_exists(head)")
    if (row := await context.rows.get(_head_name(journal))) is None:
        raise unavailable("The journal was deleted")
    return _head_of(row).voter


async def delete_orphans(context: JournalContext) -> None:
    """Delete the copies whose journal the catalog no longer has."""
    heads = [_head_of(row) for row in await context.rows.last(1 << 30, _HEAD_PREFIX)]
    at, journals = context.catalog.topology.at, context.catalog.journals()
    for head in heads:
        is_orphan = head.journal not in journals and head.made_at <= at
        if is_orphan and (store := await JournalStore.claim(context, head.journal)) is not None:
            await store.delete()


def _head_name(journal: int) -> str:
    return f"{_HEAD_PREFIX}{journal:016x}"


def _row_of(head: JournalHead) -> Item:
    return {"version": _version(head), "head": {"S": msgspec.json.encode(head).decode()}}


def _head_of(row: Any) -> JournalHead:
    return msgspec.json.decode(row["head"]["S"], type=JournalHead)


def _version(head: JournalHead) -> AttributeValue:
    return {"S": f"{head.generation}.{head.flushes}"}


def _head_unchanged(head: JournalHead) -> storage_pb2.Condition:
    return condition_of("version = :version", {":version": _version(head)})


def _deposed_error() -> ApiError:
    return unavailable("Another replicator has taken the journal over")
