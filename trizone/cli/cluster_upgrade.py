"""Runs `trizone cluster upgrade`, which shows, holds or finishes an upgrade."""

import argparse
from collections.abc import Sequence
from contextlib import suppress

from trizone.cluster.clients.commands import ChangeUpgrade
from trizone.errors import CommandError, UnreachableError
from trizone.operator_tools.maintenance.facts import ClusterFacts
from trizone.operator_tools.maintenance.upgrade import UpgradeState, describe_upgrade, upgrade_state
from trizone.operator_tools.maintenance.waiting import attempts_within
from trizone.toolkit.client import client_for
from trizone.toolkit.client.cluster_client import ClusterClient
from trizone.toolkit.terminal.json_output import print_json
from trizone.toolkit.terminal.text import printable


def run_upgrade(arguments: argparse.Namespace) -> None:
    """Make the change, if any, and print the state. The data directory of `trizone up --regions` means all regions."""
    regions = client_for(arguments).regions()
    if arguments.change:
        for region in regions:
            region.run(ChangeUpgrade(arguments.change))
    if arguments.change == "finish":
        _await_rise(regions, arguments.wait)
    states = list(map(_state, regions))
    if arguments.json:
        print_json(states)
    else:
        print("\n\n".join("\n".join(map(printable, describe_upgrade(state))) for state in states))
    if arguments.change == "finish" and not all(state.is_finished for state in states):
        raise CommandError("The upgrade is not finished. The hold is released, so it finishes once it can.", code=1)


def _await_rise(regions: Sequence[ClusterClient], wait_s: float) -> None:
    for _ in attempts_within(wait_s):
        with suppress(UnreachableError):
            if all(state.is_finished or state.feature_level_max is not None for state in map(_state, regions)):
                return


def _state(client: ClusterClient) -> UpgradeState:
    survey = client.survey()
    return upgrade_state(survey.region, ClusterFacts.of(survey))
