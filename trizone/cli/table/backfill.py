"""Runs `trizone table backfill` and `undo-backfill`, and prints their progress and results.

A backfill changes every item of a live table. `trizone.data_tools.backfill` does the work.
"""

import argparse
import signal
import sys
import time
from collections.abc import Iterator
from contextlib import closing
from functools import partial
from typing import Final

import orjson

from trizone.cluster.forecast import rough_duration
from trizone.data_tools.backfill.changes import GuardedChange, key_text
from trizone.data_tools.backfill.checkpoint import BackfillCheckpoint
from trizone.data_tools.backfill.estimate import PRICES, Estimate
from trizone.data_tools.backfill.functions import FunctionTransform
from trizone.data_tools.backfill.passes import BackfillStop
from trizone.data_tools.backfill.run import (
    READS,
    WRITES,
    BackfillOptions,
    BackfillResult,
    DryRunResult,
    TableBackfill,
    failure_line,
)
from trizone.data_tools.backfill.templates import TemplateTransform
from trizone.data_tools.backfill.undo import BackfillUndo, UndoOptions
from trizone.dynamo.values import AttributeValue
from trizone.errors import CommandError
from trizone.toolkit.client import routers_of
from trizone.toolkit.client.endpoint_client import EndpointClient
from trizone.toolkit.client.identity import Identity, identity_for
from trizone.toolkit.client.target import Endpoint, locate
from trizone.toolkit.terminal.progress import ProgressCallback, ProgressEvent, print_progress, replace_line, warn
from trizone.toolkit.terminal.text import can_ask, is_confirmed, printable, progress_bar

LOG_INTERVAL_S: Final = 30.0
REMAINING_CODE: Final = 3
"""The exit code if nothing failed, but the final pass found items that still need the change."""
_ATTRIBUTES_SHOWN: Final = 10


def backfill(arguments: argparse.Namespace) -> int:
    """Run the command, and return its exit code. Raises CommandError and ClientError."""
    if arguments.sample is not None and not (arguments.dry_run or arguments.ask):
        raise CommandError("--sample only limits a dry run or --ask; add --dry-run.")
    show = _ProgressPrinter()
    stop = BackfillStop()
    transform = _transform(arguments, show)
    options = _options(arguments)._replace(
        allow_removal=arguments.allow_removal, overwrite=arguments.overwrite, segments=arguments.segments
    )
    with closing(_client(arguments, stop, show)) as client:
        engine = TableBackfill(client, stop, transform, options, show)
        if arguments.dry_run:
            return _print_dry_run(engine.dry_run(arguments.sample), options)
        result = engine.run(
            arguments.checkpoint,
            restart=arguments.restart,
            undo_path=arguments.undo_file,
            # 0 previews all items, and None a default sample.
            sample_items=(arguments.sample or 0) if arguments.ask else None,
            confirm=partial(_confirm, f"{options.table} at {client.endpoint}") if arguments.ask else None,
        )
    return _print_result(result)


def undo_backfill(arguments: argparse.Namespace) -> int:
    """Run `undo-backfill`, and return its exit code. Raises CommandError and ClientError."""
    show = _ProgressPrinter()
    stop = BackfillStop()
    choices = UndoOptions(
        arguments.file, arguments.whole_items, arguments.moved, arguments.dry_run, arguments.each_attribute
    )
    with closing(_client(arguments, stop, show)) as client:
        counts = BackfillUndo(client, stop, _options(arguments), choices, show).run()
    print(f"{printable(arguments.table)}: {counts.summary('to restore' if arguments.dry_run else 'restored')}.")
    if arguments.dry_run:
        print("Nothing was written.")
    if counts.left and not arguments.whole_items:
        warn("Some values were left because others of their item have changed; --each-attribute restores them.")
        return 1
    return 1 if counts.failed else 0


def _transform(arguments: argparse.Namespace, show: ProgressCallback) -> TemplateTransform | FunctionTransform:
    if arguments.transform is not None:
        if arguments.set_json or arguments.if_missing:
            raise CommandError("--transform takes neither --set-json nor --if-missing; let the function do that.")
        return FunctionTransform(arguments.transform, show)
    if not (arguments.set or arguments.set_json):
        raise CommandError("Name the change with --set, --set-json or --transform.")
    return TemplateTransform(arguments.set or (), arguments.set_json or (), if_missing=arguments.if_missing)


def _options(arguments: argparse.Namespace) -> BackfillOptions:
    read_units = arguments.read_units or arguments.write_units
    return BackfillOptions(
        arguments.table,
        read_units,
        arguments.write_units,
        single_region_writes=arguments.single_region_writes,
        writers=arguments.writers,
    )


def _confirm(table: str) -> None:
    if not can_ask():
        raise CommandError("Nothing was written, because --ask has no terminal to confirm the warnings.", 1)
    if not is_confirmed(printable(f"This changes {table}.")):
        raise CommandError("Nothing was written.", 1)


def _client(arguments: argparse.Namespace, stop: BackfillStop, show: ProgressCallback) -> EndpointClient:
    """Return the command's client, which cannot write in a dry run. Also make SIGTERM act like Ctrl-C."""
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that it saves the checkpoint
    endpoint, identity, variables = _access(arguments)
    return EndpointClient(
        endpoint,
        identity,
        READS if arguments.dry_run else (*READS, *WRITES),
        stop.sleep,
        signing_advice="Set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or pass --aws or --profile.",
        throttling_advice="The backfill slows down; lower --write-units or --read-units to spare the application.",
        on_progress=show,
        variables=variables,
    )


def _access(arguments: argparse.Namespace) -> tuple[Endpoint, Identity, dict[str, str]]:
    """Return the endpoint, the credentials and the cluster's variables.

    Neither AWS_ENDPOINT_URL nor a profile chooses the endpoint.
    """
    target = locate(arguments)
    variables: dict[str, str] = {}
    if isinstance(target, Endpoint) and (target.scheme or target.port == 443):
        endpoint = target._replace(scheme=target.scheme or "https")
    elif (arguments.aws or arguments.profile) and not arguments.endpoint:
        raise CommandError("--aws and --profile only choose credentials; name the endpoint with --endpoint.")
    else:
        # Probe without the user's session token. `identity_for` decides below whether this endpoint may see it.
        cluster = routers_of(target, {"AWS_SESSION_TOKEN": ""})
        endpoint = cluster.endpoint()
        variables = dict(cluster.router.variables)
    region = arguments.region or variables.get("AWS_REGION")
    identity = identity_for(endpoint, region, None, arguments.profile, aws=arguments.aws)
    return endpoint, identity, variables


class _ProgressPrinter:
    """A progress callback that shows a status in place on a terminal, and otherwise logs one at intervals."""

    def __init__(self) -> None:
        self._logged = time.monotonic()

    def __call__(self, event: ProgressEvent) -> None:
        text = event.text if event.fraction is None else f"{progress_bar(event.fraction)} {event.text}"
        if event.kind != "status":
            print_progress(event)
        elif sys.stderr.isatty():
            replace_line(text)
        elif text and time.monotonic() - self._logged >= LOG_INTERVAL_S:
            self._logged = time.monotonic()
            warn(text)


def _print_result(result: BackfillResult) -> int:
    """Print the counts of a finished backfill, and return the exit code."""
    checkpoint, remaining, failed, is_resumed = result
    advice = " Correct the cause of the failures, and run" if failed else " Run"
    print(f"{printable(checkpoint.subject.table)}: {checkpoint.summary()}; {checkpoint.write_units:,.0f} write units.")
    print(checkpoint.overwrite_summary("Values replaced, at least" if is_resumed else "Values replaced"))
    print(
        f"The final pass read {checkpoint.scanned:,} items, of which {remaining:,} still need the change."
        + (f"{advice} the command again for them." if remaining else "")
    )
    if failed:
        return 1
    return REMAINING_CODE if remaining else 0


def _print_dry_run(result: DryRunResult, options: BackfillOptions) -> int:
    """Print the examples and the estimate, and return the exit code."""
    for key, outcome in result.examples:
        if outcome.change:
            for line in _change_lines(outcome.change):
                print(printable(line))
        else:
            print(printable(failure_line(key, outcome.error)))
    print(*estimate_lines(result.sample, result.estimate, options), sep="\n")
    return 1 if result.sample.count("failed") else 0


def _change_lines(change: GuardedChange) -> Iterator[str]:
    """Yield the key, and the first attributes that differ."""
    yield key_text(change.request["Key"])[:300]
    for name in change.names[:_ATTRIBUTES_SHOWN]:
        yield f"  {name[:100]}: {_value_text(change.old.get(name))} -> {_value_text(change.new.get(name))}"
    if len(change.names) > _ATTRIBUTES_SHOWN:
        yield f"  and {len(change.names) - _ATTRIBUTES_SHOWN} more"


def estimate_lines(sample: BackfillCheckpoint, estimate: Estimate, options: BackfillOptions) -> Iterator[str]:
    """Yield what a dry run has read, and what the whole backfill would take."""
    items, changes, writes, reads, regions, dollars, seconds = estimate
    extent = "all" if sample.is_done else "a sample of"
    yield f"Read {extent} {sample.scanned:,} items: {sample.summary('to change')}. Nothing was written."
    yield sample.overwrite_summary("Values to be replaced in them")
    if items:  # 0 unless the sample was extrapolated
        yield f"Extrapolated to the {items:,} items that DescribeTable reports: about {changes:,.0f} to change."
    elif not sample.is_done:
        yield "DescribeTable's count is out of date, so these figures cover only the sample; --sample 0 reads all."
    yield f"Units: {writes:,.0f} to write, indexes included, and {reads:,.0f} to read, the final pass included."
    cost = f"${dollars:,.2f}" if dollars >= 0.01 else "under $0.01"
    where = f" in {regions} regions" if regions > 1 else ""
    yield f"Cost: {cost} on demand{where}, at us-east-1's prices of {PRICES.date}."
    limits = f"{options.write_units:,} write and {options.read_units:,} read units a second"
    yield f"Time: about {rough_duration(seconds)}, if the endpoint keeps up with {limits}."


def _value_text(value: AttributeValue | None) -> str:
    text = "absent" if value is None else orjson.dumps(value).decode()
    return text if len(text) <= 100 else f"{text[:100]}…"
