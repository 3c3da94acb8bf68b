"""The options of `trizone table backfill`."""

from __future__ import annotations

import argparse
from pathlib import Path

from trizone.client.target import add_target
from trizone.local.arguments import Parser, number_between, region_name

SEGMENTS_MAX = 256


def add_backfill_command(table: Parser) -> None:
    """Add `backfill` to `trizone table`."""
    command = table.add_subcommand("backfill", "change the items of a table while its application runs", _backfill)
    add, units = command.add_argument, number_between(1, 10**9)
    add("table", metavar="TABLE")
    change = command.add_mutually_exclusive_group(required=True)
    change.add_argument("--transform", metavar="FILE.py:FUNCTION", help="takes an item; returns the new one, or None")
    change.add_argument(
        "--set", action="append", metavar="NAME=TEMPLATE", help="or: such as 'Sort={Status}#{Date}'; may be repeated"
    )
    add("--write-units", type=units, required=True, metavar="N", help="per second, of the table and its indexes")
    add("--read-units", type=units, metavar="N", help="per second (as many as --write-units)")
    add("--allow-removal", action="store_true", help="let the function remove attributes")
    add("--dry-run", action="store_true", help="only read, and show sample changes, units, cost and time")
    add("--sample", type=number_between(0, 10**12), metavar="N", help="the items that a dry run reads; 0: all (1000)")
    add("--checkpoint", type=Path, metavar="FILE", help="where the progress is saved (./TABLE.backfill.json)")
    add("--restart", action="store_true", help="discard the checkpoint, and start from the first item")
    add("--segments", type=number_between(1, SEGMENTS_MAX), default=8, metavar="N", help="parallel scans (8)")
    add("--writers", type=number_between(1, 256), default=16, metavar="N", help="parallel writes (16)")
    add("--region", type=region_name, help="(the cluster's, the URL's, AWS_REGION or us-east-1)")
    signer = command.add_mutually_exclusive_group()
    signer.add_argument("--profile", metavar="NAME", help="sign with an AWS profile")
    signer.add_argument("--aws", action="store_true", help="or: with the AWS SDK's credentials, for any --endpoint")
    add_target(command)


def _backfill(arguments: argparse.Namespace) -> int:
    from trizone.cli.backfill.run import backfill

    return backfill(arguments)
