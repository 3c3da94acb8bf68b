"""Defines and runs `trizone status`, `tables` and `jobs`, which each print a part of a cluster's status."""

import argparse
from copy import replace
from typing import TYPE_CHECKING

from trizone.cluster.runtime.text_files import closest, suggestion
from trizone.errors import CommandError
from trizone.toolkit.client.status_choice import status_reader
from trizone.toolkit.client.target import add_target, locate, parse_endpoint
from trizone.toolkit.terminal.arguments import Parser, duration

if TYPE_CHECKING:
    from trizone.toolkit.client.status_model import PartitionStatus, Status


def define_status(status: Parser) -> None:
    """Define `trizone status`."""
    status.add_argument("--details", "-v", action="store_true", help="show every partition, replica and disk")
    status.add_argument(
        "--table", metavar="NAME", help="show only this table, with its partitions and replicas (default: all tables)"
    )
    status.set_defaults(run=_status)
    _add_shared_options(status)
    status.add_argument(
        "--check", action="store_true", help="list only what is wrong; exit with 1 if unavailable, and 3 for the rest"
    )
    status.add_argument(
        "--wait", type=duration, metavar="SECONDS", help="wait this long until --check passes (default: 0)"
    )


def define_tables(tables: Parser) -> None:
    """Define `trizone tables`."""
    tables.set_defaults(run=_tables)
    _add_shared_options(tables)


def define_jobs(jobs: Parser) -> None:
    """Define `trizone jobs`."""
    jobs.add_argument("--all", action="store_true", help="show all ended jobs, not only the latest")
    jobs.add_argument("--watch", "-w", action="store_true", help="follow the progress until no job runs")
    jobs.set_defaults(run=_jobs)
    _add_shared_options(jobs)


def _add_shared_options(command: Parser) -> None:
    command.add_argument("--json", action="store_true", help="print the result as JSON")
    add_target(command, url=parse_endpoint)


def _read(arguments: argparse.Namespace, *, disks: bool = False, all_regions: bool = False) -> list[Status]:
    """Return the cluster's status, or each running region's for the data directory of `trizone up --regions`."""
    from trizone.cluster.clients.survey import DISK_PATH, PATH
    from trizone.toolkit.client.located_cluster import LocatedCluster

    cluster = LocatedCluster(locate(arguments), {})
    is_single = arguments.json and not all_regions  # the JSON output describes one cluster
    regions = [cluster] if is_single else cluster.regions()
    return [status_reader(region).status(DISK_PATH if disks else PATH) for region in regions]


def _status(arguments: argparse.Namespace) -> int:
    if arguments.check:
        return _check(arguments)
    if arguments.wait is not None:
        raise CommandError("--wait needs --check.")
    _show(arguments)
    return 0


def _check(arguments: argparse.Namespace) -> int:
    from trizone.cli.status_check import check_status

    def read() -> list[Status]:
        return _read(arguments, all_regions=True)

    if arguments.table or arguments.details:
        raise CommandError("--check judges the whole cluster, so it takes neither --table nor --details.")
    return check_status(read, arguments.wait or 0, as_json=arguments.json)


def _show(arguments: argparse.Namespace) -> None:
    from trizone.cli.report import show

    statuses = _read(arguments, disks=arguments.json or arguments.details or bool(arguments.table))
    if arguments.table:
        statuses = _of_table(statuses, arguments.table)
    for number, status in enumerate(statuses):
        if number:
            print()
        show(status, as_json=arguments.json, details=arguments.details or bool(arguments.table))


def _of_table(statuses: list[Status], name: str) -> list[Status]:
    """Return the statuses reduced to one table's partitions. Raises CommandError if no region has the table."""
    from trizone.toolkit.client.disk_status import only_table

    def own(partitions: tuple[PartitionStatus, ...]) -> tuple[PartitionStatus, ...]:
        return tuple(each for each in partitions if name in (each.table, each.base_table))

    found = []
    for status in statuses:
        partitions = own(status.partitions)
        if partitions:
            sealed = own(status.sealed_partitions)
            links = tuple(link for link in status.region_links if link.table == name)
            ids = {each.partition for each in (*partitions, *sealed)}
            moves = tuple(move for move in status.moves if move.partition in ids)
            reduced = replace(status, partitions=partitions, sealed_partitions=sealed, region_links=links, moves=moves)
            work = tuple(each for each in status.work if each.is_of(partitions[0].base_table))
            found.append(replace(reduced, work=work, disk_use=only_table(status.disk_use, partitions[0].base_table)))
    if not found:
        meant = closest(name, {table.name for status in statuses for table in status.tables})
        raise CommandError(f"There is no table {name}.{suggestion(meant)}", code=1)
    return found


def _tables(arguments: argparse.Namespace) -> None:
    from trizone.cli.report import show_tables

    statuses = _read(arguments)
    for status in statuses:
        if not status.has_catalog:
            raise CommandError("The tables are unknown: no process has sent the catalog.", code=1)
        if len(statuses) > 1:
            print(f"region {status.region}")
        show_tables(status.tables, as_json=arguments.json)


def _jobs(arguments: argparse.Namespace) -> None:
    from trizone.cli.job_report import show_jobs, watch_jobs

    def read() -> list[Status]:
        statuses = _read(arguments)
        if not all(status.has_catalog for status in statuses):
            raise CommandError("The jobs are unknown: no process has sent the catalog.", code=1)
        return statuses

    if arguments.watch:
        watch_jobs(read, as_json=arguments.json, everything=arguments.all)
    else:
        show_jobs(read(), as_json=arguments.json, everything=arguments.all)
