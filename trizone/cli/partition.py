"""`trizone partition`: splits a partition of a running cluster."""

from __future__ import annotations

import argparse
import json
import sys
from typing import TYPE_CHECKING

from trizone.client import connect
from trizone.client.target import add_target, locate
from trizone.errors import CommandError
from trizone.local.arguments import Parser, number_between
from trizone.local.terminal import printable, progress_bar

if TYPE_CHECKING:
    from trizone.cluster.catalog.jobs import Job

_CLEAR_LINE = "\r\x1b[K"


def add_partition_commands(commands: argparse._SubParsersAction[Parser]) -> None:
    """Add `trizone partition …` to the command line."""
    partition = commands.add_parser("partition", help="split partitions")
    actions = partition.add_subparsers(dest="action", required=True, metavar="ACTION")
    split = actions.add_parser("split", help="split a table's largest partition in half, or one at a key")
    split.add_argument("table", metavar="TABLE", help="its name, or TABLE/INDEX for a global secondary index")
    split.add_argument(
        "--at",
        metavar="KEY",
        action="append",
        help="the right child's first partition key; repeat it for the sort key, or give the whole key as JSON",
    )
    split.add_argument("--partition", type=number_between(1, 2**63), default=0, metavar="ID", help="split this one")
    split.add_argument("--no-wait", action="store_true", help="return once the split is ordered")
    add_target(split)
    split.set_defaults(run=_split)


def _split(arguments: argparse.Namespace) -> int:
    from trizone.cluster.catalog.splits import SplitDetail
    from trizone.router.admin.commands import SplitPartition

    command, client = (
        SplitPartition(arguments.table, _key(arguments.at), arguments.partition),
        connect(locate(arguments)),
    )
    job_id = client.run(command)
    if arguments.no_wait:
        print(f"The split is the job {job_id}; trizone jobs shows its progress.")
        return 0
    with _ProgressLine() as line:
        job = client.follow_job(job_id, line.show)
    detail = job.details(SplitDetail)
    if job.state != "COMPLETED":
        raise CommandError(f"Partition {detail.parent} did not split: {printable(job.note)}", code=1)
    print(f"Partition {detail.parent} has split into {detail.left} and {detail.right}.")
    return 0


def _key(values: list[str] | None) -> object:
    if values is None or len(values) > 1 or not values[0].startswith("{"):
        return values
    try:
        return json.loads(values[0], parse_float=str, parse_int=str)
    except (ValueError, RecursionError) as error:
        raise CommandError(f'--at is not valid JSON ({error}). A key looks like {{"pk": {{"S": "a"}}}}.') from None


class _ProgressLine:
    """Shows a progress bar on a terminal, and each new obstacle anywhere."""

    def __init__(self) -> None:
        self._clear = _CLEAR_LINE if sys.stderr.isatty() else ""
        self._note = ""

    def __enter__(self) -> _ProgressLine:
        return self

    def __exit__(self, *_: object) -> None:
        print(self._clear, end="", file=sys.stderr, flush=True)

    def show(self, job: Job) -> None:
        if job.note and job.note != self._note:
            self._note = job.note
            print(f"{self._clear}The split waits: {printable(job.note)}", file=sys.stderr)
        if self._clear:
            print(self._clear + progress_bar(job.fraction), end="", file=sys.stderr, flush=True)
