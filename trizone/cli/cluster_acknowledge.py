"""Runs `trizone cluster acknowledge`, which turns the warnings about past events into notes."""

import argparse

from trizone.cluster.clients.commands import AcknowledgeEvents
from trizone.errors import CommandError
from trizone.toolkit.client import client_for
from trizone.toolkit.terminal.text import printable


def run_acknowledge(arguments: argparse.Namespace) -> None:
    """Acknowledge the events of one kind that the status shows now, in each region of the target."""
    texts = []
    for region in client_for(arguments).regions():
        status = region.status()
        if not any(member.role == "leader" for member in status.auto_admins):
            raise CommandError(f"Auto-admin of {status.region} has no leader, so its warnings are unknown.", code=1)
        if events := [each for each in status.past_events if each.kind == arguments.kind and not each.is_acknowledged]:
            region.run(AcknowledgeEvents(tuple(each.id for each in events)))
            texts += [f"Acknowledged: {each.text}" for each in events]
    print("\n".join(map(printable, texts)) or f"The status has no warning of the kind {arguments.kind}.")
