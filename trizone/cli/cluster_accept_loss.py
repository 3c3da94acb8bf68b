"""Runs `trizone cluster accept-loss`, and prints its plan and result."""

import argparse
import asyncio
from functools import partial

from trizone.cluster.clients.survey import take_survey
from trizone.errors import CommandError
from trizone.operator_tools.maintenance.accepted_loss import LossReport, accept_loss
from trizone.toolkit.client import client_for
from trizone.toolkit.client.cluster_client import ClusterClient
from trizone.toolkit.client.located_cluster import process_addresses
from trizone.toolkit.client.operator_access import operator_transport
from trizone.toolkit.client.partner_status import describe_wait, grouped, listed, remedy_for
from trizone.toolkit.terminal.json_output import print_json
from trizone.toolkit.terminal.tables import print_wrapped


def run_accept_loss(arguments: argparse.Namespace) -> None:
    """Show who waits for whom or, with --unsafe, let them go on. Raises ClientError and CommandError."""
    report = asyncio.run(_run(client_for(arguments), arguments))
    if arguments.json:
        print_json(report)
    else:
        print_report(report)
    if report.obstacles:
        raise CommandError(" ".join(report.obstacles), code=1)


async def _run(client: ClusterClient, arguments: argparse.Namespace) -> LossReport:
    settings, launched = client.settings, client.launched_processes()
    async with operator_transport(settings) as transport:
        addresses = process_addresses(settings, launched)
        return await accept_loss(
            transport,
            settings.cluster_id,
            partial(take_survey, transport, settings.cluster_id, settings.region, *addresses),
            launched,
            unsafe=arguments.unsafe,
            on_plan=(lambda _: None) if arguments.json else _print_waits,
        )


def print_report(report: LossReport) -> None:
    """Print the plan or the result, but not the obstacles."""
    if report.state == "nothing waits":
        print("No process waits for another, so there is no loss to accept.")
        if report.older_processes:
            print_wrapped(f"An older release, which never waits, runs on {listed(report.older_processes)}.")
    elif report.state == "planned":
        _print_waits(report)
        absent = sorted({name for each in report.waits if each.state == "absent" for name in each.awaited})
        advice = f" Start {listed(absent)} to lose nothing, or add --unsafe to accept the loss."
        print_wrapped(f"Nothing was changed.{advice if absent else ''}")
    elif report.state == "accepted":
        print("The loss is accepted, and all that waited serve again.")
        print("If one of them stops later because it has lost writes, follow `trizone manual disasters`.")


def _print_waits(plan: LossReport) -> None:
    for group in grouped(plan.waits):
        print_wrapped(describe_wait(group))
        if group[0].state != "absent":
            print_wrapped(f"This command leaves that alone. {remedy_for(group[0])}", "  ")
    print(flush=True)
