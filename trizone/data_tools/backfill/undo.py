"""Undoes a backfill: restores the old values in its undo file, unless the application has changed them since.

It reads each item, and writes under a condition as a backfill does. A restored value is left alone by the next run, so
an interrupted undo needs no checkpoint.
"""

from collections.abc import Iterator
from contextlib import closing
from dataclasses import dataclass
from itertools import islice
from pathlib import Path
from typing import Any, NamedTuple

from msgspec.structs import replace

from trizone.data_tools.backfill.changes import ChangePlanner, UnconvertibleError, key_text
from trizone.data_tools.backfill.checkpoint import BackfillCheckpoint, BackfillSubject, ItemOutcome, SegmentCursor
from trizone.data_tools.backfill.described_table import DescribedTable
from trizone.data_tools.backfill.paced_table import PacedTable, outcome_of
from trizone.data_tools.backfill.passes import BackfillStop, TablePass, Writers
from trizone.data_tools.backfill.run import EXAMPLES_MAX, BackfillOptions, failure_line
from trizone.data_tools.backfill.undo_file import UndoFile, UndoIndex
from trizone.data_tools.backfill.undo_records import ItemRestoration
from trizone.dynamo.values import Item
from trizone.errors import CommandError
from trizone.toolkit.client.endpoint_client import EndpointClient
from trizone.toolkit.terminal.progress import NO_STATUS, ProgressCallback, ProgressEvent
from trizone.toolkit.terminal.text import counted


class UndoOptions(NamedTuple):
    """The options of `trizone table undo-backfill`.

    `whole_items` restores an item entirely or not at all. `is_moved` accepts the same table at another endpoint.
    """

    path: Path
    whole_items: bool = False
    is_moved: bool = False
    is_dry_run: bool = False
    each_attribute: bool = False


@dataclass
class UndoCounts:
    """The outcome of an undo.

    Three fields count attributes: `values` were restored, `kept` ones have the application's newer value, and `left`
    ones stay with those because of --whole-items. The other fields count items.
    """

    values: int = 0
    items: int = 0
    partial: int = 0
    kept: int = 0
    left: int = 0
    unchanged: int = 0
    deleted: int = 0
    failed: int = 0

    def summary(self, restored: str = "restored") -> str:
        """Return the counts, such as "3 values restored in 2 items; 1 item deleted since"."""
        others = (
            (self.partial, "item", f"{restored} only in part"),
            (self.kept, "value", "changed since and kept"),
            (self.left, "value", "left with those"),
            (self.unchanged, "item", "already as before"),
            (self.deleted, "item", "deleted since"),
            (self.failed, "item", "failed"),
        )
        rest = "".join(f"; {counted(count, noun)} {words}" for count, noun, words in others if count)
        return f"{counted(self.values, 'value')} {restored} in {counted(self.items, 'item')}{rest}"


class BackfillUndo:
    """One undo of a backfill. The constructor describes the table; then call `run`, once. Both raise CommandError.

    `client` must wait with `stop.sleep`, so that an error or Ctrl-C also ends the requests that are being retried.
    """

    def __init__(
        self,
        client: EndpointClient,
        stop: BackfillStop,
        limits: BackfillOptions,
        options: UndoOptions,
        on_progress: ProgressCallback,
    ) -> None:
        self._stop = stop
        self._writers = Writers(limits.writers, self._restore_all)
        self._has_single_region_writes = limits.single_region_writes
        self._whole_items = options.whole_items
        self._options = options
        self._on_progress = on_progress
        self._target = DescribedTable(client, limits.table)
        self._table = PacedTable(client, limits.table, limits.read_units, limits.write_units, stop.sleep)
        self._counts = UndoCounts()
        self._kept_items = 0
        # The pass goes over the file's keys as one segment. Its checkpoint only counts, and is never saved.
        self._progress = BackfillCheckpoint(self._target.subject(""), [SegmentCursor()])
        self._pass = TablePass(self._pages, self._target.schema, self._progress, stop, lambda *_: None)

    def run(self) -> UndoCounts:
        """Verify the whole file, and then restore its items."""
        with closing(UndoFile(self._options.path, is_writable=False)) as file:
            if not file.header:
                raise CommandError(f"The undo file {file.path} is empty, or is cut within its first line.")
            self._check_subject(file.header.subject)
            self._index = UndoIndex(file)
            with closing(self._index):
                self._check_risks(file)
                # A function's attributes may belong together, as a value and its version do.
                self._whole_items |= file.header.is_function and not self._options.each_attribute
                try:
                    self._pass.run(self._visit, self._writers, self._report_status)
                    self._target.verify()
                except CommandError, KeyboardInterrupt:
                    if self._counts.items and not self._options.is_dry_run:
                        self._warn(f"Stopped with {self._counts.summary()}. The same command restores the rest.")
                    raise
                finally:
                    self._on_progress(NO_STATUS)
        return self._counts

    def _check_subject(self, saved: BackfillSubject) -> None:
        """Raise CommandError unless the undo file was written for this table."""
        here = replace(self._progress.subject, transform=saved.transform)
        is_same_table = replace(here, endpoint=saved.endpoint) == saved
        difference = saved.difference(here)
        if difference and not (is_same_table and self._options.is_moved):
            advice = f" If {here.endpoint} is its new address, pass --moved." if is_same_table else ""
            raise CommandError(f"The undo file {self._options.path} is for {difference}.{advice}")

    def _check_risks(self, file: UndoFile) -> None:
        if file.has_cut_line:
            self._warn(
                f"The last line of {file.path} is cut, and is ignored. After a kill or a full disk, its change was "
                "never sent. If the file is an incomplete copy, run the command again with the original."
            )
        if risk := self._target.risk(self._has_single_region_writes):
            if not self._options.is_dry_run:
                raise CommandError(f"{risk} Nothing was written.", 1)
            self._warn(risk)

    def _pages(self, _segment: int, _segments: int, _after: Item | None, items_max: int) -> Iterator[dict[str, Any]]:
        """Yield the file's keys in the form of Scan pages."""
        keys = self._index.keys()
        while page := list(islice(keys, items_max)):
            yield {"Items": page}

    def _visit(self, key: Item) -> ItemOutcome | tuple[Item, ItemRestoration]:
        """Return the key and the restoration for a writer thread, or an outcome if nothing is to be done.

        An `ItemRestoration` is false if none of the item's recorded writes was applied.
        """
        restoration = ItemRestoration(self._index.records_of(key), whole_item=self._whole_items)
        return (key, restoration) if restoration else ItemOutcome("unchanged")

    def _restore_all(self, work: list[tuple[Item, ItemRestoration]]) -> list[ItemOutcome]:
        return [self._restore(key, restoration) for key, restoration in work]

    def _restore(self, key: Item, restoration: ItemRestoration) -> ItemOutcome:
        """Read one item, write its old values, and count the outcome."""
        planner = ChangePlanner(self._target.schema, restoration, allow_removal=True)
        try:
            if (item := self._table.read(key)) is None:
                outcome = ItemOutcome("deleted")
            elif (change := planner.plan(item)) is None:
                outcome = ItemOutcome("unchanged")
            elif self._options.is_dry_run:
                outcome = ItemOutcome("changed", change=change)
            else:
                outcome = self._table.write(change, planner)
        except UnconvertibleError as error:
            outcome = outcome_of(error)
        with self._pass.lock:
            self._count(key, outcome, restoration)
        return outcome._replace(change=None)  # a page of keys must not grow into a page of whole items

    def _count(self, key: Item, outcome: ItemOutcome, restoration: ItemRestoration) -> None:
        """Count one item. Planning has set the restoration's `kept` and `left` attributes (see `UndoCounts`)."""
        counts = self._counts
        if outcome.verdict == "deleted":
            counts.deleted += 1
        elif outcome.verdict == "failed":
            counts.failed += 1
            if counts.failed <= EXAMPLES_MAX:
                self._warn(failure_line(key, outcome.error))
        elif outcome.change or restoration.kept:
            if outcome.change:
                counts.values += len(outcome.change.names)
                counts.items += 1
                if restoration.kept:
                    counts.partial += 1
            counts.kept += len(restoration.kept)
            counts.left += len(restoration.left)
            if restoration.kept:
                self._kept_items += 1
                if self._kept_items <= EXAMPLES_MAX:
                    self._warn(f"Kept: {key_text(key)[:300]}: {', '.join(restoration.kept)[:300]} changed since.")
        else:
            counts.unchanged += 1

    def _report_status(self) -> None:
        with self._pass.lock:
            done = self._progress.scanned
            text = self._counts.summary()
        self._on_progress(ProgressEvent("status", f"{done:,} items: {text}", done / max(1, self._index.items)))

    def _warn(self, text: str) -> None:
        self._on_progress(ProgressEvent("warning", text))
