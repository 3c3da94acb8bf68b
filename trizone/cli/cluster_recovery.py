"""Runs `trizone cluster recover`, and prints its plan, progress and report."""

import argparse
import asyncio
import sys
import textwrap
from collections import Counter, defaultdict
from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from trizone.cluster.archive.later_states import ArchivedState
from trizone.cluster.archive.periods import exact_time
from trizone.cluster.catalog.recoveries import Fate, PartitionLoss
from trizone.cluster.catalog.splits import INTERNAL_NAME
from trizone.cluster.clients.recovery import RecoveryReport, Takeover, recover_cluster
from trizone.dynamo.errors import ApiError
from trizone.toolkit.client import client_for
from trizone.toolkit.client.cluster_client import ClusterClient
from trizone.toolkit.client.located_cluster import process_addresses
from trizone.toolkit.client.operator_access import operator_transport
from trizone.toolkit.client.router_client import client_error
from trizone.toolkit.terminal.json_output import print_json
from trizone.toolkit.terminal.tables import print_table
from trizone.toolkit.terminal.text import counted, printable

WIDTH: Final = 120
LINES_SHOWN: Final = 20
NAMES_SHOWN: Final = 8
_RISKS: Final = {
    Fate.EMPTY: "all items",
    Fate.ANCESTOR: "writes since before a split",
    Fate.SURVIVOR: "the latest writes",
    Fate.PREPARED: "parts of transactions",
    Fate.DROPPED: "old stream records",
    Fate.REBUILT: "what its table lacks",
}
"""What each fate may lose, the worst first."""
_AFTER_TAKEOVER: Final = (
    "Check for missing tables, users and revoked keys. `trizone cluster backup --list` shows what the archive has."
)
_SOURCES: Final = {Fate.EMPTY: "nothing", Fate.DROPPED: "nothing", Fate.REBUILT: "a rebuild"}


def recover(arguments: argparse.Namespace) -> None:
    """Show the plan or, with --unsafe, carry it out. Raises ClientError."""
    printer = RecoveryPrinter(details=arguments.details)
    try:
        report = asyncio.run(_run(client_for(arguments), arguments, printer))
    except ApiError as error:
        raise client_error(error) from None
    except KeyboardInterrupt:
        if arguments.unsafe:
            print("A recovery that has begun goes on. Repeat the command to follow it.", file=sys.stderr)
        raise
    if arguments.json:
        print_json(report)
    elif report.state == "planned":
        printer.plan(report)
        print("Nothing was changed. Make sure that all lost machines are off, and then add --unsafe.")
    elif report.state == "running":
        print(f"Recovery {report.number} is running. Add --unsafe to follow it to its end.", flush=True)
        printer.waiting(report.waiting)
    else:
        printer.result(report)


async def _run(client: ClusterClient, arguments: argparse.Namespace, printer: RecoveryPrinter) -> RecoveryReport:
    async with operator_transport(client.settings) as transport:
        return await recover_cluster(
            transport,
            client.settings.cluster_id,
            *process_addresses(client.settings, client.launched_processes()),
            nodes=arguments.nodes,
            zones=arguments.zone,
            unsafe=arguments.unsafe,
            on_plan=(lambda _: None) if arguments.json else printer.plan,
            on_waiting=printer.waiting,
        )


class RecoveryPrinter:
    """Prints for people. Without `details`, it sums up each table's partitions, and cuts long lists short."""

    def __init__(self, *, details: bool) -> None:
        self._details = details
        self._waiting: Sequence[str] = ()

    def plan(self, plan: RecoveryReport) -> None:
        """Print what a recovery would do."""
        if plan.lost_nodes:
            print(f"Lost for good: {self._lost_nodes(plan)}.")
        if plan.takeover:
            self._lines(_about_takeover(plan.takeover))
        self._losses(plan.losses)
        if plan.untouched_partitions:
            tables = f", including all of {self._listed(plan.untouched_tables)}" if plan.untouched_tables else ""
            print(f"Left alone: {counted(plan.untouched_partitions, 'partition')} with a majority{tables}.")
        if plan.losses:
            self._lines(_about_archive(plan.archived))
        self._lines(plan.advice)
        print(flush=True)

    def waiting(self, causes: Sequence[str]) -> None:
        """Print the causes of a pause that are new, to standard error."""
        for cause in causes[:NAMES_SHOWN]:
            if cause not in self._waiting:
                print(f"waiting: {printable(cause)}", file=sys.stderr)
        self._waiting = causes

    def result(self, report: RecoveryReport) -> None:
        """Print the report of a recovery that has ended."""
        without = f", without {self._lost_nodes(report)}" if report.lost_nodes else ""
        print(f"Recovery {report.number} ended at {exact_time(round(report.ended * 1000))}{without}.")
        self._losses(report.losses)
        self._lines(report.advice)
        if report.takeover:
            self._lines([_AFTER_TAKEOVER])
        print("Each lost process needs an empty replacement. `trizone status` shows when all tables are ok again.")

    def _losses(self, losses: Sequence[PartitionLoss]) -> None:
        if not losses:
            print("Every partition has kept its majority.")
            return
        groups = defaultdict(list)
        for loss in sorted(losses, key=_worst_first):
            groups[loss.name, loss.fate, loss.partition if self._details else 0].append(loss)
        rows = [self._row(group) for group in groups.values()]
        shown = len(rows) if self._details else LINES_SHOWN
        print()
        print_table(("table", "partitions", "continues from", "items", "may lack"), rows[:shown])
        for risk, count in Counter(row[-1] for row in rows[shown:]).items():
            print(f"and {count:,} more that may lack {risk}; --details lists them")
        print("\nA transaction that wrote to one of these partitions may be left in part.")

    def _row(self, group: Sequence[PartitionLoss]) -> Sequence[object]:
        first = group[0]
        source = _SOURCES.get(first.fate) or self._listed(sorted({each.node for each in group}))
        if self._details and first.node:
            source += f" at position {first.position}"
        items = None
        if first.fate is Fate.ANCESTOR:  # the children of one parent all name its replica
            items = sum(count for _, _, count in {(each.node, each.position, each.items) for each in group})
        elif first.node:
            items = sum(each.items for each in group)
        shown = f"{items:,} + its log" if any(each.unapplied for each in group) else items
        return first.name, self._listed([str(each.partition) for each in group]), source, shown, _RISKS[first.fate]

    def _lost_nodes(self, report: RecoveryReport) -> str:
        return self._listed([node.name for node in report.lost_nodes])

    def _listed(self, names: Sequence[str]) -> str:
        if self._details or len(names) <= NAMES_SHOWN:
            return printable(", ".join(names))
        return printable(f"{', '.join(names[:NAMES_SHOWN])} and {len(names) - NAMES_SHOWN:,} more")

    def _lines(self, lines: Iterable[str]) -> None:
        every = list(lines)
        shown = every if self._details else every[:NAMES_SHOWN]
        for line in shown:
            print(textwrap.fill(printable(line), WIDTH, break_long_words=False, break_on_hyphens=False))
        if len(every) > len(shown):
            print(f"--details shows {len(every) - len(shown):,} more of these.")


def _worst_first(loss: PartitionLoss) -> tuple[int, bool, str, int]:
    return list(_RISKS).index(loss.fate), loss.name.startswith(INTERNAL_NAME), loss.name, loss.partition


def _about_takeover(takeover: Takeover) -> Iterator[str]:
    if takeover.lost_members:
        yield f"Also lost for good: auto-admin {', '.join(takeover.lost_members)}."
    catalog = f"the catalog of node {takeover.catalog_of}" if takeover.catalog_of else "its own catalog"
    yield f"Auto-admin {takeover.member} takes over with {catalog}, which may lack the latest tables and users."


def _about_archive(states: Sequence[ArchivedState]) -> Iterator[str]:
    for each in states:
        if each.is_later:
            yield f"The archive has a later state of {each.table}, of {exact_time(round(each.time * 1000))}."
    for each in states:
        if each.problem:
            yield f"The archive's state of {each.table} is unknown: {each.problem.rstrip('.')}."
    if not any(each.is_later or each.problem for each in states):
        yield "The archive has no later state of these tables."
