"""The commands that run one process of a cluster: `trizone router`, `storagenode`, `autoadmin` and `replicator`."""

import argparse
import sys
from typing import NoReturn

from trizone.cluster.runtime.imports import without_garbage_collection
from trizone.toolkit.local.parent import die_with_parent
from trizone.toolkit.terminal.arguments import Parser


def define_service(service: Parser) -> None:
    """Define the command of any service."""
    service.add_argument(
        "--config",
        metavar="FILE",
        action="append",
        default=[],
        help="read settings from this TOML file; later files override earlier ones (repeatable; default: none)",
    )
    service.set_defaults(run=run_service)


def run_service(arguments: argparse.Namespace) -> NoReturn:
    """Run the service that the command names, as `python -m trizone.SERVICE --config FILE` would."""
    die_with_parent()
    sys.argv = [f"trizone {arguments.command}"]
    for path in arguments.config:
        sys.argv += ["--config", path]
    with without_garbage_collection():
        match arguments.command:
            case "router":
                from trizone.router.__main__ import main
            case "storagenode":
                from trizone.storagenode.__main__ import main
            case "autoadmin":
                from trizone.autoadmin.__main__ import main
            case "replicator":
                from trizone.replicator.__main__ import main
            case "cache":
                from trizone.cache.__main__ import main
    sys.exit(main())
