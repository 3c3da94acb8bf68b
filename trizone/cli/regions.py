"""`trizone regions status` and `trizone regions compare`, which query the running replicators."""

from __future__ import annotations

import argparse
import asyncio
import json
import os
import sys
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any

from trizone.client.target import Endpoint, add_target, local_directory, locate
from trizone.errors import CommandError
from trizone.local.arguments import Parser

if TYPE_CHECKING:
    from trizone.cluster.net.grpc_transport import GrpcTransport
    from trizone.cluster.settings import ReplicatorSettings

ANSWER_S = 3.0
COMPARE_S = 3_600.0


@dataclass(frozen=True)
class ReplicatorTarget:
    """A replicator, with its cluster and its settings."""

    region: str
    cluster_id: str
    address: str
    settings: ReplicatorSettings

    def transport(self) -> GrpcTransport:
        """A transport with the credentials for this replicator. Raises CommandError."""
        from trizone.client.operator_access import operator_security
        from trizone.cluster.net.grpc_transport import GrpcTransport

        return GrpcTransport(operator_security(self.settings))


def add_region_commands(commands: argparse._SubParsersAction[Parser]) -> None:
    """Add the commands to the command line."""
    regions = commands.add_parser("regions", help="look after global tables")
    actions = regions.add_subparsers(dest="action", required=True, metavar="ACTION")
    status = actions.add_parser("status", help="show how far tables' changes have come in other regions")
    status.add_argument("--json", action="store_true", help="for programs")
    status.add_argument("--details", "-v", action="store_true", help="show each direction between two regions")
    status.set_defaults(run=_status)
    compare = actions.add_parser("compare", help="compare a table in all regions now, and mend what differs")
    compare.add_argument("table", help="its name")
    compare.add_argument("--json", action="store_true", help="for programs")
    compare.set_defaults(run=_compare)
    add_target(status, config="a replicator's settings", endpoint=True)
    add_target(compare, config="a replicator's settings")


def _status(arguments: argparse.Namespace) -> int:
    from trizone.cli.region_report import show_status
    from trizone.client.status import endpoint_links

    target = locate(arguments)
    found = endpoint_links(target) if isinstance(target, Endpoint) else asyncio.run(_statuses(_asked(arguments)))
    return show_status(found, as_json=arguments.json, details=arguments.details)


def _compare(arguments: argparse.Namespace) -> int:
    asked = _asked(arguments)
    return _show_comparisons(asyncio.run(_compared(asked, arguments.table)), as_json=arguments.json)


def _asked(arguments: argparse.Namespace) -> list[ReplicatorTarget]:
    """The replicators that the arguments select. Raises CommandError."""
    if arguments.config:
        return [configured(arguments.config, os.environ)]
    return replicators(local_directory(arguments, "name a replicator's settings with --config"))


def configured(paths: list[str], environment: Mapping[str, str]) -> ReplicatorTarget:
    """The replicator that runs with these settings. Raises CommandError."""
    from trizone.cluster.configuration import read_settings
    from trizone.cluster.settings import ReplicatorSettings, SettingsError

    try:
        settings = read_settings(ReplicatorSettings, paths, environment)
    except SettingsError as error:
        raise CommandError(str(error)) from None
    return ReplicatorTarget(settings.region, settings.cluster_id, settings.listen, settings)


def replicators(data: Path) -> list[ReplicatorTarget]:
    """The replicators that run below a data directory. Raises CommandError when there are none."""
    from trizone.launcher.regions import known_replicators
    from trizone.local.data_directory import DataDirectory

    data = Path(os.path.abspath(data))  # "." has no name
    if data.name in known_replicators(data.parent):  # the folder of one region
        data = data.parent
    names = sorted(known_replicators(data))
    if not names:
        raise CommandError(f"There are no regions in {data}; name their folder with --data.")
    found = []
    for name in names:
        directory = DataDirectory(data / name)
        if directory.in_use():
            found.append(configured([str(directory.config / "replicator.toml")], {}))
    if not found:
        raise CommandError(f"The regions in {data} are not running.", code=1)
    return found


async def _statuses(asked: list[ReplicatorTarget]) -> dict[str, Any]:
    """Each region's replicator status; None if it does not respond."""
    from trizone.cluster.net.transport import TransportError
    from trizone.cluster.wire import regions_pb2

    found: dict[str, Any] = {}
    for each in asked:
        request = regions_pb2.StatusRequest(cluster_id=each.cluster_id).SerializeToString()
        transport = each.transport()
        try:
            answer = await transport.call(each.address, "Regions/Status", request, ANSWER_S)
            found[each.region] = regions_pb2.StatusReply.FromString(answer)
        except (TransportError, OSError):
            found[each.region] = None
        finally:
            await transport.close()
    return found


async def _compared(asked: list[ReplicatorTarget], table: str) -> dict[str, Any]:
    """Each region's comparison result. Raises CommandError if no replicator responds."""
    from trizone.cluster.net.transport import TransportError
    from trizone.cluster.wire import regions_pb2

    found: dict[str, Any] = {}
    for each in asked:
        request = regions_pb2.CompareRequest(cluster_id=each.cluster_id, table=table).SerializeToString()
        transport = each.transport()
        try:
            answer = await transport.call(each.address, "Regions/Compare", request, COMPARE_S)
        except (TransportError, OSError) as error:
            raise CommandError(f"The replicator of {each.region} does not answer: {error}.", code=1) from None
        finally:
            await transport.close()
        found[each.region] = regions_pb2.CompareReply.FromString(answer)
    return found


def _show_comparisons(found: dict[str, Any], *, as_json: bool) -> int:
    """Print the results. Returns 0 if all regions match or were repaired."""
    lines, failed, rows = [], False, []
    for region, reply in found.items():
        if reply.error:
            failed = True
            lines.append(f"{region}: {reply.error}.")
            rows.append({"region": region, "error": reply.error})
        for each in reply.comparisons:
            failed = failed or bool(each.error)
            rows.append(
                {
                    "region": region,
                    "other": each.region,
                    "items_here": each.items_here,
                    "items_there": each.items_there,
                    "ranges": each.ranges,
                    "differing": each.differing,
                    "mended_here": each.mended_here,
                    "mended_there": each.mended_there,
                    "error": each.error,
                }
            )
            lines.append(_comparison_line(region, each))
    if as_json:
        json.dump(rows, sys.stdout, indent=2)
        sys.stdout.write("\n")
    else:
        print("\n".join(lines) or "The table has no replicas.")
    return int(failed)


def _comparison_line(region: str, each: Any) -> str:
    if each.error:
        return f"{region} and {each.region}: not compared: {each.error}"
    counts = f"{each.items_here} and {each.items_there} items, {each.ranges} ranges"
    if not each.differing:
        return f"{region} and {each.region} hold the same ({counts})"
    mended = f"mended {each.mended_here} items here and {each.mended_there} there"
    return f"{region} and {each.region} differed in {each.differing} ranges ({counts}); {mended}"
