"""Runs a backfill, which applies the user's *transform* (templates or a function) to every item of a live table.

A run has three steps. A preview plans the changes of a sample, to find values that would be overwritten. The first
pass writes the changes. The final pass counts the items that still need one. Both passes save a checkpoint, from which
an interrupted run resumes. A dry run only plans a sample, and estimates the cost.

The checkpoint counts items by *verdict*. The first pass gives "changed", "unchanged", "deleted", "failed", or "lacking"
for an item without an attribute that a template needs. The final pass, during which `checkpoint.counting` is set, gives
"checked", "remaining" if the change is still needed, or "late" for a failure after a first pass that had none.
"""

import hashlib
import json
import sys
from collections.abc import Callable
from contextlib import ExitStack, closing
from copy import deepcopy
from functools import partial
from pathlib import Path
from typing import Final, NamedTuple

from trizone.data_tools.backfill.changes import (
    ChangePlanner,
    GuardedChange,
    LackingInputError,
    UnconvertibleError,
    UnsafeTransformError,
    key_text,
)
from trizone.data_tools.backfill.checkpoint import (
    BackfillCheckpoint,
    ItemOutcome,
    SegmentCursor,
    encode_checkpoint,
)
from trizone.data_tools.backfill.checkpoint_files import CheckpointFiles
from trizone.data_tools.backfill.described_table import DescribedTable, TableRecreatedError
from trizone.data_tools.backfill.estimate import Estimate, estimate
from trizone.data_tools.backfill.functions import FunctionTransform
from trizone.data_tools.backfill.paced_table import PacedTable, WriteHooks, outcome_of
from trizone.data_tools.backfill.passes import NO_WRITERS, BackfillStop, TablePass, Writers
from trizone.data_tools.backfill.risks import OverwriteTally
from trizone.data_tools.backfill.templates import TemplateTransform
from trizone.data_tools.backfill.undo_file import UndoFile
from trizone.dynamo.capacity import READ_UNIT_SIZE
from trizone.dynamo.keys import key_of
from trizone.dynamo.values import Item
from trizone.errors import CommandError
from trizone.toolkit.client.endpoint_client import PAGE_ITEMS_MAX, EndpointClient, rough_size
from trizone.toolkit.terminal.progress import NO_STATUS, ProgressCallback, ProgressEvent

READS: Final = ("DescribeTable", "DescribeGlobalTable", "Scan", "GetItem")
WRITES: Final = ("UpdateItem", "BatchExecuteStatement")
HOPELESS_FAILURES: Final = 100
HOPELESS_SHARE: Final = 0.9
"""A run that has changed nothing stops once at least `HOPELESS_FAILURES` items, and this share of all, have failed."""
SAMPLE_ITEMS: Final = 1_000
SAMPLE_BYTES: Final = 8 << 20
PREVIEW_S: Final = 3
"""The sample before the first write ends once it has the read units of so many seconds."""
EXAMPLES_MAX: Final = 5


class BackfillOptions(NamedTuple):
    """The options of a backfill. `table` is a name or an ARN. The units are limits per second, and include indexes."""

    table: str
    read_units: int
    write_units: int
    allow_removal: bool = False
    overwrite: bool = False
    single_region_writes: bool = False
    segments: int = 8
    writers: int = 16


class BackfillResult(NamedTuple):
    """The counts of a finished backfill. `remaining` items still needed the change in the final pass."""

    checkpoint: BackfillCheckpoint
    remaining: int
    failed: int
    is_resumed: bool


class DryRunResult(NamedTuple):
    """The outcome of a dry run. `sample` counts the items read, and `examples` has the first changes and failures."""

    sample: BackfillCheckpoint
    examples: list[tuple[Item, ItemOutcome]]
    estimate: Estimate


class TableBackfill:
    """One backfill of a table.

    The constructor describes the table; then call `dry_run` or `run`, once. All three raise CommandError.

    `client` must wait with `stop.sleep`, so that an error or Ctrl-C also ends the requests that are being retried.
    """

    def __init__(
        self,
        client: EndpointClient,
        stop: BackfillStop,
        transform: TemplateTransform | FunctionTransform,
        options: BackfillOptions,
        on_progress: ProgressCallback,
    ) -> None:
        self._options = options
        self._stop = stop
        self._on_progress = on_progress
        self._templates = transform if isinstance(transform, TemplateTransform) else None
        self._target = DescribedTable(client, options.table)
        self._described = self._target.description
        self._schema = self._target.schema
        self._planner = ChangePlanner(self._schema, transform, allow_removal=options.allow_removal)
        self._table = PacedTable(client, options.table, options.read_units, options.write_units, stop.sleep)
        fingerprint = hashlib.sha256(json.dumps(transform.definition).encode()).hexdigest()
        subject = self._target.subject(fingerprint)
        self._checkpoint = BackfillCheckpoint(subject, [SegmentCursor() for _ in range(options.segments)])
        self._overwrites = OverwriteTally()
        self._lacking: list[str] = []
        self._check_capacity()

    def dry_run(self, sample_items: int | None = None) -> DryRunResult:
        """Plan the changes of a sample without writing. `sample_items` is 0 for all items, and None for a default."""
        checkpoint = self._checkpoint
        options = self._options
        size, examples = self._sample(checkpoint, sample_items, SAMPLE_BYTES, is_last_pass=True)
        self._check_inputs()
        self._list_lacking()
        for each in filter(
            None, (self._report_overwrites(checkpoint), self._target.risk(options.single_region_writes))
        ):
            self._warn(each)
        figures = estimate(checkpoint, size, self._described, options.read_units, options.write_units)
        return DryRunResult(checkpoint, examples, figures)

    def run(
        self,
        path: Path | None = None,
        *,
        restart: bool = False,
        undo_path: Path | None = None,
        sample_items: int | None = None,
        confirm: Callable[[], None] | None = None,
    ) -> BackfillResult:
        """Change all items, resuming from the checkpoint at `path` (./TABLE.backfill.json) unless `restart` is set.

        Unless the options allow it, it stops before it would replace a value. `confirm` is asked instead about the
        risks in a sample of `sample_items`, and raises to decline. After CommandError or KeyboardInterrupt, the
        checkpoint is saved for the next run.
        """
        path = path or Path(f"{self._checkpoint.subject.table}.backfill.json")
        undo = None
        with closing(CheckpointFiles(path)) as files, ExitStack() as held:
            checkpoint = files.load(self._checkpoint, restart=restart, has_undo_file=bool(undo_path))
            is_resumed = checkpoint is not self._checkpoint
            if is_resumed:
                self._warn(f"Resuming from {path}: {checkpoint.summary()} so far.")
            self._checkpoint = checkpoint
            if not checkpoint.counting:
                self._preview(sample_items, confirm)
            if undo_path:
                if files.uses(undo_path):
                    raise CommandError(f"The checkpoint needs {undo_path}; name another file with --undo-file.")
                undo = held.enter_context(closing(UndoFile(undo_path, is_writable=True)))
                undo.prepare(checkpoint.subject, checkpoint.undo_bytes, is_function=self._templates is None)
                if is_resumed and not checkpoint.undo_bytes:
                    self._warn(f"The earlier run had no undo file, so {undo_path} will lack its changes.")
                checkpoint.undo_bytes = undo.size
            files.save(encode_checkpoint(checkpoint))
            files.drop_failures_after(checkpoint.failed_bytes)
            self._both_passes(files, undo)
            files.finish()
            self._list_failures(files)
        self._check_inputs()
        self._list_lacking()
        remaining = checkpoint.count("remaining", "late")
        failed = checkpoint.count("failed", "late")
        return BackfillResult(checkpoint, remaining, failed, is_resumed)

    def _sample(
        self, sample: BackfillCheckpoint, items: int | None, size_max: int, *, is_last_pass: bool
    ) -> tuple[int, list[tuple[Item, ItemOutcome]]]:
        """Plan changes from the cursors of `sample` on. Return the bytes read, and the first changes and failures.

        `items` limits the sample: 0 means all items, and None a default number within `size_max` bytes.
        `is_last_pass` is set in a dry run, where no other pass follows.
        """
        items_max = SAMPLE_ITEMS if items is None else items or sys.maxsize
        size = 0
        examples: list[tuple[Item, ItemOutcome]] = []

        def visit(item: Item) -> ItemOutcome:
            nonlocal size
            with scan.lock:
                size += rough_size(item)
            if is_last_pass:
                self._note_lacking(item)
            return self._plan(item)

        def record(key: Item, outcome: ItemOutcome) -> None:
            if outcome.verdict in ("changed", "failed") and sample.count(outcome.verdict) < EXAMPLES_MAX:
                examples.append((key, outcome))
            if outcome.change:
                self._overwrites.add(outcome.change)
            if sample.scanned >= items_max or (items is None and size > size_max):
                scan.has_enough = True
                if is_last_pass:  # the other segments need not wait for their next page
                    self._stop.set()

        scan = TablePass(self._table.pages, self._schema, sample, self._stop, record)
        page_items_max = min(PAGE_ITEMS_MAX, 1 + items_max // (4 * len(sample.segments)))
        try:
            scan.run(visit, NO_WRITERS, partial(self._report_status, scan, sample, "only reading"), page_items_max)
        finally:
            self._on_progress(NO_STATUS)
        return size, examples

    def _preview(self, sample_items: int | None, confirm: Callable[[], None] | None) -> None:
        """Raise CommandError if the table, or a sample of its unfinished items, shows a risk that was not accepted."""
        if risk := self._target.risk(self._options.single_region_writes):
            if not confirm:
                raise CommandError(f"{risk} Nothing was written.", 1)
            self._warn(risk)
        sample = BackfillCheckpoint(self._checkpoint.subject, deepcopy(self._checkpoint.segments))
        size_max = min(SAMPLE_BYTES, PREVIEW_S * self._options.read_units * READ_UNIT_SIZE)
        self._sample(sample, sample_items, size_max, is_last_pass=False)
        refusal = self._report_overwrites(sample)
        if confirm and (risk or self._overwrites.warnings(sample.scanned)):
            confirm()
        elif refusal:
            raise CommandError(f"{refusal} Nothing was written.", 1)

    def _report_overwrites(self, sample: BackfillCheckpoint) -> str:
        """Name the values that the sample would lose, and return the remedy if the options do not allow that."""
        for each in self._overwrites.warnings(sample.scanned):
            self._warn(each)
        if self._templates and self._templates.strings & self._overwrites.retyped:
            self._warn("--set writes strings; use --set-json for a number or another type.")
        return self._overwrite_advice() if self._overwrites.has_replacements and not self._options.overwrite else ""

    def _overwrite_advice(self) -> str:
        alternative = ", or --if-missing to keep them" if self._templates else ""
        return f"Add --overwrite to replace the values that items have{alternative}."

    def _check_capacity(self) -> None:
        """Warn of each limit that leaves the application nothing of the provisioned units."""
        provisioned = self._described.get("ProvisionedThroughput") or {}
        options = self._options
        limits = [
            ("read", options.read_units, "the table", provisioned.get("ReadCapacityUnits")),
            ("write", options.write_units, "the table", provisioned.get("WriteCapacityUnits")),
        ]
        for index in self._schema.global_indexes:
            limits.append(("write", options.write_units, f"the index {index.name}", index.throughput.write))
        for kind, limit, owner, units in limits:
            if units and limit >= units:
                cause = f"{owner} has {units} {kind} units"
                self._warn(f"--{kind}-units {limit} may throttle the application, because {cause}.")

    def _check_inputs(self) -> None:
        """Complain if no item fits the templates. A misspelt name would otherwise look like a finished backfill."""
        checkpoint = self._checkpoint
        templates = self._templates
        lacking = checkpoint.count("lacking")
        unchanged = checkpoint.count("unchanged")
        if not templates or not lacking or checkpoint.count("changed", "failed", "deleted", "remaining", "late"):
            return
        which = "without the new attributes" if unchanged else "read"
        names = map(repr, sorted(templates.inputs))
        sentence = (
            f"None of the {lacking:,} items {which} has all the attributes of the templates: "
            f"{', '.join(names)}. Names are top-level, and the only format is {{name:08}}.{templates.advice}"
        )
        if checkpoint.is_done and not unchanged:
            raise CommandError(sentence)
        # An unchanged item proves the names right, except with --if-missing, which may skip it without reading them.
        if not unchanged or templates.if_missing:
            self._warn(sentence if checkpoint.is_done else f"{sentence} --sample 0 reads all items.")

    def _both_passes(self, files: CheckpointFiles, undo: UndoFile | None) -> None:
        """Run what remains of the first and the final pass, and save the checkpoint regularly and after an error."""
        checkpoint = self._checkpoint
        failed_before = checkpoint.count("failed")
        changed_before = checkpoint.count("changed")
        scanned_before = checkpoint.scanned

        def record(key: Item, outcome: ItemOutcome) -> None:
            if outcome.verdict not in ("failed", "late"):
                return
            failures = checkpoint.count("failed") - failed_before
            is_common = failures >= max(HOPELESS_FAILURES, HOPELESS_SHARE * (checkpoint.scanned - scanned_before))
            if is_common and checkpoint.count("changed") == changed_before:
                raise CommandError(f"{failures:,} items failed and none was changed; check the transform.", 1)
            checkpoint.failed_bytes += files.add_failure(key, outcome.error)

        def before_write(*changes: GuardedChange) -> None:
            # What the preview has counted was accepted, or the run would have ended there.
            for change in changes:
                if not self._options.overwrite and (replacement := self._overwrites.new_replacement(change)):
                    raise CommandError(f"The backfill would replace {replacement}. {self._overwrite_advice()}", 1)
            if undo:
                undo.add(*changes)

        def save() -> None:
            with scan.lock:
                checkpoint.undo_bytes = undo.size if undo else 0
                content = encode_checkpoint(checkpoint)
            files.save(content)

        def tick() -> None:
            save()
            self._report_status(scan, checkpoint)

        hooks = WriteHooks(before_write, undo.withdraw) if undo else WriteHooks(before_write)
        write = partial(self._table.write_all, planner=self._planner, hooks=hooks)
        scan = TablePass(self._table.pages, self._schema, checkpoint, self._stop, record)
        try:
            if not checkpoint.counting:
                scan.run(self._convert, Writers(self._options.writers, write, self._table.batch_size), tick)
                checkpoint.start_counting()
            scan.run(self._check, NO_WRITERS, tick)
            self._target.verify()
        except (CommandError, KeyboardInterrupt) as error:
            self._list_failures(files)
            is_unsafe = isinstance(error, UnsafeTransformError)
            if not checkpoint.counts or (is_unsafe and not checkpoint.count("changed")):
                files.finish()  # there is nothing to resume, so delete the checkpoint
            else:
                save()
                resume = f"The same command resumes from {files.path}."
                advice = "An edited transform needs --restart." if is_unsafe else resume
                if isinstance(error, TableRecreatedError):
                    advice = "The new table needs --restart."
                self._warn(f"Stopped with {checkpoint.summary()}. {checkpoint.overwrite_summary()} {advice}")
            raise
        finally:
            self._on_progress(NO_STATUS)

    def _plan(self, item: Item) -> ItemOutcome:
        """Return the outcome that the item will have if its write, if any, succeeds."""
        try:
            change = self._planner.plan(item)
        except (UnconvertibleError, LackingInputError) as error:
            return outcome_of(error)
        return ItemOutcome("changed", change.units, change=change) if change else ItemOutcome("unchanged")

    def _convert(self, item: Item) -> ItemOutcome | GuardedChange:
        """Visit an item in the first pass: return its change, or its outcome if there is nothing to write."""
        planned = self._plan(item)
        return planned.change or planned

    def _note_lacking(self, item: Item) -> None:
        """Keep a line for each of the first items that lack an input, and one more to show that there are others."""
        if not self._templates or len(self._lacking) > EXAMPLES_MAX:
            return
        if names := self._templates.lacking_inputs(item):
            key = key_text(key_of(self._schema, item))[:300]
            self._lacking.append(f"No {', '.join(map(repr, sorted(names)))} for a template in the item {key}.")

    def _list_lacking(self) -> None:
        for line in self._lacking[:EXAMPLES_MAX]:
            self._warn(line)
        if len(self._lacking) > EXAMPLES_MAX:
            self._warn("More items lack an attribute for a template.")

    def _check(self, item: Item) -> ItemOutcome:
        """Visit an item in the final pass: find out whether it still needs the change."""
        self._note_lacking(item)
        try:
            return ItemOutcome("remaining" if self._planner.needs_change(item) else "checked")
        except LackingInputError:
            return ItemOutcome("checked")
        except UnconvertibleError as error:  # listing the first pass's failures again would double them
            return outcome_of(error)._replace(verdict="remaining" if self._checkpoint.count("failed") else "late")

    def _list_failures(self, files: CheckpointFiles) -> None:
        if failed := self._checkpoint.count("failed", "late"):
            for key, error in files.first_failures(EXAMPLES_MAX):
                self._warn(failure_line(key, error))
            self._warn(f"{files.failed_path} lists the failed items: {failed:,}.")

    def _report_status(self, scan: TablePass, checkpoint: BackfillCheckpoint, phase: str = "") -> None:
        total = self._described.get("ItemCount") or 0
        with scan.lock:
            scanned = checkpoint.scanned
            if not phase:
                phase = "final pass" if checkpoint.counting else checkpoint.summary()
            text = f"{scanned:,} items: {phase}"
        if (rate := self._table.writes.rate) < self._options.write_units:
            text += f"; slowed to {rate:,.0f} units/s"
        self._on_progress(ProgressEvent("status", text, scanned / total if total > scanned else None))

    def _warn(self, text: str) -> None:
        self._on_progress(ProgressEvent("warning", text))


def failure_line(key: Item, error: str) -> str:
    """Describe one failed item."""
    return f"Failed: {key_text(key)[:300]}: {error}."
