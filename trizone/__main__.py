"""The `trizone` command. Subcommands are imported lazily, so that child processes start fast."""

from __future__ import annotations

import argparse
import os
import signal
import sys
from collections.abc import Sequence
from importlib import import_module

if sys.platform == "win32":  # before the imports that would fail there
    from trizone import _NOT_ON_WINDOWS

    sys.exit(_NOT_ON_WINDOWS)

from trizone.cluster.runtime.image import is_image
from trizone.cluster.runtime.imports import without_garbage_collection
from trizone.container.java_command import is_java_command
from trizone.errors import ClientError, CommandError, SetupError
from trizone.launcher.parent import die_with_parent
from trizone.local.arguments import Parser

__all__ = ["main"]

SERVICES = ("router", "storagenode", "autoadmin", "replicator")
_COMMANDS = {
    ("up", "container", "stop", "logs"): ("cli.up", "add_up_commands"),
    ("run", "reset", "clock"): ("cli.single_process", "add_server_commands"),
    ("console",): ("cli.console", "add_console_command"),
    ("status", "tables", "jobs"): ("cli.status", "add_status_commands"),
    ("table",): ("cli.table", "add_table_commands"),
    ("stack",): ("cli.stacks.commands", "add_stack_commands"),
    ("design",): ("cli.design.commands", "add_design_commands"),
    ("throttling",): ("cli.throttling", "add_throttling_command"),
    ("partition",): ("cli.partition", "add_partition_commands"),
    ("requests",): ("cli.requests", "add_request_commands"),
    ("trigger",): ("cli.triggers.commands", "add_trigger_commands"),
    ("fault",): ("cli.fault", "add_fault_commands"),
    ("scenario",): ("cli.scenario", "add_scenario_commands"),
    ("cluster", "certs"): ("cli.cluster", "add_commands"),
    ("archive",): ("cli.cluster_backups.commands", "add_archive_commands"),
    ("user",): ("cli.user", "add_user_commands"),
    ("key",): ("cli.key", "add_key_commands"),
    ("regions",): ("cli.regions", "add_region_commands"),
    ("node",): ("cli.node", "add_node_commands"),
}
"""The module and the function that add each group of commands."""


def parser(first_word: str = "") -> argparse.ArgumentParser:
    """Build the command line. If `first_word` names a command, the other groups are neither imported nor added."""
    top = Parser(prog="trizone", description="A DynamoDB-compatible store that runs as a real cluster.")
    needs_all = not any(first_word in names for names in (*_COMMANDS, SERVICES))
    commands = top.add_subparsers(dest="command", required=True, metavar="COMMAND", parser_class=Parser)
    for names, (module, function) in _COMMANDS.items():
        if needs_all or first_word in names:
            getattr(import_module(f"trizone.{module}"), function)(commands)
    if needs_all:
        from trizone.cli.cache import add_cache_commands

        add_cache_commands(commands, _service)
        top.add_argument("--version", action="version", version=f"trizone {_version()}")
    for service in SERVICES:
        command = commands.add_parser(service, help=f"run one {service} process")
        command.add_argument("--config", metavar="FILE", action="append", default=[], help="its settings (TOML)")
        command.set_defaults(run=_service)
    return top


def _version() -> str:
    from importlib.metadata import PackageNotFoundError, version

    try:
        return version("trizone")
    except PackageNotFoundError:
        return "(not installed)"


def _service(arguments: argparse.Namespace) -> int:
    """Become `python -m trizone.SERVICE --config FILE …`."""
    die_with_parent()
    sys.argv = [f"trizone {arguments.command}", *(part for path in arguments.config for part in ("--config", path))]
    with without_garbage_collection():
        service = import_module(f"trizone.{arguments.command}.__main__")
    sys.exit(service.main())


def _open_standard_streams() -> None:
    """Put /dev/null in place of closed streams, as after `<&-`.

    Otherwise the next file gets such a descriptor, and `up --detach` would replace its own lock with /dev/null.
    """
    while (descriptor := os.open(os.devnull, os.O_RDWR)) <= 2:
        name = ("stdin", "stdout", "stderr")[descriptor]
        setattr(sys, name, os.fdopen(descriptor, "w" if descriptor else "r", errors="replace", closefd=False))
    os.close(descriptor)


def _own_arguments(words: Sequence[str]) -> Sequence[str]:
    """The container image also accepts the command of DynamoDB Local's image. Raises CommandError."""
    is_default = list(words) == ["container"] and is_image()
    if is_default or is_java_command(words):
        from trizone.container.dynamodb_local import container_arguments, implied_command

        if (command := implied_command() if is_default else words) is not None:
            return container_arguments(command)
    return words


def main(argv: Sequence[str] | None = None) -> int:
    """Run a command; its exit code."""
    _open_standard_streams()
    try:
        words = _own_arguments(sys.argv[1:] if argv is None else argv)
        arguments = parser(*words[:1]).parse_args(words)
        code = int(arguments.run(arguments))
        sys.stdout.flush()
        return code
    except BrokenPipeError:  # as in `trizone logs | head`; Python flushes once more when it exits
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        return 128 + signal.SIGPIPE
    except CommandError as error:
        print(error, file=sys.stderr)
        return error.code
    except ClientError as error:
        print(error, file=sys.stderr)
        return 2 if isinstance(error, SetupError) else 1
    except KeyboardInterrupt:
        return 130


if __name__ == "__main__":
    sys.exit(main())
