"""The `trizone` command. It imports only the chosen subcommand from `trizone.cli`, so that each starts quickly."""

from __future__ import annotations

import argparse
import atexit
import gc
import os
import signal
import sys
from collections.abc import Sequence
from functools import partial
from pkgutil import resolve_name

from trizone import _OPTIONAL_MODULES, _lacking, _why_unable_to_run

if _reason := _why_unable_to_run(_OPTIONAL_MODULES):  # before the imports that would fail
    sys.exit(_reason)

from trizone.cluster.runtime.image import is_image
from trizone.cluster.runtime.imports import without_garbage_collection
from trizone.errors import ClientError, CommandError, SetupError
from trizone.operator_tools.container.java_command import is_java_command
from trizone.toolkit.terminal.arguments import Parser
from trizone.toolkit.terminal.text import printable

__all__ = ["main"]

GROUPS = {
    "Run a cluster": {
        "demo": "try a temporary cluster with sample data, in a shell",
        "up": "start a cluster on this machine",
        "stop": "stop a cluster that trizone up started",
        "status": "show the health of a running cluster's processes and tables",
        "logs": "show the logs of a cluster that trizone up started",
        "console": "serve a web console for a running cluster, on loopback",
    },
    "Work with tables": {
        "sql": "read and change items with PartiQL, in a shell or a script",
        "tables": "list tables with their keys, sizes and indexes",
        "table": "list, describe, delete, export, import, copy or change tables",
        "stack": "deploy CloudFormation, SAM, CDK and Serverless templates",
        "trigger": "run a function for every change of a table",
        "design": "try a data model: its keys, access patterns, load and cost",
        "cache": "run a cache for DAX clients, or control one",
    },
    "Test an application": {
        "run": "run a command, such as your tests, against a temporary server",
        "requests": "watch requests, or explain slow and failed ones",
        "fault": "inject faults into a running cluster",
        "scenario": "run your program through a timeline of faults",
        "throttling": "show or change whether DynamoDB's throughput limits apply",
        "reset": "return a test server to its seed, or empty it",
        "clock": "move a test server's clock",
    },
    "Operate a cluster": {
        "node": "list, drain, remove and recover storage nodes",
        "jobs": "show the progress of long tasks, such as splits",
        "partition": "split a table's partitions",
        "regions": "inspect, compare and detach global tables",
        "cluster": "prepare, back up, restore or recover a whole cluster",
        "archive": "check the archive of backups and recovery windows",
        "support-bundle": "collect a cluster's state in a file, without secrets or items",
    },
    "Secure a cluster": {
        "user": "manage users, their access keys and policies",
        "key": "manage the keys that encrypt tables",
        "certs": "issue and renew certificates for mutual TLS and HTTPS",
    },
    "Deploy processes": {
        "container": "start a cluster on all addresses, in the container image",
        "router": "run one router",
        "storagenode": "run one storage node",
        "autoadmin": "run one member of the control plane",
        "replicator": "run one replicator of global tables",
    },
    "Get help": {
        "help": "show a command's options and examples",
        "manual": "show a page of the manual",
        "completion": "print a script for shell completion",
    },
}
COMMANDS = {name: summary for group in GROUPS.values() for name, summary in group.items()}
"""Each command with its summary, so that `trizone --help` imports none of them."""
_SUMMARY = "Trizone is a replicated DynamoDB cluster to run, test against and break."
_SPAWNING_STORAGE = ("up", "container", "demo", "run")
"""The commands that may run storage nodes in child processes, where a missing module would end in a traceback."""
_GARBAGE_THRESHOLD = 100_000
"""How many new objects start a collection. The imports of `trizone status` make fewer."""
_MODULES = {
    "up": "up",
    "container": "up",
    "stop": "control",
    "logs": "control",
    "run": "up",
    "reset": "control",
    "clock": "control",
    "console": "console",
    "sql": "shell.commands",
    "demo": "shell.commands",
    "status": "status",
    "tables": "status",
    "jobs": "status",
    "table": "table.commands",
    "stack": "stacks.commands",
    "design": "design.commands",
    "throttling": "throttling",
    "partition": "partition",
    "requests": "requests",
    "trigger": "triggers.commands",
    "fault": "fault",
    "scenario": "scenario",
    "cluster": "cluster",
    "certs": "certs",
    "archive": "cluster_backups.commands",
    "support-bundle": "support_bundle",
    "user": "user",
    "key": "key",
    "regions": "regions",
    "node": "node",
    "cache": "cache",
    "help": "guidance.commands",
    "manual": "guidance.manual",
    "completion": "guidance.commands",
}
"""The module in `trizone.cli` that has `define_COMMAND`, for each command that is not a service."""


def parser(chosen: str | None = None) -> Parser:
    """Build the command line with only the `chosen` command, or by default with all.

    If `chosen` names no command, the parser only knows enough for `--help`, `--version` and an error.
    """
    top = Parser(prog="trizone", description=_SUMMARY, epilog=_overview())
    commands = top.add_subparsers(dest="command", required=True, metavar="COMMAND", help="one of the commands below")
    for name in [chosen] if chosen in COMMANDS else COMMANDS:
        command = commands.add_parser(name, description=COMMANDS[name])
        if chosen in (None, name):
            _define(name, command)
    if chosen not in COMMANDS:
        top.add_argument(
            "--version", action="version", version=f"trizone {_version()}", help="show the version and exit"
        )
    return top


def _overview() -> str:
    """Return the commands with their summaries, under the headings of their groups."""
    lines = []
    for title, group in GROUPS.items():
        lines += [f"{title.lower()}:", *(f"  {name:<15} {summary}" for name, summary in group.items()), ""]
    return "\n".join([*lines, "'trizone help COMMAND' shows a command's options, 'trizone manual' the manual."])


def _define(name: str, command: Parser) -> None:
    """Import a command's module, which adds its arguments and sets `run` to the function that carries it out."""
    if name in _MODULES:
        define = resolve_name(f"trizone.cli.{_MODULES[name]}:define_{name.replace('-', '_')}")
    else:
        define = resolve_name("trizone.cli.services:define_service")
    if name in ("help", "completion"):  # they describe the other commands
        define = partial(define, parser)
    define(command)


def _version() -> str:
    from importlib.metadata import PackageNotFoundError, version

    try:
        return version("trizone")
    except PackageNotFoundError:
        return "(not installed)"


def _open_standard_streams() -> None:
    """Put /dev/null in place of closed streams, as after `<&-`.

    Otherwise the next file gets such a descriptor, and `up --detach` would replace its own lock with /dev/null.
    """
    while (descriptor := os.open(os.devnull, os.O_RDWR)) <= 2:
        name = ("stdin", "stdout", "stderr")[descriptor]
        setattr(sys, name, os.fdopen(descriptor, "w" if descriptor else "r", errors="replace", closefd=False))
    os.close(descriptor)


def _own_arguments(words: Sequence[str]) -> Sequence[str]:
    """Translate the command of DynamoDB Local's image, which our container image also accepts. Raises CommandError."""
    is_default = list(words) == ["container"] and is_image()
    if is_default or is_java_command(words):
        from trizone.operator_tools.container.dynamodb_local import container_arguments, implied_command

        if (command := implied_command() if is_default else words) is not None:
            return container_arguments(command)
    return words


def _chosen(words: Sequence[str]) -> str | None:
    """Return the argument for `parser`.

    A command after a misplaced option needs all commands, so that the error is right. So does an empty command line,
    from which the checks of released interfaces take the whole parser.
    """
    return None if not words or (words[0].startswith("-") and COMMANDS.keys() & words) else words[0]


def _spare_garbage_collection(arguments: argparse.Namespace) -> None:
    """Keep the collector from searching a client command's imports, which takes a fifth of its time.

    Python searches them several times as it exits. Only a user's code may need that, to flush a file that it left open.
    """
    gc.set_threshold(_GARBAGE_THRESHOLD)
    if "runs_user_code" not in arguments:
        atexit.register(gc.freeze)


def main(argv: Sequence[str] | None = None) -> int:
    """Run the command that `argv` names (by default the process's arguments), and return its exit code."""
    _open_standard_streams()
    arguments = argparse.Namespace()
    try:
        words = _own_arguments(sys.argv[1:] if argv is None else argv)
        if _chosen(words) in _SPAWNING_STORAGE and (reason := _why_unable_to_run()):
            raise SetupError(reason)
        with without_garbage_collection():
            top = parser(_chosen(words))
        arguments = top.parse_args(words)
        if argv is None and "url" in arguments:
            _spare_garbage_collection(arguments)
        if "url" in arguments and os.environ.get("AWS_ENDPOINT_URL_DYNAMODB"):  # `url` marks commands with a target
            from trizone.cli.guidance.sdk_endpoint import follow_sdk_endpoint

            follow_sdk_endpoint(arguments)
        code: int = arguments.run(arguments) or 0
        sys.stdout.flush()
        return code
    except BrokenPipeError:  # as in `trizone logs | head`; Python flushes once more when it exits
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        return 128 + signal.SIGPIPE
    except (CommandError, ClientError) as error:
        from trizone.cli.guidance.other_clusters import advice_after

        message = f"{error}{advice_after(error, arguments)}"
        print(printable(message), file=sys.stderr)  # always one line, although it may quote a file or a server
        return error.code if isinstance(error, CommandError) else 2 if isinstance(error, SetupError) else 1
    except ModuleNotFoundError as error:  # such as sqlite3, which few commands need
        if error.name not in sys.stdlib_module_names:
            raise
        print(_lacking(error.name), file=sys.stderr)
        return 2
    except KeyboardInterrupt:
        return 130


if __name__ == "__main__":
    sys.exit(main())
