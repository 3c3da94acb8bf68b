"""Defines the options of `trizone trigger run`, `list`, `failures` and `delete`.

A *mapping* is Lambda's event source mapping, which connects a table's stream to a function.
"""

import argparse
import re
from pathlib import Path
from typing import Any

from trizone.cli.stacks.commands import add_template_options
from trizone.toolkit.client.target import add_target, parse_endpoint
from trizone.toolkit.terminal.arguments import Parser, folder_path, number_between, positive_number

_MAPPING_OPTIONS: dict[str, dict[str, Any]] = {
    "--starting-position": {
        "type": lambda text: text.upper().replace("-", "_"),
        "choices": ("LATEST", "TRIM_HORIZON"),
        "help": "begin a new mapping at this end of the stream (default: LATEST)",
    },
    "--batch-size": {
        "type": number_between(1, 10_000),
        "metavar": "N",
        "help": "pass at most this many records to a call (default: 100)",
    },
    "--batching-window": {
        "type": number_between(0, 300),
        "metavar": "SECONDS",
        "help": "wait this long to fill a batch (default: 0)",
    },
    "--filter": {
        "dest": "filters",
        "action": "append",
        "metavar": "JSON",
        "help": "pass only records that match one of these patterns (repeatable; default: all records)",
    },
    "--retries": {
        "type": number_between(-1, 10_000),
        "metavar": "N",
        "help": "drop a batch after this many retries (default: no limit)",
    },
    "--record-age": {
        "type": number_between(-1, 604_800),
        "metavar": "SECONDS",
        "help": "drop records that are older than this (default: no limit)",
    },
    "--bisect": {"action": "store_true", "help": "halve a batch that fails"},
    "--report-item-failures": {"action": "store_true", "help": "obey batchItemFailures in the result"},
    "--parallelization": {
        "type": number_between(1, 10),
        "metavar": "N",
        "help": "make this many calls at once for each shard (default: 1)",
    },
    "--tumbling-window": {
        "type": number_between(0, 900),
        "metavar": "SECONDS",
        "help": "pass state between the calls in windows of this length (default: none)",
    },
}


def _variable(text: str) -> tuple[str, str]:
    found = re.fullmatch(r"([A-Za-z_][A-Za-z0-9_]*)=(.*)", text, re.DOTALL)
    if not found:
        raise argparse.ArgumentTypeError(f"{text!r} is not NAME=VALUE")
    return found[1], found[2]


def define_trigger(trigger: Parser) -> None:
    """Define `trizone trigger`."""
    _add_run(trigger.add_subcommand("run", "call a Python or Node handler with a table's changes, until Ctrl-C", _run))

    list_ = trigger.add_subcommand("list", "show all mappings, with their lag and last error", _manage)
    add_target(list_, url=parse_endpoint)
    failures = trigger.add_subcommand("failures", "show the records that mappings have dropped, newest first", _manage)
    failures.add_argument(
        "name", nargs="?", metavar="TABLE", help="a table's name or a mapping's UUID (default: all mappings)"
    )
    delete = trigger.add_subcommand("delete", "delete a mapping, with its checkpoint and failure records", _manage)
    delete.add_argument("name", metavar="TABLE", help="the mapping's table or UUID")
    for each in (failures, delete):
        each.add_argument(
            "--function", metavar="NAME", help="choose the mapping to this function (default: any function)"
        )
        add_target(each)
    for each in (list_, failures):
        each.add_argument("--json", action="store_true", help="print the result as JSON")


def _manage(arguments: argparse.Namespace) -> None:
    from trizone.cli.triggers.listing import delete_mapping, list_failures, list_mappings

    actions = {"list": list_mappings, "failures": list_failures, "delete": delete_mapping}
    actions[arguments.action](arguments)


def _run(arguments: argparse.Namespace) -> None:
    from trizone.cli.triggers.run import run

    run(arguments)


def _add_run(run: argparse.ArgumentParser) -> None:
    add = run.add_argument
    add("table", nargs="?", metavar="TABLE", help="the table whose changes the handler gets")
    add(
        "--handler",
        metavar="FILE.FUNCTION",
        help="call this function, such as app.handler or src/index.handler (default: those of --stack)",
    )
    add("--stack", type=Path, metavar="FILE", help="run the handlers of this deployed template instead (default: none)")
    add(
        "--folder",
        type=folder_path,
        default=Path(),
        metavar="DIR",
        help="find the handler's code in this folder (default: the current one)",
    )
    add(
        "--layer",
        type=folder_path,
        action="append",
        default=[],
        metavar="DIR",
        help="add this folder or zip file as a layer, in place of /opt (repeatable; default: none)",
    )
    add(
        "--runtime",
        choices=("python", "node"),
        help="run the handler in this runtime (default: by the file's extension)",
    )
    add(
        "--interpreter",
        metavar="PROGRAM",
        help="run the handler with this program (default: node, or the Python of DIR/.venv, $VIRTUAL_ENV or Trizone)",
    )
    add("--timeout", type=positive_number(86_400), metavar="SECONDS", help="kill a call after this time (default: 30)")
    add(
        "--env",
        type=_variable,
        action="append",
        default=[],
        metavar="NAME=VALUE",
        help="set an environment variable for the handler (repeatable; default: none)",
    )
    add(
        "--concurrency",
        type=number_between(1, 100),
        metavar="N",
        help="run at most this many handler processes (default: 4)",
    )
    add("--enable-stream", action="store_true", help="enable a stream with both images, if the table has none")
    detail = run.add_mutually_exclusive_group()
    detail.add_argument("--events", action="store_true", help="print each event in full")
    detail.add_argument("--quiet", action="store_true", help="print only the handler's output and problems")
    mapping = run.add_argument_group("mapping options")
    which = mapping.add_mutually_exclusive_group()
    which.add_argument(
        "--function",
        metavar="NAME",
        help="create or continue the mapping to this function (default: a name from the handler)",
    )
    which.add_argument("--mapping", metavar="UUID", help="serve this existing mapping instead (default: none)")
    for flag, options in _MAPPING_OPTIONS.items():
        mapping.add_argument(flag, default=argparse.SUPPRESS, **options)
    add_template_options(run)
    add_target(run)
