"""Defines `trizone node`, which lists, drains and removes storage nodes. Other modules run its longer commands."""

import argparse
import json
import sys
from dataclasses import asdict

from trizone.cli.first_region import region_for_action
from trizone.errors import CommandError
from trizone.toolkit.client import client_for, connect
from trizone.toolkit.client.target import DATA_DEFAULT, add_target
from trizone.toolkit.terminal.arguments import Parser, duration, folder_path


def define_node(node: Parser) -> None:
    """Define `trizone node`."""
    for action, text in (
        ("list", "show all storage nodes"),
        ("drain", "move all replicas away from a node, leaders first"),
        ("undrain", "stop draining a node, so that it gets replicas again"),
        ("remove", "forget a node that holds nothing; it never joins again under its id"),
    ):
        command = node.add_subcommand(action, text, _manage)
        add_target(command)
        command.add_argument("--json", action="store_true", help="print the result as JSON")
        if action != "list":
            command.add_argument("node", metavar="NODE", help="the node's name or id")
    _add_maintenance(node)
    _add_recover(node)
    _add_unlock(node)
    adopt = node.add_subcommand("adopt", "continue with a node's copy of the catalog, when the status asks", _adopt)
    add_target(adopt)
    adopt.add_argument("node", metavar="NODE", help="the node's name or id")
    adopt.add_argument("--unsafe", action="store_true", help="go ahead, although tables and users may be lost")


def _add_maintenance(node: Parser) -> None:
    can_stop = node.add_subcommand("can-stop", "exit with 0 if these processes may stop together now", _can_stop)
    can_stop.add_argument(
        "nodes", nargs="+", metavar="NODE", help="a storage node or auto-admin, as the status names it"
    )
    can_stop.add_argument(
        "--wait", type=duration, default=0, metavar="SECONDS", help="wait this long for a yes (default: %(default)s)"
    )
    can_stop.add_argument("--json", action="store_true", help="print the result as JSON")
    add_target(can_stop)
    leave = node.add_subcommand(
        "decommission", "drain nodes, wait until they are empty, and remove them", _decommission
    )
    leave.add_argument("nodes", nargs="+", metavar="NODE", help="a node's name or id")
    leave.add_argument(
        "--timeout",
        type=duration,
        default=86_400,
        metavar="SECONDS",
        help="stop waiting for the drain after this time (default: %(default)s)",
    )
    add_target(leave)


def _can_stop(arguments: argparse.Namespace) -> int:
    from trizone.cli.node_maintenance import run_can_stop

    return run_can_stop(arguments)


def _decommission(arguments: argparse.Namespace) -> None:
    from trizone.cli.node_maintenance import run_decommission

    run_decommission(arguments)


def _add_recover(node: Parser) -> None:
    recover = node.add_subcommand(
        "recover", "continue with a stopped node's replicas alone, when the others are lost for good", _recover
    )
    recover.add_argument("node", metavar="NODE", help="the node's name")
    recover.add_argument(
        "--data",
        type=folder_path,
        metavar="DIR",
        default=DATA_DEFAULT,
        help="find the node in this data directory of trizone up (default: %(default)s)",
    )
    recover.add_argument(
        "--config",
        metavar="FILE",
        action="append",
        default=[],
        help="find the node by this settings file instead (repeatable; default: none)",
    )
    recover.add_argument(
        "--partition",
        metavar="PARTITION=REPLICA",
        action="append",
        default=[],
        help="continue this partition with this replica alone (repeatable; default: only show what the node holds)",
    )
    recover.add_argument(
        "--accept-loss",
        action="store_true",
        help="let a node start that has forgotten writes, as when all were restored from copies of different times",
    )
    recover.add_argument("--unsafe", action="store_true", help="go ahead, although acknowledged writes may be lost")


def _recover(arguments: argparse.Namespace) -> None:
    from trizone.cli.node_recovery import recover

    recover(arguments)


def _add_unlock(node: Parser) -> None:
    unlock = node.add_subcommand("unlock", "let programs such as cp read the files of stopped processes", _unlock)
    unlock.add_argument(
        "--data",
        type=folder_path,
        metavar="DIR",
        default=DATA_DEFAULT,
        help="unlock all nodes and auto-admins in this data directory of trizone up (default: %(default)s)",
    )
    unlock.add_argument(
        "--config",
        metavar="FILE",
        action="append",
        default=[],
        help="unlock the node or auto-admin with this settings file instead (repeatable; default: none)",
    )


def _unlock(arguments: argparse.Namespace) -> None:
    from trizone.cli.node_unlocking import unlock

    unlock(arguments)


def _adopt(arguments: argparse.Namespace) -> None:
    from trizone.cluster.clients.commands import ManageNodes

    if not arguments.unsafe:
        raise CommandError(
            "Adopting one node's catalog gives up the tables, users and settings that only other copies have. "
            "Nothing was changed. Start the missing nodes if you can, and otherwise add --unsafe.",
            code=1,
        )
    client_for(arguments).run(ManageNodes("adopt", arguments.node))
    print(f"The cluster continues with the catalog of node {arguments.node}.")


def _manage(arguments: argparse.Namespace) -> None:
    from trizone.cli.report import show_nodes
    from trizone.cluster.clients.commands import ManageNodes

    command = ManageNodes() if arguments.action == "list" else ManageNodes(arguments.action, arguments.node)
    nodes, note = connect(region_for_action(arguments)).run(command)
    if note:
        print(note, file=sys.stderr)
    if arguments.json:
        print(json.dumps([asdict(node) for node in nodes], indent=2))
    elif arguments.action == "list":
        show_nodes(nodes)
    elif not nodes:  # a change returns the affected node, unless it has removed it
        print(f"Node {arguments.node} is removed. Stop its process; its data directory may be deleted.")
    else:
        (node,) = nodes
        print(f"Node {node.name} is {node.state}; it holds {node.replicas} replicas, {node.leaders} of them leaders.")
