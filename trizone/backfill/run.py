"""Wires a backfill together: the endpoint, the transform, and either a dry run or the two passes."""

from __future__ import annotations

import argparse
import hashlib
import json
import shutil
import signal
import sys
import time
from contextlib import closing
from functools import partial
from pathlib import Path
from typing import Final

from trizone.backfill.changes import (
    ChangePlanner,
    LackingInputError,
    Transform,
    UnconvertibleError,
    UnsafeTransformError,
)
from trizone.backfill.checkpoint import (
    BackfillCheckpoint,
    BackfillSubject,
    ItemOutcome,
    SegmentCursor,
    encode_checkpoint,
)
from trizone.backfill.checkpoint_files import CheckpointFiles
from trizone.backfill.functions import FunctionTransform
from trizone.backfill.paced_table import PacedTable, outcome_of
from trizone.backfill.passes import BackfillStop, TablePass, Write
from trizone.backfill.templates import TemplateTransform
from trizone.cli.backfill import report
from trizone.client import connect
from trizone.client.endpoint_client import PAGE_ITEMS_MAX, EndpointClient, EndpointError, rough_size
from trizone.client.identity import Identity, identity_for
from trizone.client.target import Endpoint, locate
from trizone.dynamo.values import Item
from trizone.errors import CommandError
from trizone.loading.schema import checked_schema
from trizone.local.progress import clear_progress, replace_line, warn
from trizone.local.terminal import printable, progress_bar

READS: Final = ("DescribeTable", "Scan", "GetItem")
OUTAGE_FAILURES_MAX: Final = 11
"""The pauses between so many attempts add up to about 25 s."""
HOPELESS_FAILURES: Final = 100
HOPELESS_SHARE: Final = 0.9
SAMPLE_ITEMS: Final = 1_000
SAMPLE_BYTES: Final = 8 << 20
LOG_INTERVAL_S: Final = 30.0
REMAINING_CODE: Final = 3


def backfill(arguments: argparse.Namespace) -> int:
    """Run the command, and return its exit code. Raises CommandError and ClientError."""
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that it saves the checkpoint
    try:
        if arguments.sample is not None and not arguments.dry_run:
            raise CommandError("--sample only limits a dry run; add --dry-run.")
        transform, fingerprint = _transform(arguments)
        endpoint, identity = _access(arguments)
        stop = BackfillStop()
        client = EndpointClient(
            endpoint,
            identity,
            READS if arguments.dry_run else (*READS, "UpdateItem"),
            stop.sleep,
            signing_advice="Set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or pass --aws or --profile.",
            throttling_advice="The backfill slows down; lower --write-units or --read-units to spare the application.",
        )
        with closing(client):
            run = BackfillRun(arguments, client, stop, identity()["AWS_REGION"], transform, fingerprint)
            client.failures_max = OUTAGE_FAILURES_MAX  # only now, so that a wrong endpoint is reported soon
            return run.rehearse() if arguments.dry_run else run.change_all()
    except CommandError as error:
        raise CommandError(printable(str(error)), error.code) from None  # it may quote an item or a server
    finally:
        clear_progress()


def _transform(arguments: argparse.Namespace) -> tuple[Transform, str]:
    transform: Transform
    if arguments.set:
        transform, text = TemplateTransform(arguments.set), sorted(arguments.set)
    else:
        transform = function = FunctionTransform(arguments.transform)
        text = [function.name, function.source]
    return transform, hashlib.sha256(json.dumps(text).encode()).hexdigest()


def _access(arguments: argparse.Namespace) -> tuple[Endpoint, Identity]:
    """Only the options choose the endpoint: neither AWS_ENDPOINT_URL nor a profile does."""
    target, variables = locate(arguments), dict[str, str]()
    if isinstance(target, Endpoint) and (target.scheme or target.port == 443):
        endpoint = target._replace(scheme=target.scheme or "https")
    elif (arguments.aws or arguments.profile) and not arguments.endpoint:
        raise CommandError("--aws and --profile only choose credentials; name the endpoint with --endpoint.")
    else:
        cluster = connect(target, {"AWS_SESSION_TOKEN": ""})  # only `identity_for` may hand it out
        endpoint, variables = cluster.endpoint(), dict(cluster.router.variables)
    region = arguments.region or variables.get("AWS_REGION")
    identity = identity_for(endpoint, region, None, arguments.profile, aws=arguments.aws)
    return endpoint, lambda: variables | identity()


class BackfillRun:
    """One run of the command. The constructor describes the table."""

    def __init__(
        self,
        arguments: argparse.Namespace,
        client: EndpointClient,
        stop: BackfillStop,
        region: str,
        transform: Transform,
        fingerprint: str,
    ) -> None:
        self._arguments, self._stop = arguments, stop
        self._inputs = sorted(transform.inputs) if isinstance(transform, TemplateTransform) else []
        try:
            self._described = table = client.call("DescribeTable", {"TableName": arguments.table})["Table"]
        except EndpointError as error:
            if error.kind != "ResourceNotFoundException":
                raise
            raise CommandError(f"{client.endpoint} has no table {arguments.table} in {region}.", 1) from None
        self._schema = checked_schema({"Table": table}, f"of {arguments.table}").table
        self._planner = ChangePlanner(self._schema, transform, allow_removal=arguments.allow_removal)
        self._limits: tuple[int, int] = (arguments.read_units or arguments.write_units, arguments.write_units)
        self._table = PacedTable(client, arguments.table, *self._limits, stop.sleep)
        table_id = f"{table.get('TableId', '')} {table.get('CreationDateTime', '')}"
        subject = BackfillSubject(
            str(client.endpoint), region, arguments.table.rpartition("/")[2], table_id, fingerprint
        )
        self._checkpoint = BackfillCheckpoint(subject, [SegmentCursor() for _ in range(arguments.segments)])
        self._logged = time.monotonic()
        for warning in report.capacity_warnings(table, self._schema, *self._limits):
            warn(warning)

    def rehearse(self) -> int:
        """The dry run."""
        wanted, checkpoint = self._arguments.sample, self._checkpoint
        items_max = SAMPLE_ITEMS if wanted is None else wanted or sys.maxsize
        size, lines = 0, list[str]()

        def visit(item: Item) -> ItemOutcome:
            nonlocal size
            with scan.lock:
                size += rough_size(item)
            try:
                change = self._planner.plan(item)
            except (UnconvertibleError, LackingInputError) as error:
                return outcome_of(error)
            return ItemOutcome("changed", change.units, change=change) if change else ItemOutcome("unchanged")

        def record(key: Item, outcome: ItemOutcome) -> None:
            if checkpoint.count(outcome.verdict) < report.SHOWN_MAX:
                lines.extend(report.change_lines(outcome.change) if outcome.change else ())
                lines.extend([report.failure_line(key, outcome.error)] if outcome.verdict == "failed" else ())
            if checkpoint.scanned >= items_max or (wanted is None and size > SAMPLE_BYTES):
                self._stop.set()

        scan = TablePass(self._table, self._schema, checkpoint, self._stop, record)
        page_items_max = min(PAGE_ITEMS_MAX, 1 + items_max // (4 * len(checkpoint.segments)))
        scan.run(visit, 0, partial(self._show_progress, scan), page_items_max)
        self._check_inputs()
        _print(*lines, *report.estimate_lines(checkpoint, size, self._described, *self._limits))
        return 1 if checkpoint.count("failed") else 0

    def change_all(self) -> int:
        """The pass that writes and the one that counts, from where the checkpoint is."""
        path = self._arguments.checkpoint or Path(f"{self._checkpoint.subject.table}.backfill.json")
        with closing(CheckpointFiles(path)) as files:
            checkpoint = files.load(self._checkpoint, restart=self._arguments.restart)
            if checkpoint is not self._checkpoint:
                warn(f"Resuming from {path}: {report.counts_text(checkpoint)} so far.")
            self._checkpoint = checkpoint
            files.save(encode_checkpoint(checkpoint))
            files.drop_failures_after(checkpoint.failed_bytes)
            self._both_passes(files)
            files.finish()
            self._list_failures(files)
        self._check_inputs()
        remaining, failed = checkpoint.count("remaining", "late"), checkpoint.count("failed", "late")
        advice = " Correct the cause of the failures, and run" if failed else " Run"
        _print(
            f"{checkpoint.subject.table}: {report.counts_text(checkpoint)}; {checkpoint.write_units:,.0f} write units.",
            f"The final pass read {checkpoint.scanned:,} items, of which {remaining:,} still need the change."
            + (f"{advice} the command again for them." if remaining else ""),
        )
        return 1 if failed else REMAINING_CODE if remaining else 0

    def _check_inputs(self) -> None:
        """A misspelt template would otherwise look like a finished backfill."""
        checkpoint = self._checkpoint
        fitting = checkpoint.count("changed", "unchanged", "failed", "deleted", "remaining", "late")
        if (lacking := checkpoint.count("lacking")) and not fitting:
            sentence = (
                f"None of the {lacking:,} items read has all the attributes of the templates: "
                f"{', '.join(map(repr, self._inputs))}. Names are top-level, and the only format is {{name:08}}."
            )
            if all(each.done for each in checkpoint.segments):
                raise CommandError(sentence)
            warn(f"{sentence} --sample 0 reads all items.")

    def _both_passes(self, files: CheckpointFiles) -> None:
        checkpoint = self._checkpoint
        failed, changed, scanned = checkpoint.count("failed"), checkpoint.count("changed"), checkpoint.scanned

        def record(key: Item, outcome: ItemOutcome) -> None:
            if outcome.verdict not in ("failed", "late"):
                return
            failures = checkpoint.count("failed") - failed
            is_common = failures >= max(HOPELESS_FAILURES, HOPELESS_SHARE * (checkpoint.scanned - scanned))
            if is_common and checkpoint.count("changed") == changed:
                raise CommandError(f"{failures:,} items failed and none was changed; check the transform.", 1)
            checkpoint.failed_bytes += files.add_failure(key, outcome.error)

        def save() -> None:
            with scan.lock:
                content = encode_checkpoint(checkpoint)
            files.save(content)

        def tick() -> None:
            save()
            self._show_progress(scan)

        scan = TablePass(self._table, self._schema, checkpoint, self._stop, record)
        try:
            if not checkpoint.counting:
                scan.run(self._convert, self._arguments.writers, tick)
                checkpoint.start_counting()
            scan.run(self._check, 0, tick)
        except (CommandError, KeyboardInterrupt) as error:
            self._list_failures(files)
            is_unsafe = isinstance(error, UnsafeTransformError)
            if not checkpoint.counts or (is_unsafe and not checkpoint.count("changed")):
                files.finish()
            else:
                save()
                advice = (
                    "An edited transform needs --restart."
                    if is_unsafe
                    else f"The same command resumes from {files.path}."
                )
                warn(f"Stopped with {report.counts_text(checkpoint)}. {advice}")
            raise

    def _convert(self, item: Item) -> ItemOutcome | Write:
        try:
            change = self._planner.plan(item)
        except (UnconvertibleError, LackingInputError) as error:
            return outcome_of(error)
        return partial(self._table.write, change, self._planner) if change else ItemOutcome("unchanged")

    def _check(self, item: Item) -> ItemOutcome:
        try:
            return ItemOutcome("remaining" if self._planner.needs_change(item) else "checked")
        except LackingInputError:
            return ItemOutcome("checked")
        except UnconvertibleError as error:  # listing the first pass's failures again would double them
            return outcome_of(error)._replace(verdict="remaining" if self._checkpoint.count("failed") else "late")

    def _list_failures(self, files: CheckpointFiles) -> None:
        if failed := self._checkpoint.count("failed", "late"):
            for key, error in files.first_failures(report.SHOWN_MAX):
                warn(report.failure_line(key, error))
            warn(f"{files.failed_path} lists the failed items: {failed:,}.")

    def _show_progress(self, scan: TablePass) -> None:
        checkpoint, total = self._checkpoint, self._described.get("ItemCount") or 0
        with scan.lock:
            scanned = checkpoint.scanned
            what = "final pass" if checkpoint.counting else report.counts_text(checkpoint)
        bar = f"{progress_bar(scanned / total)} " if total > scanned else ""
        text = f"{bar}{scanned:,} items: {'dry run' if self._arguments.dry_run else what}"
        if (rate := self._table.writes.rate) < self._arguments.write_units:
            text += f"; slowed to {rate:,.0f} units/s"
        if sys.stderr.isatty():
            replace_line(text[: shutil.get_terminal_size().columns - 1])
        elif time.monotonic() - self._logged >= LOG_INTERVAL_S:
            self._logged = time.monotonic()
            warn(text)


def _print(*lines: str) -> None:
    clear_progress()
    print("\n".join(map(printable, lines)))
