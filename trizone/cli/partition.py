"""`trizone partition`: splits a partition of a running cluster."""

import argparse
import json

from trizone.errors import CommandError
from trizone.toolkit.client import client_for
from trizone.toolkit.client.target import add_target
from trizone.toolkit.terminal.arguments import Parser, number_between
from trizone.toolkit.terminal.progress import ProgressEvent, clear_progress, print_progress, warn


def define_partition(partition: Parser) -> None:
    """Define `trizone partition`."""
    split = partition.add_subcommand("split", "split a table's largest partition in half, or one at a key", _split)
    split.add_argument("table", metavar="TABLE", help="the table's name, or TABLE/INDEX for a global or vector index")
    split.add_argument(
        "--at",
        metavar="KEY",
        action="append",
        help="split before this partition key, or whole key in JSON; a second --at is the sort key "
        "(repeatable; default: the middle)",
    )
    split.add_argument(
        "--partition",
        type=number_between(1, 2**63),
        default=0,
        metavar="ID",
        help="split the partition with this id (default: the largest, or the one that holds --at)",
    )
    split.add_argument("--no-wait", action="store_true", help="return once the split is ordered")
    add_target(split)


def _split(arguments: argparse.Namespace) -> None:
    """Start the split and, unless --no-wait is given, show its progress until it ends."""
    from trizone.cluster.catalog.jobs import Job
    from trizone.cluster.catalog.splits import SplitDetail
    from trizone.cluster.clients.commands import SplitPartition

    command = SplitPartition(arguments.table, _key(arguments.at), arguments.partition)
    client = client_for(arguments)
    job_id = client.run(command)
    note = ""
    if arguments.no_wait:
        print(f"The split is the job {job_id}; trizone jobs shows its progress.")
        return

    def show(job: Job) -> None:
        nonlocal note
        if job.note and job.note != note:
            note = job.note
            warn(f"The split waits: {note}")
        print_progress(ProgressEvent("status", "", job.fraction))

    try:
        job = client.follow_job(job_id, show)
    finally:
        clear_progress()
    detail = job.details(SplitDetail)
    if job.state != "COMPLETED":
        raise CommandError(f"Partition {detail.parent} did not split: {job.note}", code=1)
    print(f"Partition {detail.parent} has split into {detail.left} and {detail.right}.")


def _key(values: list[str] | None) -> object:
    """Return the values of --at unchanged, or the parsed key if the only value is a JSON object."""
    if values is None or len(values) > 1 or not values[0].startswith("{"):
        return values
    try:
        return json.loads(values[0], parse_float=str, parse_int=str)
    except (ValueError, RecursionError) as error:
        raise CommandError(f'--at is not valid JSON ({error}). A key looks like {{"pk": {{"S": "a"}}}}.') from None
