"""Defines `trizone table copy`, and passes its options to `trizone.data_tools.loading.copying`."""

import argparse
import json
import signal
import zlib
from contextlib import closing
from pathlib import Path

from trizone.cli.table.destination import add_destination, destination_for
from trizone.toolkit.client.target import Endpoint, parse_endpoint
from trizone.toolkit.terminal.arguments import Parser, number_between, region_name
from trizone.toolkit.terminal.progress import ProgressEvent, print_progress

REMOTE_READ_UNITS = 100
"""The default limit for a source that may serve an application, and may cost money."""


def add_copy_command(table: Parser) -> None:
    """Add `copy` to `trizone table`."""
    copy = table.add_subcommand("copy", "copy tables with their schemas from another DynamoDB endpoint", _copy)
    copy.add_argument("tables", nargs="*", metavar="TABLE", help="the source's tables, by name or ARN (default: all)")
    copy.add_argument(
        "--from",
        dest="source",
        type=_source,
        required=True,
        metavar="URL",
        help="read the tables from this endpoint, which is never changed",
    )
    copy.add_argument(
        "--from-region",
        type=region_name,
        metavar="REGION",
        help="read from this region (default: the URL's, AWS_REGION or us-east-1)",
    )
    signer = copy.add_mutually_exclusive_group()
    signer.add_argument(
        "--from-key",
        type=_key,
        metavar="KEY",
        help="read the tables that an emulator keeps for this access key (default: AWS_ACCESS_KEY_ID)",
    )
    signer.add_argument("--from-profile", metavar="NAME", help="sign the reads with this AWS profile (default: none)")
    signer.add_argument("--aws", action="store_true", help="sign the reads with the AWS SDK's credentials, for any URL")
    copy.add_argument("--name", help="give the copy of a single table this name (default: the source's name)")
    copy.add_argument("--append", action="store_true", help="write to tables that have items; equal keys are replaced")
    copy.add_argument(
        "--read-units",
        type=number_between(0, 10**9),
        metavar="N",
        help="use at most this many read units per second; 0 is no limit "
        f"(default: 0 if local, else {REMOTE_READ_UNITS})",
    )
    add_destination(copy)
    copy.add_argument(
        "--checkpoint",
        type=Path,
        metavar="FILE",
        help="save the progress in this file (default: ./trizone-copy-NUMBER.json)",
    )
    copy.add_argument("--restart", action="store_true", help="discard the checkpoint, and start from the first item")


def _source(text: str) -> Endpoint:
    endpoint = parse_endpoint(text)
    return endpoint._replace(scheme=endpoint.scheme or ("https" if endpoint.port == 443 else "http"))


def _key(text: str) -> str:
    if not text or not all("!" <= character <= "~" and character not in "/," for character in text):
        raise argparse.ArgumentTypeError(f"{text!r} is not an access key")
    return text


def _copy(arguments: argparse.Namespace) -> int:
    """Copy the tables, and return the exit code: 1 if anything was left out."""
    from trizone.data_tools.loading.copy_source import CopySource
    from trizone.data_tools.loading.copying import CopyOptions, copy_tables
    from trizone.toolkit.client.identity import identity_for, is_local

    endpoint = arguments.source
    units = arguments.read_units
    if units is None:
        units = 0 if is_local(endpoint.host) else REMOTE_READ_UNITS
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that it says how far it came
    # The default checkpoint has another name for each copy, so that several can run in one folder.
    subject = [endpoint, arguments.from_region, arguments.from_key, arguments.name, sorted(set(arguments.tables))]

    def announce(destination: Endpoint) -> None:
        """Print the destination once `destination_for` knows it, and make it a part of the checkpoint's name."""
        print_progress(ProgressEvent("step", f"Copying from {endpoint} to {destination}."))
        subject.append(destination.address)

    with destination_for(arguments, announce) as client:
        identity = identity_for(
            endpoint, arguments.from_region, arguments.from_key, arguments.from_profile, aws=arguments.aws
        )
        subject_hash = zlib.crc32(json.dumps(subject).encode())
        options = CopyOptions(
            arguments.checkpoint or Path(f"trizone-copy-{subject_hash:010}.json"),
            arguments.tables,
            arguments.name,
            append=arguments.append,
            restart=arguments.restart,
            needs_checkpoint=arguments.checkpoint is not None,
        )
        with closing(CopySource(endpoint, identity, units, print_progress)) as source:
            return 0 if copy_tables(source, client, options, print_progress) else 1
