"""Defines `trizone cluster`, and runs its `init`, which prepares a cluster on several machines."""

import argparse
from pathlib import Path

from trizone.cli.cluster_backups.commands import add_backup_commands
from trizone.cluster.runtime.file_kinds import exists
from trizone.errors import CommandError
from trizone.operator_tools.servers.cluster_secrets import make_admin, make_cluster_file
from trizone.toolkit.client.target import add_target
from trizone.toolkit.terminal.arguments import Parser, duration, folder_path, region_name


def define_cluster(cluster: Parser) -> None:
    """Define `trizone cluster`."""
    _add_generate(cluster)
    init = cluster.add_subcommand("init", "write a settings file with a new cluster's id and join token", _init)
    init.add_argument(
        "--file",
        type=Path,
        default=Path("cluster.toml"),
        metavar="FILE",
        help="write the settings to this file (default: %(default)s)",
    )
    init.add_argument(
        "--region", type=region_name, default="us-east-1", help="give the cluster this region (default: %(default)s)"
    )
    init.add_argument("--admin", action="store_true", help="also make a first user (admin.toml) and access-keys.key")
    init.add_argument("--keep", action="store_true", help="do nothing if the file is there already")
    fork = cluster.add_subcommand("fork", "give a stopped copy of a cluster on servers its own identity", _fork)
    fork.add_argument(
        "files", type=Path, nargs="+", metavar="FILE", help="each of the copy's settings files that has cluster_id"
    )
    add_backup_commands(cluster)
    _add_recover(cluster)
    _add_accept_loss(cluster)
    _add_upgrade(cluster)
    _add_acknowledge(cluster)
    _add_retire(cluster)


def _add_generate(cluster: Parser) -> None:
    generate = cluster.add_subcommand("generate", "write each server's settings, certificates and units", _generate)
    generate.add_argument("file", type=Path, metavar="FILE", help="the TOML file that lists the zones and servers")
    generate.add_argument(
        "--directory", type=folder_path, metavar="DIR", help="write to this folder (default: FILE without its suffix)"
    )
    generate.add_argument(
        "--decommissioned",
        nargs="+",
        action="extend",
        default=[],
        metavar="NODE",
        help="confirm that these nodes, which FILE no longer has, are removed (repeatable; default: none)",
    )


def _generate(arguments: argparse.Namespace) -> None:
    from trizone.cli.cluster_generate import generate

    generate(arguments.file, arguments.directory, arguments.decommissioned)


def _add_recover(cluster: Parser) -> None:
    recover = cluster.add_subcommand("recover", "continue without nodes or zones that are lost for good", _recover)
    recover.add_argument(
        "nodes", nargs="*", metavar="NODE", help="a lost node's name or id (default: show the last recovery)"
    )
    recover.add_argument(
        "--zone",
        action="append",
        default=[],
        help="give up all nodes of this zone (repeatable; default: none)",
    )
    recover.add_argument(
        "--unsafe", action="store_true", help="go ahead: the lost nodes are off, and acknowledged writes may be lost"
    )
    recover.add_argument("--details", "-v", action="store_true", help="show every table and partition")
    recover.add_argument("--json", action="store_true", help="print the plan or the report as JSON")
    add_target(recover)


def _add_accept_loss(cluster: Parser) -> None:
    summary = "stop waiting for a node or auto-admin that may alone have writes"
    accept = cluster.add_subcommand("accept-loss", summary, _accept_loss)
    accept.add_argument("--unsafe", action="store_true", help="go ahead: acknowledged writes may be lost")
    accept.add_argument("--json", action="store_true", help="print the plan or the report as JSON")
    add_target(accept)


def _accept_loss(arguments: argparse.Namespace) -> None:
    from trizone.cli.cluster_accept_loss import run_accept_loss

    run_accept_loss(arguments)


def _add_acknowledge(cluster: Parser) -> None:
    summary = "let trizone status --check pass despite a warning about a past event"
    acknowledge = cluster.add_subcommand("acknowledge", summary, _acknowledge)
    acknowledge.add_argument(
        "kind", choices=("rollback", "backup-gap", "failed-job"), help="the kind that the warning's remedy names"
    )
    add_target(acknowledge)


def _acknowledge(arguments: argparse.Namespace) -> None:
    from trizone.cli.cluster_acknowledge import run_acknowledge

    run_acknowledge(arguments)


def _add_retire(cluster: Parser) -> None:
    retire = cluster.add_subcommand("retire", "forget routers or replicators that are stopped for good", _retire)
    retire.add_argument("names", nargs="+", metavar="NAME", help="a name that the status misses")
    add_target(retire)


def _retire(arguments: argparse.Namespace) -> None:
    from trizone.cli.cluster_retire import run_retire

    run_retire(arguments)


def _add_upgrade(cluster: Parser) -> None:
    upgrade = cluster.add_subcommand("upgrade", "keep a downgrade possible, or finish an upgrade", _upgrade)
    upgrade.add_argument(
        "change",
        nargs="?",
        choices=("hold", "finish"),
        help="keep the feature level, or let it rise for good (default: show the state)",
    )
    upgrade.add_argument(
        "--wait",
        type=duration,
        default=60,
        metavar="SECONDS",
        help="wait this long for the level to rise after finish (default: %(default)s)",
    )
    upgrade.add_argument("--json", action="store_true", help="print the state as JSON")
    add_target(upgrade)


def _upgrade(arguments: argparse.Namespace) -> None:
    from trizone.cli.cluster_upgrade import run_upgrade

    run_upgrade(arguments)


def _recover(arguments: argparse.Namespace) -> None:
    from trizone.cli.cluster_recovery import recover

    recover(arguments)


def _fork(arguments: argparse.Namespace) -> None:
    from trizone.cli.cluster_fork import fork

    fork(arguments.files)


def _init(arguments: argparse.Namespace) -> None:
    path: Path = arguments.file
    if exists(path):
        if arguments.keep:
            return
        raise CommandError(f"{path} is there already; a cluster keeps its id for ever.")
    if arguments.admin:
        make_admin(path.parent)
    make_cluster_file(path, arguments.region)
    print(f"{path} is written. Give it to every process of the cluster with --config, before its own settings.")
