"""Runs `trizone node can-stop` and `trizone node decommission`."""

import argparse
import time
from collections.abc import Sequence
from typing import Final

from trizone.errors import CommandError, UnreachableError
from trizone.operator_tools.maintenance.decommission import decommission
from trizone.operator_tools.maintenance.facts import ClusterFacts
from trizone.operator_tools.maintenance.stopping import reasons_not_to_stop
from trizone.operator_tools.maintenance.waiting import attempts_within
from trizone.toolkit.client import client_for
from trizone.toolkit.client.cluster_client import ClusterClient
from trizone.toolkit.terminal.json_output import print_json
from trizone.toolkit.terminal.progress import print_progress, warn
from trizone.toolkit.terminal.text import printable

CATCH_UP_S: Final = 1.5
"""The pause between two surveys. It exceeds the 0.9 s for which a large node caches its replicas' positions."""
_UNFINISHED: Final = (
    "A drain that has begun continues. Repeat this command to finish, or cancel with trizone node undrain NODE."
)


def run_can_stop(arguments: argparse.Namespace) -> int:
    """Print whether the processes may stop, and return 0 if so."""
    client = client_for(arguments)
    for _ in attempts_within(arguments.wait):
        if not (reasons := _reasons(client, arguments.nodes)):
            break
    if arguments.json:
        print_json({"can_stop": not reasons, "reasons": reasons})
    else:
        verdict = f"{', '.join(arguments.nodes)} {'must not' if reasons else 'may'} stop now."
        print(*map(printable, (verdict, *reasons)), sep="\n")
    return 1 if reasons else 0


def _reasons(client: ClusterClient, names: Sequence[str]) -> list[str]:
    try:
        addresses = {each.name: each.address for each in client.launched_processes() if each.role == "autoadmin"}
        before = ClusterFacts.of(client.survey())
        time.sleep(CATCH_UP_S)
        now = ClusterFacts.of(client.survey())
    except UnreachableError as error:
        return [str(error)]
    return reasons_not_to_stop([addresses.get(name, name) for name in names], before, now)


def run_decommission(arguments: argparse.Namespace) -> None:
    """Decommission the nodes, and print the progress."""
    try:
        is_done = decommission(client_for(arguments), arguments.nodes, arguments.timeout, print_progress)
    except KeyboardInterrupt:
        warn(f"Interrupted. {_UNFINISHED}")
        raise
    except UnreachableError as error:
        raise CommandError(f"{error} {_UNFINISHED}", code=1) from None
    if not is_done:
        raise CommandError(f"Not finished after {arguments.timeout:g} s; see trizone status. {_UNFINISHED}", code=1)
