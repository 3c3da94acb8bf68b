"""Runs `trizone cluster retire`, after which the status no longer misses a stopped router or replicator."""

import argparse

from trizone.cluster.clients.commands import RetireProcesses
from trizone.errors import CommandError
from trizone.toolkit.client import client_for
from trizone.toolkit.terminal.text import counted, printable


def run_retire(arguments: argparse.Namespace) -> None:
    """Retire the stopped processes with the given names. If any name has none, raise CommandError and retire none."""
    client = client_for(arguments).regions()[0]  # only `trizone up` has several, and it has no roster
    status = client.status()
    if not any(member.role == "leader" for member in status.auto_admins):
        raise CommandError("Auto-admin has no leader, so it is unknown which processes run.", code=1)
    absent = sorted({each.name for each in status.absent_processes})
    if others := [name for name in arguments.names if name not in absent]:
        advice = f"The status misses {', '.join(absent)}." if absent else "Stop a process before you retire it."
        raise CommandError(f"No stopped router or replicator is called {', '.join(others)}. {advice}", code=1)
    for each in status.absent_processes:
        if each.name in arguments.names:
            client.run(RetireProcesses(each.role, each.name))
            print(printable(f"Retired {counted(each.count, each.role)} called {each.name}."))
