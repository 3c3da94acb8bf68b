"""Runs a backfill or its dry run with the command's options, and prints its progress and result."""

from __future__ import annotations

import argparse
import shutil
import signal
import sys
import time
from collections.abc import Iterator
from contextlib import closing
from typing import Final

import orjson

from trizone.backfill.changes import GuardedChange, key_text
from trizone.backfill.checkpoint import BackfillCheckpoint
from trizone.backfill.estimate import PRICES, Estimate
from trizone.backfill.functions import FunctionTransform
from trizone.backfill.passes import BackfillStop
from trizone.backfill.run import READS, BackfillOptions, BackfillResult, DryRunResult, TableBackfill, failure_line
from trizone.backfill.templates import TemplateTransform
from trizone.client import connect
from trizone.client.endpoint_client import EndpointClient
from trizone.client.identity import Identity, identity_for
from trizone.client.target import Endpoint, locate
from trizone.dynamo.values import AttributeValue
from trizone.errors import CommandError
from trizone.local.progress import ProgressEvent, print_progress, replace_line, warn
from trizone.local.terminal import printable, progress_bar

LOG_INTERVAL_S: Final = 30.0
REMAINING_CODE: Final = 3


def backfill(arguments: argparse.Namespace) -> int:
    """Run the command, and return its exit code. Raises CommandError and ClientError."""
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that it saves the checkpoint
    if arguments.sample is not None and not arguments.dry_run:
        raise CommandError("--sample only limits a dry run; add --dry-run.")
    show, stop = _ProgressPrinter(), BackfillStop()
    transform = TemplateTransform(arguments.set) if arguments.set else FunctionTransform(arguments.transform, show)
    limits = (arguments.read_units or arguments.write_units, arguments.write_units)
    options = BackfillOptions(arguments.table, *limits, arguments.allow_removal, arguments.segments, arguments.writers)
    client = EndpointClient(
        *_access(arguments),
        READS if arguments.dry_run else (*READS, "UpdateItem"),
        stop.sleep,
        signing_advice="Set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or pass --aws or --profile.",
        throttling_advice="The backfill slows down; lower --write-units or --read-units to spare the application.",
        on_progress=show,
    )
    with closing(client):
        engine = TableBackfill(client, stop, transform, options, show)
        if arguments.dry_run:
            return _print_dry_run(engine.dry_run(arguments.sample), options)
        return _print_result(engine.run(arguments.checkpoint, restart=arguments.restart))


def _access(arguments: argparse.Namespace) -> tuple[Endpoint, Identity]:
    """Return the endpoint and the credentials. Neither AWS_ENDPOINT_URL nor a profile chooses the endpoint."""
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


class _ProgressPrinter:
    """Like `print_progress`, but it cuts a status to the terminal's width, and logs one now and then to a file."""

    def __init__(self) -> None:
        self._logged = time.monotonic()

    def __call__(self, event: ProgressEvent) -> None:
        text = event.text if event.fraction is None else f"{progress_bar(event.fraction)} {event.text}"
        if event.kind != "status":
            print_progress(event)
        elif sys.stderr.isatty():
            replace_line(text[: shutil.get_terminal_size().columns - 1])
        elif text and time.monotonic() - self._logged >= LOG_INTERVAL_S:
            self._logged = time.monotonic()
            warn(text)


def _print_result(result: BackfillResult) -> int:
    checkpoint, remaining, failed = result
    advice = " Correct the cause of the failures, and run" if failed else " Run"
    print(f"{printable(checkpoint.subject.table)}: {checkpoint.summary()}; {checkpoint.write_units:,.0f} write units.")
    print(
        f"The final pass read {checkpoint.scanned:,} items, of which {remaining:,} still need the change."
        + (f"{advice} the command again for them." if remaining else "")
    )
    return 1 if failed else REMAINING_CODE if remaining else 0


def _print_dry_run(result: DryRunResult, options: BackfillOptions) -> int:
    for key, outcome in result.examples:
        for line in _change_lines(outcome.change) if outcome.change else [failure_line(key, outcome.error)]:
            print(printable(line))
    print(*estimate_lines(result.sample, result.estimate, options), sep="\n")
    return 1 if result.sample.count("failed") else 0


def _change_lines(change: GuardedChange) -> Iterator[str]:
    """Yield the key, and the first attributes that differ."""
    yield key_text(change.request["Key"])[:300]
    for name in change.names[:10]:
        yield f"  {name[:100]}: {_value_text(change.old.get(name))} -> {_value_text(change.new.get(name))}"
    if change.names[10:]:
        yield f"  and {len(change.names) - 10} more"


def estimate_lines(sample: BackfillCheckpoint, estimate: Estimate, options: BackfillOptions) -> Iterator[str]:
    """Yield what a dry run has read, and what the whole backfill would take."""
    items, changes, writes, reads, regions, dollars, seconds = estimate
    extent = "all" if sample.is_done else "a sample of"
    yield f"Read {extent} {sample.scanned:,} items: {sample.summary('to change')}. Nothing was written."
    if items:
        yield f"Extrapolated to the {items:,} items that DescribeTable reports: about {changes:,.0f} to change."
    elif not sample.is_done:
        yield "DescribeTable's count is out of date, so these figures cover only the sample; --sample 0 reads all."
    yield f"Units: {writes:,.0f} to write, indexes included, and {reads:,.0f} to read, the final pass included."
    cost = f"${dollars:,.2f}" if dollars >= 0.01 else "under $0.01"
    where = f" in {regions} regions" if regions > 1 else ""
    yield f"Cost: {cost} on demand{where}, at us-east-1's prices of {PRICES.date}."
    limits = f"{options.write_units:,} write and {options.read_units:,} read units a second"
    yield f"Time: about {_duration(seconds)}, if the endpoint keeps up with {limits}."


def _duration(seconds: float) -> str:
    if seconds < 120:
        return f"{max(1.0, seconds):.0f} s"
    return f"{seconds / 60:.0f} minutes" if seconds < 7_200 else f"{seconds / 3_600:,.1f} hours"


def _value_text(value: AttributeValue | None) -> str:
    text = "absent" if value is None else orjson.dumps(value).decode()
    return text if len(text) <= 100 else f"{text[:100]}…"
